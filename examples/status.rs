//! The status of a job, and a group with a follow-up: `cargo run --example status --features sqlite`.

use std::time::Duration;

use anyhow::Context;
use queuey::prelude::*;
use queuey_sqlx::{Group, Progress, Store};
use sqlx::Sqlite;

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "status")]
enum Shop {
    #[queue(retry(max_attempts = 3, backoff = "fixed", delay = "100ms"))]
    Reports,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Reports, name = "export", answer = u32, tracked)]
struct Export {
    pages: u32,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Reports, name = "summary")]
struct Summary;

/// Returns the number of exported lines.
#[handler]
async fn export(job: Export, ctx: JobContext, progress: Progress) -> Result<u32, JobError> {
    let first = progress.cursor()?.unwrap_or(1);
    if first > 1 {
        println!("attempt {} continues at page {first}", ctx.attempt);
    }
    for page in first..=job.pages {
        if page == 3 && ctx.attempt == 1 {
            return Err(JobError::retryable_msg("the disk is full"));
        }
        progress.set(page, job.pages);
        progress.save(&(page + 1)).await?;
    }
    Ok(job.pages * 50)
}

#[handler]
async fn summary(
    _: Summary,
    ctx: JobContext,
    State(store): State<Store<Shop, Sqlite>>,
) -> anyhow::Result<()> {
    let mut answers = store.tracker.answers::<Export>(ctx.group().context("the job follows no group")?);
    let mut total = 0;
    while let Some((_, lines)) = answers.next().await? {
        total += lines;
    }
    println!("the group has exported {total} lines");
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://status".to_owned());
    let backend = queuey::connect(&url).await?;
    let store = Store::<Shop, Sqlite>::connect("sqlite::memory:", backend).await?;
    let worker = store.worker().discover_handlers().build().await?;
    let handle = worker.handle();

    let id = store.enqueue(&Export { pages: 4 }).await?;
    let status = store.status::<Export>(id).await?.context("the id is unknown")?;
    println!("{}", status.state);

    let all_done = async {
        while handle.stats().succeeded < 4 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let running = async { Ok(store.run_until(worker, all_done).await?) };
    let following = async {
        let status =
            store.tracker.wait::<Export>(id, Duration::from_secs(60)).await?.context("the id is unknown")?;
        let pages = status.progress.unwrap_or_default();
        let lines = status.answer.unwrap_or_default();
        println!("{}: {} of {} pages, {lines} lines", status.state, pages.done, pages.total);

        let exports = [Export { pages: 1 }, Export { pages: 2 }];
        store.enqueue_group(Group::of(&exports).then(&Summary)).await?;
        anyhow::Ok(())
    };
    tokio::try_join!(running, following)?;
    Ok(())
}
