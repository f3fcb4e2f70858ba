//! Tests of the counts and hints that read-only commands print.

use queuey::{
    Backend, Envelope,
    ops::{Filter, Fleet},
    queue_settings::QueueKind,
};
use queuey_broker_tests::{Graveyard, Node, eventually};
use queuey_core::control::control_names;
use serde_json::Value;

use crate::command_line::run;

#[tokio::test(flavor = "multi_thread")]
async fn workers_and_schedules_show_the_figures_of_the_broker_in_an_alarm() {
    let node = Node::options().management().start().await;
    let yard = Graveyard::dig(node.url(), "figures", QueueKind::Classic, 3).await;
    let (queue, api) = (&yard.queue, node.management_url());
    Fleet::join(&yard.backend, &control_names(queue)[0], "ana").await.unwrap();
    yard.admin.declare(&format!("{queue}.cron"), Default::default()).await.unwrap();
    node.memory_alarm(true).await;
    let ask = async |command| run(node.url(), &[command, queue, "--json", "--mgmt-url", &api]).await;
    let (workers, schedules) = tokio::join!(ask("workers"), ask("schedules"));
    node.memory_alarm(false).await;
    for ran in [workers, schedules] {
        assert!(ran.code == 4 && ran.talk.contains("blocks publishers"), "{}: {}", ran.code, ran.talk);
        let row = &ran.objects()[0];
        assert_eq!((&row["consumers"], &row["dead"], &row["workers"]), (&0.into(), &3.into(), &Value::Null));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stats_count_dead_letters_in_a_scan_and_wait_names_a_queue_without_consumers() {
    let node = Node::options().management().start().await;
    let yard = Graveyard::dig(node.url(), "scanned", QueueKind::Classic, 3).await;
    let (queue, api) = (&yard.queue, node.management_url());
    let letters = yard.letters().await;
    let mut scan = letters.scan(Filter::default(), 3).await.unwrap();
    scan.next().await.unwrap();
    eventually("the scan has all dead letters", async || yard.admin.ready(&yard.dead_queue()).await == 0)
        .await;

    yard.backend.publish(&Envelope::raw("job", queue, Default::default()), None).await.unwrap();
    eventually("the wait names its obstacle", async || {
        let wait = ["queue", "wait", queue, "--empty", "--timeout", "3s", "--mgmt-url", &api];
        run(node.url(), &wait).await.talk.contains("the queue is paused, or no worker runs")
    })
    .await;
    eventually("the dead letters are counted", async || {
        run(node.url(), &["stats", queue, "--json", "--mgmt-url", &api]).await.objects()[0]["dead"] == 3
    })
    .await;
    scan.end().await;
}
