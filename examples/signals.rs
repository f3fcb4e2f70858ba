//! A job that waits for an approval: `cargo run --example signals --features sqlite`.

use std::time::Duration;

use queuey::prelude::*;
use queuey_sqlx::{Signals, Sqlite, Store};

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "signals")]
enum Shop {
    Refunds,
}

#[derive(Serialize, Deserialize)]
struct Approval {
    by: String,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Refunds, name = "refund", signal = Approval)]
struct Refund {
    order: u64,
}

#[handler]
async fn refund(job: Refund, signals: Signals<Refund>) -> JobResult {
    // This line runs again after the wait.
    println!("checking order {}", job.order);
    match signals.wait("approval", Duration::from_hours(72)).await? {
        Some(approval) => println!("{} has approved order {}", approval.by, job.order),
        None => println!("order {} was not approved in time", job.order),
    }
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://signals".to_owned());
    let backend = queuey::connect(&url).await?;
    let store = Store::<Shop, Sqlite>::connect("sqlite::memory:", backend).await?;
    let worker = store.worker().discover_handlers().build().await?;
    let handle = worker.handle();
    let id = store.enqueue(&Refund { order: 7 }).await?;

    let all_done = async {
        while handle.stats().succeeded < 1 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let running = async { Ok(store.run_until(worker, all_done).await?) };
    let approving = async {
        while store.status::<Refund>(id).await?.is_none_or(|status| status.awaited_signal.is_none()) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let mut tx = store.begin().await?;
        for by in ["Ada", "Bob"] {
            let approval = Approval { by: by.to_owned() };
            let receipt = store.on(&mut tx).signal::<Refund>(id, "approval", &approval).await?;
            println!("the signal of {by}: {receipt:?}");
        }
        anyhow::Ok(tx.commit().await?)
    };
    tokio::try_join!(running, approving)?;
    Ok(())
}
