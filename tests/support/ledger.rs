//! Job accounting that detects lost, unexpected and early jobs.

use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use queuey::{Error, JobContext};
use uuid::Uuid;

/// Record of enqueues, runs and outcomes by job id.
#[derive(Debug, Default)]
pub struct Ledger(Mutex<HashMap<Uuid, Entry>>);

#[derive(Debug, Clone, Default)]
struct Entry {
    enqueued: u32,
    /// Enqueues with an unknown outcome.
    unconfirmed: u32,
    /// Enqueues that certainly did not succeed.
    refused: u32,
    started: u32,
    finished: u32,
    dead: u32,
    /// Earliest allowed start, keyed by the number of previous retries and deferrals.
    due: HashMap<u32, Instant>,
    /// Largest margin by which a run started early. `None` if no run was early.
    early: Option<Duration>,
}

impl Entry {
    fn ended(&self) -> u32 {
        self.finished + self.dead
    }

    /// Returns true if no enqueue of this job can have succeeded.
    fn is_foreign(&self) -> bool {
        self.enqueued + self.unconfirmed == 0
    }
}

impl Ledger {
    /// Records a successful enqueue.
    pub fn enqueued(&self, job: Uuid) {
        self.entries().entry(job).or_default().enqueued += 1;
    }

    /// Records a failed enqueue. The job may still appear only after [`Error::Unconfirmed`].
    ///
    /// # Panics
    ///
    /// Panics if `error` is unrelated to the broker.
    pub fn not_enqueued(&self, job: Uuid, error: &Error) {
        let mut entries = self.entries();
        let entry = entries.entry(job).or_default();
        match error {
            Error::Unconfirmed { .. } => entry.unconfirmed += 1,
            Error::NotConnected
            | Error::GaveUp { .. }
            | Error::Blocked { .. }
            | Error::Unroutable { .. }
            | Error::Refused { .. }
            | Error::Unavailable { .. }
            | Error::TooLarge { .. } => entry.refused += 1,
            error => panic!("{job} was not enqueued: {error}"),
        }
    }

    /// Records the delay of an enqueue. Call it before enqueuing.
    pub fn delayed(&self, job: Uuid, delay: Duration) {
        self.due(job, 0, delay);
    }

    /// Records the delay of the retry or deferral that `run` is about to return.
    pub fn waits(&self, run: &JobContext, delay: Duration) {
        self.due(run.job_id, waits(run) + 1, delay);
    }

    /// Records the start of a run, and whether it was early.
    pub fn began(&self, run: &JobContext) {
        let now = Instant::now();
        let mut entries = self.entries();
        let entry = entries.entry(run.job_id).or_default();
        entry.started += 1;
        if let Some(early) = entry.due.get(&waits(run)).and_then(|due| due.checked_duration_since(now)) {
            entry.early = entry.early.max(Some(early));
        }
    }

    /// Records the start of a run without checking its due time.
    pub fn started(&self, job: Uuid) {
        self.entries().entry(job).or_default().started += 1;
    }

    /// Records that the job succeeded or was discarded.
    pub fn finished(&self, job: Uuid) {
        self.entries().entry(job).or_default().finished += 1;
    }

    /// Records that the job was dead-lettered.
    pub fn dead(&self, job: Uuid) {
        self.entries().entry(job).or_default().dead += 1;
    }

    /// Returns true if an enqueue of `job` succeeded.
    pub fn is_enqueued(&self, job: Uuid) -> bool {
        self.entries().get(&job).is_some_and(|entry| entry.enqueued > 0)
    }

    /// Returns true if `job` finished or was dead-lettered.
    pub fn has_ended(&self, job: Uuid) -> bool {
        self.entries().get(&job).is_some_and(|entry| entry.ended() > 0)
    }

    /// Returns the number of successfully enqueued jobs.
    pub fn len(&self) -> usize {
        self.count(|entry| entry.enqueued > 0)
    }

    /// Returns true if no enqueue succeeded.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of finished or dead-lettered jobs.
    pub fn ended(&self) -> usize {
        self.count(|entry| entry.ended() > 0)
    }

    /// Returns the number of enqueued jobs that haven't ended yet.
    pub fn open(&self) -> usize {
        self.count(|entry| entry.enqueued > 0 && entry.ended() == 0)
    }

    /// Returns the number of started runs.
    pub fn runs(&self) -> usize {
        self.entries().values().map(|entry| entry.started as usize).sum()
    }

    /// Returns the numbers of unconfirmed and of definitely failed enqueues.
    pub fn errors(&self) -> (u32, u32) {
        let entries = self.entries();
        (
            entries.values().map(|entry| entry.unconfirmed).sum(),
            entries.values().map(|entry| entry.refused).sum(),
        )
    }

    /// Asserts that every enqueued job has ended or is listed in `remain`. Returns the number of jobs that
    /// ended more than once.
    ///
    /// # Panics
    ///
    /// Panics if a job was lost, started early, or appeared without a successful or unconfirmed enqueue.
    pub fn assert_balanced(&self, remain: &[Uuid]) -> usize {
        let entries = self.entries();
        let open = |(job, entry): &(&Uuid, &Entry)| {
            entry.enqueued > 0 && entry.ended() == 0 && !remain.contains(job)
        };
        let lost: Vec<_> = entries.iter().filter(open).collect();
        assert!(lost.is_empty(), "{} of {} jobs lost: {lost:?}", lost.len(), entries.len());
        let there = |(job, entry): &(&Uuid, &Entry)| entry.started + entry.dead > 0 || remain.contains(job);
        let foreign: Vec<_> = entries.iter().filter(|entry| entry.1.is_foreign()).filter(there).collect();
        assert!(foreign.is_empty(), "{} jobs are there that nobody enqueued: {foreign:?}", foreign.len());
        let early: Vec<_> = entries.iter().filter(|(_, entry)| entry.early.is_some()).collect();
        assert!(early.is_empty(), "{} jobs began before their time: {early:?}", early.len());
        entries.values().filter(|entry| entry.ended() > 1).count()
    }

    /// Records a due time. If a redelivered run records another, the first is kept.
    fn due(&self, job: Uuid, waits: u32, delay: Duration) {
        let due = Instant::now() + delay;
        self.entries().entry(job).or_default().due.entry(waits).or_insert(due);
    }

    fn count(&self, of: impl Fn(&Entry) -> bool) -> usize {
        self.entries().values().filter(|entry| of(entry)).count()
    }

    fn entries(&self) -> MutexGuard<'_, HashMap<Uuid, Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the number of retries and deferrals before `run`.
fn waits(run: &JobContext) -> u32 {
    run.attempt - 1 + run.deferrals
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn lost_unexpected_and_early_jobs_unbalance_the_ledger() {
        type Act = fn(&Ledger, Uuid);
        let lost: Act = |ledger, job| ledger.enqueued(job);
        let there_after_all: Act = |ledger, job| {
            ledger.not_enqueued(job, &Error::NotConnected);
            ledger.started(job);
        };
        let foreign: Act = |ledger, job| ledger.started(job);
        let early: Act = |ledger, job| {
            ledger.enqueued(job);
            ledger.delayed(job, HOUR);
            ledger.began(&run(job, 1));
            ledger.finished(job);
        };
        let early_retry: Act = |ledger, job| {
            ledger.enqueued(job);
            ledger.waits(&run(job, 1), HOUR);
            ledger.began(&run(job, 2));
            ledger.finished(job);
        };
        for (what, act) in [
            ("lost", lost),
            ("there after all", there_after_all),
            ("foreign", foreign),
            ("early", early),
            ("early retry", early_retry),
        ] {
            let ledger = Ledger::default();
            act(&ledger, Uuid::now_v7());
            assert!(catch_unwind(AssertUnwindSafe(|| ledger.assert_balanced(&[]))).is_err(), "{what}");
        }
    }

    #[test]
    fn duplicates_and_unconfirmed_jobs_keep_the_ledger_balanced() {
        let (ledger, job, unconfirmed) = (Ledger::default(), Uuid::now_v7(), Uuid::now_v7());
        ledger.delayed(job, Duration::ZERO);
        ledger.enqueued(job);
        // The first attempt is redelivered and fails again. Only the first delay counts.
        for delay in [Duration::ZERO, HOUR] {
            ledger.began(&run(job, 1));
            ledger.waits(&run(job, 1), delay);
        }
        ledger.began(&run(job, 2));
        ledger.finished(job);
        ledger.not_enqueued(unconfirmed, &Error::Unconfirmed { job_id: unconfirmed });
        ledger.started(unconfirmed);
        assert_eq!(ledger.assert_balanced(&[]), 0);
        ledger.dead(job);
        assert_eq!((ledger.assert_balanced(&[]), ledger.errors()), (1, (1, 0)));
    }

    fn run(job: Uuid, attempt: u32) -> JobContext {
        JobContext::new::<Nothing>(attempt, 3).with_job_id(job)
    }

    crate::queue_set!(Set { Work });

    #[derive(serde::Serialize, serde::Deserialize)]
    struct Nothing;

    impl queuey::Job for Nothing {
        type Queue = Set;
        const NAME: &'static str = "nothing";
        const QUEUE: Set = Set::Work;
    }
}
