// errors: 9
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
#[job(queue = [], name = "empty")]
struct Empty;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = (Farm::Arm, Farm::X86), name = "tuple")]
struct Tuple;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Farm::Arm, Farm::X86, Farm::Arm], name = "listed_twice")]
struct ListedTwice;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Farm::Arm, Shop::Mails], name = "two_sets")]
struct TwoSets;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Farm::Arm, X86], name = "without_its_set")]
struct WithoutItsSet;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = ["arm", Farm::X86], name = "as_text")]
struct AsText;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Farm::Arm, Farm::X68], name = "misspelled")]
struct Misspelled;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum BuildQueue {
    Arm,
    X86,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [BuildQueue::Arm, BuildQueue::X86], name = "build")]
struct Build;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Farm::Arm, Farm::X86], rate = "10/s", name = "with_rate")]
struct WithRate;

// The uses of these jobs cause no further errors.
async fn enqueue(producer: Producer<Farm>) -> queuey::Result<()> {
    producer.enqueue(&ListedTwice.on(ListedTwiceQueue::X86)).await?;
    producer.enqueue(&TwoSets.on(TwoSetsQueue::Mails)).await?;
    producer.enqueue(&WithoutItsSet.on(WithoutItsSetQueue::X86)).await?;
    producer.enqueue(&Misspelled.on(MisspelledQueue::Arm)).await.map(drop)
}

fn main() {}
