//! A history, sorted by job and by worker.

use std::ops::Range;

use crate::{
    history::{Ending, Event, History, JobId, JobPlan, SqlEvent, StatusEvent, Tolerance, Turn, WorkerId},
    scenario::{Fault, Release, Scenario, Shape},
};

/// Time of an event, and its position in the history, which orders events of the same millisecond.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Moment {
    pub(super) ms: u64,
    pub(super) position: usize,
}

pub(super) const NEVER: Moment = Moment { ms: u64::MAX / 2, position: usize::MAX };

pub(super) struct Timeline<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) events: &'a [(u64, Event)],
    pub(super) jobs: Vec<JobLine>,
    pub(super) workers: Vec<WorkerLine>,
    pub(super) alarms: Vec<Range<u64>>,
    /// Time of the first deploy of a release without shards.
    pub(super) unordered_from: Option<u64>,
    /// Time of [`Event::Finished`].
    pub(super) end: u64,
    pub(super) tolerance: Tolerance,
}

pub(super) struct JobLine {
    pub(super) id: JobId,
    pub(super) plan: JobPlan,
    /// The confirm. [`NEVER`] for a later job of a chain.
    pub(super) enqueued: Moment,
    /// The write to the outbox, and the number of its transaction.
    pub(super) written: Option<(Moment, JobId)>,
    /// Arrivals at `Once` of the runs whose handler has yet to start.
    admitted: Vec<(WorkerId, Moment)>,
    /// Earliest allowed start. `None` for a later job of a chain whose predecessor never succeeded.
    pub(super) due: Option<u64>,
    pub(super) runs: Vec<Run>,
    pub(super) settlements: Vec<(Moment, WorkerId, &'static str)>,
    /// Outcomes that workers have passed to their trackers.
    pub(super) outcomes: Vec<(Moment, &'static str)>,
    pub(super) cancelling: Moment,
    pub(super) cancelled: Moment,
    pub(super) dead_reasons: Vec<&'static str>,
    pub(super) is_replayed: bool,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Run {
    pub(super) worker: WorkerId,
    pub(super) turn: Turn,
    pub(super) redeliveries: u32,
    /// The worker's start of the job, which is before its layers.
    pub(super) start: Moment,
    pub(super) end: Moment,
    pub(super) ending: Ending,
}

pub(super) struct WorkerLine {
    pub(super) release: Release,
    pub(super) round_trip: u64,
    pub(super) joined: u64,
    /// Beginning of the shutdown, or the kill.
    pub(super) leaving: u64,
    pub(super) left: u64,
    pub(super) faults: Vec<(Range<u64>, Fault)>,
    pub(super) health: Vec<(u64, Vec<String>)>,
}

/// Time within which a due job must have joined its key.
pub(super) const JOIN_MS: u64 = 1_000;

/// Time after an alarm within which a worker has repeated its failed saves.
const SAVE_AGAIN_MS: u64 = 2_500;

/// Beginnings of the reasons of dead letters.
const DEAD_REASONS: [&str; 5] = ["fatal", "max attempts", "delivered", "no handler", "expired"];

impl<'a> Timeline<'a> {
    pub(super) fn new(scenario: &'a Scenario, history: &'a History) -> Self {
        let jobs = history.jobs.iter().enumerate().map(|(id, &plan)| JobLine {
            id,
            plan,
            enqueued: NEVER,
            written: None,
            admitted: Vec::new(),
            due: None,
            runs: Vec::new(),
            settlements: Vec::new(),
            outcomes: Vec::new(),
            cancelling: NEVER,
            cancelled: NEVER,
            dead_reasons: Vec::new(),
            is_replayed: false,
        });
        let (events, workers, alarms) = (&history.events[..], Vec::new(), Vec::new());
        let (jobs, tolerance) = (jobs.collect(), history.tolerance);
        let mut timeline =
            Timeline { scenario, events, jobs, workers, alarms, unordered_from: None, end: 0, tolerance };
        for (position, (ms, event)) in events.iter().enumerate() {
            timeline.add(Moment { ms: *ms, position }, event);
        }
        timeline
    }

    fn add(&mut self, now: Moment, event: &Event) {
        match *event {
            Event::Enqueued { job, called_at } => {
                let job = &mut self.jobs[job];
                let delay = if let Shape::Delayed { ms } = job.plan.shape { ms } else { 0 };
                (job.enqueued, job.due) = (now, Some(called_at + delay));
            }
            Event::Started { job, worker, turn, redeliveries } => {
                let JobLine { admitted, runs, .. } = &mut self.jobs[job];
                let entry = admitted.iter().rposition(|(by, _)| *by == worker);
                let start = entry.map_or(now, |entry| admitted.remove(entry).1);
                runs.push(Run { worker, turn, redeliveries, start, end: NEVER, ending: Ending::Aborted });
            }
            Event::Sql(SqlEvent::Writing { job, transaction }) => {
                self.jobs[job].written = Some((now, transaction));
            }
            Event::Sql(SqlEvent::Admitted { job, worker, entry }) => {
                self.jobs[job].admitted.push((worker, Moment { ms: self.events[entry].0, position: entry }));
            }
            Event::Ended { job, worker, turn, redeliveries, ending } => {
                let mut open = self.jobs[job].runs.iter_mut().filter(|run| run.end == NEVER);
                let run = open
                    .find(|run| (run.worker, run.turn, run.redeliveries) == (worker, turn, redeliveries))
                    .unwrap();
                (run.end, run.ending) = (now, ending);
                let next = self.jobs.get_mut(job + 1).filter(|next| next.plan.after == Some(job));
                if let Some(next) = next.filter(|_| ending == Ending::Succeeded) {
                    next.due.get_or_insert(now.ms);
                }
            }
            Event::Settled { job, worker, outcome } => {
                self.jobs[job].settlements.push((now, worker, outcome));
            }
            Event::Status(StatusEvent::Settling { job, outcome }) => {
                self.jobs[job].outcomes.push((now, outcome));
            }
            Event::Joined { release, round_trip, .. } => {
                let (joined, leaving, left) = (now.ms, NEVER.ms, NEVER.ms);
                let (faults, health) = Default::default();
                self.workers.push(WorkerLine { release, round_trip, joined, leaving, left, faults, health });
            }
            Event::Deploying { release } => {
                self.unordered_from = self.unordered_from.or(release.shards.is_none().then_some(now.ms));
            }
            Event::Stopping { worker } => self.workers[worker].leaving = now.ms,
            Event::Left { worker, .. } => self.workers[worker].left = now.ms,
            Event::Fault { worker, fault } => {
                let worker = &mut self.workers[worker];
                let ms = if let Fault::HalfOpen { ms } | Fault::Freeze { ms } = fault { ms } else { 0 };
                let lag_ms = self.tolerance.lag_ms;
                worker.faults.push((now.ms.saturating_sub(lag_ms)..now.ms + ms + lag_ms, fault));
                if fault == Fault::Kill {
                    (worker.leaving, worker.left) = (now.ms, now.ms);
                }
            }
            Event::Alarm { ms } => self.alarms.push(now.ms..now.ms + ms),
            Event::Cancelling { ref jobs } => {
                jobs.iter().for_each(|job| self.jobs[*job].cancelling = self.jobs[*job].cancelling.min(now));
            }
            Event::Cancelled { ref jobs } => {
                jobs.iter().for_each(|job| self.jobs[*job].cancelled = self.jobs[*job].cancelled.min(now));
            }
            Event::Replayed { job } => self.jobs[job].is_replayed = true,
            Event::Dead { job, ref reason } => {
                let known = DEAD_REASONS.into_iter().find(|known| reason.starts_with(known));
                self.jobs[job].dead_reasons.push(known.unwrap_or("an unknown reason"));
            }
            Event::Health { worker, ref details } => {
                self.workers[worker].health.push((now.ms, details.clone()));
            }
            Event::Finished { .. } => self.end = now.ms,
            Event::Scheduled { .. }
            | Event::Beside { .. }
            | Event::Decided { .. }
            | Event::Dropped
            | Event::Retrying { .. }
            | Event::Batched { .. }
            | Event::Searched { .. }
            | Event::Failed { .. }
            | Event::Sql(_)
            | Event::Status(_)
            | Event::Calm => {}
        }
    }

    /// Returns `true` if the run has ended without a job on the broker or in the outbox.
    pub(super) fn is_drained(&self) -> bool {
        self.events.iter().any(|(_, event)| *event == Event::Finished { left: 0 })
    }

    /// Returns all runs with their jobs.
    pub(super) fn runs(&self) -> impl Iterator<Item = (&JobLine, &Run)> {
        self.jobs.iter().flat_map(|job| job.runs.iter().map(move |run| (job, run)))
    }

    /// Returns `true` if a run may have exceeded the ack timeout. A job may wait for half of it before it starts.
    pub(super) fn has_timed_out(&self, job: &JobLine, run: &Run) -> bool {
        let settlement = job.settlements.iter().find(|(at, by, _)| *by == run.worker && *at > run.start);
        let settled = settlement.map_or(NEVER.ms, |(at, ..)| at.ms).max(run.end.ms);
        self.scenario.queue.ack_timeout_ms.is_some_and(|timeout| settled - run.start.ms >= timeout / 2)
    }

    /// Returns `true` if a worker may have ended before `ms` with a state of a shard that an alarm kept unsaved.
    pub(super) fn may_have_lost_state(&self, ms: u64) -> bool {
        let faults = self.workers.iter().flat_map(|worker| &worker.faults).map(|(time, _)| time.clone());
        let mut ends = faults.chain(self.workers.iter().map(|worker| worker.leaving..worker.left));
        let is_hit = |end: Range<u64>| {
            let overlaps =
                |alarm: &Range<u64>| alarm.start <= end.end && end.start <= alarm.end + SAVE_AGAIN_MS;
            end.start <= ms && self.alarms.iter().any(overlaps)
        };
        self.scenario.is_ordered() && ends.any(is_hit)
    }

    /// Returns `true` if the job joins a key on a shard. The deploy of a release without shards ends that.
    pub(super) fn has_key(&self, job: &JobLine) -> bool {
        let is_later_link = job.plan.after.is_some();
        self.unordered_from.is_none_or(|deployed| {
            // A job may wait in the outbox for any time.
            let joined = match job.written {
                Some(_) => job.runs.first().map(|run| run.start.ms),
                None => job.due.map(|due| due + JOIN_MS),
            };
            !is_later_link && !job.is_replayed && joined.is_some_and(|joined| joined < deployed)
        })
    }

    /// Returns `true` if a fault or a shutdown may have kept the result of a run from reaching the broker.
    pub(super) fn is_result_lost(&self, job: &JobLine, run: &Run) -> bool {
        let worker = &self.workers[run.worker];
        let settlement = job.settlements.iter().find(|(at, by, _)| *by == run.worker && *at > run.start);
        let settled = settlement.map_or(NEVER.ms, |(at, ..)| at.ms).max(run.end.ms);
        let is_hit = |(time, _): &(Range<u64>, Fault)| {
            time.start <= settled + worker.round_trip && run.start.ms <= time.end
        };
        let is_returned = |(.., outcome): &(_, _, &str)| ["aborted", "requeued"].contains(outcome);
        worker.faults.iter().any(is_hit)
            || self.has_timed_out(job, run)
            || (worker.leaving <= settled && settlement.is_none_or(is_returned))
    }
}

impl JobLine {
    /// Returns the first moment at which the job may have been over, before any replay.
    pub(super) fn finished(&self) -> Moment {
        let is_final =
            |outcome: &str| !["retried", "deferred", "requeued", "redelivered", "aborted"].contains(&outcome);
        // A settlement that is reported as lost may have reached the broker.
        let counts =
            |outcome: &str| is_final(outcome) && (outcome != "lost" || !self.dead_reasons.is_empty());
        let settled = self.settlements.iter().filter(|(.., outcome)| counts(outcome)).map(|(at, ..)| *at);
        let is_last =
            |run: &&Run| matches!(run.ending, Ending::Succeeded | Ending::Discarded | Ending::GaveUp);
        settled.chain(self.runs.iter().filter(is_last).map(|run| run.end)).fold(self.cancelling, Moment::min)
    }

    /// Returns the first moment at which a worker has dropped the job for its age.
    pub(super) fn expired(&self) -> Option<Moment> {
        self.settlements.iter().find(|(.., outcome)| *outcome == "expired").map(|(at, ..)| *at)
    }

    /// Returns the first end of a run with one of these results, or [`NEVER`].
    pub(super) fn first_end(&self, endings: &[Ending]) -> Moment {
        self.runs
            .iter()
            .filter(|run| endings.contains(&run.ending))
            .map(|run| run.end)
            .fold(NEVER, Moment::min)
    }

    /// Returns the first moment at which a tracker has got one of these outcomes, or [`NEVER`].
    pub(super) fn first_outcome(&self, outcomes: &[&str]) -> Moment {
        self.outcomes.iter().find(|(_, outcome)| outcomes.contains(outcome)).map_or(NEVER, |(at, _)| *at)
    }

    pub(super) fn is_question(&self) -> bool {
        matches!(self.plan.shape, Shape::Question { .. })
    }
}

impl Run {
    /// Returns the time that the job must wait after this run, or `None` if it doesn't run again.
    pub(super) fn delay(&self, scenario: &Scenario) -> Option<u64> {
        match self.ending {
            Ending::Failed => Some(scenario.queue.retry_ms),
            Ending::Deferred { ms } => Some(ms),
            _ => None,
        }
    }
}
