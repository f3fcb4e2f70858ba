//! `queuey outbox`.

use std::{env, fs, process::Command};

use queuey::prelude::*;
use queuey_broker_tests::{Admin, ClosedPort, eventually};
use queuey_sqlx::{Outbox, Unique};
use serde_json::json;
use sqlx::{MySql, Sqlite};
use uuid::Uuid;

use super::{Cli, HOSTILE, Service, enqueue_unique, set_all_aside};
use crate::{
    jobs::{HOUR, Order, Work, rabbit},
    test_database::{Db, Store},
};

on_each_database!(shared: rows_and_keys_are_shown_and_changed_without_a_broker);

async fn rows_and_keys_are_shown_and_changed_without_a_broker<DB: Db>(store: Store<DB>) {
    let (cli, queue) = (Cli::new(&format!(" '{}'\n", store.url)), Work.name());
    store.sql("drop table queuey_outbox; drop table queuey_once; drop table queuey_schema").await;
    assert!(cli.run("outbox", 1).await.err.contains("queuey outbox migrate"));
    cli.run("outbox migrate --yes", 0).await;

    let id = enqueue_unique(&store, "", Unique::key("shop-1")).await;
    set_all_aside(&store).await;
    store.enqueue(&Order(7), EnqueueOptions::after(HOUR)).await;
    let counts = json!({
        "v": 1, "queue": queue, "scope": null, "waiting": 0, "late": 0, "delayed": 1, "set_aside": 1, "held": 0, "lag_s": 0,
        "error": HOSTILE,
    });
    assert_eq!(cli.json("outbox", 0).await, [counts]);
    let listed = cli.run("outbox ls --state set-aside --no-headers", 0).await.out;
    assert!(listed.lines().count() == 1 && listed.contains(&id.to_string()) && !listed.contains('\u{1b}'));
    assert!(cli.run("outbox show 2 --payload", 0).await.out.contains("payload: 7"));
    assert!(!cli.run("outbox show 2", 0).await.out.contains("payload"));

    cli.run("outbox put-back 1", 5).await;
    assert_eq!(cli.json("outbox put-back 1 2 --yes", 4).await[0]["put_back"], 1);
    cli.run(&format!("outbox put-back --queue {queue} --all --to other --yes"), 0).await;
    let moved = &cli.json("outbox", 0).await[0];
    assert_eq!(
        [&moved["queue"], &moved["waiting"], &moved["delayed"]],
        [&json!("other"), &json!(1), &json!(1)]
    );

    assert_eq!(cli.json("outbox keys", 0).await[0]["key"], "shop-1");
    cli.run("outbox release order shop-2 --yes", 1).await;
    cli.run("outbox release order shop-1 --yes", 0).await;
    let next = enqueue_unique(&store, "", Unique::key("shop-1")).await;
    cli.run(&format!("outbox release --job {id} --yes"), 1).await;
    cli.run(&format!("outbox release --job {next} --yes"), 0).await;

    assert_eq!(cli.json("outbox rm --queue other --all --dry-run", 0).await[0]["removed"], 2);
    assert_eq!(cli.json("outbox rm --queue other --all --yes", 0).await[0]["removed"], 2);
    cli.run("outbox rm 1 --yes", 1).await;
    assert_eq!(store.count("queuey_outbox").await, 1);
}

/// Oracle MySQL often closes its Unix socket before the client has ended the TLS session.
#[tokio::test]
async fn a_command_connects_although_mysql_closes_the_probe_first() {
    let store = Store::<MySql>::shared().await;
    let cli = Cli::new(&store.url);
    for _ in 0..30 {
        cli.run("outbox", 0).await;
    }
}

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
    Outbox::<Work>::new().enqueue_many(&mut tx, &Vec::from_iter((0..1_002).map(Order))).await.unwrap();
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

#[tokio::test]
async fn the_relay_publishes_the_rows_of_its_scope_until_it_is_terminated() {
    let store = Store::<sqlx::Postgres>::shared().await;
    let (cli, url) = Cli::with_broker(&store.url);
    let (_backend, admin) = (rabbit(&url).await, Admin::new(&url));
    let (mut relay, _) = Service::start(&cli, "outbox relay --scope shop");
    enqueue_unique(&store, "", Unique::key(1)).await;
    enqueue_unique(&store, "shop", Unique::key(1)).await;
    eventually("the job arrives", async || admin.ready(Work.name()).await == 1).await;
    Command::new("sh").args(["-c", &format!("kill -TERM {}", relay.0.id())]).status().unwrap();
    assert!(relay.0.wait().unwrap().success());
    assert_eq!(store.sql("select scope from queuey_outbox").await, [""]);
    admin.delete_all(Work.name(), &[]).await;
}
