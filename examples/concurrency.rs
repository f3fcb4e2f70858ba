//! At most one export for each customer at a time: `cargo run --example concurrency --features sqlite`.

use std::time::Duration;

use queuey::prelude::*;
use queuey_sqlx::{Sqlite, Store};

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "concurrency")]
enum Shop {
    Exports,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Exports, name = "export", concurrency = 1, concurrency_by = customer)]
struct Export {
    customer: String,
    number: u32,
}

#[handler]
async fn export(job: Export) -> JobResult {
    println!("{} starts export {}", job.customer, job.number);
    tokio::time::sleep(Duration::from_millis(200)).await;
    println!("{} ends export {}", job.customer, job.number);
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://concurrency".to_owned());
    let backend = queuey::connect(&url).await?;
    let store = Store::<Shop, Sqlite>::connect("sqlite::memory:", backend).await?;

    // Bob's export is the last one, but doesn't wait for those of Ada.
    for (customer, number) in [("Ada", 1), ("Ada", 2), ("Ada", 3), ("Bob", 1)] {
        store.enqueue(&Export { customer: customer.to_owned(), number }).await?;
    }

    let worker = store.worker().discover_handlers().build().await?;
    let handle = worker.handle();
    let all_done = async {
        while handle.stats().succeeded < 4 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    store.run_until(worker, all_done).await?;
    Ok(())
}
