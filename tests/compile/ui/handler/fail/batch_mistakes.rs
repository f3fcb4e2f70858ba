// errors: 5
use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum AppQueues {
    Emails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = AppQueues::Emails, name = "send_email")]
struct SendEmail;

#[handler(within = "1s")]
async fn without_a_size(_: JobBatch<SendEmail>) {}

#[handler(batch = 10)]
async fn with_a_vec(_: Vec<SendEmail>) {}

#[handler(batch = 10)]
async fn with_one_job(_: SendEmail) {}

#[handler(batch = 10)]
async fn with_a_context(_: JobBatch<SendEmail>, _: JobContext) {}

#[handler]
async fn without_the_key(_: JobBatch<SendEmail>) {}

fn main() {}
