//! Tests of schedules during operator actions and deploys.

use std::{
    sync::Mutex,
    time::{Duration, UNIX_EPOCH},
};

use queuey::{operate::Operate, prelude::*};
use queuey_broker_tests::{Admin, Node, Running, eventually, queue_set, shared_broker, until};
use queuey_core::recurring::Listing;
use queuey_ops::survey::{Session, Sources};
use queuey_rabbitmq::topology;

use crate::schedules::worker_processes::{Scene, for_each_kind, is_at_catch_up_limit};

#[tokio::test]
async fn a_full_queue_gets_every_scheduled_run_once_it_has_room() {
    let node = Node::start().await;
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
        scene.until_fired(15).await;
        drop(keepers);
        let fired = scene.end().await;
        println!("{kind}: {fired:?}");
        assert!(fired.missing == 0 && fired.doubles == 0, "{kind}: {fired:?}");
    })
    .await;
}

#[tokio::test]
async fn a_deleted_schedule_queue_is_recreated_and_the_schedule_continues() {
    let url = shared_broker();
    for_each_kind(async |kind| {
        let scene = Scene::new(&url, "deleted", kind, 300);
        let keepers = [scene.start("never"), scene.start("never"), scene.start("never")];
        for round in 1..=3 {
            scene.until_fired(round * 10).await;
            scene.admin.delete(&topology::schedule_queue_name(&scene.queue)).await;
        }
        scene.until_fired(40).await;
        drop(keepers);
        let fired = scene.end().await;
        println!("{kind}: {fired:?}");
        assert!(fired.missing == 0 && fired.doubles == 0, "{kind}: {fired:?}");
    })
    .await;
}

#[tokio::test]
async fn a_deleted_queue_gets_its_scheduled_runs_once_it_is_recreated() {
    let url = shared_broker();
    for_each_kind(async |kind| {
        let scene = Scene::new(&url, "missing", kind, 300);
        let keepers = [scene.start("never"), scene.start("never")];
        scene.until_fired(4).await;
        scene.admin.delete(&scene.queue).await;
        scene.until_fired(20).await;
        drop(keepers);
        let fired = scene.end().await;
        println!("{kind}: {fired:?}");
        // One job may be published between the check of the queue and its deletion.
        assert!(fired.missing <= 1 && fired.doubles == 0, "{kind}: {fired:?}");
    })
    .await;
}

#[tokio::test]
async fn schedules_are_listed_with_and_without_a_worker_and_then_dismissed() {
    let url = shared_broker();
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
        // The broker may still count the consumer of the listing before each of these steps.
        backend.dismiss_schedule(&scene.queue, tick).await.unwrap();
        let session = Session::of_command("test");
        let sources = Sources { backend: &backend, management: None, known: &[], session: &session };
        assert_eq!(sources.list_schedules(&scene.queue).await, Ok(Listing::default()));
        scene.end().await;
    })
    .await;
}

queue_set!(Deploy { Work });

#[derive(Clone, Serialize, Deserialize, Job)]
#[job(queue = Deploy::Work, name = "deployed")]
struct Deployed {
    schedule: String,
    due: u64,
    created: u64,
}

/// Intervals of the deployed schedules in milliseconds.
const FAST: u64 = 300;
const SLOW: u64 = 900;

/// The jobs that have run.
#[derive(Clone, Default)]
struct Runs(Arc<Mutex<Vec<Deployed>>>);

impl Runs {
    /// Returns the runs of `schedule`, ordered by their due time.
    fn of(&self, schedule: &str) -> Vec<Deployed> {
        let mut runs = self.0.lock().unwrap().clone();
        runs.retain(|run| run.schedule == schedule);
        runs.sort_unstable_by_key(|run| run.due);
        runs
    }

    /// Returns the times between the runs of `schedule` up to `end`, except where the catch-up limit applied.
    fn gaps(&self, schedule: &str, end: u64) -> Vec<u64> {
        let runs = self.of(schedule);
        let counts = |run: &Deployed| run.due <= end && !is_at_catch_up_limit(run.due, run.created, FAST);
        runs.windows(2).filter(|two| counts(&two[1])).map(|two| two[1].due - two[0].due).collect()
    }

    /// Waits until each of `schedules` has had `count` runs that were due after this call.
    async fn until_more(&self, schedules: &[&str], count: usize) {
        let now = now_ms();
        let has_run = |name: &&str| self.of(name).iter().filter(|run| run.due > now).count() >= count;
        until("the schedules fire", || schedules.iter().all(has_run)).await;
    }
}

fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().unwrap().as_millis() as u64
}

async fn worker(url: &str, runs: &Runs, schedules: [(&'static str, u64); 3]) -> Running {
    let backend = Arc::new(RabbitMqBackend::connect(url).await.unwrap());
    let handler = FnHandler::<Deployed, _>::with(runs.clone(), async |runs: Runs, job: Deployed, _| {
        runs.0.lock().unwrap().push(job);
        Ok(())
    });
    let mut builder = Worker::<Deploy>::builder(backend).handler(handler);
    for (name, every) in schedules {
        let schedule = Schedule::every(Duration::from_millis(every)).missed(Missed::All).named(name);
        builder = builder.schedule(schedule.job(|tick| Deployed {
            schedule: name.to_owned(),
            due: tick.at_ms(),
            created: now_ms(),
        }));
    }
    Running::start(builder).await
}

#[tokio::test]
async fn a_rolling_deploy_changes_adds_and_removes_schedules() {
    let url = shared_broker();
    let (runs, mut workers) = (Runs::default(), Vec::new());
    for _ in 0..3 {
        workers.push(worker(&url, &runs, [("kept", FAST), ("changed", FAST), ("removed", FAST)]).await);
        // The workers become leader in the order in which they subscribe.
        until_subscribed(&url, workers.len()).await;
    }
    runs.until_more(&["kept", "changed", "removed"], 3).await;
    for _ in 0..3 {
        workers.push(worker(&url, &runs, [("kept", FAST), ("changed", SLOW), ("added", FAST)]).await);
        workers.remove(0).stop().await;
        runs.until_more(&["kept"], 2).await;
    }
    let deployed = now_ms();
    runs.until_more(&["kept", "changed", "added"], 3).await;
    // The shutdown may leave the latest jobs on the queue, so only the jobs before this time count.
    let end = now_ms();
    runs.until_more(&["kept", "changed", "added"], 1).await;
    for worker in workers {
        worker.stop().await;
    }

    let gaps = |name: &str| runs.gaps(name, end);
    assert!(gaps("kept").iter().all(|gap| *gap == FAST), "{:?}", gaps("kept"));
    assert!(gaps("added").iter().all(|gap| *gap == FAST), "{:?}", gaps("added"));
    // The old interval applies first, then the new interval. Runs that are due during the switch may be
    // skipped.
    let changed = gaps("changed");
    assert!(changed.first() == Some(&FAST) && changed.last() == Some(&SLOW), "{changed:?}");
    let others = changed.iter().filter(|gap| ![FAST, SLOW].contains(*gap)).count();
    assert!(others <= 1 && changed.is_sorted_by_key(|gap| *gap > FAST), "{changed:?}");
    assert!(runs.of("removed").iter().all(|run| run.due <= deployed));
    let (admin, queue) = (Admin::new(&url), Deploy::Work.name());
    admin.delete_all(queue, &[]).await;
    admin.delete(&topology::schedule_queue_name(queue)).await;
}

async fn until_subscribed(url: &str, workers: usize) {
    let (admin, queue) = (Admin::new(url), topology::schedule_queue_name(Deploy::Work.name()));
    let are_subscribed =
        async || admin.queue(&queue).await.is_some_and(|queue| queue.consumers as usize == workers);
    eventually("the workers have subscribed", are_subscribed).await;
}

#[tokio::test]
async fn a_schedule_interval_may_exceed_the_ack_timeout() {
    // The ack timeout is five seconds, checked every second. The leader must republish its record of the last
    // run within that time, or the broker redelivers the record.
    let options = Node::options()
        .conf("consumer_timeout = 5000")
        .advanced("[{rabbit, [{channel_tick_interval, 1000}]}].");
    let node = options.start().await;
    for_each_kind(async |kind| {
        let scene = Scene::new(node.url(), "silence", kind, 12_000);
        let keepers = [scene.start("never"), scene.start("never")];
        scene.until_fired(2).await;
        drop(keepers);
        let fired = scene.end().await;
        println!("{kind}: {fired:?}");
        assert!(fired.missing == 0 && fired.doubles == 0, "{kind}: {fired:?}");
    })
    .await;
}
