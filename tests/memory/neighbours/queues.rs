//! Slow queues and slow jobs.

use queuey::operate::Operate;
use queuey_tests::queue_set;
use tokio::time::sleep;

use super::*;

queue_set!(Set { Reports: with_defaults, Imports: with_defaults, Mails: with_defaults, Idle: with_defaults });

/// Runs for this many milliseconds. The text only takes space.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Set::Reports, Set::Imports, Set::Mails], name = "neighbours.work")]
struct Work(u64, String);

impl Fixture<Set> {
    fn worker(&self, started: &Log<u64>) -> WorkerBuilder<Set> {
        self.builder().handler(FnHandler::<Work, _>::with(
            started.clone(),
            async |started: Log<u64>, job: Work, _| {
                note(&started, job.0);
                sleep(Duration::from_millis(job.0)).await;
                Ok(())
            },
        ))
    }

    async fn fill(&self, queue: WorkQueue, jobs: usize, ms: u64) {
        for _ in 0..jobs {
            self.producer.enqueue(&Work(ms, String::new()).on(queue)).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_queue_takes_only_its_own_slots_and_health_names_it() {
    let (it, started) = (Fixture::<Set>::new().await, Log::default());
    it.fill(WorkQueue::Reports, 200, 20_000).await;
    let worker = Running::start(it.worker(&started)).await;
    sleep(3 * SECOND).await;
    it.fill(WorkQueue::Mails, 2, 0).await;
    sleep(SECOND / 10).await;
    assert_eq!((worker.stats().in_flight, worker.stats().succeeded), (16, 2));
    assert!(details(&worker).contains(&format!("all slots of queue `{}` are taken", Set::Reports.name())));
}

#[tokio::test(start_paused = true)]
async fn an_explicit_concurrency_of_four_or_more_keeps_one_slot_for_all_idle_queues() {
    for (concurrency, busy) in [(16, 15), (8, 7), (4, 3), (3, 3), (2, 2), (1, 1)] {
        let (it, started) = (Fixture::<Set>::new().await, Log::default());
        it.fill(WorkQueue::Reports, 200, 20_000).await;
        it.fill(WorkQueue::Imports, 200, 20_000).await;
        let worker = Running::start(it.worker(&started).concurrency(concurrency)).await;
        sleep(3 * SECOND).await;
        it.fill(WorkQueue::Mails, 2, 0).await;
        sleep(SECOND / 10).await;
        let mails = if concurrency >= 4 { 2 } else { 0 };
        assert_eq!((worker.stats().in_flight, worker.stats().succeeded), (busy, mails), "{concurrency}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_urgent_job_takes_the_next_slot_after_jobs_have_become_slow() {
    let (it, started) = (Fixture::<Set>::new().await, Log::default());
    it.fill(WorkQueue::Reports, 8_000, 1).await;
    it.fill(WorkQueue::Reports, 800, 4_000).await;
    let worker = Running::start(it.worker(&started).queues(&[Set::Reports])).await;
    worker.until_ended(8_000).await;
    sleep(SECOND).await;
    it.producer.enqueue_with(&Work(7, String::new()), EnqueueOptions::now().priority(10)).await.unwrap();
    sleep(30 * SECOND).await;
    let position = noted(&started).iter().position(|ms| *ms == 7).unwrap() - 8_000;
    assert!(position < 16 + 4, "{position} slow jobs have started first");
}

#[tokio::test(start_paused = true)]
async fn the_prefetch_shrinks_as_soon_as_fast_jobs_become_large() {
    let (it, started) = (Fixture::<Set>::new().await, Log::default());
    it.fill(WorkQueue::Reports, 8_000, 1).await;
    let worker = Running::start(it.worker(&started).queues(&[Set::Reports])).await;
    worker.until_ended(8_000).await;
    // These jobs never wait in the worker.
    for _ in 0..5 {
        it.enqueue((0..4).map(|_| Work(1, "x".repeat(1_000_000)))).await;
        sleep(SECOND / 500).await;
    }
    it.fill(WorkQueue::Reports, 500, 60_000).await;
    sleep(SECOND / 500).await;
    let held = 500 - it.backend.level(Set::Reports.name()).await.unwrap().ready;
    assert!(held <= 16 + 17, "the worker holds {held} jobs");
}

#[tokio::test(start_paused = true)]
async fn a_queue_takes_the_slots_of_its_concurrency_within_those_of_the_worker() {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
    #[queues(prefix = "limited")]
    enum Limited {
        #[queue(concurrency = 40)]
        Wide,
        #[queue(concurrency = 2, prefetch = 8)]
        Narrow,
        #[queue(concurrency = 3, shards = 4)]
        Ordered,
    }
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = [Limited::Wide, Limited::Narrow, Limited::Ordered], name = "neighbours.endless")]
    struct Endless;
    // Shards need a job with a key.
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Limited::Ordered, name = "keyed", key = 0)]
    struct Keyed(u8);

    for (explicit, expected) in [(None, [40, 2, 3]), (Some(100), [40, 2, 3]), (Some(25), [20, 2, 3])] {
        let it = Fixture::<Limited>::new().await;
        for queue in [EndlessQueue::Wide, EndlessQueue::Narrow, EndlessQueue::Ordered].repeat(100) {
            it.producer.enqueue(&Endless.on(queue)).await.unwrap();
        }
        let slow = FnHandler::<Endless, _>::new(async |_, _| {
            sleep(SECOND).await;
            Ok(())
        });
        let worker =
            Running::start(explicit.into_iter().fold(it.builder().handler(slow), WorkerBuilder::concurrency))
                .await;
        sleep(SECOND * 3 / 2).await;
        let running = Limited::all().iter().map(|queue| worker.stats().queues[queue.name()].in_flight);
        assert_eq!(Vec::from_iter(running), expected, "{explicit:?}");
    }
}

#[tokio::test]
async fn the_build_warns_of_a_handlers_concurrency_that_its_queue_can_not_reach() {
    queue_set!(Wide { Calls: with_defaults });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Wide::Calls, name = "neighbours.call")]
    struct Call;
    #[handler(concurrency = 50)]
    async fn call(_: Call) -> JobResult {
        Ok(())
    }
    let (it, (log, _guard)) = (Fixture::<Wide>::new().await, queuey_tests::captured());
    drop(it.builder().discover_handlers().queue_concurrency(Wide::Calls, 50).build().await.unwrap());
    assert_eq!(log.lines_with(&["WARN"]), 0, "{}", log.text());
    drop(it.builder().discover_handlers().build().await.unwrap());
    assert_eq!(log.lines_with(&["WARN", "only 16", "concurrency=50"]), 1, "{}", log.text());
}
