//! Divides the jobs of one call into rounds, so that a failed job stops the later jobs of its key. No I/O.
//!
//! A broker can't make a publish depend on an earlier one, and waiting for each confirm is slow. So a round has
//! several jobs of a key, except after a job that may be too large, and on a queue that has recently been full.

use std::{
    collections::{HashMap, VecDeque},
    mem::take,
};

use uuid::Uuid;

use crate::{Envelope, Error, Job, QueueSet, Result};

/// Maximum number of jobs of one key in a round.
const MAX_JOBS_PER_KEY: usize = 100;

/// Size in bytes from which a broker may refuse a job as too large.
const LARGE_JOB_BYTES: usize = 64 * 1024;

/// A queue and an order key.
type Key = (String, String);

/// A job of a call, or the reason why it has no envelope.
pub(super) struct Prepared {
    pub(super) envelope: Result<Envelope>,
    /// `None` for a job without an order key.
    pub(super) key: Option<Key>,
}

impl Prepared {
    pub(super) fn new<J: Job>(job: &J, envelope: Result<Envelope>) -> Self {
        Prepared { envelope, key: J::order_key(job).map(|key| (J::queue_of(job).name().to_owned(), key)) }
    }
}

/// A job that is to be published.
pub(super) struct Member {
    /// Position of the job in the call.
    pub(super) position: usize,
    /// Index of its key. `None` for a job without a key.
    pub(super) lane: Option<usize>,
}

/// The unpublished jobs of a call.
#[derive(Default)]
pub(super) struct Rounds {
    /// All jobs, until the first round.
    members: Vec<Member>,
    envelopes: Vec<Envelope>,
    lanes: Vec<PublishLane>,
    /// Indices of the lanes that may have jobs left.
    open: Vec<usize>,
}

#[derive(Default)]
struct PublishLane {
    jobs: VecDeque<(usize, Envelope)>,
    has_failed: bool,
}

/// An order key, while the jobs of a call are assigned to lanes.
struct KeyState {
    lane: usize,
    /// True if a job of the key is invalid.
    has_gap: bool,
}

impl KeyState {
    /// Fails if the job or an earlier job of its key is invalid.
    fn admit(&self, job: Envelope) -> Result<Envelope> {
        if self.has_gap {
            return Err(behind_gap(&job));
        }
        job.check()?;
        Ok(job)
    }
}

impl Rounds {
    /// Takes the valid jobs. Also returns a result for each job: its id, or the reason why it is left out.
    pub(super) fn new(jobs: &mut dyn ExactSizeIterator<Item = Prepared>) -> (Self, Vec<Result<Uuid>>) {
        let mut rounds = Rounds::default();
        let mut results = Vec::with_capacity(jobs.len());
        let mut keys: HashMap<Key, KeyState> = HashMap::new();
        for (position, Prepared { envelope, key }) in jobs.enumerate() {
            let Some(key) = key else {
                results.push(envelope.map(|job| rounds.add_job(Member { position, lane: None }, job)));
                continue;
            };
            let state =
                keys.entry(key).or_insert_with(|| KeyState { lane: rounds.add_lane(), has_gap: false });
            let admitted = envelope.and_then(|job| state.admit(job));
            state.has_gap = admitted.is_err();
            let member = Member { position, lane: Some(state.lane) };
            results.push(admitted.map(|job| rounds.add_job(member, job)));
        }
        (rounds, results)
    }

    /// Returns all jobs before the first round, and none after it.
    pub(super) fn envelopes_mut(&mut self) -> &mut [Envelope] {
        &mut self.envelopes
    }

    /// Returns the jobs of the next round in the order of the call, or `None` if no job is left.
    pub(super) fn take_round(
        &mut self,
        is_full: impl Fn(&str) -> bool,
    ) -> Option<(Vec<Member>, Vec<Envelope>)> {
        let members = take(&mut self.members);
        let envelopes = take(&mut self.envelopes);
        if self.lanes.is_empty() {
            return (!members.is_empty()).then_some((members, envelopes));
        }
        let mut round = Vec::new();
        for (member, job) in members.into_iter().zip(envelopes) {
            match member.lane {
                Some(lane) => self.lanes[lane].jobs.push_back((member.position, job)),
                None => round.push((member, job)),
            }
        }
        self.open.retain(|lane| !self.lanes[*lane].jobs.is_empty());
        for lane in &self.open {
            let jobs = &mut self.lanes[*lane].jobs;
            let limit = if is_full(&jobs[0].1.queue) { 1 } else { MAX_JOBS_PER_KEY.min(jobs.len()) };
            let large = jobs.iter().take(limit).position(|(_, job)| job.estimated_size() >= LARGE_JOB_BYTES);
            let taken = jobs.drain(..large.map_or(limit, |large| large + 1));
            round.extend(taken.map(|(position, job)| (Member { position, lane: Some(*lane) }, job)));
        }
        round.sort_unstable_by_key(|(member, _)| member.position);
        (!round.is_empty()).then(|| round.into_iter().unzip())
    }

    /// Records a failed publish. Returns the position and the error of each job of its key that is left out.
    pub(super) fn fail(&mut self, lane: usize, cause: &Error) -> Vec<(usize, Error)> {
        let lane = &mut self.lanes[lane];
        lane.has_failed = true;
        lane.jobs.drain(..).map(|(position, job)| (position, skipped(&job, cause))).collect()
    }

    pub(super) fn has_failed(&self, lane: usize) -> bool {
        self.lanes[lane].has_failed
    }

    fn add_lane(&mut self) -> usize {
        self.open.push(self.lanes.len());
        self.lanes.push(PublishLane::default());
        self.lanes.len() - 1
    }

    fn add_job(&mut self, member: Member, job: Envelope) -> Uuid {
        let job_id = job.job_id;
        self.members.push(member);
        self.envelopes.push(job);
        job_id
    }
}

/// Returns the error of a job behind a failed publish. It repeats a transient cause, so that callers retry both.
fn skipped(job: &Envelope, cause: &Error) -> Error {
    match cause {
        Error::Refused { queue, .. } => Error::Refused { job_id: job.job_id, queue: queue.clone() },
        Error::Unroutable { queue, .. } => Error::Unroutable { job_id: job.job_id, queue: queue.clone() },
        Error::Unavailable { queue, why } => Error::Unavailable { queue: queue.clone(), why: why.clone() },
        Error::Blocked { reason } => Error::Blocked { reason: reason.clone() },
        Error::GaveUp { what, why } => Error::GaveUp { what: what.clone(), why: why.clone() },
        Error::AccessRefused { what } => Error::AccessRefused { what: what.clone() },
        Error::NotConnected | Error::Unconfirmed { .. } => Error::NotConnected,
        Error::ShutDown => Error::ShutDown,
        _ => behind_gap(job),
    }
}

fn behind_gap(job: &Envelope) -> Error {
    let why = "an earlier job of its key has failed in the same call; fix that job, and enqueue both again";
    Error::InvalidOption { job_type: job.job_type.clone(), why: why.to_owned() }
}
