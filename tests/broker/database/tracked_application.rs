//! An application with tracked jobs on the memory backend. The test decides the outcome of each run.

use std::{ops::Deref, time::Duration};

use queuey::{Envelope, prelude::*};
use queuey_broker_tests::{Running, eventually, until};
use queuey_sqlx::{
    Group, GroupStatus, JobState, Outbox, Progress, Relay, RelayHandle, Status, Tracker, Unique, UniqueJob,
};
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};
use uuid::Uuid;

use crate::{
    jobs::{HOUR, MOMENT},
    test_database::{Db, Store},
};

/// Time after which a test gives up a wait.
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);

/// Text that a statement, an array or a character set could change.
pub(crate) const AWKWARD: &str = "\0 '' \" \\\" \\ {a,b} NULL ? $1 NOW_MS 🦀 \\";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "site")]
pub(crate) enum Shop {
    #[queue(retry(max_attempts = 2, backoff = "fixed", delay = "10ms"))]
    Work,
    /// The queue of follow-ups, which no worker consumes.
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "export", answer = Link, tracked)]
pub(crate) struct Export(pub(crate) u64);

/// A job that is tracked only as a member of a group.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "plain", answer = u64)]
pub(crate) struct Plain(pub(crate) u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "mail")]
pub(crate) struct Mail(pub(crate) String);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "summary", tracked)]
pub(crate) struct Summary;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Link(pub(crate) String, pub(crate) u64);

pub(crate) fn link(number: u64) -> Link {
    Link("link".to_owned(), number)
}

pub(crate) struct Site<DB: Db> {
    store: Store<DB>,
    pub(crate) backend: Arc<MemoryBackend>,
    /// Its leases outlast the test.
    pub(crate) tracker: Tracker<DB>,
    pub(crate) outbox: Outbox<Shop>,
    pub(crate) producer: Producer<Shop, MemoryBackend>,
}

impl<DB: Db> Site<DB> {
    pub(crate) async fn new(store: Store<DB>) -> Self {
        let (backend, tracker) = (broker().await, Tracker::new(store.pool.clone()).lease(HOUR));
        let producer = Producer::new_undeclared(backend.clone()).with_tracker(tracker.clone());
        Site { store, backend, tracker, outbox: Outbox::new(), producer }
    }

    /// Starts a worker with the tracker.
    pub(crate) async fn worker(&self) -> Remote {
        Remote::start(&self.backend, |worker| worker.layer(self.tracker.clone())).await
    }

    /// Creates the log that a cancellation needs, and leaves no worker running.
    pub(crate) async fn allow_cancelling(&self) {
        let worker = Remote::start(&self.backend, |it| it.layer(self.tracker.clone()).control(true)).await;
        worker.running.stop().await;
    }

    /// Starts a worker on another broker, which has only a copy of `job`.
    pub(crate) async fn worker_with_copy(&self, job: &Envelope) -> Remote {
        let backend = broker().await;
        backend.publish(job, None).await.unwrap();
        Remote::start(&backend, |worker| worker.layer(self.tracker.clone())).await
    }

    /// Enqueues an export while no worker runs, and returns its message.
    pub(crate) async fn export(&self, number: u64) -> Envelope {
        self.producer.enqueue(&Export(number)).await.unwrap();
        self.backend.pending(Shop::Work).pop().unwrap()
    }

    /// Enqueues a unique job. Only this site's workers then need `Once`.
    pub(crate) async fn enqueue_keyed<J: Job<Queue = Shop>>(
        &self,
        job: &J,
        key: Unique,
        options: EnqueueOptions,
    ) -> UniqueJob {
        let store =
            queuey_sqlx::Store::<Shop, DB>::without_relay(self.pool.clone(), self.backend.clone()).await;
        let mut tx = self.pool.begin().await.unwrap();
        let job = store.unwrap().outbox.enqueue_unique_with(&mut tx, job, key, options).await.unwrap();
        tx.commit().await.unwrap();
        job
    }

    pub(crate) async fn status(&self, id: Uuid) -> Status<Link> {
        self.tracker.status::<Export>(id).await.unwrap().expect("the export is known")
    }

    /// Returns the state of a job of any type, or `None` if the job is unknown.
    pub(crate) async fn state(&self, id: Uuid) -> Option<JobState> {
        self.tracker.raw_status(id).await.unwrap().map(|status| status.state)
    }

    pub(crate) async fn until_state(&self, id: Uuid, state: JobState) {
        eventually(state.as_str(), async || self.state(id).await == Some(state)).await;
    }

    pub(crate) async fn until_idle(&self) {
        until("the queue is idle", || self.backend.is_idle(&[Shop::Work])).await;
    }

    /// Ends the leases of all running jobs, as if their workers had stopped.
    pub(crate) async fn expire_leases(&self) {
        self.sql("update queuey_jobs set due_at = 1 where state = 'running'").await;
    }

    /// Makes all statements on the table of jobs fail, or work again.
    pub(crate) async fn hide_jobs(&self, hide: bool) {
        let (from, to) = if hide { ("queuey_jobs", "hidden") } else { ("hidden", "queuey_jobs") };
        self.sql(&format!("alter table {from} rename to {to}")).await;
    }

    /// Publishes the due rows of the outbox.
    pub(crate) async fn publish(&self) {
        let relay = Relay::new(self.pool.clone(), self.backend.clone());
        while relay.run_once().await.unwrap() > 0 {}
    }

    /// Starts a relay that applies deadlines and retention times often.
    pub(crate) fn relay(&self) -> RelayHandle {
        Relay::new(self.pool.clone(), self.backend.clone()).poll_interval(MOMENT).spawn()
    }

    /// Enqueues a group with a mail for each follow-up, publishes the members, and returns the group's id.
    pub(crate) async fn start_group(&self, group: Group<'_, Shop>) -> Uuid {
        let [then, failure, end] = ["then", "on_failure", "finally"].map(|name| Mail(name.to_owned()));
        let id = self.commit(group.then(&then).on_failure(&failure).finally(&end)).await;
        self.publish().await;
        id
    }

    pub(crate) async fn commit(&self, group: Group<'_, Shop>) -> Uuid {
        let mut tx = self.pool.begin().await.unwrap();
        let id = group.enqueue(&self.outbox, &mut tx).await.unwrap();
        tx.commit().await.unwrap();
        id
    }

    pub(crate) async fn group(&self, id: Uuid) -> GroupStatus {
        self.tracker.group(id).await.unwrap().expect("the group is known")
    }

    /// Describes a group by its state, its total, and each count above zero: `failed of 2: 1 waiting, 1 dead`.
    pub(crate) async fn counts(&self, id: Uuid) -> String {
        let group = self.group(id).await;
        let counts = [
            (group.waiting, "waiting"),
            (group.running, "running"),
            (group.retrying, "retrying"),
            (group.succeeded, "succeeded"),
            (group.dead, "dead"),
            (group.discarded, "discarded"),
            (group.cancelled, "cancelled"),
        ];
        let counts = counts.iter().filter(|it| it.0 > 0).map(|(count, state)| format!("{count} {state}"));
        format!("{} of {}: {}", group.state.as_str(), group.total, Vec::from_iter(counts).join(", "))
    }

    /// Publishes the outbox, and returns the sorted texts of all mails so far.
    pub(crate) async fn mails(&self) -> Vec<String> {
        self.publish().await;
        let mails = self.backend.pending(Shop::Mails);
        let mut mails = Vec::from_iter(mails.iter().map(|mail| mail.decode::<Mail>().unwrap().0));
        mails.sort();
        mails
    }
}

impl<DB: Db> Deref for Site<DB> {
    type Target = Store<DB>;

    fn deref(&self) -> &Store<DB> {
        &self.store
    }
}

pub(crate) async fn broker() -> Arc<MemoryBackend> {
    let backend = Arc::new(MemoryBackend::new());
    backend.declare(&[Shop::Work.config(), Shop::Mails.config()]).await.unwrap();
    backend
}

pub(crate) type Builder = WorkerBuilder<Shop, MemoryBackend>;

/// A worker whose handlers pass each run to the test.
pub(crate) struct Remote {
    pub(crate) running: Running,
    runs: mpsc::UnboundedReceiver<Run>,
}

/// A handler that waits for its result.
pub(crate) struct Run {
    /// The job's payload.
    pub(crate) number: u64,
    pub(crate) ctx: JobContext,
    pub(crate) progress: Progress,
    result: oneshot::Sender<JobResult>,
}

impl Remote {
    pub(crate) async fn start(backend: &Arc<MemoryBackend>, add: impl FnOnce(Builder) -> Builder) -> Self {
        Self::of(|sender| {
            add(Worker::builder(backend.clone())
                .queues(&[Shop::Work])
                .handler(FnHandler::<Export, _>::with(sender.clone(), |to, job, ctx| pass(to, job.0, ctx)))
                .handler(FnHandler::<Plain, _>::with(sender, |to, job, ctx| pass(to, job.0, ctx))))
        })
        .await
    }

    /// Starts a worker whose handlers call [`pass`] with the sender.
    pub(crate) async fn of<Q: QueueSet, B: Backend + ?Sized>(
        build: impl FnOnce(mpsc::UnboundedSender<Run>) -> WorkerBuilder<Q, B>,
    ) -> Self {
        let (sender, runs) = mpsc::unbounded_channel();
        Remote { running: Running::start(build(sender)).await, runs }
    }

    pub(crate) async fn next(&mut self) -> Run {
        timeout(PATIENCE, self.runs.recv()).await.expect("a job starts").unwrap()
    }

    /// Returns the next runs in the order of their payloads.
    pub(crate) async fn take<const N: usize>(&mut self) -> [Run; N] {
        let mut runs = Vec::new();
        for _ in 0..N {
            runs.push(self.next().await);
        }
        runs.sort_by_key(|run| run.number);
        runs.try_into().ok().unwrap()
    }

    /// Returns `true` if the test has taken each run that has started.
    pub(crate) fn is_quiet(&self) -> bool {
        self.runs.is_empty()
    }

    /// Ends a run, and waits for its settlement, which must not be a requeue.
    pub(crate) async fn end(&self, run: Run, result: JobResult) {
        let settled = || self.running.ended() + self.running.stats().retried + self.running.stats().deferred;
        let before = settled();
        run.end(result);
        until("the job is settled", || settled() > before).await;
    }

    /// Ends the run of an export with an answer, and waits for its settlement.
    pub(crate) async fn answer(&self, run: Run, answer: &Link) {
        run.ctx.set_answer::<Export>(answer).unwrap();
        self.end(run, Ok(())).await;
    }

    /// Returns the text of the health check `tracker`, which exists only during a problem.
    pub(crate) fn problem(&self) -> Option<String> {
        let check = self.running.handle.health().checks.into_iter().find(|check| check.name == "tracker")?;
        Some(format!("{}: {}", check.state.as_str(), check.detail))
    }
}

impl Run {
    pub(crate) fn end(self, result: JobResult) {
        assert!(self.result.send(result).is_ok(), "the handler has ended");
    }
}

pub(crate) async fn pass(test: mpsc::UnboundedSender<Run>, number: u64, ctx: JobContext) -> JobResult {
    let (result, reply) = oneshot::channel();
    let _ = test.send(Run { number, progress: Progress::of(&ctx), ctx, result });
    match reply.await {
        Ok(result) => result,
        Err(_) => std::future::pending().await,
    }
}

pub(crate) fn fatal() -> JobResult {
    Err(JobError::fatal_msg("broken"))
}

/// Returns an error whose retry comes after the test.
pub(crate) fn late_retry() -> JobResult {
    Err(JobError::retry_after(HOUR, "busy"))
}
