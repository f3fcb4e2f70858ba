//! A failing or busy order key beside healthy keys of its shard.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use queuey_core::backend::ShardTransport;
use queuey_tests::queue_set;
use tokio::time::sleep;

use super::*;

queue_set!(Set { Inbox: |queue| with_defaults(queue).shards(1) });

const BAD: u32 = 1;

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Set::Inbox, name = "neighbours.activity", key = actor)]
struct Activity {
    actor: u32,
    number: usize,
    run_ms: u64,
    text: String,
}

/// The successes, as actors and numbers. The jobs of [`BAD`] fail until `is_repaired` is set.
#[derive(Default)]
struct Inbox {
    done: Log<(u32, usize)>,
    is_repaired: AtomicBool,
}

impl Inbox {
    async fn start(self: &Arc<Self>, it: &Fixture<Set>) -> Running {
        let handler =
            FnHandler::<Activity, _>::with(self.clone(), async |inbox: Arc<Inbox>, job: Activity, _| {
                if job.actor == BAD && !inbox.is_repaired.load(SeqCst) {
                    return Err(JobError::retry_after(20 * SECOND, "the actor's host is down"));
                }
                sleep(Duration::from_millis(job.run_ms)).await;
                note(&inbox.done, (job.actor, job.number));
                Ok(())
            });
        Running::start(it.builder().handler(handler)).await
    }

    fn numbers(&self, actor: u32) -> Vec<usize> {
        noted(&self.done).into_iter().filter(|done| done.0 == actor).map(|done| done.1).collect()
    }
}

fn jobs(actor: u32, count: usize, bytes: usize) -> impl Iterator<Item = Activity> {
    (0..count).map(move |number| Activity { actor, number, run_ms: 0, text: "x".repeat(bytes) })
}

async fn ready(it: &Fixture<Set>) -> u64 {
    it.backend.shard_level(&Set::Inbox.config().shard_names()[0]).await.unwrap().0
}

#[tokio::test(start_paused = true)]
async fn other_keys_pass_ten_thousand_followers_which_keep_their_order_through_handovers() {
    let (it, inbox) = (Fixture::<Set>::new().await, Arc::<Inbox>::default());
    it.enqueue(jobs(BAD, 10_001, 10).chain(jobs(2, 3, 10))).await;
    let mut workers = vec![inbox.start(&it).await, inbox.start(&it).await, inbox.start(&it).await];
    sleep(20 * SECOND).await;
    assert_eq!(inbox.numbers(2), [0, 1, 2]);
    for (actor, is_killed) in [(3, false), (4, true), (5, false), (6, true)] {
        let leaving = workers.remove(0);
        if is_killed {
            leaving.cut_off().await;
        } else {
            drop(leaving.stop().await);
        }
        workers.push(inbox.start(&it).await);
        it.enqueue(jobs(actor, 2, 10)).await;
        sleep(10 * SECOND).await;
        assert_eq!(inbox.numbers(actor), [0, 1]);
    }
    inbox.is_repaired.store(true, SeqCst);
    sleep(60 * SECOND).await;
    assert_eq!(inbox.numbers(BAD), Vec::from_iter(0..10_001));
}

#[tokio::test(start_paused = true)]
async fn large_followers_stay_within_the_budget_and_only_the_log_names_their_key() {
    let (it, inbox) = (Fixture::<Set>::new().await, Arc::<Inbox>::default());
    let (log, _guard) = queuey_tests::captured();
    it.enqueue(jobs(BAD, 100, 1 << 20)).await;
    let worker = inbox.start(&it).await;
    // Each renewal of the acknowledgement timeout is a handover.
    for wait in [10 * SECOND, 1_000 * SECOND] {
        sleep(wait).await;
        assert!((36..=40).contains(&ready(&it).await), "{}", ready(&it).await);
        assert!(details(&worker).contains("an order key has 6"), "{}", details(&worker));
    }
    assert!(log.lines_with(&["an order key has many waiting jobs", r#"key="1""#]) > 0);
}

#[tokio::test(start_paused = true)]
async fn a_wide_shard_stops_receiving_once_its_followers_become_large() {
    let (it, inbox) = (Fixture::<Set>::new().await, Arc::<Inbox>::default());
    it.enqueue(jobs(BAD, 600, 10)).await;
    let _worker = inbox.start(&it).await;
    sleep(20 * SECOND).await;
    assert_eq!(ready(&it).await, 0);
    for _ in 0..25 {
        it.enqueue(jobs(BAD, 4, 1 << 20)).await;
        sleep(SECOND).await;
    }
    assert!(ready(&it).await >= 25, "{}", ready(&it).await);
}

#[tokio::test(start_paused = true)]
async fn other_keys_pass_a_busy_key_and_the_prefetch_shrinks_afterwards() {
    let (it, inbox) = (Fixture::<Set>::new().await, Arc::<Inbox>::default());
    it.enqueue(slow(2, 500, 700).chain(jobs(3, 1, 0))).await;
    let _worker = inbox.start(&it).await;
    sleep(20 * SECOND).await;
    assert_eq!(inbox.numbers(3), [0]);
    sleep(450 * SECOND).await;
    assert_eq!(inbox.numbers(2), Vec::from_iter(0..500));
    it.enqueue((10..110).flat_map(|actor| slow(actor, 1, 60_000))).await;
    sleep(10 * SECOND).await;
    assert_eq!(ready(&it).await, 100 - 16);
}

fn slow(actor: u32, count: usize, run_ms: u64) -> impl Iterator<Item = Activity> {
    jobs(actor, count, 0).map(move |job| Activity { run_ms, ..job })
}

#[tokio::test(start_paused = true)]
async fn a_busy_key_keeps_its_speed_beside_a_long_job() {
    let (it, inbox) = (Fixture::<Set>::new().await, Arc::<Inbox>::default());
    it.enqueue(slow(2, 1, 120_000).chain(slow(3, 2_000, 100)).chain(jobs(4, 1, 0))).await;
    let _worker = inbox.start(&it).await;
    sleep(119 * SECOND).await;
    assert!(inbox.numbers(3).len() >= 1_150, "{}", inbox.numbers(3).len());
    sleep(10 * SECOND).await;
    assert_eq!(inbox.numbers(4), [0]);
}

#[tokio::test(start_paused = true)]
async fn each_step_of_the_growth_waits_only_for_one_job_of_a_slow_key() {
    for run_ms in (4_000..=12_000).step_by(500) {
        let (it, inbox) = (Fixture::<Set>::new().await, Arc::<Inbox>::default());
        it.enqueue(slow(2, 500, run_ms).chain(jobs(3, 1, 0))).await;
        let _worker = inbox.start(&it).await;
        sleep(Duration::from_millis(2 * run_ms) + SECOND).await;
        assert_eq!(inbox.numbers(3), [0], "behind jobs of {run_ms} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn other_keys_pass_slow_keys_whose_jobs_never_end_together() {
    let (it, inbox) = (Fixture::<Set>::new().await, Arc::<Inbox>::default());
    let turns = (0..100).flat_map(|_| slow(2, 1, 20_000).chain(slow(3, 1, 27_000)).chain(slow(4, 1, 33_000)));
    it.enqueue(turns.chain(jobs(5, 1, 0))).await;
    let _worker = inbox.start(&it).await;
    sleep(100 * SECOND).await;
    assert_eq!(inbox.numbers(5), [0]);
}
