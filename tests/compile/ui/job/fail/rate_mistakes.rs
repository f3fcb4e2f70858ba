// errors: 3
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

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Exports, rate = "10000/7d")]
struct LongerThanADay;

fn main() {}
