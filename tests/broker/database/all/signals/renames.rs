//! Statuses, signals, keys and marks follow the rename of a queue or a prefix, and stay apart from those of a nested prefix.

use queuey::{Question, status::Tracked};
use queuey_sqlx::{Begun, Unique, UniqueJob};

use super::*;

macro_rules! releases {
    ($($module:ident ($($options:tt)*) { $($queue:tt)* })*) => {$(
        mod $module {
            use super::*;

            #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
            #[queues($($options)*)]
            pub(super) enum Set { $($queue)* }

            #[derive(Default, Serialize, Deserialize, Job)]
            #[job(queue = Set::Refunds, name = "refund", answer = String, signal = u8)]
            pub(super) struct Refund;
        }
    )*};
}

releases! {
    first (prefix = "till") { Refunds }
    draining (prefix = "till") { #[queue(name = "refunds.v2", drains = "refunds")] Refunds }
    renamed (prefix = "till") { #[queue(name = "refunds.v2")] Refunds }
    moved (prefix = "desk", drains_prefix = "till") { Refunds }
    nested (prefix = "till.refunds") { #[queue(name = "eu")] Refunds }
}

/// One release of an application.
struct Release<J: Job> {
    store: queuey_sqlx::Store<J::Queue, DB>,
    backend: Arc<MemoryBackend>,
}

impl<J> Release<J>
where
    J: Signalled<Signal = u8> + Question<Answer = String> + Tracked<Answer = String> + Default,
{
    async fn start(database: &Store<DB>, backend: &Arc<MemoryBackend>) -> Self {
        let store = queuey_sqlx::Store::without_relay(database.pool.clone(), backend.clone()).await.unwrap();
        Release { store, backend: backend.clone() }
    }

    async fn enqueue(&self, key: &str, id: Uuid) -> UniqueJob {
        let options = EnqueueOptions::now().job_id(id);
        self.store.enqueue_unique_with(&J::default(), Unique::key(key), options).await.unwrap()
    }

    /// Runs all jobs that are awake. Each answers with the state of its mark after the wait, and with its signal.
    async fn run(&self) {
        let refund = async |store: queuey_sqlx::Store<J::Queue, DB>, _, ctx: JobContext| {
            let mut tx = store.begin().await?;
            let is_marked = store.on(&mut tx).begin_once(&ctx).await? == Begun::AlreadyDone;
            tx.commit().await?;
            Ok(format!("{is_marked} {:?}", Signals::<J>::of(&ctx).wait(NAME, HOUR).await?))
        };
        let store = self.store.clone();
        let handler = FnHandler::<J, _>::answering(move |job, ctx| refund(store.clone(), job, ctx));
        self.store.run_all(&self.backend, self.store.worker().handler(handler)).await.unwrap();
    }

    async fn signal(&self, id: Uuid, value: u8) -> SignalReceipt {
        self.store.signal::<J>(id, NAME, &value).await.unwrap()
    }

    async fn answer(&self, id: Uuid) -> Option<String> {
        self.store.tracker.status::<J>(id).await.unwrap().expect("the status is readable").answer
    }
}

#[tokio::test]
async fn each_release_of_a_rename_finds_the_jobs_of_the_others() {
    let (database, backend) = (Store::<DB>::shared().await, Arc::new(MemoryBackend::new()));
    let first = Release::<first::Refund>::start(&database, &backend).await;
    let draining = Release::<draining::Refund>::start(&database, &backend).await;
    let renamed = Release::<renamed::Refund>::start(&database, &backend).await;
    let [old, new, newest] = [(); 3].map(|()| Uuid::now_v7());
    first.enqueue("old", old).await;
    draining.enqueue("new", new).await;
    renamed.enqueue("newest", newest).await;
    draining.run().await;

    assert_eq!(renamed.enqueue("old", Uuid::now_v7()).await, UniqueJob::Exists(old));
    assert_eq!(first.enqueue("newest", Uuid::now_v7()).await, UniqueJob::Exists(newest));
    assert_eq!(renamed.signal(old, 1).await, SignalReceipt::Woken);
    assert_eq!(first.signal(new, 2).await, SignalReceipt::Woken);
    assert_eq!(first.signal(newest, 3).await, SignalReceipt::Woken);
    renamed.run().await;
    for (id, value) in [old, new, newest].into_iter().zip(1..) {
        let expected = Some(format!("true Some({value})"));
        assert_eq!((first.answer(id).await, renamed.answer(id).await), (expected.clone(), expected));
    }
    assert!(matches!(first.enqueue("old", Uuid::now_v7()).await, UniqueJob::Enqueued(_)));
}

#[tokio::test]
async fn a_new_prefix_and_its_former_one_share_their_jobs() {
    let (database, backend) = (Store::<DB>::shared().await, Arc::new(MemoryBackend::new()));
    let first = Release::<first::Refund>::start(&database, &backend).await;
    let moved = Release::<moved::Refund>::start(&database, &backend).await;
    let [old, new] = [(); 2].map(|()| Uuid::now_v7());
    first.enqueue("old", old).await;
    first.run().await;
    moved.enqueue("new", new).await;
    moved.run().await;
    assert_eq!(first.enqueue("new", Uuid::now_v7()).await, UniqueJob::Exists(new));
    assert_eq!([moved.signal(old, 1).await, first.signal(new, 1).await], [SignalReceipt::Woken; 2]);
    moved.run().await;
    for answer in [moved.answer(old).await, first.answer(new).await] {
        assert_eq!(answer.unwrap(), "true Some(1)");
    }
}

#[tokio::test]
async fn a_nested_prefix_has_jobs_of_its_own() {
    let (database, backend) = (Store::<DB>::shared().await, Arc::new(MemoryBackend::new()));
    let renamed = Release::<renamed::Refund>::start(&database, &backend).await;
    let nested = Release::<nested::Refund>::start(&database, &backend).await;
    let (outer, inner) = (Uuid::now_v7(), Uuid::now_v7());
    renamed.enqueue("key", outer).await;
    assert_eq!(nested.enqueue("key", inner).await, UniqueJob::Enqueued(inner));
    assert!(nested.store.tracker.status::<nested::Refund>(outer).await.unwrap().is_none());
    renamed.run().await;
    nested.run().await;
    assert_eq!(nested.signal(outer, 9).await, SignalReceipt::Unknown);
    assert_eq!([renamed.signal(outer, 1).await, nested.signal(inner, 2).await], [SignalReceipt::Woken; 2]);
    renamed.run().await;
    nested.run().await;
    assert_eq!(renamed.answer(outer).await.unwrap(), "true Some(1)");
    assert_eq!(nested.answer(inner).await.unwrap(), "true Some(2)");
}
