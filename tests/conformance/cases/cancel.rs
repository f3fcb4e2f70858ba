//! Cancelling jobs, alone and together with other features.

use queuey::{Cancelled, Chain, Envelope, Error, FnBatchHandler, error_details::Unanswered};
use queuey_tests::Heard;
use uuid::Uuid;

use super::*;

const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_secs(86_400);

/// Declares the queue set `Set` and its job `Task`.
macro_rules! tasks {
    () => {
        queue_set!(Set { Work: |queue| queue.retry(RetryPolicy::fixed(3, SECOND)) });
        #[derive(Serialize, Deserialize, Job)]
        #[job(queue = Set::Work, name = "task")]
        struct Task(u32);
    };
}

fn builder<Q: QueueSet>(world: &World) -> WorkerBuilder<Q> {
    Worker::<Q>::builder(world.backend.clone()).control(true)
}

/// Returns a handler that records the id of each job.
fn recording<J: Job>(ran: &Log<Uuid>) -> impl JobHandler<Job = J> + use<J> {
    FnHandler::<J, _>::with(ran.clone(), async |ran: Log<_>, _, ctx: JobContext| {
        note(&ran, ctx.job_id);
        Ok(())
    })
}

pub(crate) async fn a_later_worker_discards_jobs_by_id_and_tag(world: World) {
    tasks!();
    let (producer, ran, heard) = (producer::<Set>(&world).await, Log::default(), Heard::default());
    let id = producer.enqueue_after(&Task(0), SECOND).await.unwrap();
    let refused = producer.cancel(id).await.unwrap_err().to_string();
    assert!(refused.contains("control(true)"), "{refused}");
    let worker = || builder::<Set>(&world).handler(recording::<Task>(&ran));
    drop(worker().build().await.unwrap());

    let tagged = |tag| producer.enqueue_with(&Task(0), EnqueueOptions::after(SECOND).tag("all").tag(tag));
    tagged("a").await.unwrap();
    let other = tagged("ab").await.unwrap();
    let (dead, unknown) =
        (Envelope::new(&Task(0)).unwrap(), Envelope::raw("new", Set::Work.name(), Box::default()));
    producer.cancel_many(&[id, dead.job_id, unknown.job_id]).await.unwrap();
    producer.cancel_tag("a").await.unwrap();
    let later = tagged("a").await.unwrap();
    world.backend.publish_many(&[dead.replayed(), unknown]).await;

    let worker = Running::start(worker().observer(heard.clone())).await;
    worker.until_ended(6).await;
    worker.stop().await;
    let mut ran = noted(&ran);
    ran.sort();
    assert_eq!((ran, heard.count("settled cancelled not run")), (vec![other, dead.job_id, later], 3));
}

pub(crate) async fn running_jobs_stop_and_prefetched_jobs_never_start(world: World) {
    tasks!();
    let handler =
        FnHandler::<Task, _>::new(async |Task(case), ctx: JobContext| match (ctx.cancelled().await, case) {
            (Cancelled::Requested, 0) => Ok(()),
            (Cancelled::Requested, 1) => Err(JobError::retry_after(DAY, "failed")),
            (Cancelled::Requested, 2) => Err(JobError::deferred(DAY)),
            (Cancelled::Requested, 3) => Err(JobError::requeue()),
            (why, _) => Err(JobError::fatal_msg(format!("{why:?}"))),
        });
    let heard = Heard::default();
    let worker =
        Running::start(builder::<Set>(&world).handler(handler).concurrency(5).observer(heard.clone())).await;
    let producer = producer::<Set>(&world).await;
    for case in 0..7 {
        producer.enqueue_with(&Task(case), EnqueueOptions::now().tag("a")).await.unwrap();
    }
    until("five run and two wait", || heard.count("delivered") == 7 && worker.stats().started == 5).await;
    producer.cancel_tag("b").await.unwrap();
    assert_eq!(worker.ended(), 0);
    producer.cancel_tag("a").await.unwrap();
    worker.until_ended(7).await;
    let stats = worker.stats();
    assert_eq!((stats.started, stats.succeeded, stats.cancelled, stats.requeued), (5, 1, 5, 0));
    assert!(dead_reasons(&world, Set::Work).await[0].contains("Requested"));
    worker.stop().await;
}

pub(crate) async fn a_job_that_would_outlast_its_cancellation_is_refused(world: World) {
    tasks!();
    let distant = EnqueueOptions::after(391 * DAY);
    assert!(matches!(distant.clone().tag("a").into_envelope(&Task(0)), Err(Error::InvalidOption { .. })));
    let (job, _) = distant.into_envelope(&Task(0)).unwrap();
    let refused = producer::<Set>(&world).await.cancel(job.job_id).await.unwrap_err().to_string();
    assert!(refused.contains("390 days"), "{refused}");
}

pub(crate) async fn cancelled_jobs_use_none_of_the_rate(world: World) {
    queue_set!(Set { Work: |queue| queue.rate("1/h".parse().unwrap()) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;
    let worker = builder::<Set>(&world).handler(recording::<Task>(&Log::default())).build().await.unwrap();
    let producer = producer::<Set>(&world).await;
    producer.cancel(producer.enqueue(&Task).await.unwrap()).await.unwrap();
    producer.enqueue(&Task).await.unwrap();
    let worker = Running::start_built(worker);
    tokio::time::timeout(600 * SECOND, worker.until_ended(2)).await.unwrap();
    worker.stop().await;
}

pub(crate) async fn a_batch_runs_without_its_cancelled_jobs(world: World) {
    tasks!();
    let calls: Log<Vec<u32>> = Log::default();
    let handler = FnBatchHandler::<Task, _>::with(3, calls.clone(), async |calls: Log<Vec<_>>, jobs| {
        note(&calls, jobs.iter().map(|task| task.0).collect());
        Ok(())
    });
    let worker = Running::start(builder::<Set>(&world).batch_handler(handler.within(400 * SECOND))).await;
    let producer = producer::<Set>(&world).await;
    producer.cancel(producer.enqueue(&Task(0)).await.unwrap()).await.unwrap();
    producer.try_enqueue_many(&[Task(1), Task(2)]).await.unwrap();
    worker.until_ended(3).await;
    assert_eq!((noted(&calls), worker.stats().cancelled), (vec![vec![1, 2]], 1));
    worker.stop().await;
}

pub(crate) async fn a_chain_ends_at_its_cancelled_job(world: World) {
    tasks!();
    let (producer, ran) = (producer::<Set>(&world).await, Log::default());
    let worker = builder::<Set>(&world).handler(recording::<Task>(&ran)).build().await.unwrap();
    let chain = |options| Chain::of(&Task(0)).then_with(&Task(1), options).then(&Task(2)).enqueue(&producer);
    let by_id = chain(EnqueueOptions::now()).await.unwrap();
    let by_tag = chain(EnqueueOptions::now().tag("a")).await.unwrap();
    tokio::try_join!(producer.cancel(by_id[1]), producer.cancel_tag("a")).unwrap();
    let worker = Running::start_built(worker);
    worker.until_ended(4).await;
    worker.stop().await;
    let mut ran = noted(&ran);
    ran.sort();
    assert_eq!((ran, world.operator.ready(Set::Work.name()).await), (vec![by_id[0], by_tag[0]], 0));
}

pub(crate) async fn the_asker_learns_of_a_cancellation(world: World) {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "price", answer = u32)]
    struct Price;
    let producer = producer::<Set>(&world).await;
    let handler =
        FnHandler::<Price, _>::with(producer.clone(), async |producer: Producer<Set>, _, ctx: JobContext| {
            producer.cancel(ctx.job_id).await.unwrap();
            Err(JobError::requeue())
        });
    let worker = Running::start(builder::<Set>(&world).handler(handler)).await;
    let error = producer.ask(&Price, 60 * SECOND).await.unwrap_err();
    let Error::Unanswered { why: Unanswered::Discarded { reason }, .. } = error else { panic!("{error}") };
    assert_eq!(reason, "the job was cancelled");
    worker.stop().await;
}

pub(crate) async fn a_cancelled_retry_frees_its_order_key(world: World) {
    queue_set!(Set {
        Work: |queue| queue
            .kind(queuey::queue_settings::QueueKind::Quorum)
            .shards(1)
            .retry(RetryPolicy::fixed(2, 100 * SECOND))
    });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "book", key = 0)]
    struct Book(u32, bool);
    let handler =
        FnHandler::<Book, _>::new(
            async |Book(_, fails), _| {
                if fails { Err(JobError::retryable_msg("failed")) } else { Ok(()) }
            },
        );
    let worker = Running::start(builder::<Set>(&world).handler(handler)).await;
    let producer = producer::<Set>(&world).await;
    let id = producer.enqueue(&Book(7, true)).await.unwrap();
    producer.enqueue(&Book(7, false)).await.unwrap();
    until("the first job waits", || worker.stats().retried == 1).await;
    producer.cancel(id).await.unwrap();
    tokio::time::timeout(60 * SECOND, worker.until_ended(2)).await.unwrap();
    assert_eq!((worker.stats().started, worker.stats().cancelled), (2, 1));
    worker.stop().await;
}
