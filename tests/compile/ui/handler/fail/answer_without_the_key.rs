// errors: 2
use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    Prices,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Prices, name = "price")]
struct Price;

#[derive(Serialize, Deserialize)]
struct Quote;

#[handler]
async fn plain(_: Price) -> Quote {
    Quote
}

#[handler]
async fn in_a_result(_: Price) -> Result<Quote, JobError> {
    Ok(Quote)
}

fn main() {}
