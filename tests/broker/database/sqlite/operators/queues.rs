//! The other commands with `--database`.

use queuey::{Envelope, Event, prelude::*};
use queuey_broker_tests::{Admin, ClosedPort, Running, queue_set};
use queuey_core::control::control_name;
use queuey_sqlx::{Relay, Unique};
use serde_json::{Value, json};
use sqlx::Sqlite;

use crate::{
    command_line::{Cli, enqueue_unique, insert_late, set_all_aside},
    jobs::{HOUR, Order, Work, envelope, rabbit},
    test_database::Store,
};

#[tokio::test]
async fn stats_and_doctor_show_rows_even_if_their_queue_is_missing() {
    let store = Store::<Sqlite>::shared().await;
    let (cli, url) = Cli::with_broker(&store.url);
    let (_backend, queue, mut stray) = (rabbit(&url).await, Work.name(), envelope(1));
    let findings = async |cli: &Cli, code| {
        let all = cli.json("doctor", code).await.into_iter();
        Vec::from_iter(all.filter(|it| it["about"] == "outbox").map(|it| it["detail"].to_string()))
    };
    assert_eq!(findings(&cli, 0).await, [r#""no row is late, failing or set aside""#]);
    store.enqueue(&Order(1), EnqueueOptions::now()).await;
    store.sql("insert into queuey_outbox (envelope) values ('malformed')").await;
    set_all_aside(&store).await;
    stray.queue = format!("{queue}.missing");
    insert_late(&store, &stray).await;

    let figures =
        |row: &Value| json!([row["queue"], row["ready"], row["outbox_late"], row["outbox_set_aside"]]);
    let stats = Vec::from_iter(cli.json("stats", 0).await.iter().map(figures));
    assert_eq!(stats, [json!(["", null, 0, 1]), json!([queue, 0, 0, 1]), json!([stray.queue, null, 1, 0])]);
    let gauge = format!("queuey_queue_outbox_set_aside{{queue=\"{queue}\"}} 1");
    assert!(cli.run(&format!("stats {queue} --prometheus"), 0).await.out.contains(&gauge));
    let found = findings(&cli, 3).await;
    let expected = ["no queue is set aside", "` is set aside", "no such queue", "s late"];
    assert!(found.len() == 4 && found.iter().zip(expected).all(|(it, text)| it.contains(text)), "{found:#?}");

    let closed = ClosedPort::new();
    let cli = Cli { database: Some(format!("postgres://{}", closed.address())), ..cli };
    assert!(findings(&cli, 3).await[0].contains("cannot connect"));
    assert_eq!(figures(&cli.json(&format!("stats {queue}"), 0).await[0]), json!([queue, 0, null, null]));
    cli.run(&format!("queue retire {queue} --blind --yes"), 6).await;
    let cli = Cli { database: None, ..cli };
    assert!(findings(&cli, 0).await.is_empty());
    assert!(!cli.run(&format!("stats {queue} --json"), 0).await.out.contains("outbox"));
    Admin::new(&url).delete_all(queue, &[]).await;
}

#[tokio::test]
async fn the_doctor_expects_no_queue_for_the_row_of_an_event() {
    #[derive(Serialize, Event)]
    #[event(exchange = "orders", key = "order.shipped")]
    struct Shipped;
    let store = Store::<Sqlite>::shared().await;
    let (cli, _) = Cli::with_broker(&store.url);
    let mut tx = store.pool.begin().await.unwrap();
    store
        .enqueuer::<Work>()
        .await
        .on(&mut tx)
        .publish_with(&Shipped, EnqueueOptions::after(HOUR))
        .await
        .unwrap();
    tx.commit().await.unwrap();
    assert!(cli.run("doctor", 0).await.out.contains("no row is late"));
    let tables = queuey_sqlx::Tables::new(store.pool.clone());
    let moved = queuey::outbox::OutboxTables::put_back(&tables, 1, Some(Work.name())).await.unwrap();
    assert!(!moved, "the event has become a job");
}

#[tokio::test]
async fn wait_and_retire_count_rows_and_cancel_frees_keys() {
    let store = Store::<Sqlite>::shared().await;
    let (cli, url) = Cli::with_broker(&store.url);
    let (backend, queue) = (rabbit(&url).await, Work.name());
    let running = Running::start(store.worker(backend, async |_, _| Ok(())).await.control(true)).await;
    store.enqueue(&Order(0), EnqueueOptions::now()).await;
    set_all_aside(&store).await;
    store.enqueue(&Order(1), EnqueueOptions::after(HOUR)).await;
    let wait = format!("queue wait {queue} --empty --timeout");
    assert!(cli.run(&format!("{wait} 1s"), 3).await.out.contains("2 in the outbox"));
    cli.run(&format!("outbox rm --queue {queue} --all --yes"), 0).await;
    assert_eq!(cli.json(&format!("{wait} 1m"), 0).await[0]["outbox"], 0);
    running.stop().await;

    // A running worker would free the keys itself.
    let mut ids = Vec::new();
    for unique in [Unique::key(0), Unique::key(1).until_started(), Unique::key(2).for_(HOUR), Unique::key(3)]
    {
        ids.push(enqueue_unique(&store, "", unique).await.to_string());
    }
    let cancelled = cli.json(&format!("cancel {} --queue {queue} --yes", ids[..3].join(" ")), 0).await;
    assert_eq!(Vec::from_iter(cancelled.iter().map(|job| &job["holds_key"])), [false, false, true]);
    assert_eq!(
        store.sql("select key_text from queuey_once where key_mode is not null order by 1").await,
        ["2", "3"]
    );
    let closed = ClosedPort::new();
    cli.run(&format!("cancel {} --queue {queue} --yes --database mysql://{}", ids[3], closed.address()), 4)
        .await;

    let retire = format!("queue retire {queue} --blind --yes");
    assert!(cli.run(&retire, 5).await.err.contains("the outbox has 4 rows"));
    cli.run(&format!("outbox put-back --queue {queue} --all --to other --yes"), 0).await;
    cli.run(&retire, 0).await;
    for suffix in ["", ".cancel", ".packs"] {
        Admin::new(&url).delete(&(control_name([queue]) + suffix)).await;
    }
}

queue_set!(Ledger { Entries: |config| config.kind(QueueKind::Quorum).shards(2) });

#[derive(Serialize, Deserialize)]
struct Entry;

impl Job for Entry {
    type Queue = Ledger;
    const NAME: &'static str = "entry";
    const QUEUE: Ledger = Ledger::Entries;

    fn order_key(_: &Self) -> Option<String> {
        Some("account".to_owned())
    }
}

#[tokio::test]
async fn a_shard_stays_while_a_row_is_addressed_to_it() {
    let store = Store::<Sqlite>::shared().await;
    let (cli, url) = Cli::with_broker(&store.url);
    let (backend, config) = (queuey::connect(&url).await.unwrap(), Ledger::Entries.config());
    backend.declare(std::slice::from_ref(&config)).await.unwrap();
    store.enqueue(&Entry, EnqueueOptions::now()).await;
    let retire = |queue: &str| format!("queue retire {queue} --blind --yes");
    let used = Envelope::new(&Entry).unwrap().shard().unwrap();
    for shard in config.shard_names() {
        cli.run(&retire(&shard), if shard == used { 5 } else { 0 }).await;
    }
    cli.run(&format!("outbox put-back --queue {0} --all --to {0} --yes", config.name), 0).await;
    cli.run(&retire(&used), 0).await;
    // A relay that knows no shards publishes the job to the work queue.
    let relay = Relay::new(store.pool.clone(), queuey::connect(&url).await.unwrap());
    assert_eq!(relay.run_once().await.unwrap(), 1);
    assert_eq!(Admin::new(&url).take_all(&config.name).await.len(), 1);
    cli.run(&retire(&config.name), 0).await;
}
