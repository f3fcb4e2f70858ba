//! The hook `before_settle`, and tracked jobs in programs without a tracker.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use queuey::{
    BoxError, Chain, Settling, error_details::BuildError, outbox::OutboxRow, testing::drain,
    worker_monitoring::CheckState,
};
use tokio::time::sleep;

use crate::fixtures::scripted_backend::*;

queue_set!(Set { Work });

/// A job that ends as its text says.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "play", retry(max_attempts = 2, backoff = "none"))]
struct Play(String);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "export", tracked)]
struct Export;

/// A layer that notes its hooks, and refuses settlements while it is down.
#[derive(Clone, Default)]
struct Recorder {
    log: Log<String>,
    is_down: Arc<AtomicBool>,
}

impl Layer for Recorder {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        next.run(ctx).await
    }

    async fn before_settle(&self, settling: &Settling<'_>) -> Result<(), BoxError> {
        if self.is_down.load(SeqCst) {
            return Err("the store is down".into());
        }
        note(&self.log, settling.outcome.as_str().to_owned());
        Ok(())
    }

    async fn before_dead_letter(&self, _: &DeadLetter) {
        note(&self.log, "before_dead_letter".to_owned());
    }

    async fn before_cancel(&self, _: &Envelope) {
        note(&self.log, "before_cancel".to_owned());
    }
}

fn builder(backend: &Arc<MemoryBackend>) -> WorkerBuilder<Set> {
    let play = async |job: Play, ctx: JobContext| match &*job.0 {
        "fail" => Err(JobError::retryable_msg("no")),
        "discard" => Err(JobError::discard_msg("no")),
        "defer" if ctx.deferrals == 0 => Err(JobError::deferred(Duration::from_secs(1))),
        _ => Ok(()),
    };
    Worker::builder(backend.clone()).allow_missing_handlers().handler(FnHandler::new(play))
}

fn tracker_check(worker: &Running) -> Option<(CheckState, String)> {
    let check = worker.handle.health().checks.into_iter().find(|check| check.name == "tracker")?;
    Some((check.state, check.detail))
}

#[tokio::test(start_paused = true)]
async fn the_hook_sees_each_outcome_before_the_other_hooks() {
    let (now, second) = (EnqueueOptions::now, Duration::from_secs(1));
    for (play, options, wanted) in [
        ("succeed", now(), &["succeeded"][..]),
        ("fail", now(), &["retried", "dead", "before_dead_letter"]),
        ("discard", now(), &["discarded"]),
        ("defer", now(), &["deferred", "succeeded"]),
        ("succeed", now().expires_after(second), &["expired", "before_cancel"]),
    ] {
        let (backend, recorder) = (Arc::new(MemoryBackend::new()), Recorder::default());
        let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
        producer.enqueue_with(&Play(play.to_owned()), options).await.unwrap();
        sleep(second * 2).await;
        drain(&backend, builder(&backend).layer(recorder.clone()).build().await.unwrap()).await.unwrap();
        assert_eq!(noted(&recorder.log), wanted);
    }
}

#[tokio::test(start_paused = true)]
async fn a_failing_hook_holds_the_acknowledgement_back_and_health_says_so() {
    let (backend, recorder) = (Arc::new(MemoryBackend::new()), Recorder::default());
    recorder.is_down.store(true, SeqCst);
    let worker = Running::start(builder(&backend).layer(recorder.clone())).await;
    Producer::<Set>::new(backend.clone()).await.unwrap().enqueue(&Play(String::new())).await.unwrap();
    sleep(Duration::from_secs(120)).await;
    let (state, detail) = tracker_check(&worker).unwrap();
    assert!(state == CheckState::Degraded && detail.contains("the store is down"), "{detail}");
    assert!(!backend.is_idle(&[Set::Work]));

    recorder.is_down.store(false, SeqCst);
    until("the job is acknowledged", || backend.is_idle(&[Set::Work])).await;
    let stats = worker.handle.stats();
    assert_eq!((stats.started, stats.succeeded, tracker_check(&worker)), (1, 1, None));
    worker.stop().await;
}

/// A layer whose hook fails or hangs for some jobs, and fails at every second call for the others.
#[derive(Default)]
struct Choosy(AtomicBool);

impl Layer for Choosy {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        next.run(ctx).await
    }

    async fn before_settle(&self, settling: &Settling<'_>) -> Result<(), BoxError> {
        assert!(settling.job::<Export>().is_none());
        match &*settling.job::<Play>().unwrap().0 {
            "hang" => std::future::pending().await,
            "other" if self.0.fetch_not(SeqCst) => Ok(()),
            _ => Err("refused".into()),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn health_reports_a_waiting_outcome_without_a_gap_while_other_jobs_end() {
    for (play, others) in [("refuse", 1), ("hang", 0)] {
        let backend = Arc::new(MemoryBackend::new());
        let worker = Running::start(builder(&backend).layer(Choosy::default())).await;
        let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
        producer.enqueue(&Play(play.to_owned())).await.unwrap();
        sleep(Duration::from_millis(30_500)).await;
        for _ in 0..others {
            producer.enqueue(&Play("other".to_owned())).await.unwrap();
        }
        for step in 0..600 {
            sleep(Duration::from_millis(100)).await;
            assert!(tracker_check(&worker).is_some(), "{play}, step {step}");
        }
        assert_eq!(backend.succeeded(Set::Work).len(), others);
    }
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_returns_a_job_whose_final_outcome_is_unrecorded() {
    let (backend, recorder) = (Arc::new(MemoryBackend::new()), Recorder::default());
    recorder.is_down.store(true, SeqCst);
    let worker = Running::start(builder(&backend).layer(recorder)).await;
    Producer::<Set>::new(backend.clone()).await.unwrap().enqueue(&Play(String::new())).await.unwrap();
    sleep(Duration::from_secs(2)).await;
    worker.stop().await;
    assert_eq!(backend.pending(Set::Work).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_program_without_a_tracker_refuses_tracked_jobs() {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let chain = || Chain::of(&Play(String::new())).then(&Export);
    for refused in [
        producer.enqueue(&Export).await.map(drop),
        producer.enqueue_many(&[Export]).await.remove(0).map(drop),
        chain().enqueue(&producer).await.map(drop),
        OutboxRow::new(&Export, EnqueueOptions::now()).map(drop),
        OutboxRow::chain(chain()).map(drop),
    ] {
        assert!(matches!(refused, Err(Error::InvalidOption { .. })), "{refused:?}");
    }
    assert!(backend.is_idle(&[Set::Work]));
    let built = builder(&backend).handler(FnHandler::<Export, _>::new(async |_, _| Ok(()))).build().await;
    let Err(Error::Build(errors)) = built else { panic!("the worker was built") };
    assert!(matches!(errors[..], [BuildError::MissingLayer { job: "export", .. }]), "{errors:?}");
}

#[tokio::test(start_paused = true)]
async fn a_worker_without_a_tracker_neither_runs_nor_ends_a_tracked_job() {
    let backend = Arc::new(MemoryBackend::new());
    let worker = Running::start(builder(&backend)).await;
    let (mut member, _) = EnqueueOptions::now().into_envelope(&Play(String::new())).unwrap();
    queuey::__private::mark_tracked(&mut member);
    for job in [member, Envelope::new(&Export).unwrap()] {
        backend.publish(&job, None).await.unwrap();
    }
    sleep(Duration::from_millis(7_200_500)).await;
    assert_eq!((worker.handle.stats().started, backend.deferred(Set::Work).len()), (0, 2));
    assert!(tracker_check(&worker).unwrap().1.contains("queuey_sqlx::Tracker"));
    worker.stop().await;
}
