//! The layers of a store for another database library.

use queuey::{
    BoxError, BoxFuture, Settling,
    error_details::BuildError,
    worker_monitoring::{BackendProbe, CheckState, WorkerHealth},
};
use queuey_core::store::{
    Application, Cancellation, CheckReporter, StoreLayer, StorePool, UNIQUE_METADATA, postponed,
    requeue_after,
};

use crate::fixtures::scripted_backend::*;

queue_set!(Set { Work });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "plain")]
struct Plain;

/// A layer whose database is down.
struct Down;

impl Layer for Down {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        next.run(ctx).await
    }

    async fn before_settle(&self, _: &Settling<'_>) -> Result<(), BoxError> {
        Err("down".into())
    }

    fn as_store(&self) -> Option<&dyn StoreLayer> {
        Some(self)
    }
}

impl StoreLayer for Down {
    fn scope(&self) -> Option<&str> {
        None
    }

    fn on_cancelled(&self, _: &Arc<Application>, _: &[Cancellation]) {}

    fn failure(&self) -> Option<(u64, String)> {
        Some((1, "down".to_owned()))
    }
}

fn degraded(health: WorkerHealth) -> Vec<String> {
    assert!(health.ready);
    let checks = health.checks.into_iter().filter(|check| check.state == CheckState::Degraded);
    checks.map(|check| check.name).collect()
}

#[tokio::test(start_paused = true)]
async fn health_shows_each_part_of_a_store_once_and_in_order() {
    let backend = Arc::new(MemoryBackend::new());
    let given = CheckReporter::new(&backend, "given".to_owned());
    let handler = FnHandler::<Plain, _>::new(async |_, _| Ok(()));
    let builder = Worker::<Set>::builder(backend.clone()).handler(handler);
    let worker = Running::start(builder.layer(Down).health_check(given.check())).await;
    let later = CheckReporter::new(&backend, "later".to_owned());
    given.report(true, String::new());
    later.report(true, String::new());
    backend.publish(&Envelope::new(&Plain).unwrap(), None).await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(degraded(worker.handle.health()), ["given", "later", "tracker", "once"]);
    assert_eq!(degraded(BackendProbe::new(&backend).health()), ["given", "later"]);
    drop(given);
    assert_eq!(degraded(worker.handle.health()), ["later", "tracker", "once"]);
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "export", tracked)]
struct Export;

struct Declared;

impl Layer for Declared {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        next.run(ctx).await
    }

    fn is_tracker(&self) -> bool {
        true
    }
}

struct Named(&'static str);

impl Layer for Named {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        next.run(ctx).await
    }

    fn layer_name(&self) -> Option<&'static str> {
        Some(self.0)
    }
}

#[tokio::test(start_paused = true)]
async fn a_layer_is_a_tracker_only_by_its_declaration() {
    let builder = || {
        let handler = FnHandler::<Export, _>::new(async |_, _| Ok(()));
        Worker::<Set>::builder(Arc::new(MemoryBackend::new())).allow_missing_handlers().handler(handler)
    };
    drop(builder().layer(Declared).build().await.unwrap());
    let built = builder().layer(Named("other::Tracker")).build().await;
    let Err(Error::Build(errors)) = built else { panic!("the worker was built") };
    assert!(matches!(errors[..], [BuildError::MissingLayer { job: "export", .. }]), "{errors:?}");
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "reindex", unique)]
struct Reindex;

struct Keys {
    name: Option<&'static str>,
    releases: bool,
}

impl Layer for Keys {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        next.run(ctx).await
    }

    fn layer_name(&self) -> Option<&'static str> {
        self.name
    }

    fn releases_unique_keys(&self) -> bool {
        self.releases
    }
}

#[tokio::test(start_paused = true)]
async fn a_layer_releases_unique_keys_only_by_its_declaration() {
    let builder = || {
        let handler = FnHandler::<Reindex, _>::new(async |_, _| Ok(()));
        Worker::<Set>::builder(Arc::new(MemoryBackend::new())).allow_missing_handlers().handler(handler)
    };
    drop(builder().layer(Keys { name: None, releases: true }).build().await.unwrap());

    let with_name_only = builder().layer(Named("other::Once"));
    let with_denial = builder().layer(Keys { name: Some("other::Once"), releases: false });
    for builder in [with_name_only, with_denial] {
        let Err(Error::Build(errors)) = builder.build().await else { panic!("the worker was built") };
        assert!(matches!(errors[..], [BuildError::MissingLayer { job: "reindex", .. }]), "{errors:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_shard_with_a_unique_job_passes_to_a_worker_that_releases_keys() {
    queue_set!(Ordered { Work: |queue| queue.kind(QueueKind::Quorum).shards(1) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Ordered::Work, name = "book", key = 0)]
    struct Book(u8);
    let backend = Arc::new(MemoryBackend::new());
    let start = |releases| {
        let builder = Worker::<Ordered>::builder(backend.clone()).layer(Keys { name: None, releases });
        Running::start(builder.handler(FnHandler::<Book, _>::new(async |_, _| Ok(()))))
    };
    let bare = start(false).await;
    let mut job = Envelope::new(&Book(1)).unwrap();
    job.metadata.insert(UNIQUE_METADATA.to_owned(), "key".to_owned());
    backend.publish(&job, None).await.unwrap();
    until("the job waits for the layer", || bare.stats().deferred > 0).await;

    let releasing = start(true).await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!([&bare, &releasing].map(|worker| worker.stats().succeeded), [0, 1]);
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Kinds {
    #[queue(kind = "classic")]
    Classic,
    Quorum,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Kinds::Classic, name = "on_classic")]
struct OnClassic;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Kinds::Quorum, name = "on_quorum")]
struct OnQuorum;

#[tokio::test(start_paused = true)]
async fn a_postponed_job_waits_on_the_broker_and_uses_no_attempt() {
    fn postpone<J: Job>() -> impl JobHandler<Job = J> {
        FnHandler::<J, _>::new(async |_, _| Err(postponed(Duration::from_secs(8), "its key is locked")))
    }
    let backend = Arc::new(MemoryBackend::new());
    let builder = Worker::<Kinds>::builder(backend.clone());
    let worker =
        Running::start(builder.handler(postpone::<OnClassic>()).handler(postpone::<OnQuorum>())).await;
    backend.publish(&Envelope::new(&OnClassic).unwrap(), None).await.unwrap();
    backend.publish(&Envelope::new(&OnQuorum).unwrap(), None).await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!([Kinds::Classic, Kinds::Quorum].map(|queue| backend.deferred(queue).len()), [1, 1]);
    worker.stop().await;
    assert_eq!(backend.deferred(Kinds::Classic)[0].attempt, 1);
}

/// A layer whose pool stays exhausted, which it notices after this time.
struct Starved {
    notices_after: Duration,
    is_tracker: bool,
}

impl Layer for Starved {
    async fn call(&self, _: JobContext, _: Next) -> JobResult {
        Err(requeue_after(Duration::from_secs(1)))
    }

    fn is_tracker(&self) -> bool {
        self.is_tracker
    }

    fn as_store(&self) -> Option<&dyn StoreLayer> {
        Some(self)
    }
}

impl StoreLayer for Starved {
    fn scope(&self) -> Option<&str> {
        None
    }

    fn on_cancelled(&self, _: &Arc<Application>, _: &[Cancellation]) {}

    fn pool(&self) -> Option<&dyn StorePool> {
        Some(self)
    }

    fn needs_pool(&self, _: &'static str, _: &'static str, is_tracked: bool) -> bool {
        is_tracked == self.is_tracker
    }
}

impl StorePool for Starved {
    fn stays_exhausted(&self) -> BoxFuture<'_, bool> {
        Box::pin(async {
            tokio::time::sleep(self.notices_after).await;
            true
        })
    }

    fn until_available(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_leaves_a_queue_whichever_layer_first_notices_the_exhausted_pool() {
    for (once, tracker) in [(17, 18), (18, 17)] {
        let backend = Arc::new(MemoryBackend::new());
        let builder = Worker::<Set>::builder(backend.clone())
            .handler(FnHandler::<Plain, _>::new(async |_, _| Ok(())))
            .handler(FnHandler::<Export, _>::new(async |_, _| Ok(())))
            .layer(Starved { notices_after: Duration::from_secs(once), is_tracker: false })
            .layer(Starved { notices_after: Duration::from_secs(tracker), is_tracker: true });
        let worker = Running::start(builder).await;
        backend.publish(&Envelope::new(&Plain).unwrap(), None).await.unwrap();
        tokio::time::sleep(Duration::from_secs(120)).await;
        let requeued = worker.stats().requeued;
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!((worker.stats().requeued, backend.pending(Set::Work).len()), (requeued, 1));
        worker.stop().await;
    }
}
