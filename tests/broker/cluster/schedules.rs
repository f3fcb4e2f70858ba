//! Recurring jobs during node failures.

use std::time::Duration;

use queuey_broker_tests::{Cluster, is_long};

use crate::scene::{Keeper, Scene};

/// Downtime of a killed node.
const AWAY: Duration = Duration::from_secs(10);

/// Each node has one worker, and one of the workers is the schedule leader.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_crash_skips_no_scheduled_run_and_duplicates_at_most_one() {
    let cluster = Cluster::start().await;
    cluster.set_failover_policy().await;
    // Workers catch up on 100 missed runs, which covers the broker's restart at this interval.
    let mut scene = Scene::new(cluster.members()[0].url(), "cluster", "quorum", 1_000);
    let mut keepers: Vec<Keeper> = Vec::new();
    for member in cluster.members() {
        scene.url = member.url().to_owned();
        keepers.push(scene.start("never"));
    }
    let kills: u32 = if is_long() { 4 } else { 2 };
    for kill in 1..=kills {
        scene.until_fired(kill * 10).await;
        // Alternate between the queue's node and the schedule leader's node.
        let fires = keepers.iter().position(Keeper::leads);
        let node = match fires.filter(|_| kill % 2 == 0) {
            Some(fires) => &cluster.members()[fires],
            None => cluster.leader_of(&scene.queue).await,
        };
        node.kill9().await;
        tokio::time::sleep(AWAY).await;
        node.restart().await;
    }
    scene.until_fired(kills * 10 + 10).await;
    drop(keepers);
    let fired = scene.end().await;
    println!("{kills} nodes killed: {fired:?}");
    assert!(fired.missing == 0 && fired.doubles <= kills as usize, "{fired:?}");
}
