//! A rate limit for each customer. Ada's second export waits, and Bob's export overtakes it.
//!
//! Run it with `cargo run --example rates`.

use queuey::prelude::*;

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "rates")]
enum Shop {
    #[queue(rate = "100/s", rate_over = "all workers")]
    Exports,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Exports, name = "export", rate = "1/s", rate_by = customer)]
struct Export {
    customer: String,
}

#[handler(concurrency = 1)]
async fn export(job: Export) -> JobResult {
    println!("export for {}", job.customer);
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://rates".to_owned());
    let backend = queuey::connect(&url).await?;
    let producer = Producer::<Shop>::new(backend.clone()).await?;
    for customer in ["ada", "ada", "bob"] {
        producer.enqueue(&Export { customer: customer.into() }).await?;
    }

    let worker = Worker::<Shop>::builder(backend).discover_handlers().build().await?;
    let handle = worker.handle();
    let done = async {
        while handle.stats().succeeded < 3 {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    };
    worker.run_until(done).await?;
    Ok(())
}
