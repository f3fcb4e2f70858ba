//! Replaying only the dead letters that a mail server outage caused.
//!
//! Run it with `cargo run --example replay --features ops`.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use queuey::{
    ops::{DeadLetters, Filter, Replay},
    prelude::*,
};

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "replay")]
enum Shop {
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "mails.send")]
struct SendMail {
    to: String,
}

static SERVER_IS_UP: AtomicBool = AtomicBool::new(false);

#[handler]
async fn send_mail(job: SendMail, ctx: JobContext) -> Result<(), JobError> {
    if job.to == "nobody" {
        return Err(JobError::fatal_msg("`nobody` is no address"));
    }
    if !SERVER_IS_UP.load(SeqCst) {
        return Err(JobError::fatal_msg("the mail server is down"));
    }
    println!("mail to {}, replayed {} time", job.to, ctx.replays);
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let backend = queuey::connect("memory://replay").await?; // the same with `amqp://…`
    let producer = Producer::<Shop>::new(backend.clone()).await?;
    for to in ["ada", "nobody", "grace"] {
        producer.enqueue(&SendMail { to: to.into() }).await?;
    }
    let worker = Worker::<Shop>::builder(backend.clone()).discover_handlers().concurrency(1).build().await?;
    let stats = worker.handle();
    let until = async |ended: u64| {
        while stats.stats().succeeded + stats.stats().dead_total() < ended {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    };

    let operate = async {
        until(3).await;
        let letters = DeadLetters::open(&backend, Shop::Mails.name()).await?;
        let mut scan = letters.scan(Filter::new(), 10).await?;
        while let Some(dead) = scan.next().await? {
            println!("{}: {}", dead.cause, dead.reason);
        }
        scan.end().await;

        SERVER_IS_UP.store(true, SeqCst);
        let down = Filter::new().reason_contains("server is down");
        let report = letters.replay(Replay::of(down)).await?;
        println!("{} replayed, {} left", report.replayed, report.remaining);
        until(5).await;
        queuey::Result::Ok(())
    };
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let operate = async {
        let operated = operate.await;
        drop(stop);
        operated
    };
    let stopped = async { drop(stopped.await) };
    tokio::try_join!(operate, worker.run_until(stopped))?;
    Ok(())
}
