//! Tests of schedules during operator actions and deploys.

use std::{collections::BTreeMap, time::Duration};

use queuey::{Envelope, prelude::*, recurring::JobSchedule, topology};
use queuey_broker_tests::{Admin, Node, Running, eventually, queue_set, shared_broker};

use crate::scene::{Scene, for_each_kind};

#[tokio::test]
async fn a_full_queue_gets_every_scheduled_run_once_it_has_room() {
    let Some(node) = Node::start().await else { return };
    for_each_kind(async |kind| {
        let scene = Scene::new(node.url(), "full", kind, 1_000);
        // Set the limit before any job exists, because the broker drops the excess when a limit is set.
        let limit = r#"{"max-length": 8, "overflow": "reject-publish"}"#;
        node.ctl(&["set_policy", kind, &format!("^{}$", scene.queue), limit, "--apply-to", "queues"]).await;
        let keepers = [scene.start("never"), scene.start("never")];
        // A quorum queue may count the two unacknowledged jobs towards the limit.
        scene.until_fired(6).await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        node.ctl(&["clear_policy", kind]).await;
        scene.until_fired(20).await;
        drop(keepers);
        let fired = scene.end().await;
        println!("{kind}: {fired:?}");
        assert!(fired.missing == 0 && fired.doubles == 0, "{kind}: {fired:?}");
    })
    .await;
}

#[tokio::test]
async fn a_deleted_schedule_queue_is_recreated_and_the_schedule_continues() {
    let Some(url) = shared_broker() else { return };
    for_each_kind(async |kind| {
        let scene = Scene::new(&url, "deleted", kind, 100);
        let keepers = [scene.start("never"), scene.start("never"), scene.start("never")];
        for round in 1..=5 {
            scene.until_fired(round * 20).await;
            scene.admin.delete(&topology::schedule_queue_name(&scene.queue)).await;
        }
        scene.until_fired(120).await;
        drop(keepers);
        let fired = scene.end().await;
        println!("{kind}: {fired:?}");
        assert!(fired.missing == 0 && fired.doubles == 0, "{kind}: {fired:?}");
    })
    .await;
}

#[tokio::test]
async fn a_deleted_queue_gets_its_scheduled_runs_once_it_is_recreated() {
    let Some(url) = shared_broker() else { return };
    for_each_kind(async |kind| {
        let scene = Scene::new(&url, "missing", kind, 100);
        let keepers = [scene.start("never"), scene.start("never")];
        scene.until_fired(10).await;
        scene.admin.delete(&scene.queue).await;
        scene.until_fired(50).await;
        drop(keepers);
        let fired = scene.end().await;
        println!("{kind}: {fired:?}");
        // One job may be published between the check of the queue and its deletion.
        assert!(fired.missing <= 1 && fired.doubles == 0, "{kind}: {fired:?}");
    })
    .await;
}

#[tokio::test]
async fn schedules_are_listed_with_and_without_a_worker() {
    let Some(url) = shared_broker() else { return };
    let backend = RabbitMqBackend::connect(&url).await.unwrap();
    for_each_kind(async |kind| {
        let scene = Scene::new(&url, "listed", kind, 1_000);
        assert_eq!(backend.schedules(&scene.queue).await.unwrap().schedules, []);
        let keeper = scene.start("never");
        scene.until_fired(1).await;
        let listing = backend.schedules(&scene.queue).await.unwrap();
        let [tick] = &listing.schedules[..] else { panic!("{listing:?}") };
        assert_eq!((tick.schedule.as_str(), tick.rule.as_str()), ("tick", "every 1s"));
        assert!(tick.last() < tick.next() && listing.leader.as_ref() == Some(&tick.by), "{listing:?}");
        drop(keeper);
        let left = async || backend.schedules(&scene.queue).await.unwrap();
        eventually("nobody leads", async || left().await.leader.is_none()).await;
        // Listing must not consume the schedule state.
        for _ in 0..2 {
            let left = left().await.schedules;
            assert!(left.len() == 1 && left[0].tick >= tick.tick, "{left:?}");
        }
        scene.end().await;
    })
    .await;
}

queue_set!(Deploy { Work: |queue| queue.prefetch(1).max_priority(0).redelivery_limit(0) });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Deploy::Work, name = "deployed")]
struct Deployed {
    schedule: String,
}

fn schedule(name: &'static str, every: u64) -> JobSchedule<Deployed> {
    let schedule = Schedule::every(Duration::from_millis(every)).missed(Missed::All).named(name);
    schedule.job(|_| Deployed { schedule: name.to_owned() })
}

async fn worker(url: &str, schedules: Vec<JobSchedule<Deployed>>) -> Running {
    let backend = Arc::new(RabbitMqBackend::connect(url).await.unwrap());
    let builder = Worker::<Deploy>::builder(backend).shutdown_timeout(Duration::from_millis(50));
    let builder = builder.handler(FnHandler::<Deployed, _>::new(async |_, _| std::future::pending().await));
    Running::start(schedules.into_iter().fold(builder, WorkerBuilder::schedule)).await
}

#[tokio::test]
async fn a_rolling_deploy_changes_adds_and_removes_schedules() {
    let Some(url) = shared_broker() else { return };
    let (admin, queue) = (Admin::new(&url), Deploy::Work.name());
    let old = || vec![schedule("kept", 100), schedule("changed", 100), schedule("removed", 100)];
    let new = || vec![schedule("kept", 100), schedule("changed", 500), schedule("added", 100)];
    let mut workers = Vec::new();
    for _ in 0..3 {
        workers.push(worker(&url, old()).await);
    }
    eventually("the old ones fire", async || admin.ready(queue).await >= 60).await;
    for _ in 0..3 {
        workers.push(worker(&url, new()).await);
        workers.remove(0).stop().await;
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
    let before = admin.ready(queue).await;
    eventually("the new ones fire", async || admin.ready(queue).await >= before + 80).await;
    for worker in workers {
        worker.stop().await;
    }
    let mut fired = BTreeMap::<String, Vec<u64>>::new();
    for message in admin.take_all(queue).await {
        let job = Envelope::from_bytes(&message.body).unwrap();
        let name = job.decode::<Deployed>().unwrap().schedule;
        fired.entry(name).or_default().push(job.due_at_ms.unwrap());
    }
    fired.values_mut().for_each(|ticks| ticks.sort_unstable());
    let gaps = |name: &str| -> Vec<u64> { fired[name].windows(2).map(|two| two[1] - two[0]).collect() };
    assert!(gaps("kept").iter().all(|gap| *gap == 100), "{:?}", gaps("kept"));
    assert!(gaps("added").iter().all(|gap| *gap == 100), "{:?}", gaps("added"));
    // The old interval applies first, then the new interval. Runs that are due during the switch may be
    // skipped.
    let changed = gaps("changed");
    assert!(changed.first() == Some(&100) && changed.last() == Some(&500), "{changed:?}");
    let others = changed.iter().filter(|gap| ![100, 500].contains(*gap)).count();
    assert!(others <= 1 && changed.is_sorted_by_key(|gap| *gap > 100), "{changed:?}");
    assert!(fired["removed"].last() < fired["kept"].last());
    admin.delete_all(queue, &[]).await;
    admin.delete(&topology::schedule_queue_name(queue)).await;
}

#[tokio::test]
async fn a_schedule_interval_may_exceed_the_ack_timeout() {
    // The ack timeout is five seconds, checked every second. The leader must republish its record of the last
    // run within that time, or the broker redelivers the record.
    let options = Node::options()
        .conf("consumer_timeout = 5000")
        .advanced("[{rabbit, [{channel_tick_interval, 1000}]}].");
    let Some(node) = options.start().await else { return };
    for_each_kind(async |kind| {
        let scene = Scene::new(node.url(), "silence", kind, 20_000);
        let keepers = [scene.start("never"), scene.start("never")];
        scene.until_fired(2).await;
        drop(keepers);
        let fired = scene.end().await;
        println!("{kind}: {fired:?}");
        assert!(fired.missing == 0 && fired.doubles == 0, "{kind}: {fired:?}");
    })
    .await;
}
