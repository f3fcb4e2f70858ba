//! Observations match the actual outcome of each job.

use super::*;
use queuey_tests::Heard;

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
enum How {
    Succeeds,
    FailsOnce,
    DefersOnce,
    Discards,
    IsFatal,
    PanicsAlways,
    GoesBackOnce,
}

const EACH: u64 = 3;

/// Delay of retries and deferrals. Shorter delays can cause duplicates if the broker stalls for seconds.
const WAIT: Duration = Duration::from_secs(4);

async fn run(how: How, ctx: &JobContext, gone_back: &Mutex<Vec<uuid::Uuid>>) -> JobResult {
    match how {
        How::FailsOnce if ctx.attempt == 1 => Err(JobError::retryable_msg("once")),
        How::DefersOnce if ctx.deferrals == 0 => Err(JobError::deferred(WAIT)),
        How::Discards => Err(JobError::discard_msg("of no use")),
        How::IsFatal => Err(JobError::fatal_msg("for good")),
        How::PanicsAlways => panic!("as always"),
        How::GoesBackOnce => {
            let mut gone_back = gone_back.lock().expect("nobody panics with the lock held");
            if gone_back.contains(&ctx.job_id) {
                return Ok(());
            }
            gone_back.push(ctx.job_id);
            Err(JobError::requeue())
        }
        _ => Ok(()),
    }
}

pub(crate) async fn each_delivery_is_observed_once_with_its_outcome(world: World) {
    queue_set!(Set { Work: |queue| queue.retry(RetryPolicy::fixed(2, WAIT)) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task(How);
    let (heard, producing) = (Heard::default(), Heard::default());
    let producer = producer::<Set>(&world).await.with_observer(producing.clone());
    use How::*;
    let all = [Succeeds, FailsOnce, DefersOnce, Discards, IsFatal, PanicsAlways, GoesBackOnce];
    for how in all {
        for _ in 0..EACH {
            producer.enqueue(&Task(how)).await.unwrap();
        }
    }
    producer.enqueue_after(&Task(Succeeds), WAIT).await.unwrap();
    let strange = queuey::Envelope::raw("nobody.knows", Set::Work.name(), Default::default());
    world.backend.publish(&strange, None).await.unwrap();
    let unreadable = queuey::Envelope::raw(Task::NAME, Set::Work.name(), Default::default());
    world.backend.publish(&unreadable, None).await.unwrap();
    let gone_back = Arc::new(Mutex::new(Vec::new()));
    let handler = FnHandler::<Task, _>::with(gone_back, async |gone_back: Arc<Mutex<_>>, job: Task, ctx| {
        run(job.0, &ctx, &gone_back).await
    });
    let builder = Worker::<Set>::builder(world.backend.clone()).handler(handler).observer(heard.clone());
    let worker = Running::start(builder.wait_for_handler(Duration::ZERO)).await;
    worker.until_ended(all.len() as u64 * EACH + 3).await;
    let handle = worker.handle.clone();
    worker.stop().await;
    let (stats, told) = (handle.stats(), |what: &str| heard.count(what));
    // Each panicking job is retried once and then dead-lettered. Two jobs never run: one has no handler, and
    // the other has an invalid payload.
    let expected = [
        ("settled succeeded run", 4 * EACH + 1, stats.succeeded),
        ("settled retried run", 2 * EACH, stats.retried),
        ("settled deferred run", EACH, stats.deferred),
        ("settled discarded run", EACH, stats.discarded),
        ("settled dead run", 2 * EACH, stats.dead_total() - 2),
        ("settled dead not run", 2, 2),
        ("settled requeued run", EACH, stats.requeued),
        ("started", 11 * EACH + 1, stats.started),
        ("finished", 11 * EACH + 1, stats.started),
        ("delivered", 11 * EACH + 3, told("settled")),
        ("published retry", 2 * EACH, stats.retried),
        ("published defer", EACH, stats.deferred),
        ("published dead_letter", 2 * EACH + 2, stats.dead_total()),
        ("published requeue", EACH, stats.requeued),
        ("Running", 1, told("Stopped")),
    ];
    for (what, expected, counted) in expected {
        assert_eq!((told(what), counted), (expected, expected), "{what}: {:?}", heard.counts());
    }
    let published = [("published enqueue", 7 * EACH), ("published schedule", 1)];
    assert_eq!(published.map(|(what, _)| producing.count(what)), published.map(|(_, count)| count));
}

pub(crate) async fn aborted_and_requeued_deliveries_are_observed(world: World) {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "hangs")]
    struct Hangs;
    let heard = Heard::default();
    let handler = FnHandler::<Hangs, _>::new(async |_, _| std::future::pending().await);
    producer::<Set>(&world).await.try_enqueue_many(&[Hangs, Hangs, Hangs]).await.unwrap();
    let builder = Worker::<Set>::builder(world.backend.clone()).handler(handler).observer(heard.clone());
    let worker = Running::start(builder.concurrency(2).shutdown_timeout(Duration::from_secs(1))).await;
    until("both slots are taken", || worker.stats().started == 2).await;
    until("the third waits", || heard.count("delivered") == 3).await;
    worker.stop().await;
    let counts = ["settled aborted run", "settled requeued not run", "settled", "finished"];
    assert_eq!(counts.map(|what| heard.count(what)), [2, 1, 3, 2], "{:?}", heard.counts());
}
