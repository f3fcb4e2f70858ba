//! The jobs, and the worker process that runs them.

use std::{
    env,
    path::PathBuf,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    time::Duration,
};

use queuey::{
    BoxError, BoxFuture, Envelope, Question, Result, Settling, observe::JobOutcome, prelude::*,
    status::Tracked,
};
use queuey_broker_tests::{Hooked, Hooks};
use queuey_core::{Settlement, status::GROUP_KEY};
use queuey_sqlx::{Error, JobState, Progress, Relay, Store, Tracker};
use sqlx::Pool;
use uuid::Uuid;

use super::{
    ledger::{Entry, Writer},
    twin::twin_worker,
};
use crate::{
    DB,
    gate::Gate,
    jobs::{MOMENT, Work, rabbit},
    process::{Process, gate_of_child},
    test_database::{add_fact, connect},
};

/// The steps of a run, from its start to its settlement.
pub(super) const STEPS: [&str; 5] = ["started", "saved", BETWEEN_SAVES, "returned", "recorded"];
pub(super) const BETWEEN_SAVES: &str = "committed";

pub(super) const LEASE: Duration = Duration::from_millis(500);
pub(super) const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Metadata key that marks the second copy of a job.
const COPY: &str = "copy";

/// The end that a job's handler chooses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Fate {
    Succeed,
    /// The first attempt fails after one save, and the second succeeds.
    RetryOnce,
    Discard,
    Fatal,
    /// Each attempt fails.
    Exhaust,
    /// Each run chooses an end of its own, so overlapping runs disagree.
    Random,
}

/// A job that commits some rows, each with its cursor.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Task {
    pub(super) number: usize,
    pub(super) fate: Fate,
}

impl Task {
    pub(super) fn rows(self) -> usize {
        if self.fate == Fate::RetryOnce || self.number.is_multiple_of(7) { 3 } else { 1 }
    }
}

impl Job for Task {
    type Queue = Work;
    const NAME: &'static str = "task";
    const QUEUE: Work = Work;
    const IS_TRACKED: bool = true;
}

impl Question for Task {
    type Answer = u64;
}

impl Tracked for Task {
    type Answer = u64;
}

/// An untracked job that follows a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum FollowUp {
    Then,
    OnFailure,
    Finally,
}

impl Job for FollowUp {
    type Queue = Work;
    const NAME: &'static str = "follow-up";
    const QUEUE: Work = Work;
}

/// The configuration of a worker process.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Role {
    pub(super) database: String,
    pub(super) broker: String,
    pub(super) ledger: PathBuf,
    /// False for retries without a delay, which pass no hold queue.
    pub(super) delays_retries: bool,
    pub(super) has_relay: bool,
    /// The step at which one run waits for [`Process::resume`]. Empty for none.
    pub(super) step: String,
    /// Number of runs that start before the gate applies.
    pub(super) free_runs: usize,
}

impl Role {
    pub(super) fn start(&self) -> Process {
        let role = serde_json::to_string(self).unwrap();
        Process::of_module(module_path!(), &[("CHILD_ROLE", &role)])
    }
}

#[tokio::test]
#[ignore = "other tests run this as a process"]
async fn child_process() {
    let Ok(role) = env::var("CHILD_ROLE") else { return };
    let role: Role = serde_json::from_str(&role).unwrap();
    let (gate, ledger, url) = (gate_of_child(&role.step), Writer::open(&role.ledger), role.database.clone());
    let (runs, has_paused) = Default::default();
    let program = Program(Box::leak(Box::new(Shared { role, gate, ledger, runs, has_paused })));
    program.serve(connect::<DB>(&url)).await;
}

struct Shared {
    role: Role,
    gate: &'static Gate,
    ledger: Writer,
    runs: AtomicUsize,
    has_paused: AtomicBool,
}

/// The handlers, and the last layer.
#[derive(Clone, Copy)]
struct Program(&'static Shared);

impl Program {
    async fn serve(self, pool: Pool<DB>) {
        let role = &self.0.role;
        let backend = rabbit(&role.broker).await;
        let relay = Relay::new(pool.clone(), Arc::new(Hooked(Doubling(backend.clone(), self))));
        let backoff = if role.delays_retries { Backoff::Fixed(RETRY_DELAY) } else { Backoff::None };
        let twin = twin_worker(backend.clone(), pool.clone()).await;
        let store = Store::builder(pool, backend).without_relay().once(|once| once.lease(LEASE));
        let store: Store<Work, DB> = store.tracker(|tracker| tracker.lease(LEASE)).start().await.unwrap();
        let tracker = store.tracker.clone();
        let worker = store
            .worker()
            .layer(self)
            .retry_override(Work, RetryPolicy::new(3, backoff))
            .handler(FnHandler::<Task, _>::answering(move |task, ctx| self.run(store.clone(), task, ctx)))
            .handler(FnHandler::<FollowUp, _>::new(move |kind, ctx| self.follow(tracker.clone(), kind, ctx)));
        let worker = worker.build().await.unwrap();
        if role.has_relay {
            relay.poll_interval(MOMENT * 2).retry_pause(MOMENT * 5).spawn();
        }
        tokio::try_join!(worker.run(), twin.run()).unwrap();
    }

    async fn run(self, store: Store<Work, DB>, task: Task, ctx: JobContext) -> Result<u64, JobError> {
        let (job, run, progress) = (ctx.job_id, fastrand::u64(1..), Progress::of(&ctx));
        let cursor = progress.cursor().unwrap().unwrap_or(0);
        self.0.runs.fetch_add(1, SeqCst);
        self.0.ledger.add(&Entry::Started { job, number: task.number, run, cursor });
        self.pass("started", job, run).await;
        let fails_early = task.fate == Fate::RetryOnce && ctx.attempt == 1;
        let last = if fails_early { 1 } else { task.rows() };
        let writing = async {
            for row in cursor + 1..=last {
                let mut tx = store.pool.begin().await?;
                add_fact::<DB>(&mut tx, "row", &format!("{} {row}", task.number)).await?;
                store.on(&mut tx).save_cursor(&progress, &row).await?;
                self.pass("saved", job, run).await;
                tx.commit().await?;
                self.0.ledger.add(&Entry::Saved { job, cursor: row });
                if row < last {
                    self.pass(BETWEEN_SAVES, job, run).await;
                }
            }
            Ok::<_, Error>(())
        };
        let (state, result) = match writing.await {
            Ok(()) => end(if fails_early { Fate::Exhaust } else { task.fate }, run, &ctx),
            Err(error @ Error::Superseded) => {
                self.0.ledger.add(&Entry::Superseded { job });
                (JobState::Waiting, Err(error.into()))
            }
            // An outage must use up no attempt, because the job's fate would change.
            Err(_) => (JobState::Waiting, Err(JobError::requeue())),
        };
        self.0.ledger.add(&Entry::Returned { job, run, state });
        self.pass("returned", job, run).await;
        result
    }

    async fn follow(self, tracker: Tracker<DB>, kind: FollowUp, ctx: JobContext) -> JobResult {
        let (group, mut answers) = (ctx.group().unwrap(), Vec::new());
        if kind == FollowUp::Then {
            let mut reader = tracker.answers::<Task>(group);
            while let Some(answer) = reader.next().await.map_err(|_| JobError::requeue())? {
                answers.push(answer);
            }
        }
        self.0.ledger.add(&Entry::Followed { group, kind, job: ctx.job_id, answers });
        Ok(())
    }

    async fn pass(self, step: &str, job: Uuid, run: u64) {
        let Shared { role, gate, ledger, runs, has_paused } = self.0;
        if step == role.step && runs.load(SeqCst) > role.free_runs && !has_paused.swap(true, SeqCst) {
            ledger.add(&Entry::Paused { job, run });
            gate.pass(step).await;
        }
    }
}

/// Returns the state that a run asks for, and the handler's result.
fn end(fate: Fate, run: u64, ctx: &JobContext) -> (JobState, Result<u64, JobError>) {
    match fate {
        Fate::Succeed | Fate::RetryOnce => (JobState::Succeeded, Ok(run)),
        Fate::Discard => (JobState::Discarded, Err(JobError::discard_msg(run.to_string()))),
        Fate::Fatal => (JobState::Dead, Err(JobError::fatal_msg(run.to_string()))),
        Fate::Exhaust => {
            let state = if ctx.is_last_attempt() { JobState::Dead } else { JobState::Retrying };
            (state, Err(JobError::retryable_msg(run.to_string())))
        }
        Fate::Random => end([Fate::Succeed, Fate::Discard, Fate::Fatal][fastrand::usize(..3)], run, ctx),
    }
}

impl Layer for Program {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        next.run(ctx).await
    }

    async fn before_settle(&self, settling: &Settling<'_>) -> Result<(), BoxError> {
        let is_judged = matches!(settling.settlement, Settlement::Retry { .. })
            || matches!(
                settling.outcome,
                JobOutcome::Succeeded | JobOutcome::Discarded | JobOutcome::Dead(_)
            );
        if is_judged && settling.job.is_tracked() {
            let (job, is_copy) = (settling.job.job_id, settling.job.metadata.contains_key(COPY));
            let has_succeeded = settling.outcome == JobOutcome::Succeeded;
            self.0.ledger.add(&Entry::Settling { job, is_copy, has_succeeded });
            self.pass("recorded", job, 0).await;
        }
        Ok(())
    }
}

/// The relay's backend. It publishes members twice, and so jobs with a random fate.
struct Doubling(Arc<dyn Backend>, Program);

impl Doubling {
    /// Returns the second copy of a job, if it gets one. Writes a follow-up to the ledger.
    fn copy(&self, job: &Envelope) -> Option<Envelope> {
        let group = job.metadata.get(GROUP_KEY).map(|group| group.parse().unwrap());
        if let Ok(kind) = serde_json::from_str(job.payload.get()) {
            self.1.0.ledger.add(&Entry::Relayed { group: group.unwrap(), kind, job: job.job_id });
            return None;
        }
        let task: Task = serde_json::from_str(job.payload.get()).unwrap();
        let mut copy = (group.is_some() || task.fate == Fate::Random).then(|| job.clone())?;
        copy.metadata.insert(COPY.to_owned(), "2".to_owned());
        Some(copy)
    }
}

impl Hooks for Doubling {
    type Inner = dyn Backend;

    fn inner(&self) -> &Arc<dyn Backend> {
        &self.0
    }

    fn publish_many<'a>(&'a self, jobs: &'a [Envelope]) -> BoxFuture<'a, Vec<Result<()>>> {
        Box::pin(async move {
            let mut all = Vec::from_iter(jobs.iter().cloned().enumerate());
            all.extend(jobs.iter().enumerate().filter_map(|(index, job)| Some((index, self.copy(job)?))));
            // Some copies run at the same time, and others after their job has ended.
            fastrand::shuffle(&mut all);
            let (indexes, all): (Vec<_>, Vec<_>) = all.into_iter().unzip();
            let mut results = Vec::from_iter(jobs.iter().map(|_| Ok(())));
            for (index, result) in indexes.into_iter().zip(self.0.publish_many(&all).await) {
                if result.is_err() {
                    results[index] = result;
                }
            }
            results
        })
    }
}
