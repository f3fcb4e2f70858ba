// errors: 4
use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    #[queue(retry_keeps_priority = "true")]
    AsText,
    #[queue(retry_keeps_priority)]
    WithoutAValue,
    #[queue(retry(max_attempts = 3, retry_keeps_priority = true))]
    InsideRetry,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::AsText, retry_keeps_priority = true)]
struct OnAJob;

fn main() {}
