//! Tests of schedules when workers or the broker crash, freeze or stop.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use queuey_broker_tests::{Node, is_long, shared_broker};

use crate::schedules::worker_processes::{KINDS, Keeper, Scene, for_each_kind};

/// Starts workers until three run, each with a random abort point. Returns the number that had exited.
fn fill(scene: &Scene, keepers: &mut Vec<Keeper>, points: &[&str]) -> usize {
    let before = keepers.len();
    keepers.retain_mut(Keeper::is_alive);
    let gone = before - keepers.len();
    while keepers.len() < 3 {
        keepers.push(scene.start(points[fastrand::usize(0..points.len())]));
    }
    gone
}

#[tokio::test]
async fn worker_crashes_neither_skip_nor_duplicate_scheduled_runs() {
    let url = shared_broker();
    for_each_kind(async |kind| {
        let scene = Scene::new(&url, "dying", kind, 200);
        let (mut keepers, mut killed, start) = (vec![scene.start("never")], 0, Instant::now());
        // A new schedule starts only after a leader has lived for two seconds.
        scene.until_fired(1).await;
        let (runs, mut next_kill) = (if is_long() { 300 } else { 100 }, 1);
        let (first_run, mut last_run, mut ready) = (Instant::now(), Instant::now(), 0);
        while ready < runs {
            // No worker dies while a busy machine is far behind, because the catch-up limit would excuse a lost run.
            let is_behind = first_run.elapsed() > Duration::from_millis(200) * (ready + 30);
            let points = ["never", "leading", "firing", "fired"];
            killed += fill(&scene, &mut keepers, if is_behind { &points[..1] } else { &points });
            tokio::time::sleep(Duration::from_millis(20)).await;
            let now_ready = scene.admin.ready(&scene.queue).await;
            if now_ready > ready {
                (ready, last_run) = (now_ready, Instant::now());
            }
            if let Some(leader) =
                keepers.iter().find(|keeper| keeper.leads()).filter(|_| ready >= next_kill && !is_behind)
            {
                leader.signal("-9");
                next_kill = ready + fastrand::u32(1..10);
            }
            assert!(last_run.elapsed() < Duration::from_secs(120), "it has stopped");
        }
        drop(keepers);
        let fired = scene.end().await;
        println!("{kind}: {killed} killed, {fired:?} in {:?}", start.elapsed());
        assert!(fired.missing == 0 && fired.doubles == 0, "{kind}: {killed} killed, {fired:?}");
    })
    .await;
}

#[tokio::test]
async fn a_broker_crash_skips_no_scheduled_run_and_duplicates_at_most_one() {
    let node = Node::start().await;
    // The catch-up limit of 100 runs should cover a restart, which may take minutes on a busy machine.
    let scenes = KINDS.map(|kind| Scene::new(node.url(), "broker", kind, 3_000));
    let keepers = scenes.each_ref().map(|scene| [(); 3].map(|()| scene.start("never")));
    let until_fired = async |ticks| {
        join_all(scenes.iter().map(|scene| scene.until_fired(ticks))).await;
    };
    let crashes = if is_long() { 3 } else { 1 };
    for crash in 1..=crashes {
        until_fired(crash * 4).await;
        node.kill9().await;
        node.restart().await;
    }
    until_fired((crashes + 1) * 4 + 1).await;
    drop(keepers);
    for (kind, scene) in KINDS.into_iter().zip(scenes) {
        let fired = scene.end().await;
        println!("{kind}: {crashes} crashes, {fired:?}");
        assert!(fired.missing == 0 && fired.doubles <= crashes as usize, "{kind}: {fired:?}");
    }
}

#[tokio::test]
async fn a_frozen_leader_is_replaced_and_enqueues_nothing_when_it_wakes() {
    let url = shared_broker();
    for_each_kind(async |kind| {
        // The catch-up limit of 100 runs should cover the heartbeat timeout, up to ten seconds on a busy
        // broker.
        let scene = Scene::new(&url, "frozen", kind, 500);
        let mut keepers = vec![];
        fill(&scene, &mut keepers, &["never"]);
        let freezes = if is_long() { 2 } else { 1 };
        for round in 1..=freezes {
            scene.until_fired(round * 20).await;
            let frozen = keepers.iter().position(Keeper::leads).expect("somebody leads");
            keepers[frozen].signal("-STOP");
            scene.until_fired(round * 20 + 15).await;
            keepers[frozen].signal("-CONT");
        }
        scene.until_fired(freezes * 20 + 25).await;
        drop(keepers);
        let fired = scene.end().await;
        println!("{kind}: {fired:?}");
        // A job that was in flight when its leader froze may be duplicated.
        assert!(fired.missing == 0 && fired.doubles <= freezes as usize, "{kind}: {fired:?}");
    })
    .await;
}

#[tokio::test]
async fn a_leader_that_stops_gracefully_hands_over() {
    let url = shared_broker();
    for_each_kind(async |kind| {
        let scene = Scene::new(&url, "orderly", kind, 200);
        let mut keepers = vec![];
        for round in 1..=if is_long() { 10 } else { 6 } {
            fill(&scene, &mut keepers, &["never"]);
            scene.until_fired(round * 10).await;
            keepers.iter().filter(|keeper| keeper.leads()).for_each(|keeper| keeper.signal("-TERM"));
        }
        drop(keepers);
        let fired = scene.end().await;
        println!("{kind}: {fired:?}");
        assert!(fired.missing == 0 && fired.doubles == 0, "{kind}: {fired:?}");
    })
    .await;
}
