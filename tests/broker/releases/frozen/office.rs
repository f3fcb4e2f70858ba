//! Opens the data of an application with a store. An early release lacks some of the jobs.

use std::{
    fs,
    path::Path,
    time::{Duration, SystemTime},
};

use queuey::{ops::QueueAccess, prelude::*};
use queuey_broker_tests::{DatabaseServer, Node, Running, eventually};
use queuey_sqlx::{Begun, JobFilter, JobState, Progress, Signals, Store, Unique, UniqueJob};
use sqlx::Pool;

use super::{
    application::{
        APPROVAL, Case, Export, Import, Letter, Office, Plan, Refund, Sweep, Task, Visit, unix_ms,
    },
    host::Host,
    runs::{Runs, Stage, list_and_replay},
    snapshot::Note,
    tables::{self, Tables},
};
use crate::sql_program::Db;

pub(crate) async fn open<DB: Db>(node: &Node, server: Option<&DatabaseServer>, sql_file: &Path) {
    let host = Host::create(node).await;
    let tables = Tables::create::<DB>(server).await;
    let pool = Pool::<DB>::connect(&tables.url).await.unwrap();
    let snapshot = host.restore(&sql_file.with_extension("jsonl")).await;
    tables::run(&pool, &snapshot.shift.apply_to_text(&fs::read_to_string(sql_file).unwrap())).await;
    let store = Store::start(pool, queuey::connect(&host.url).await.unwrap()).await.unwrap();
    let office = Opened { store, notes: snapshot.notes(), runs: Runs::default() };
    office.enqueue_the_job_of_a_signal().await;
    office.check_frozen_statuses().await;
    office.check_waits().await;
    office.check_groups(["running 2/3", "failed 0/1"]).await;
    office.check_taken_keys().await;
    office.enqueue_a_duplicate().await;
    let held_sweeps = office.list_sweeps(JobState::Held).await;

    let worker = office.start_worker().await;
    office.runs.expect(&office.notes, Stage::BeforeOperator).await;
    office.check_the_mark_of_a_dead_job().await;
    office.release_held_and_dead_jobs(&held_sweeps).await;
    office.release_sleeping_and_paused_jobs().await;
    office.runs.expect(&office.notes, Stage::AfterOperator).await;
    office.check_final_statuses().await;
    office.check_groups(["succeeded 3/3", "succeeded 1/1"]).await;
    let left = "select 'row' from queuey_outbox where envelope not like '%office.sweep%'";
    eventually("the outbox is empty", async || tables::run(&office.store.pool, left).await.is_empty()).await;
    host.wait_until_empty(&snapshot, &[Office::Work.name(), Office::Backlog.name()]).await;
    office.check_freed_keys().await;
    worker.stop().await;
    office.store.stop().await;
    office.runs.expect(&office.notes, Stage::AfterOperator).await;
}

struct Opened<DB: Db> {
    store: Store<Office, DB>,
    notes: Vec<Note>,
    runs: Runs,
}

impl<DB: Db> Opened<DB> {
    /// Enqueues the job whose signal the release has stored without a status.
    async fn enqueue_the_job_of_a_signal(&self) {
        let name = "refund signalled before its enqueue";
        let Some(id) = self.id(name) else { return };
        let job = Refund { case: Case { name: name.to_owned(), plan: Plan::Signalled } };
        self.store.enqueue_with(&job, EnqueueOptions::now().job_id(id)).await.unwrap();
    }

    async fn check_frozen_statuses(&self) {
        for note in &self.notes {
            let Some(state) = self.state(note).await else { continue };
            let expected = match note.plan {
                Plan::Waiting | Plan::Deferred | Plan::Asleep | Plan::TimingOut | Plan::Signalled => {
                    JobState::Waiting
                }
                Plan::Held | Plan::Refused => JobState::Held,
                Plan::Running => JobState::Interrupted,
                Plan::Saved | Plan::Woken | Plan::TimedOut | Plan::Unreadable => JobState::Retrying,
                Plan::Dead => JobState::Dead,
                Plan::Done => JobState::Succeeded,
                // The states of the others depend on the release, or on the progress of the relay.
                _ => continue,
            };
            assert_eq!(state, expected, "{}", note.name);
        }
        if let Some(id) = self.id("import done") {
            let status = self.store.tracker.status::<Import>(id).await.unwrap().unwrap();
            assert_eq!(status.answer.as_deref(), Some("frozen"));
            assert_eq!(status.progress.map(|progress| progress.done), Some(1));
        }
        if let Some(id) = self.id("import dead") {
            let status = self.store.tracker.status::<Import>(id).await.unwrap().unwrap();
            assert!(status.errors[0].message.contains("as planned"), "{:?}", status.errors);
        }
        let tagged = self.store.tracker.list::<Letter>(JobFilter::new().tag("urgent")).await.unwrap();
        assert_eq!(tagged.jobs.first().map(|job| job.id), self.id("letter tagged"));
    }

    /// Asserts that a sleeping job shows its wait, and that a further signal replaces only an unreadable one.
    async fn check_waits(&self) {
        let Some(id) = self.id("refund asleep") else { return };
        let status = self.store.status::<Refund>(id).await.unwrap().unwrap();
        assert_eq!(status.awaited_signal.as_deref(), Some(APPROVAL));
        for name in ["refund signalled", "refund woken", "refund timed out", "refund cancelled"] {
            assert!(!self.signal(name).await, "a further signal of `{name}` counts");
        }
        assert!(self.signal("refund with an unreadable signal").await);
    }

    /// Asserts that the mark outlasts the retention, so that a late replay finds it.
    async fn check_the_mark_of_a_dead_job(&self) {
        let Some(id) = self.id("task applied and dead") else { return };
        let late_ms = unix_ms(SystemTime::now() + Duration::from_hours(399 * 24));
        let query = format!(
            "select 'row' from queuey_once where name like 'effect:%' and job_id = '{id}' and expires_at > {late_ms}"
        );
        assert_eq!(tables::run(&self.store.pool, &query).await.len(), 1);
    }

    async fn check_final_statuses(&self) {
        for note in &self.notes {
            let is_cancelled = matches!(note.plan, Plan::Cancelled | Plan::Outdated);
            let expected = if is_cancelled { JobState::Cancelled } else { JobState::Succeeded };
            let has_ended = async || self.state(note).await.is_none_or(|state| state == expected);
            eventually(&format!("`{}` is {expected:?}", note.name), has_ended).await;
        }
    }

    /// Waits until both groups have these states, and these counts of succeeded and of all members.
    async fn check_groups(&self, expected: [&str; 2]) {
        for (name, expected) in ["group open", "group failed"].into_iter().zip(expected) {
            let Some(id) = self.id(name) else { continue };
            eventually(&format!("`{name}` is {expected}"), async || {
                let group = self.store.tracker.group(id).await.unwrap().unwrap();
                format!("{} {}/{}", group.state, group.succeeded, group.total) == expected
            })
            .await;
        }
    }

    async fn check_taken_keys(&self) {
        for name in ["task for a day", "task until its end", "task until its start"] {
            let Some(id) = self.id(name) else { continue };
            assert_eq!(self.take_key(name).await, UniqueJob::Exists(id), "{name}");
        }
    }

    async fn check_freed_keys(&self) {
        for name in ["task until its end", "task until its start", "task locked", "import locked"] {
            let is_free = async || matches!(self.take_key(name).await, UniqueJob::Enqueued(_));
            eventually(&format!("the key `{name}` is free"), is_free).await;
        }
        let name = "task for a day";
        assert_eq!(self.take_key(name).await, UniqueJob::Exists(self.id(name).unwrap()));
    }

    /// Enqueues a job for tomorrow, with the key of the job that has this name.
    async fn take_key(&self, name: &str) -> UniqueJob {
        let case = Case { name: name.to_owned(), plan: Plan::Waiting };
        let key = if name.ends_with("start") { Unique::key(name).until_started() } else { Unique::key(name) };
        let tomorrow = EnqueueOptions::after(Duration::from_hours(24));
        if name.starts_with("import") {
            return self.store.enqueue_unique_with(&Import { case }, key, tomorrow).await.unwrap();
        }
        self.store.enqueue_unique_with(&Task { case }, key, tomorrow).await.unwrap()
    }

    /// Repeats a finished job, whose mark must discard the duplicate.
    async fn enqueue_a_duplicate(&self) {
        let job = Task { case: Case { name: "task done".to_owned(), plan: Plan::Done } };
        let same_id = EnqueueOptions::now().job_id(self.id("task done").unwrap());
        self.store.enqueue_with(&job, same_id).await.unwrap();
    }

    async fn start_worker(&self) -> Running {
        let (store, runs) = (self.store.clone(), self.runs.clone());
        let task = FnHandler::<Task, _>::new(move |job, ctx| run_task(store.clone(), runs.clone(), job, ctx));
        let runs = self.runs.clone();
        let import = FnHandler::<Import, _>::answering(move |job, ctx| run_import(runs.clone(), job, ctx));
        let runs = self.runs.clone();
        let refund = FnHandler::<Refund, _>::new(move |job, ctx| run_refund(runs.clone(), job, ctx));
        let builder = self
            .store
            .worker()
            .handler(task)
            .handler(import)
            .handler(refund)
            .handler(self.runs.handler(|job: Letter| job.case))
            .handler(self.runs.handler(|job: Export| job.case))
            .handler(self.runs.handler(|job: Visit| job.case))
            .handler(FnHandler::<Sweep, _>::new(async |_, _| Ok(())));
        Running::start(builder).await
    }

    async fn release_held_and_dead_jobs(&self, held_sweeps: &[uuid::Uuid]) {
        list_and_replay(self.store.queue(Office::Work).dead().await.unwrap()).await;
        if self.id("export held").is_none() {
            return;
        }
        self.store.tracker.set_concurrency::<Export>("paused", None).await.unwrap();
        let still_held = self.list_sweeps(JobState::Held).await;
        let kept =
            held_sweeps.iter().find(|id| still_held.contains(id)).expect("a run of the schedule is held");
        self.store.tracker.set_concurrency::<Sweep>("", None).await.unwrap();
        eventually("the held run of the schedule ends", async || {
            let status = self.store.tracker.status::<Sweep>(*kept).await.unwrap().unwrap();
            // The released run is skipped if a newer run has the schedule's lock at that moment.
            matches!(status.state, JobState::Succeeded | JobState::Discarded)
        })
        .await;
    }

    async fn release_sleeping_and_paused_jobs(&self) {
        if self.id("refund asleep").is_some() {
            assert!(self.signal("refund asleep").await);
        }
        if self.id("export refused").is_some() {
            assert!(self.store.resume_key::<Export>("refused").await.unwrap(), "the pause has ended");
        }
    }

    /// Returns `true` if the signal has counted.
    async fn signal(&self, name: &str) -> bool {
        let id = self.id(name).unwrap();
        self.store.signal::<Refund>(id, APPROVAL, &"opened".to_owned()).await.unwrap().has_counted()
    }

    async fn list_sweeps(&self, state: JobState) -> Vec<uuid::Uuid> {
        let page = self.store.tracker.list::<Sweep>(JobFilter::new().state(state).limit(1_000)).await;
        page.unwrap().jobs.iter().map(|job| job.id).collect()
    }

    /// Returns `None` if the job is untracked, or if its note has no id.
    async fn state(&self, note: &Note) -> Option<JobState> {
        let (tracker, id) = (&self.store.tracker, note.id?);
        let state = match note.name.split(' ').next()? {
            "import" => tracker.status::<Import>(id).await.unwrap().map(|status| status.state),
            "letter" => tracker.status::<Letter>(id).await.unwrap().map(|status| status.state),
            "export" => tracker.status::<Export>(id).await.unwrap().map(|status| status.state),
            "refund" => tracker.status::<Refund>(id).await.unwrap().map(|status| status.state),
            _ => return None,
        };
        Some(state.unwrap_or_else(|| panic!("`{}` has no status", note.name)))
    }

    fn id(&self, name: &str) -> Option<uuid::Uuid> {
        self.notes.iter().find(|note| note.name == name)?.id
    }
}

async fn run_task<DB: Db>(store: Store<Office, DB>, runs: Runs, job: Task, ctx: JobContext) -> JobResult {
    let mut tx = store.begin().await?;
    let begun = store.on(&mut tx).begin_once(&ctx).await?;
    tx.commit().await?;
    runs.record(job.case, ctx, (begun == Begun::AlreadyDone).then(|| "already done".to_owned()));
    Ok(())
}

async fn run_import(runs: Runs, job: Import, ctx: JobContext) -> Result<String, JobError> {
    let cursor = Progress::of(&ctx).cursor()?;
    runs.record(job.case, ctx, cursor);
    Ok("opened".to_owned())
}

async fn run_refund(runs: Runs, job: Refund, ctx: JobContext) -> JobResult {
    let signal = Signals::<Refund>::of(&ctx).wait(APPROVAL, Duration::from_hours(24)).await?;
    let outcome = signal.map_or_else(|| "deadline".to_owned(), |value| format!("signal {value}"));
    runs.record(job.case, ctx, Some(outcome));
    Ok(())
}
