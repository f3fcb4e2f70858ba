//! The outbox in the command line and in the dashboard.

use queuey::{Chain, prelude::*};
use queuey_broker_tests::is_long;
use queuey_sqlx::Unique;
use serde_json::json;

use crate::{
    DB,
    command_line::{Cli, HOSTILE, assert_has, enqueue_unique, get, set_all_aside, start_dashboard},
    jobs::{HOUR, Order, Work, rabbit},
    test_database::Store,
    tracked_application::{Export, Site},
};

#[tokio::test]
async fn rows_and_keys_are_shown_and_changed_without_a_broker() {
    let store = Store::<DB>::shared().await;
    let (cli, queue) = (Cli::new(&format!(" '{}'\n", store.url)), Work.name());
    store.sql("drop table queuey_outbox; drop table queuey_once; drop table queuey_schema").await;
    assert!(cli.run("outbox", 1).await.err.contains("queuey outbox migrate"));
    cli.run("outbox migrate --yes", 0).await;

    let id = enqueue_unique(&store, "", Unique::key("shop-1")).await;
    set_all_aside(&store).await;
    store.enqueue(&Order(7), EnqueueOptions::after(HOUR)).await;
    let counts = json!({
        "v": 1, "queue": queue, "scope": null, "waiting": 0, "late": 0, "delayed": 1, "set_aside": 1, "held": 0, "lag_s": 0,
        "asleep": 0, "error": HOSTILE,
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

#[tokio::test]
async fn the_index_finds_and_counts_failures_behind_many_successes() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let (cli, _) = Cli::with_broker(&site.url);
    for (state, tag) in [("dead", "a"), ("dead", "b"), ("retrying", "a"), ("waiting", "a")] {
        let id = site.enqueue(&Export(0), EnqueueOptions::now().tag(tag)).await;
        site.sql(&format!("update queuey_jobs set state = '{state}' where id = '{id}'")).await;
    }
    let count = async |filter: &str| {
        let rows = cli.json(&format!("jobs --count{filter}"), 0).await;
        let found = rows.iter().filter(|row| row["count"] != 0);
        json!(Vec::from_iter(found.map(|row| [&row["state"], &row["count"]])))
    };
    let all = json!([["waiting", 1], ["retrying", 1], ["dead", 2]]);
    assert_eq!(count("").await, all);
    add_successes(&site, if is_long() { 1_000 } else { 230 }).await;
    assert_has(&cli.run("jobs --state dead", 4).await.err, &["--state-index"]);

    for _ in 0..2 {
        cli.run("outbox migrate --state-index --yes", 0).await;
    }
    assert_eq!(cli.json("jobs --state dead,retrying,waiting,overdue", 0).await.len(), 4);
    let next = &cli.json("jobs --state dead --limit 1", 0).await[0]["next"];
    assert_eq!(cli.json(&format!("jobs --state dead --after {}", next.as_str().unwrap()), 0).await.len(), 1);
    assert_eq!(count("").await, all);
    assert_eq!(count(" --tag a --state dead").await, json!([["dead", 1]]));
    let (_server, url) = start_dashboard(&cli, "");
    assert_has(&get(&format!("{url}jobs?state=dead")), &["2 dead", "1 retrying"]);
}

/// Adds the square of `root` newer jobs.
async fn add_successes(site: &Site<DB>, root: usize) {
    let prefix = &uuid::Uuid::now_v7().to_string()[..24];
    site.sql(&format!(
        "insert into queuey_jobs (id, group_id, job_type, queue, state, errors, answer, run, attempt, replays, \
           cancelling, due_at, done, total, updated_at, expires_at) \
         with recursive numbers (n) as (select 100001 union all select n + 1 from numbers where n < 100000 + {root}) \
         select concat('{prefix}', a.n, b.n), '', 'export', 'q', 'succeeded', '', '', 1, 1, 0, 0, 0, -1, -1, 1, 9000000000000 \
         from numbers a, numbers b"
    ))
    .await;
}

pub(crate) fn later(tag: &str) -> EnqueueOptions {
    EnqueueOptions::after(HOUR).tag(tag)
}

#[tokio::test]
async fn a_removal_deletes_rows_with_their_keys_and_chains() {
    #[derive(Serialize, Deserialize)]
    struct Step;

    impl Job for Step {
        type Queue = Work;
        const NAME: &'static str = "step";
        const QUEUE: Work = Work;
        const IS_TRACKED: bool = true;
    }

    let store = Store::<DB>::shared().await;
    let (cli, broker) = Cli::with_broker(&store.url);
    let _backend = rabbit(&broker).await;
    let enqueuer = store.enqueuer::<Work>().await;
    let mut tx = store.pool.begin().await.unwrap();
    enqueuer.on(&mut tx).enqueue_unique(&Step, Unique::key(1).debounce(HOUR, HOUR)).await.unwrap();
    enqueuer.on(&mut tx).enqueue_unique(&Order(1), Unique::key(2).debounce(HOUR, HOUR)).await.unwrap();
    enqueuer.on(&mut tx).enqueue_chain(Chain::of_with(&Step, later("a")).then(&Step)).await.unwrap();
    tx.commit().await.unwrap();
    // Without the management API, the command can't see hold queues.
    assert_eq!(cli.json(&format!("delayed rm {} --type step --yes", Work.name()), 4).await[0]["removed"], 2);
    assert_eq!(cli.json("jobs --state cancelled", 0).await.len(), 3);
    for list in ["outbox ls", "outbox keys"] {
        assert_eq!(Vec::from_iter(cli.json(list, 0).await.iter().map(|row| &row["type"])), ["order"]);
    }
}
