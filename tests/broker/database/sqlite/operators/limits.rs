//! Held jobs in the command line and in the dashboard.

use queuey::{prelude::*, queue_settings::Concurrency};
use queuey_broker_tests::{Admin, Browser};
use queuey_sqlx::Relay;
use serde_json::json;
use sqlx::Sqlite;

use crate::{
    command_line::{Cli, HOSTILE, assert_has, get, start_dashboard},
    jobs::{Work, rabbit},
    test_database::Store,
};

#[derive(Serialize, Deserialize)]
pub(super) struct Export(pub(super) String);

impl Job for Export {
    type Queue = Work;
    const NAME: &'static str = "export";
    const QUEUE: Work = Work;
    const JOB_CONCURRENCY: Option<Concurrency> = Some(Concurrency::of(1).by_key());

    fn job_concurrency_key(job: &Self) -> Option<String> {
        Some(job.0.clone())
    }
}

#[tokio::test]
async fn an_operator_finds_the_fullest_key_and_changes_its_limit() {
    let store = Store::<Sqlite>::shared().await;
    let ((cli, broker), queue, mut ids) = (Cli::with_broker(&store.url), Work.name(), Vec::new());
    for key in ["17", "17", "17", HOSTILE, HOSTILE, "19"] {
        ids.push(store.enqueue(&Export(key.to_owned()), EnqueueOptions::now()).await);
    }
    assert_eq!(Relay::new(store.pool.clone(), rabbit(&broker).await).run_once().await.unwrap(), 3);

    let keys = cli.json("outbox limits", 0).await;
    assert_eq!(
        json!([keys[0]["key"], keys[0]["held"], keys[0]["limit"], keys[1]["key"]]),
        json!(["17", 2, 1, HOSTILE])
    );
    assert!(!cli.run("outbox limits", 0).await.out.contains('\u{1b}'));
    assert_eq!(cli.json(&format!("stats {queue}"), 0).await[0]["outbox_held"], 3);
    assert_eq!(cli.json("outbox ls --state held", 0).await.len(), 3);
    assert_eq!(cli.json("outbox ls --state delayed", 0).await.len(), 0);
    assert_eq!(cli.json("jobs --state held", 0).await.len(), 3);
    assert_has(&cli.run(&format!("job {}", ids[1]), 0).await.out, &["waits for a place"]);
    let retiring = cli.run(&format!("queue retire {queue} --yes"), 5).await;
    assert_has(&(retiring.out + &retiring.err), &["the outbox has 3 rows"]);

    cli.run("outbox limit export 17 --to 0 --yes", 0).await;
    let (_server, url) = start_dashboard(&cli, "");
    let hidden = start_dashboard(&cli, " --hide-payloads");
    tokio::task::spawn_blocking(move || {
        let browser = Browser::start();
        browser.open(&format!("{url}health"));
        browser.sees("td", "wait for paused keys");
        browser.click("nav a", "Outbox");
        browser.sees("#limits td", "<img src=x");
        browser.sees("#limits td", "paused");
        assert_eq!(browser.evaluate("document.querySelectorAll('main img').length"), 0);
        browser.assert_no_errors();
        assert!(!get(&format!("{}api/outbox", hidden.1)).contains("img"));
    })
    .await
    .unwrap();

    cli.run("outbox limit export 19 --to 0 --yes", 0).await;
    assert_has(&cli.run("outbox limit export 18 --reset --yes", 1).await.err, &["holds no job"]);
    cli.run("outbox limit export 17 --to 10001 --yes", 2).await;
    cli.run("outbox limit export 17 --to 3 --yes", 0).await;
    assert_eq!(cli.json("outbox", 0).await[0]["held"], 1);
    Admin::new(&broker).delete_all(queue, &[]).await;
}
