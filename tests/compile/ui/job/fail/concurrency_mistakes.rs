// errors: 3
use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    Exports,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Exports, concurrency_by = customer)]
struct WithoutLimit {
    customer: u64,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Exports, concurrency = 2, key = customer)]
struct Ordered {
    customer: u64,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Exports, name = "export", alias = "dump", concurrency = 2)]
struct Renamed;

fn main() {}
