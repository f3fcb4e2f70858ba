//! Messages of other services: an event, an existing queue, and an event that a handler publishes.

use queuey::{
    Event, Source,
    events::{ExchangeKind, Message},
    prelude::*,
};
use tokio::sync::Semaphore;

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "events")]
enum Shop {
    Users,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Users, name = "welcome", on(exchange = "accounts", key = "user.created"))]
struct Welcome {
    user: String,
}

#[derive(Serialize, Event)]
#[event(exchange = "mails", key = "welcomed.{user}")]
struct Welcomed {
    user: String,
}

/// Has no fields, so it ignores the body.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Users, name = "audit", on(exchange = "mails", key = "welcomed.*", declare = "topic"))]
struct Audit {}

#[handler]
async fn welcome(job: Welcome, ctx: JobContext, State(producer): State<Producer<Shop>>) -> JobResult {
    println!("welcome {}, from {}", job.user, ctx.routing_key().unwrap_or("an enqueue"));
    producer.publish_with(&Welcomed { user: job.user }, EnqueueOptions::now().caused_by(&ctx)).await?;
    Ok(())
}

#[handler]
async fn audit(_job: Audit, ctx: JobContext, State(audited): State<Arc<Semaphore>>) {
    println!("audit {}, has a cause: {}", ctx.routing_key().unwrap_or_default(), ctx.cause().is_some());
    audited.add_permits(1);
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    // Other services own this exchange and this queue.
    let backend = Arc::new(MemoryBackend::new());
    backend.add_exchange("accounts", ExchangeKind::Topic);
    backend.add_source_queue("signups");

    let signups = Source::queue("signups").map(|message| message.text().map(|user| Welcome { user }));
    let audited = Arc::new(Semaphore::new(0));
    let worker = Worker::<Shop>::builder(backend.clone())
        .discover_handlers()
        .source(signups)
        .state(Producer::<Shop>::new(backend.clone()).await?)
        .state(audited.clone())
        .build()
        .await?;

    // They publish plain JSON and plain text.
    backend.publish_message(&Message::new("accounts", "user.created", r#"{"user": "ada"}"#))?;
    backend.publish_message(&Message::new("", "signups", "grace"))?;

    worker.run_until(async { drop(audited.acquire_many(2).await) }).await?;
    Ok(())
}
