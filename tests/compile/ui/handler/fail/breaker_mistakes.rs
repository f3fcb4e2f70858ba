// errors: 3
use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum AppQueues {
    Emails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = AppQueues::Emails, name = "send_email")]
struct SendEmail;

#[handler(breaker, batch = 10)]
async fn with_a_batch(_: JobBatch<SendEmail>) {}

#[handler(breaker(failures = 1))]
async fn after_one_failure(_: SendEmail) {}

#[handler(breaker = true)]
async fn with_a_value(_: SendEmail) {}

fn main() {}
