//! Cancelling delayed jobs by id and by tag.

use std::time::Duration;

use queuey::prelude::*;

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "cancelling")]
enum Shop {
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "remind")]
struct Remind {
    order: u32,
}

#[handler]
async fn remind(job: Remind) {
    println!("reminder for order {}", job.order);
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://cancelling".to_owned());
    let backend = queuey::connect(&url).await?;
    let worker = Worker::<Shop>::builder(backend.clone()).control(true).discover_handlers().build().await?;
    let producer = Producer::<Shop>::new(backend).await?;

    let delay = Duration::from_secs(1);
    let id = producer.enqueue_after(&Remind { order: 16 }, delay).await?;
    producer.enqueue_with(&Remind { order: 17 }, EnqueueOptions::after(delay).tag("order-17")).await?;
    producer.enqueue_after(&Remind { order: 18 }, delay).await?;
    producer.cancel(id).await?;
    producer.cancel_tag("order-17").await?;

    let handle = worker.handle();
    let all_done = async {
        while handle.stats().succeeded + handle.stats().cancelled < 3 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    worker.run_until(all_done).await?;
    println!("{} cancelled", handle.stats().cancelled);
    Ok(())
}
