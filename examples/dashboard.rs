//! The dashboard inside an axum application.
//!
//! Run it with `cargo run --example dashboard --features dashboard -- --serve`.

use axum::{Extension, Router};
use queuey::{ops::Access, prelude::*};

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "dashboard")]
enum Shop {
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "mails.send")]
struct SendMail {
    to: String,
}

#[handler]
async fn send_mail(job: SendMail) -> Result<(), JobError> {
    if !job.to.contains('@') {
        return Err(JobError::fatal_msg("invalid address; edit the job and replay it"));
    }
    println!("mail to {}", job.to);
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let backend = queuey::connect("memory://dashboard").await?; // the same with `amqp://…`
    let producer = Producer::<Shop>::new(backend.clone()).await?;
    producer.enqueue(&SendMail { to: "ada".into() }).await?;
    let worker = Worker::<Shop>::builder(backend).discover_handlers().control(true).build().await?;

    // A real application checks its login in a middleware, which inserts the user's `Access`.
    let dashboard: Router = producer.dashboard().await?.router(); // or `store.dashboard()`
    let app = Router::new().nest_service("/jobs", dashboard).layer(Extension(Access::Write));
    if !std::env::args().any(|argument| argument == "--serve") {
        println!("pass --serve to open the dashboard");
        return Ok(());
    }
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    println!("open http://{}/jobs", listener.local_addr()?);
    tokio::spawn(axum::serve(listener, app).into_future());
    worker.run_until_signal().await?;
    Ok(())
}
