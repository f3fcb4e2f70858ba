use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    Prices,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Prices, answer = "Quote")]
struct Price;

fn main() {}
