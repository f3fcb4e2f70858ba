//! A batch handler: many jobs in one call, each with its own outcome.

use std::time::Duration;

use queuey::{BatchResult, JobBatch, prelude::*};

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "batches")]
enum Search {
    Pages,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Search::Pages, name = "pages.index")]
struct IndexPage {
    page: u32,
}

#[handler(batch = 100, within = "500ms")]
async fn index(jobs: JobBatch<IndexPage>) -> BatchResult {
    println!("indexing {} pages", jobs.len());
    if let Some(position) = jobs.iter().position(|job| job.page == 7) {
        jobs.fail(position, JobError::discard_msg("the page was deleted"));
    }
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://batches".to_owned());
    let backend = queuey::connect(&url).await?;
    let producer = Producer::<Search>::new(backend.clone()).await?;
    for page in 0..250 {
        producer.enqueue(&IndexPage { page }).await?;
    }

    let worker = Worker::<Search>::builder(backend).discover_handlers().build().await?;
    let handle = worker.handle();
    let all_done = async {
        while handle.stats().succeeded < 249 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    worker.run_until(all_done).await?;
    println!("{} discarded", handle.stats().discarded);
    Ok(())
}
