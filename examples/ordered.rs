//! Order per key: a retry delays the later jobs of its customer, and no other customer.

use std::time::Duration;

use queuey::prelude::*;

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "ordered")]
enum Shop {
    #[queue(shards = 2, on_retry = "wait", retry(max_attempts = 2))]
    Ledger,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Ledger, name = "book", key = customer)]
struct Book {
    customer: String,
    cents: i64,
}

#[handler]
async fn book(job: Book, ctx: JobContext) -> JobResult {
    if job.cents == 500 && ctx.attempt == 1 {
        return Err(JobError::retry_after(Duration::from_secs(1), "the account is locked"));
    }
    println!("{}: {}", job.customer, job.cents);
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://ordered".to_owned());
    let backend = queuey::connect(&url).await?;
    let producer = Producer::<Shop>::new(backend.clone()).await?;
    for (customer, cents) in [("ada", 500), ("ada", -200), ("bob", 70)] {
        producer.enqueue(&Book { customer: customer.to_owned(), cents }).await?;
    }

    let worker = Worker::<Shop>::builder(backend).discover_handlers().build().await?;
    let handle = worker.handle();
    let all_booked = async {
        while handle.stats().succeeded < 3 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    worker.run_until(all_booked).await?;
    Ok(())
}
