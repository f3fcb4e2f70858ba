use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    Reports,
}

#[derive(Serialize, Deserialize, Default, Job)]
#[job(queue = Shop::Reports, every = "1h", schedule = "")]
struct Report;

fn main() {}
