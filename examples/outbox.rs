//! Jobs inside a database transaction: `cargo run --example outbox --features sqlite`.

use std::time::Duration;

use queuey::prelude::*;
use queuey_sqlx::{Begun, Once, Outbox, Relay, Unique};
use sqlx::{Sqlite, SqlitePool, sqlite::SqlitePoolOptions};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "outbox")]
enum Shop {
    #[queue(retry(max_attempts = 5))]
    Orders,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Orders, name = "receipt")]
struct WriteReceipt {
    order: i64,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Orders, name = "reindex")]
struct Reindex {
    shop: i64,
}

#[handler]
async fn write_receipt(
    job: WriteReceipt,
    ctx: JobContext,
    State(pool): State<SqlitePool>,
    State(once): State<Once<Sqlite>>,
) -> JobResult {
    let mut tx = pool.begin().await?;
    // The mark commits together with the receipt, so even a crash can't cause a second receipt.
    if once.begin(&mut tx, &ctx).await? == Begun::First {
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
    let pool = SqlitePoolOptions::new().max_connections(1).connect("sqlite::memory:").await?;
    sqlx::raw_sql("create table orders (id); create table receipts (order_id)").execute(&pool).await?;
    queuey_sqlx::migrate(&pool).await?;

    let (outbox, shop) = (Outbox::<Shop>::new(), 7);
    for order in 1..=3 {
        let mut tx = pool.begin().await?;
        sqlx::query("insert into orders values (?)").bind(order).execute(&mut *tx).await?;
        outbox.enqueue(&mut tx, &WriteReceipt { order }).await?;
        outbox.enqueue_unique(&mut tx, &Reindex { shop }, Unique::key(shop).until_started()).await?;
        if order == 2 {
            println!("order {order} is rolled back");
            tx.rollback().await?;
        } else {
            tx.commit().await?;
        }
    }

    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://outbox".to_owned());
    let backend = queuey::connect(&url).await?;
    let once = Once::new(pool.clone());
    let worker = Worker::<Shop>::builder(backend.clone())
        .layer(once.clone())
        .state(once)
        .state(pool.clone())
        .discover_handlers()
        .build()
        .await?;
    let relay = Relay::new(pool, backend).spawn();

    let handle = worker.handle();
    let all_done = async {
        while handle.stats().succeeded < 3 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    worker.run_until(all_done).await?;
    relay.stop().await;
    Ok(())
}
