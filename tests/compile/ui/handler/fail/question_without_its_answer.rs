use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    Prices,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Prices, answer = u32, name = "price")]
struct Price;

#[handler]
async fn price(_: Price) -> JobResult {
    Ok(())
}

fn main() {}
