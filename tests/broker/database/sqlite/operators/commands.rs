//! `queuey outbox`.

use std::{env, fs};

use queuey::prelude::*;
use queuey_broker_tests::ClosedPort;
use queuey_sqlx::Unique;
use serde_json::json;
use sqlx::Sqlite;
use uuid::Uuid;

use crate::{
    command_line::{Cli, enqueue_unique},
    jobs::{HOUR, Order, Work},
    test_database::Store,
};

#[tokio::test]
async fn a_name_that_matches_in_several_scopes_changes_nothing() {
    let store = Store::<Sqlite>::shared().await;
    let cli = Cli::new(&store.url);
    enqueue_unique(&store, "shop", Unique::key(1)).await;
    let other = enqueue_unique(&store, "", Unique::key(1)).await;
    for command in ["outbox release order 1 --yes", &format!("outbox rm --queue {} --all --yes", Work.name())]
    {
        assert!(cli.run(command, 2).await.err.contains("'', 'shop'"));
        cli.run(&format!("{command} --scope shop"), 0).await;
    }
    for command in ["outbox ls", "outbox keys"] {
        assert!(matches!(&cli.json(command, 0).await[..], [left] if left["id"] == json!(other)));
    }
}

reindex_on!(Billing Bill "billing");
reindex_on!(Shipping Ship "shipping");

#[tokio::test]
async fn a_key_of_two_queue_sets_stays_and_a_mistyped_scope_is_pointed_out() {
    let store = Store::<sqlx::Sqlite>::shared().await;
    let (cli, key) = (Cli::new(&store.url), || Unique::key(1).for_(HOUR));
    store.enqueue_unique(&Bill(1, 0), key()).await;
    store.enqueue_unique(&Ship(1, 0), key()).await;
    assert!(cli.run("outbox release reindex 1 --yes", 2).await.err.contains("on `shipping`"));
    assert!(cli.run("outbox --scope typo", 0).await.err.contains("these scopes have rows: ''"));
}

#[tokio::test]
async fn a_long_key_is_not_mistaken_for_another_with_the_same_start() {
    let (store, start) = (Store::<Sqlite>::shared().await, "k".repeat(300));
    enqueue_unique(&store, "", Unique::key(format!("{start}a"))).await;
    let cli = Cli::new(&store.url);
    let refused = cli.command(&format!("outbox release order {start}b --yes")).output().unwrap();
    assert!(!refused.status.success());
    assert_eq!(cli.json("outbox keys", 0).await.len(), 1);
}

#[tokio::test]
async fn a_list_continues_after_the_first_thousand_rows() {
    let store = Store::<Sqlite>::shared().await;
    let (cli, mut tx) = (Cli::new(&store.url), store.pool.begin().await.unwrap());
    store
        .enqueuer::<Work>()
        .await
        .on(&mut tx)
        .enqueue_many(&Vec::from_iter((0..1_002).map(Order)))
        .await
        .unwrap();
    tx.commit().await.unwrap();
    let listed = cli.run("outbox ls --limit 1001 --no-headers", 0).await;
    assert!(listed.out.lines().count() == 1_001 && listed.err.contains("--limit"));
    let counted = cli.json(&format!("outbox rm --queue {} --all --dry-run", Work.name()), 0).await;
    assert_eq!(counted[0]["removed"], 1_002);
}

#[tokio::test]
async fn an_unusable_url_fails_with_its_cause_and_without_its_password() {
    let closed = ClosedPort::new();
    let (address, file) = (closed.address(), env::temp_dir().join(format!("queuey-{}.db", Uuid::now_v7())));
    let sqlite = format!("sqlite:{}?mode=rwc", file.display());
    for (url, code, cause) in [
        (format!("postgresql://ada:secret@{address}/shop"), 6, "refused"),
        (format!("mariadb://ada:secret@{address}/shop"), 6, "refused"),
        (format!("postgres://ada:secret/1@{address}/shop"), 2, "percent-encode"),
        (format!("ada:secret@{address}"), 2, "must begin with"),
        (sqlite.clone(), 6, "unable to open"),
        (String::new(), 2, "no database URL"),
    ] {
        let ran = Cli::new(&url).run("outbox", code).await;
        assert!(ran.err.contains(cause) && !ran.err.contains("secret"), "{ran:?}");
    }
    assert!(!file.exists());
    Cli::new(&sqlite).run("outbox migrate --yes", 0).await;
    fs::remove_file(file).unwrap();
}
