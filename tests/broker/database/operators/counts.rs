//! The counts of the unsuccessful states, and their optional index.

use queuey::prelude::*;
use queuey_broker_tests::is_long;
use serde_json::json;

use super::{
    Cli,
    dashboard::{get, start},
    statuses::assert_has,
};
use crate::{
    test_database::{Db, Store},
    tracked_application::{Export, Site},
};

on_each_database!(shared: the_index_finds_and_counts_failures_behind_many_successes,);

async fn the_index_finds_and_counts_failures_behind_many_successes<DB: Db>(store: Store<DB>) {
    let site = Site::new(store).await;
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
    let (_server, url) = start(&cli, "");
    assert_has(&get(&format!("{url}jobs?state=dead")), &["2 dead", "1 retrying"]);
}

/// Adds the square of `root` newer jobs.
async fn add_successes<DB: Db>(site: &Site<DB>, root: usize) {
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
