//! A producer waits for the answer of a handler.

use std::time::Duration;

use queuey::{Error, prelude::*};

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "answers")]
enum Shop {
    Prices,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Prices, name = "price", answer = u32)]
struct Price {
    item: u32,
}

#[handler]
async fn price(job: Price) -> Result<u32, JobError> {
    if job.item == 7 { Ok(1_250) } else { Err(JobError::discard_msg("unknown item")) }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://answers".to_owned());
    let backend = queuey::connect(&url).await?;
    let producer = Producer::<Shop>::new(backend.clone()).await?;
    let worker = Worker::<Shop>::builder(backend).discover_handlers().build().await?;
    let (handle, running) = (worker.handle(), tokio::spawn(worker.run()));

    for item in [7, 8] {
        match producer.ask(&Price { item }, Duration::from_secs(5)).await {
            Ok(cents) => println!("item {item}: {cents} cents"),
            Err(Error::Unanswered { why, .. }) => println!("item {item}: {why}"),
            Err(error) => return Err(error.into()),
        }
    }
    handle.shutdown();
    running.await??;
    Ok(())
}
