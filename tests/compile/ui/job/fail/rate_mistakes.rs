// errors: 2
use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    #[queue(rate_over = "all workers")]
    Exports,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Exports, rate_by = customer)]
struct Export {
    customer: u64,
}

fn main() {}
