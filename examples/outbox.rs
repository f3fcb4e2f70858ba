//! Jobs inside a database transaction: `cargo run --example outbox --features sqlite`.

use std::time::Duration;

use queuey::prelude::*;
use queuey_sqlx::{Begun, Sqlite, Store};

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "outbox")]
enum Shop {
    #[queue(retry(max_attempts = 5))]
    Orders,
}

type Jobs = Store<Shop, Sqlite>;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Orders, name = "receipt")]
struct WriteReceipt {
    order: i64,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Orders, name = "reindex", unique = "until_started")]
struct Reindex {
    shop: i64,
}

#[handler]
async fn write_receipt(job: WriteReceipt, ctx: JobContext, State(store): State<Jobs>) -> JobResult {
    let mut tx = store.begin().await?;
    // The mark commits together with the receipt, so even a crash can't cause a second receipt.
    if store.on(&mut tx).begin_once(&ctx).await? == Begun::First {
        sqlx::query("insert into receipts values (?)").bind(job.order).execute(&mut *tx).await?;
        println!("receipt for order {}", job.order);
    }
    Ok(tx.commit().await?)
}

#[handler]
async fn reindex(job: Reindex) -> JobResult {
    println!("reindex shop {}", job.shop);
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://outbox".to_owned());
    let backend = queuey::connect(&url).await?;
    let store = Jobs::connect("sqlite::memory:", backend).await?;
    sqlx::raw_sql("create table orders (id); create table receipts (order_id)").execute(&store.pool).await?;

    for order in 1..=3 {
        let mut tx = store.begin().await?;
        sqlx::query("insert into orders values (?)").bind(order).execute(&mut *tx).await?;
        store.on(&mut tx).enqueue(&WriteReceipt { order }).await?;
        store.on(&mut tx).enqueue(&Reindex { shop: 7 }).await?;
        if order == 2 {
            println!("order {order} is rolled back");
            tx.rollback().await?;
        } else {
            tx.commit().await?;
        }
    }

    let worker = store.worker().discover_handlers().build().await?;
    let handle = worker.handle();
    let all_done = async {
        while handle.stats().succeeded < 3 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    store.run_until(worker, all_done).await?;
    Ok(())
}
