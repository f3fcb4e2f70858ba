//! The breakers of one queue's handlers, which the runs, the health task and the operator share.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::info;
use uuid::Uuid;

use super::circuits::{Attempt, Candidate, Change, Circuit, Circuits, Evidence, Failures, Refusal, Run};
use crate::{
    clock, control::PausedKey, envelope::attempt_errors::shorten, observe::Subject, worker::log::log,
};

/// The circuits of the job types that have a breaker.
#[derive(Default)]
pub(crate) struct Breakers(Mutex<BTreeMap<&'static str, Circuits>>);

/// A job that wants to start.
pub(crate) struct Applicant {
    pub(crate) job_type: &'static str,
    pub(crate) job_id: Uuid,
    pub(crate) attempt: Attempt,
    pub(crate) key: Option<String>,
    pub(crate) since_ms: u64,
}

/// The permission for one run. If it is dropped without evidence, another job may try.
pub(crate) struct Pass<'a> {
    breakers: &'a Breakers,
    job: Applicant,
    /// `None` once the run has ended.
    run: Option<Run>,
}

impl Breakers {
    pub(crate) fn new(circuits: BTreeMap<&'static str, Circuits>) -> Self {
        Breakers(Mutex::new(circuits))
    }

    /// Returns `false` if each job of the type may start.
    pub(crate) fn may_refuse(&self, job_type: &str) -> bool {
        self.0.lock().get(job_type).is_some_and(Circuits::may_refuse)
    }

    /// Returns `true` if the type's breaker tells [`Attempt::Only`] from [`Attempt::First`].
    pub(crate) fn is_wary(&self, job_type: &str) -> bool {
        self.0.lock().get(job_type).and_then(Circuits::of_type).is_some_and(Circuit::is_wary)
    }

    /// Returns `None` if the job may start.
    pub(crate) fn refuse(&self, job: &Applicant) -> Option<Refusal> {
        self.0.lock().get_mut(job.job_type)?.refuse(job.candidate(), Instant::now(), fastrand::bool())
    }

    /// Begins a run, unless the job has to wait.
    pub(crate) fn begin(&self, job: Applicant) -> Result<Pass<'_>, Refusal> {
        let begin =
            |circuits: &mut Circuits| circuits.begin(job.candidate(), Instant::now(), fastrand::bool());
        let run = self.0.lock().get_mut(job.job_type).map(begin).transpose()?;
        Ok(Pass { breakers: self, job, run })
    }

    /// Forgets the idle circuits, and returns the types with open ones. Each has the time at which the whole type was paused, in
    /// milliseconds since the Unix epoch, or `None` if only keys are paused.
    pub(crate) fn sweep(&self) -> BTreeMap<&'static str, Option<u64>> {
        let mut open = BTreeMap::new();
        for (job_type, circuits) in &mut *self.0.lock() {
            circuits.sweep(Instant::now());
            if circuits.has_open() {
                let whole =
                    circuits.of_type().filter(|circuit| circuit.is_open()).and_then(Circuit::failures);
                open.insert(*job_type, whole.map(|failures| epoch_ms(failures.since)));
            }
        }
        open
    }

    /// Returns each type for whose whole breaker jobs wait, with the longest wait in milliseconds.
    pub(crate) fn waits_ms(&self) -> Vec<(&'static str, u64)> {
        let all = self.0.lock();
        all.iter()
            .filter_map(|(job_type, circuits)| Some((*job_type, wait_ms(circuits.of_type()?)?)))
            .collect()
    }

    pub(crate) fn list(&self) -> Vec<PausedKey> {
        let all = self.0.lock();
        let listed = all.iter().flat_map(|(job_type, circuits)| {
            circuits.listed(Instant::now()).map(|(circuit, failures)| describe(job_type, circuit, failures))
        });
        listed.take(PausedKey::MAX_LISTED).collect()
    }

    /// Closes the breaker of a listed pause. Does nothing for another kind of pause.
    pub(crate) fn close(&self, pause: &PausedKey) {
        if let Some(circuits) = self.0.lock().get_mut(&*pause.job_type) {
            circuits.close(&pause.key);
        }
    }
}

impl Applicant {
    fn candidate(&self) -> Candidate<'_> {
        let Applicant { job_id, attempt, since_ms, .. } = *self;
        Candidate { job_id, attempt, key: self.key.as_deref(), since_ms }
    }
}

impl Pass<'_> {
    /// Returns an id that all jobs of the run's key share. `None` for a job without a key.
    pub(crate) fn key_id(&self) -> Option<Uuid> {
        self.job.key.is_some().then(|| self.job.candidate().key_id())
    }

    /// Ends the run, and logs a change of its breaker.
    pub(crate) fn end(mut self, job: Subject<'_>, evidence: Evidence<'_>) {
        let scope = if self.job.key.is_some() { "key" } else { "type" };
        match (self.record(evidence), evidence) {
            (Some(Change::Opened), Evidence::Fails(error)) => log!(
                warn,
                job,
                error,
                "the breaker is open, so the jobs of this {scope} wait until a try succeeds; `queuey rate-keys` lists it"
            ),
            (Some(Change::Closed), _) => {
                info!("the breaker is closed, so the jobs of this {scope} run again");
            }
            _ => {}
        }
    }

    fn record(&mut self, evidence: Evidence<'_>) -> Option<Change> {
        let run = self.run.take()?;
        let mut all = self.breakers.0.lock();
        all.get_mut(self.job.job_type)?.end(self.job.candidate(), run, evidence, Instant::now())
    }
}

impl Drop for Pass<'_> {
    fn drop(&mut self) {
        self.record(Evidence::Unknown);
    }
}

fn describe(job_type: &str, circuit: &Circuit, failures: &Failures) -> PausedKey {
    let state = if circuit.is_open() { "is open" } else { "holds back some jobs" };
    PausedKey {
        job_type: job_type.to_owned(),
        key: failures.key.clone().unwrap_or_default(),
        reason: shorten(&format!("the breaker {state}: {}", failures.error)),
        since_ms: epoch_ms(failures.since),
        until_ms: clock::now_ms() + clock::millis(circuit.pause_left(Instant::now())),
        hashes: Vec::new(),
        is_breaker: true,
        wait_ms: wait_ms(circuit),
    }
}

fn wait_ms(circuit: &Circuit) -> Option<u64> {
    Some(clock::now_ms().saturating_sub(circuit.oldest_since_ms(Instant::now())?))
}

fn epoch_ms(past: Instant) -> u64 {
    clock::now_ms().saturating_sub(clock::millis(past.elapsed()))
}
