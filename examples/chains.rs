//! A chain of two jobs. The first handler changes the second job.

use queuey::{Chain, NextJob, prelude::*};
use tokio::sync::Notify;

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "chains")]
enum Photos {
    Editing,
    Uploads,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Photos::Editing, name = "resize")]
struct Resize {
    photo: u32,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Photos::Uploads, name = "upload")]
struct Upload {
    photo: u32,
    width: u32,
}

#[handler]
async fn resize(job: Resize, next: NextJob<Upload>) -> JobResult {
    println!("resized photo {}", job.photo);
    next.change(|upload| upload.width = 640)?;
    Ok(())
}

#[handler]
async fn upload(job: Upload, State(done): State<Arc<Notify>>) {
    println!("uploaded photo {} with width {}", job.photo, job.width);
    done.notify_one();
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://chains".to_owned());
    let backend = queuey::connect(&url).await?;
    let producer = Producer::<Photos>::new(backend.clone()).await?;
    Chain::of(&Resize { photo: 7 }).then(&Upload { photo: 7, width: 0 }).enqueue(&producer).await?;

    let done = Arc::new(Notify::new());
    let worker = Worker::<Photos>::builder(backend).discover_handlers().state(done.clone()).build().await?;
    worker.run_until(done.notified()).await?;
    Ok(())
}
