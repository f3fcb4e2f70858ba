// errors: 5
use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Farm {
    Arm,
    X86,
    Riscv,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Farm::Arm, Farm::X86], name = "build")]
struct Build;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Farm::Arm, Farm::Riscv], name = "flash")]
struct Flash;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Farm::Arm, name = "clean")]
struct Clean;

fn queue_that_the_job_does_not_name() {
    Build.on(BuildQueue::Riscv);
}

fn variant_of_the_set() {
    Build.on(Farm::X86);
}

fn queue_of_another_job() {
    Build.on(FlashQueue::Arm);
}

fn job_with_one_queue() {
    Clean.on(Farm::Arm);
}

async fn producer_of_another_set(producer: Producer<Shop>) {
    let _ = producer.enqueue(&Build.on(BuildQueue::X86)).await;
}

fn main() {}
