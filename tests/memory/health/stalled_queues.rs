//! A queue that has jobs and starts none: its health check, its log lines and its metric.

use std::{
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    time::Duration,
};

use queuey::{
    Envelope, QueueSet,
    observe::{Observation, Observer},
    worker_monitoring::{Check, CheckState},
};
use queuey_tests::{Captured, Hooked, Running, captured, queue_set, shared_rate};
use tokio::time::sleep;

use crate::fixtures::{
    unreliable_protocols::{Link, Unreliable},
    *,
};

const SECOND: Duration = Duration::from_secs(1);
const SILENT: Link = Link { latency: Duration::ZERO, is_silent: true, refused: None, refuses_appends: false };

/// Declares `Set` with one queue, and its job `Call`.
macro_rules! calls {
    ($with:expr $(, $($keys:tt)+)?) => {
        queue_set!(Set { Work: $with });
        #[derive(Default, Serialize, Deserialize, Job)]
        #[job(queue = Set::Work, name = "call" $(, $($keys)+)?)]
        struct Call {
            key: u8,
        }
    };
}

#[derive(Clone, Default)]
struct Reports(Log<(&'static str, bool)>);

impl Observer for Reports {
    fn observe(&self, observation: &Observation<'_>) {
        if let Observation::Stalled { reason, is_stalled, .. } = observation {
            note(&self.0, (reason.as_str(), *is_stalled));
        }
    }
}

struct Fixture {
    backend: Unreliable,
    worker: Running,
    reports: Reports,
    log: Captured,
    _log_guard: tracing::subscriber::DefaultGuard,
}

impl Fixture {
    /// Starts a worker on the link `first`. A second later, changes the link to `then` and enqueues 20 jobs.
    async fn start<J: Job + Default>(
        [first, then]: [Link; 2],
        build: impl FnOnce(WorkerBuilder<J::Queue>) -> WorkerBuilder<J::Queue>,
    ) -> Self {
        let (backend, reports, (log, _log_guard)) = (Unreliable::default(), Reports::default(), captured());
        backend.set(first);
        let builder =
            Worker::<J::Queue>::builder(Arc::new(Hooked(backend.clone()))).observer(reports.clone());
        let worker = Running::start(build(builder)).await;
        sleep(SECOND).await;
        backend.set(then);
        let producer = Producer::<J::Queue>::new(Arc::new(Hooked(backend.clone()))).await.unwrap();
        for _ in 0..20 {
            producer.enqueue(&J::default()).await.unwrap();
        }
        Fixture { backend, worker, reports, log, _log_guard }
    }

    fn queue_check(&self) -> Check {
        self.worker.handle.health().checks.pop().unwrap()
    }

    /// Checks a stall of 50 s that has just begun, and its end after `fix`.
    async fn assert_stall(self, reason: &'static str, detail: &str, fix: impl AsyncFnOnce(&Self)) {
        let (began_ms, was_ready) = (queuey_core::backend::now_ms(), self.worker.handle.health().ready);
        sleep(SECOND * 4).await;
        assert!(!self.queue_check().detail.contains("no job starts"), "{:?}", self.queue_check());
        sleep(SECOND * 46).await;
        let (check, health) = (self.queue_check(), self.worker.handle.health());
        assert_eq!((check.state, health.live, health.ready), (CheckState::Degraded, true, was_ready));
        assert!(check.detail.starts_with("no job starts: ") && check.detail.contains(detail), "{check:?}");
        let since = check.since.unwrap().duration_since(std::time::UNIX_EPOCH).unwrap();
        assert!(since.abs_diff(Duration::from_millis(began_ms)) <= SECOND * 2, "{check:?}");
        assert_eq!(noted(&self.reports.0), [(reason, true)]);

        fix(&self).await;
        sleep(SECOND * 4).await;
        assert!(!self.queue_check().detail.contains("no job starts"), "{:?}", self.queue_check());
        assert_eq!(noted(&self.reports.0), [(reason, true), (reason, false)]);
        let lines = [&["WARN", "no job starts", reason][..], &["no longer stalled"]];
        assert_eq!(lines.map(|words| self.log.lines_with(words)), [usize::from(reason != "rate"); 2]);
    }
}

fn succeeding<J: Job>(builder: WorkerBuilder<J::Queue>) -> WorkerBuilder<J::Queue> {
    builder.handler(FnHandler::<J, _>::new(async |_, _| Ok(())))
}

async fn restore_link(fixture: &Fixture) {
    fixture.backend.set(Link::default());
}

#[tokio::test(start_paused = true)]
async fn health_names_an_own_and_a_shared_rate() {
    let next_start = async |_: &Fixture| sleep(SECOND * 10).await;
    {
        calls!(|queue| queue.rate("1/m".parse().unwrap()));
        let fixture = Fixture::start::<Call>([Link::default(); 2], succeeding::<Call>).await;
        fixture.assert_stall("rate", "its rate is used up", next_start).await;
    }
    calls!(|queue| shared_rate(queue, "1/m"));
    let builder = |builder| succeeding::<Call>(builder).control(true);
    let fixture = Fixture::start::<Call>([Link::default(); 2], builder).await;
    fixture.assert_stall("rate", "its rate is used up", next_start).await;
}

#[tokio::test(start_paused = true)]
async fn health_names_a_silent_leader_for_the_rate_of_a_queue_and_of_a_job() {
    {
        calls!(|queue| shared_rate(queue, "10/s"));
        let fixture = Fixture::start::<Call>([Link::default(), SILENT], succeeding::<Call>).await;
        fixture.assert_stall("no_leader", "no leader grants permits", restore_link).await;
    }
    calls!(|queue| queue, rate = "100/s");
    let fixture = Fixture::start::<Call>([Link::default(), SILENT], succeeding::<Call>).await;
    fixture.assert_stall("no_leader", "no leader grants permits", restore_link).await;
}

#[tokio::test(start_paused = true)]
async fn health_names_a_refused_permit_queue_with_the_error() {
    calls!(|queue| shared_rate(queue, "10/s"));
    let refused = Link { refused: Some(".rate-permits"), ..Link::default() };
    let fixture = Fixture::start::<Call>([refused; 2], succeeding::<Call>).await;
    fixture.assert_stall("permits", "is refused", restore_link).await;
}

#[tokio::test(start_paused = true)]
async fn health_names_a_silent_cancel_log_in_a_running_and_in_a_starting_worker() {
    calls!(|queue| queue);
    let builder = |builder| succeeding::<Call>(builder).control(true);
    let fixture = Fixture::start::<Call>([Link::default(), SILENT], builder).await;
    fixture.assert_stall("cancel_log", "cancel log", restore_link).await;
    let starting = Fixture::start::<Call>([SILENT; 2], builder).await;
    sleep(SECOND * 5).await;
    assert!(starting.queue_check().detail.contains("cancel log"), "{:?}", starting.queue_check());
}

#[tokio::test(start_paused = true)]
async fn health_names_a_blocked_shard() {
    calls!(|queue| queue.kind(QueueKind::Quorum).shards(1), key = key);
    let handler = FnHandler::<Call, _>::new(async |_, ctx: JobContext| match ctx.deferrals {
        0 => Err(JobError::deferred(SECOND * 52)),
        _ => Ok(()),
    });
    let fixture = Fixture::start::<Call>([Link::default(); 2], |builder| builder.handler(handler)).await;
    fixture.assert_stall("shard", "prefetch of a shard", async |_| {}).await;
}

#[tokio::test(start_paused = true)]
async fn health_names_a_layer_that_fails_or_hangs() {
    calls!(|queue| queue);
    for hangs in [false, true] {
        let is_down = Arc::new(AtomicBool::new(true));
        let seen = is_down.clone();
        let layer = move |ctx: JobContext, next: Next| {
            let is_down = seen.clone();
            async move {
                while hangs && is_down.load(SeqCst) {
                    sleep(SECOND).await;
                }
                if is_down.load(SeqCst) { Err(JobError::deferred(SECOND)) } else { next.run(ctx).await }
            }
        };
        let builder = |builder| succeeding::<Call>(builder).layer(layer);
        let fixture = Fixture::start::<Call>([Link::default(); 2], builder).await;
        fixture.assert_stall("layer", "a layer", async |_| is_down.store(false, SeqCst)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn layers_that_limit_or_replace_the_handler_cause_no_stall() {
    calls!(|queue| queue);
    let lock = Arc::new(tokio::sync::Mutex::new(()));
    let one_at_a_time = move |ctx: JobContext, next: Next| {
        let lock = lock.clone();
        async move {
            let _guard = lock.lock().await;
            next.run(ctx).await
        }
    };
    let slow = FnHandler::<Call, _>::new(async |_, _| {
        sleep(SECOND * 30).await;
        Ok(())
    });
    let limited =
        Fixture::start::<Call>([Link::default(); 2], |builder| builder.handler(slow).layer(one_at_a_time))
            .await;
    let cache = async |_: JobContext, _: Next| {
        sleep(SECOND).await;
        Ok(())
    };
    let builder = |builder| succeeding::<Call>(builder).concurrency(1).layer(cache);
    let cached = Fixture::start::<Call>([Link::default(); 2], builder).await;
    sleep(SECOND * 100).await;
    assert_eq!([&limited, &cached].map(|fixture| noted(&fixture.reports.0)), [[]; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_stall_ends_with_a_pause_an_empty_queue_and_the_worker() {
    calls!(|queue| queue.rate("1/m".parse().unwrap()));
    let fixture = Fixture::start::<Call>([Link::default(); 2], succeeding::<Call>).await;
    sleep(SECOND * 10).await;
    fixture.worker.handle.pause_for(Set::Work, SECOND * 10).unwrap();
    sleep(SECOND * 20).await;
    let Fixture { backend, worker, reports, .. } = fixture;
    worker.cut_off().await;
    sleep(SECOND).await;
    assert_eq!(noted(&reports.0), [("rate", true), ("rate", false)].repeat(2));

    let worker =
        Running::start(succeeding::<Call>(Worker::<Set>::builder(Arc::new(Hooked(backend.clone()))))).await;
    worker.until_ended(19).await;
    sleep(SECOND * 10).await;
    assert!(backend.inner.pending(Set::Work.name()).is_empty());
    assert!(worker.handle.health().checks.iter().all(|check| check.state == CheckState::Ok));
}

#[tokio::test(start_paused = true)]
async fn jobs_that_end_inside_a_layer_do_not_end_a_stall() {
    calls!(|queue| queue.prefetch(32));
    let begun = Arc::new(std::sync::atomic::AtomicU32::new(0));
    let handler = FnHandler::<Call, _>::new(move |_, _| {
        let time = SECOND * 4 * (begun.fetch_add(1, SeqCst) + 1);
        async move {
            sleep(time).await;
            Ok(())
        }
    });
    let passing = async |ctx: JobContext, next: Next| next.run(ctx).await;
    let builder =
        |builder: WorkerBuilder<Set>| builder.handler(handler).layer(passing).concurrency(10).control(true);
    let fixture = Fixture::start::<Call>([Link::default(); 2], builder).await;
    sleep(SECOND).await;
    fixture.backend.set(SILENT);
    sleep(SECOND * 30).await;
    assert_eq!(noted(&fixture.reports.0), [("cancel_log", true)]);
}

#[tokio::test(start_paused = true)]
async fn health_names_an_isolation_that_holds_other_jobs_back() {
    calls!(|queue| queue.redelivery_limit(4));
    let handler = FnHandler::<Call, _>::new(async |job: Call, _| {
        sleep(SECOND * job.key.into()).await;
        Ok(())
    });
    let (backend, mut suspect) = (Arc::new(MemoryBackend::new()), Envelope::new(&Call { key: 50 }).unwrap());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    suspect.redeliveries = 3;
    backend.publish(&suspect, None).await.unwrap();
    let worker = Running::start(Worker::<Set>::builder(backend).handler(handler)).await;
    let detail = || worker.handle.health().checks.pop().unwrap().detail;
    sleep(SECOND * 20).await;
    assert_eq!(detail(), "");
    producer.enqueue(&Call::default()).await.unwrap();
    sleep(SECOND * 10).await;
    assert!(detail().starts_with("no job starts: the worker isolates"), "{}", detail());
    worker.until_ended(2).await;
    sleep(SECOND * 2).await;
    assert_eq!(detail(), "");
}

#[tokio::test(start_paused = true)]
async fn a_silent_leader_holds_back_only_the_limited_jobs() {
    calls!(|queue| queue, rate = "1000/s");
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "free")]
    struct Free;
    let builder = |builder| succeeding::<Free>(succeeding::<Call>(builder));
    let fixture = Fixture::start::<Call>([Link::default(), SILENT], builder).await;
    let producer = Producer::<Set>::new(Arc::new(Hooked(fixture.backend.clone()))).await.unwrap();
    for _ in 0..50 {
        producer.enqueue(&Free).await.unwrap();
    }
    sleep(SECOND * 10).await;
    assert_eq!(fixture.worker.ended(), 50);
    assert!(fixture.queue_check().detail.contains("no leader"), "{:?}", fixture.queue_check());
    restore_link(&fixture).await;
    fixture.worker.until_ended(70).await;
    assert_eq!(fixture.queue_check().detail, "");
}
