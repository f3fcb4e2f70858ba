//! Replays dead letters while the leader of their queue crashes.

use std::time::Duration;

use queuey::{
    RabbitMqBackend, RabbitMqOptions,
    ops::{Filter, Replay},
    prelude::*,
    queue_settings::QueueKind,
};
use queuey_broker_tests::{Cluster, Graveyard, eventually, is_long, until};

/// Maximum number of duplicates per lost node.
const TWICE: usize = 256;

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_during_a_node_crash_loses_no_job() {
    let cluster = Cluster::start().await;
    let count = if is_long() { 10_000 } else { 6_000 };
    let [first, others @ ..] = cluster.members() else { panic!("three members") };
    let options =
        RabbitMqOptions::default().with_addresses(others.iter().map(|member| member.url().to_owned()));
    let backend = Arc::new(RabbitMqBackend::with_options(first.url(), options).await.unwrap());
    let yard = Graveyard::dig_by(backend, first.url(), "node", QueueKind::Quorum, count).await;

    let (leader, letters) = (cluster.leader_of(&yard.dead_queue()).await, yard.letters().await);
    let replaying = tokio::spawn({
        let letters = letters.clone();
        async move {
            let mut failed = 0;
            // The lost node can end a replay with an error, or with dead letters left. A new replay continues.
            loop {
                match letters.replay(Replay::of(Filter::new())).await {
                    Ok(_) if letters.count().await.is_ok_and(|left| left == 0) => return failed,
                    ended => (failed, _) = (failed + 1, eprintln!("{ended:?}")),
                }
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        }
    });
    until("it replays", || letters.progress().done() > 1_000).await;
    leader.kill9().await;
    tokio::time::sleep(Duration::from_secs(10)).await;
    leader.restart().await;
    let failed = replaying.await.unwrap();

    eventually("none is left", async || letters.count().await.is_ok_and(|left| left == 0)).await;
    let mut jobs = yard.take(&yard.queue).await;
    let all = jobs.len();
    jobs.sort_unstable();
    jobs.dedup();
    println!(
        "{} of {count} lost, {} replayed twice, begun again {failed} times",
        count - jobs.len(),
        all - jobs.len()
    );
    assert!(jobs.len() == count && all - jobs.len() <= TWICE, "{} of {all}", jobs.len());
    yard.end().await;
}
