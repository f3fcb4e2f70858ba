//! The tools that count, move or cancel the jobs of a queue include those in the database.

use queuey::prelude::*;
use queuey_broker_tests::{Admin, Browser, ClosedPort, Running};
use queuey_core::control::control_name;
use queuey_sqlx::Relay;
use queuey_tests::simple_queue;
use serde_json::{Value, json};
use sqlx::Sqlite;
use uuid::Uuid;

use super::limits::Export;
use crate::{
    command_line::{Cli, assert_has, get, start_dashboard},
    jobs::{HOUR, Order, Work, rabbit, worker},
    test_database::Store,
};

/// A queue with one ready job, four held jobs and two delayed rows. All have the tag `import`.
struct Backlog {
    store: Store<Sqlite>,
    cli: Cli,
    url: String,
    backend: Arc<dyn Backend>,
}

impl Backlog {
    async fn new() -> Self {
        let store = Store::<Sqlite>::shared().await;
        let (cli, url) = Cli::with_broker(&store.url);
        let backend = rabbit(&url).await;
        for _ in 0..5 {
            store.enqueue(&Export("17".to_owned()), EnqueueOptions::now().tag("import")).await;
        }
        for number in 0..2 {
            store.enqueue(&Order(number), EnqueueOptions::after(HOUR).tag("import")).await;
        }
        assert_eq!(Relay::new(store.pool.clone(), backend.clone()).run_once().await.unwrap(), 1);
        Backlog { store, cli, url, backend }
    }

    async fn rows_of(&self, queue: &str) -> usize {
        self.store.count(&format!("queuey_outbox where envelope like '%\"queue\":\"{queue}\"%'")).await
    }

    async fn delete(self) {
        let admin = Admin::new(&self.url);
        admin.delete_all(Work.name(), &[]).await;
        for suffix in ["", ".cancel", ".packs"] {
            admin.delete(&(control_name([Work.name()]) + suffix)).await;
        }
    }
}

#[tokio::test]
async fn a_move_takes_the_held_jobs_along_or_says_that_they_stay() {
    let backlog = Backlog::new().await;
    let Backlog { store, cli, .. } = &backlog;
    let queue = Work.name();
    let parked = format!("{queue}-parked");
    backlog.backend.declare(&[simple_queue(&parked)]).await.unwrap();
    let park = format!("queue move {queue} {parked}");
    let counts = |report: &Value| {
        json!([report["moved"], report["outbox_moved"], report["outbox_remaining"], report["remaining"]])
    };

    assert_eq!(cli.json(&format!("{park} --dry-run"), 0).await[0]["outbox_moved"], 4);
    assert_eq!(backlog.rows_of(queue).await, 6);
    assert_eq!(counts(&cli.json(&format!("{park} --yes"), 0).await[0]), json!([1, 4, 0, 0]));
    assert_eq!((backlog.rows_of(queue).await, backlog.rows_of(&parked).await), (2, 4));
    cli.run(&format!("queue move {parked} {queue} --yes"), 0).await;
    assert_eq!(backlog.rows_of(queue).await, 6);

    store.sql("update queuey_outbox set due_at = null where id = 2").await;
    assert_eq!(counts(&cli.json(&format!("{park} --yes"), 4).await[0]), json!([1, 3, 1, 1]));

    let mut tx = store.pool.begin().await.unwrap();
    store.enqueuer_in::<Work>("eu").await.on(&mut tx).enqueue(&Order(0)).await.unwrap();
    tx.commit().await.unwrap();
    assert_has(&cli.run(&format!("{park} --yes"), 4).await.err, &["--scope"]);
    assert_eq!(cli.json(&format!("{park} --yes --scope eu"), 0).await[0]["outbox_moved"], 1);

    let closed = ClosedPort::new();
    let unreachable = cli.run(&format!("{park} --yes --database postgres://{}", closed.address()), 4).await;
    assert_has(&unreachable.err, &["jobs may still wait in the outbox"]);
    let blind = Cli { broker: Some(backlog.url.clone()), ..Cli::without_database() };
    assert_has(&blind.run(&format!("{park} --yes"), 0).await.err, &["--database"]);
    Admin::new(&backlog.url).delete_all(&parked, &[]).await;
    backlog.delete().await;
}

#[tokio::test]
async fn a_cancellation_counts_the_jobs_in_the_database_and_accuses_no_worker_over_many_ids() {
    let backlog = Backlog::new().await;
    let queue = Work.name();
    Admin::new(&backlog.url).take_all(queue).await;
    let running = Running::start(worker(backlog.backend.clone(), async |_, _| Ok(())).control(true)).await;
    let cancel = |what: &str| format!("cancel {what} --queue {queue} --dry-run");

    let known = backlog.cli.run(&cancel("--tag import"), 0).await.out;
    assert!(known.contains("the database had 7") && !known.contains("spelling"), "{known}");
    assert_eq!(backlog.cli.json(&cancel("--tag import"), 0).await[0]["stored"], 7);
    assert_has(&backlog.cli.run(&cancel("--tag improt"), 0).await.out, &["spelling"]);
    let blind = Cli { broker: Some(backlog.url.clone()), ..Cli::without_database() };
    assert_has(&blind.run(&cancel("--tag import"), 0).await.out, &["--database"]);

    let ids = Vec::from_iter((0..250).map(|_| Uuid::now_v7().to_string())).join(" ");
    let gaps = backlog.cli.run(&cancel(&ids), 0).await.err;
    assert!(!gaps.contains("frozen") && !gaps.contains("not asked"), "{gaps}");
    running.stop().await;
    backlog.delete().await;
}

#[tokio::test]
async fn the_first_page_shows_the_jobs_in_the_outbox() {
    let backlog = Backlog::new().await;
    let (_server, url) = start_dashboard(&backlog.cli, "");
    tokio::task::spawn_blocking(move || {
        let view: Value = serde_json::from_str(&get(&format!("{url}api/queues"))).unwrap();
        let rows = &view["queues"][0]["outbox"];
        assert_eq!(json!([rows["held"], rows["delayed"]]), json!([4, 2]));
        let browser = Browser::start();
        browser.open(&url);
        browser.sees("td a", "2 of them in the outbox");
        browser.click("td a", "4 held");
        browser.sees("#limits td", "17");
        browser.assert_no_errors();
    })
    .await
    .unwrap();
    backlog.delete().await;
}

#[tokio::test]
async fn an_empty_list_of_jobs_names_its_cause() {
    let backlog = Backlog::new().await;
    assert_eq!(backlog.cli.json("jobs --tag import\t", 0).await.len(), 5);
    assert_has(&backlog.cli.run("jobs --queue wrok", 0).await.err, &["check the filter"]);
    let other = Store::<Sqlite>::without_tables().await;
    assert_has(&Cli::new(&other.url).run("jobs", 1).await.err, &["outbox migrate"]);
    backlog.delete().await;
}
