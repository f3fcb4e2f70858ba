//! Pausing a queue for all workers, including workers that start later. Jobs wait until it is resumed.
//!
//! Run it with `cargo run --example pausing --features ops`.

use queuey::{Pause, ops::Fleet, prelude::*};

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "pausing")]
enum Shop {
    Mails,
    Orders,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "mail")]
struct Mail;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Orders, name = "order")]
struct Order;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://pausing".to_owned());
    let backend = queuey::connect(&url).await?;

    // `queuey queue pause pausing.mails --why "the provider moves"` does the same.
    let mut fleet = Fleet::join(&backend, "pausing.control", "ana").await?;
    let mails = || vec![Shop::Mails.name().to_owned()];
    fleet.pause(mails(), Pause::new("ana", "the provider moves")).await?;

    let mail = FnHandler::<Mail, _>::new(async |_, _| {
        println!("mail sent");
        Ok(())
    });
    let order = FnHandler::<Order, _>::new(async |_, _| {
        println!("order taken");
        Ok(())
    });
    let builder = Worker::<Shop>::builder(backend.clone()).control(true);
    let worker = builder.handler(mail).handler(order).build().await?;
    let (handle, running) = (worker.handle(), tokio::spawn(worker.run()));

    let producer = Producer::<Shop>::new(backend).await?;
    producer.enqueue(&Mail).await?;
    producer.enqueue(&Order).await?;
    until(&handle, 1).await;
    for (queue, pause) in handle.paused() {
        println!("{queue} is paused by {}: {}", pause.by, pause.why);
    }

    fleet.resume(mails()).await?;
    until(&handle, 2).await;
    handle.shutdown();
    running.await??;
    Ok(())
}

async fn until(worker: &WorkerHandle, succeeded: u64) {
    while worker.stats().succeeded < succeeded {
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
}
