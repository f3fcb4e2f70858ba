//! Bulk enqueue: the jobs are published together, and confirmed together.

use std::time::Duration;

use queuey::prelude::*;

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "many")]
enum Photos {
    Thumbnails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Photos::Thumbnails, name = "shrink")]
struct Shrink {
    photo: u32,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://many".to_owned());
    let backend = queuey::connect(&url).await?;
    let producer = Producer::<Photos>::new(backend.clone()).await?;

    let jobs: Vec<_> = (0..2_500).map(|photo| Shrink { photo }).collect();
    // If some jobs fail, `Error::Incomplete` has the result of each job.
    let ids = producer.try_enqueue_many(&jobs).await?;
    println!("{} enqueued", ids.len());

    let worker = Worker::<Photos>::builder(backend)
        .handler(FnHandler::<Shrink, _>::new(async |job: Shrink, _| {
            if job.photo.is_multiple_of(1_000) {
                println!("photo {}", job.photo);
            }
            Ok(())
        }))
        .build()
        .await?;
    let handle = worker.handle();
    let all_done = async {
        while handle.stats().succeeded < 2_500 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    worker.run_until(all_done).await?;
    Ok(())
}
