//! The choice of a queue, hooks, and the options of each way to enqueue.

use std::time::Duration;

use queuey::{Chain, Envelope, Error, NewJob, recurring::Schedule, testing::drain};
use queuey_tests::Running;
use uuid::Uuid;

use crate::fixtures::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Farm {
    #[queue(retry(max_attempts = 1))]
    Intel,
    #[queue(retry(max_attempts = 2))]
    Arm,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Farm::Intel, Farm::Arm], name = "build")]
struct Build(u8);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Farm::Intel, name = "step", answer = String)]
struct Step(u8);

tokio::task_local!(static TENANT: &'static str);

fn add_tenant(job: &mut NewJob<'_>) -> Result<(), queuey::BoxError> {
    if job.payload.get() == "13" {
        return Err("unlucky".into());
    }
    job.set_metadata("tenant", TENANT.try_with(|tenant| *tenant)?);
    Ok(())
}

async fn producer() -> (Arc<MemoryBackend>, Producer<Farm>) {
    let backend = Arc::new(MemoryBackend::new());
    (backend.clone(), Producer::<Farm>::new(backend).await.unwrap())
}

/// Returns a worker that answers each step with its tenant.
fn worker(backend: &Arc<MemoryBackend>) -> WorkerBuilder<Farm> {
    let step = FnHandler::<Step, _>::answering(async |_, ctx: JobContext| {
        Ok(ctx.metadata.get("tenant").cloned().unwrap_or_default())
    });
    Worker::<Farm>::builder(backend.clone()).allow_missing_handlers().handler(step)
}

fn ids(jobs: &[Envelope]) -> Vec<Uuid> {
    jobs.iter().map(|job| job.job_id).collect()
}

#[tokio::test(start_paused = true)]
async fn a_job_runs_on_the_chosen_queue_with_the_retries_of_that_queue() {
    let (backend, producer) = producer().await;
    producer.enqueue(&Build(0)).await.unwrap();
    producer.enqueue(&Build(1).on(BuildQueue::Arm)).await.unwrap();
    Chain::of(&Step(0)).then(&Build(2).on(BuildQueue::Arm)).enqueue(&producer).await.unwrap();
    let runs = Log::default();
    for queues in [[Farm::Intel], [Farm::Arm]] {
        let build = FnHandler::<Build, _>::with(runs.clone(), async |runs: Log<_>, job, ctx: JobContext| {
            note(&runs, (job.0, ctx.queue, ctx.max_attempts));
            Ok(())
        });
        drain(&backend, worker(&backend).handler(build).queues(&queues).build().await.unwrap())
            .await
            .unwrap();
    }
    assert_eq!(noted(&runs), [(0, "intel", 1), (1, "arm", 2), (2, "arm", 2)]);
}

#[tokio::test(start_paused = true)]
async fn one_worker_applies_the_settings_of_each_queue() {
    let (backend, producer) = producer().await;
    let jobs = [Build(0).on(BuildQueue::Intel), Build(1).on(BuildQueue::Arm)];
    assert!(producer.enqueue_many(&jobs).await.iter().all(Result::is_ok));
    let build = FnHandler::<Build, _>::new(async |_, _| Err(JobError::retryable_msg("broken")));
    drain(&backend, worker(&backend).handler(build).build().await.unwrap()).await.unwrap();
    assert_eq!([Farm::Intel, Farm::Arm].map(|queue| backend.dead_letters(queue)[0].0.attempt), [1, 2]);
}

#[tokio::test(start_paused = true)]
async fn a_hook_sees_each_way_to_enqueue() {
    let (backend, producer) = producer().await;
    let (producer, worker) = (producer.with_hook(add_tenant), Running::start(worker(&backend)).await);
    let (second, now) = (Duration::from_secs(1), EnqueueOptions::now);
    let enqueues = async {
        producer.enqueue(&Step(0)).await.unwrap();
        producer.enqueue_after(&Step(1), second).await.unwrap();
        producer.enqueue_with(&Step(2), now()).await.unwrap();
        producer.defer(&Step(3), second).await.unwrap();
        producer.try_enqueue_many(&[Step(4)]).await.unwrap();
        producer.try_enqueue_many_with(&[Step(5)], now()).await.unwrap();
        producer.batch().job(&Step(6)).chain(Chain::of(&Step(7)).then(&Step(8))).try_enqueue().await.unwrap();
        Chain::of(&Step(9)).then(&Step(10)).enqueue(&producer).await.unwrap();
        assert_eq!(producer.ask(&Step(11), 60 * second).await.unwrap(), "acme");
    };
    TENANT.scope("acme", enqueues).await;
    worker.until_ended(12).await;
    assert!(backend.succeeded(Farm::Intel).iter().all(|job| job.metadata["tenant"] == "acme"));
    worker.stop().await;
}

#[tokio::test]
async fn a_hook_refuses_a_job_or_its_whole_chain() {
    let (backend, producer) = producer().await;
    let producer = producer.with_hook(add_tenant);
    let enqueues = async {
        let chain = Chain::of(&Step(1)).then(&Step(13)).enqueue(&producer).await;
        assert!(matches!(chain, Err(Error::Vetoed { .. })));
        producer.enqueue_many(&[Step(13), Step(2)]).await
    };
    let results = TENANT.scope("acme", enqueues).await;
    let [Err(Error::Vetoed { source, .. }), Ok(id)] = &results[..] else { panic!("{results:?}") };
    assert_eq!((source.to_string(), ids(&backend.pending(Farm::Intel))), ("unlucky".to_owned(), vec![*id]));
}

#[tokio::test]
async fn many_jobs_share_all_options_but_an_id() {
    let ((backend, producer), jobs) = (producer().await, [Step(0), Step(1)]);
    let options = EnqueueOptions::now().priority(4);
    let refused = producer.enqueue_many_with(&jobs, options.clone().job_id(Uuid::max())).await;
    assert!(matches!(refused[..], [Err(Error::InvalidOption { .. }), Err(Error::InvalidOption { .. })]));
    producer.try_enqueue_many_with(&jobs, options).await.unwrap();
    assert_eq!(Vec::from_iter(backend.pending(Farm::Intel).iter().map(|job| job.priority)), [4, 4]);
}

#[tokio::test]
async fn a_refused_chain_stops_the_later_jobs_of_its_key() {
    queuey_tests::queue_set!(Bank { Accounts: |queue| queue.kind(QueueKind::Quorum).shards(2) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Bank::Accounts, name = "booking", key = 0)]
    struct Booking(u8, bool);
    let producer = Producer::<Bank>::new(Arc::new(MemoryBackend::new())).await.unwrap();
    let producer =
        producer.with_hook(|job| if job.decode::<Booking>()?.1 { Ok(()) } else { Err("no".into()) });
    let batch =
        producer.batch().chain(Chain::of(&Booking(1, false))).job(&Booking(1, true)).job(&Booking(2, true));
    assert!(matches!(batch.enqueue().await[..], [Err(_), Err(_), Ok(_)]));
}

#[tokio::test(start_paused = true)]
async fn all_jobs_of_a_chain_have_its_metadata_and_repeat_their_ids() {
    let (backend, producer) = producer().await;
    let chain = || {
        Chain::of(&Step(0)).id(Uuid::max()).metadata("tenant", "acme").correlation_id("order").then(&Step(1))
    };
    for _ in 0..2 {
        chain().enqueue(&producer).await.unwrap();
        drain(&backend, worker(&backend).build().await.unwrap()).await.unwrap();
    }
    let jobs = backend.succeeded(Farm::Intel);
    assert_eq!(ids(&jobs), [Uuid::max(), jobs[1].job_id].repeat(2));
    assert_ne!(jobs[1].job_id, Uuid::max());
    for job in jobs {
        assert_eq!((&*job.metadata["tenant"], job.correlation_id.as_deref()), ("acme", Some("order")));
    }
}

#[tokio::test(start_paused = true)]
async fn a_schedule_takes_all_options_but_a_time_and_an_id() {
    let backend = Arc::new(MemoryBackend::new());
    let with = |options| Schedule::every(Duration::from_secs(1)).job_with(|_| Step(0), options);
    let error = worker(&backend).schedule(with(EnqueueOptions::now().job_id(Uuid::max()))).build().await;
    assert!(error.unwrap_err().to_string().contains("the time and the id"));
    let error = worker(&backend).schedule(with(EnqueueOptions::now().priority(11))).build().await;
    assert!(error.unwrap_err().to_string().contains("priority 11"));
    let worker = Running::start(worker(&backend).schedule(with(EnqueueOptions::now().priority(4)))).await;
    worker.until_ended(1).await;
    assert_eq!(backend.succeeded(Farm::Intel)[0].priority, 4);
    worker.stop().await;
}

#[test]
fn the_first_job_of_a_stored_chain_can_wait_as_long_as_a_single_job() {
    queuey_tests::queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "step")]
    struct Step;
    let days = |days: u64| std::time::Duration::from_secs(days * 86_400);
    let chain = |delay| queuey::Chain::of_with(&Step, EnqueueOptions::after(delay)).then(&Step);
    assert_eq!(chain(days(390)).tag("a").into_envelope().unwrap().1, days(390));

    // A cancellation would end before these jobs run, so they refuse tags, and the first id shows the due time.
    let tagged_later = chain(days(391)).then_with(&Step, EnqueueOptions::now().tag("a"));
    for tagged in [chain(days(391)).tag("a"), tagged_later] {
        assert!(matches!(tagged.into_envelope(), Err(queuey::Error::InvalidOption { .. })));
    }
    let (first, _) = chain(days(391)).into_envelope().unwrap();
    assert_eq!(Some((first.job_id.as_u128() >> 80) as u64), first.due_at_ms);
    let own = uuid::Uuid::from_u128(7);
    let with_option = queuey::Chain::of_with(&Step, EnqueueOptions::after(days(391)).job_id(own));
    for chain in [chain(days(391)).id(own), with_option] {
        assert_eq!(chain.into_envelope().unwrap().0.job_id, own);
    }
}
