//! A circuit breaker for each customer. Ada's service is down, so her jobs wait without a call, and Bob's job runs.
//!
//! Run it with `cargo run --example breakers`.

use std::time::Duration;

use queuey::prelude::*;

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "breakers")]
enum Shop {
    Work,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "sync", timeout = "10s", breaker_by = customer)]
struct SyncContact {
    customer: String,
}

#[handler(concurrency = 1, breaker(failures = 3))]
async fn sync_contact(job: SyncContact) -> JobResult {
    println!("calling the service of {}", job.customer);
    if job.customer == "ada" { Err(JobError::retryable_msg("status 503")) } else { Ok(()) }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://breakers".to_owned());
    let backend = queuey::connect(&url).await?;
    let producer = Producer::<Shop>::new(backend.clone()).await?;
    for customer in ["ada"; 10].into_iter().chain(["bob"]) {
        producer.enqueue(&SyncContact { customer: customer.into() }).await?;
    }

    let worker = Worker::<Shop>::builder(backend).discover_handlers().build().await?;
    let handle = worker.handle();
    let done = async {
        while handle.stats().succeeded == 0 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    worker.run_until(done).await?;
    Ok(())
}
