//! Combines the workers' replies and a dead letter into one answer on a job.

use std::{collections::BTreeMap, time::UNIX_EPOCH};

use queuey_core::{
    AttemptError, Envelope,
    control::{JobReport, JobStage, JobsReport, Minute, WorkerReport},
    operate::Operate,
    outbox::{FinishedJob, RowState, StoredRow},
    status::Status,
};
use serde::Serialize;
use uuid::Uuid;

use crate::{Letter, Place, QueueWorkers, describe_silent, time::describe_time};

/// The workers' replies to [`Fleet::jobs`](crate::Fleet::jobs).
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct JobSearch {
    /// The workers that have answered.
    pub workers: Vec<WorkerReport>,
    /// The selected jobs.
    pub sightings: Vec<Sighting>,
    /// Time of the latest cancellation of each selected id that has one, in milliseconds since the Unix epoch.
    pub cancelled: BTreeMap<Uuid, u64>,
    /// Outcomes of the last hour by queue, and by the start of their minute.
    pub history: BTreeMap<String, BTreeMap<u64, Minute>>,
    /// Sentences about the places that the search has missed.
    pub gaps: Vec<String>,
}

/// A job in one worker.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct Sighting {
    /// The control log of the worker.
    pub log: String,
    /// Id of the worker.
    pub worker: String,
    /// Host of the worker. Empty if it is unknown.
    pub host: String,
    /// The worker's report.
    #[serde(flatten)]
    pub job: JobReport,
}

/// The answer to the question where a job is.
#[derive(Debug, Clone, Default, Serialize)]
#[non_exhaustive]
pub struct Whereabouts {
    /// Id of the job.
    pub id: Uuid,
    /// `running`, `waiting` in a worker, `settling`, `on_broker`, `in_outbox`, `succeeded`, `discarded`, `cancelled`, `dead`,
    /// `finished` in an unknown way, or `unknown`.
    pub state: &'static str,
    /// The state in words, to follow "the job".
    pub summary: String,
    /// Job type, if known.
    #[serde(rename = "type")]
    pub job_type: Option<String>,
    /// Queue, if known.
    pub queue: Option<String>,
    /// Number of the current or last attempt, if known.
    pub attempt: Option<u32>,
    /// Number of redeliveries, if the job is in a worker and has any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redeliveries: Option<u32>,
    /// Order key, if known.
    pub key: Option<String>,
    /// Payload as JSON text, if the search has read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payload: Option<String>,
    /// Id of the worker that has the job, or had it last.
    pub worker: Option<String>,
    /// Control log of that worker.
    pub log: Option<String>,
    /// Start of the state, in milliseconds since the Unix epoch.
    pub since_ms: Option<u64>,
    /// Time of the next run, if the job is delayed.
    pub due_ms: Option<u64>,
    /// Time at which the id was cancelled.
    pub cancelled_ms: Option<u64>,
    /// The error that has made the job a dead letter.
    pub error: Option<String>,
    /// The errors of the retried attempts.
    pub earlier_errors: Vec<AttemptError>,
}

impl JobSearch {
    /// Combines the replies on the control log `log`.
    pub(crate) fn new(log: &str, workers: Vec<WorkerReport>, replies: Vec<JobsReport>) -> Self {
        let mut search = JobSearch::default();
        for worker in workers.iter().filter(|worker| replies.iter().all(|reply| reply.worker != worker.id)) {
            search.gaps.push(format!("worker {} lists no jobs: it may be too busy", worker.id));
        }
        for JobsReport { worker, jobs, omitted, is_partial, cancelled, history, .. } in replies {
            let host = workers.iter().find(|own| own.id == worker).map_or("", |own| &own.host);
            let sighting =
                |job| Sighting { log: log.to_owned(), worker: worker.clone(), host: host.to_owned(), job };
            search.sightings.extend(jobs.into_iter().map(sighting));
            if is_partial {
                search.gaps.push(format!("a part of worker {worker} did not answer in time"));
            }
            if omitted > 0 {
                search.gaps.push(format!("worker {worker} has {omitted} more such jobs"));
            }
            search.cancelled.extend(cancelled);
            history.into_iter().for_each(|(queue, minutes)| search.add_history(queue, minutes));
        }
        JobSearch { workers, ..search }
    }

    /// Adds the replies on another control log.
    pub fn merge(&mut self, other: JobSearch) {
        self.workers.extend(other.workers);
        self.sightings.extend(other.sightings);
        self.cancelled.extend(other.cancelled);
        self.gaps.extend(other.gaps);
        other.history.into_iter().for_each(|(queue, minutes)| self.add_history(queue, minutes.into_values()));
    }

    /// Adds a gap if `queues`, or the queues of the workers, have consumers that haven't answered.
    pub async fn note_silent_workers(&mut self, backend: &(impl Operate + ?Sized), queues: &[String]) {
        let reported = self.workers.iter().flat_map(|worker| worker.queues.keys());
        let mut silent = BTreeMap::from_iter(queues.iter().chain(reported).map(|queue| (queue.as_str(), 0)));
        for (queue, silent) in &mut silent {
            let consumers = backend.level(queue).await.map_or(0, |level| level.consumers);
            *silent = QueueWorkers::of(queue, &self.workers, consumers).silent;
        }
        self.gaps.extend(describe_silent(silent));
    }

    /// Says where a job is. `dead` is its dead letter, as [`dead_job`] returns it.
    pub fn whereabouts(&self, id: Uuid, dead: Option<&JobReport>, now_ms: u64) -> Whereabouts {
        let own = self.sightings.iter().filter(|seen| seen.job.id == id);
        let seen = own.min_by_key(|seen| (seen.job.stage, std::cmp::Reverse(seen.job.since_ms)));
        let cancelled_ms =
            self.cancelled.get(&id).copied().filter(|at_ms| is_in_force(*at_ms, seen, dead.is_some()));
        let known = Whereabouts { id, cancelled_ms, ..Whereabouts::default() };
        match (seen, dead) {
            (Some(seen), _) if seen.job.stage < JobStage::Settled => known.in_worker(seen, now_ms),
            (_, Some(dead)) => {
                let summary = format!(
                    "is a dead letter of `{}`{}",
                    dead.queue,
                    when(", and died ", dead.since_ms, now_ms)
                );
                Whereabouts {
                    state: Place::Dead.as_str(),
                    summary,
                    error: Some(dead.detail.clone()),
                    ..known.with(dead)
                }
            }
            (Some(seen), None) => known.settled(seen, self.gaps.is_empty(), now_ms),
            (None, None) => known.unseen(self.gaps.is_empty(), now_ms),
        }
    }

    fn add_history(&mut self, queue: String, minutes: impl IntoIterator<Item = Minute>) {
        let sums = self.history.entry(queue).or_default();
        for minute in minutes {
            let sum = sums.entry(minute.at_ms).or_default();
            sum.at_ms = minute.at_ms;
            sum.succeeded += minute.succeeded;
            sum.failed += minute.failed;
        }
    }
}

/// Returns `false` if a cancellation came too late for a job, or if a replay has overridden it.
fn is_in_force(cancelled_ms: u64, seen: Option<&Sighting>, is_dead: bool) -> bool {
    match seen.map(|seen| &seen.job) {
        Some(job) if job.stage < JobStage::Settled => job.is_cancelled,
        _ if is_dead => false,
        // A cancelled job is never retried or deferred.
        Some(job) if matches!(&*job.reason, "retried" | "deferred") => job.since_ms <= Some(cancelled_ms),
        Some(job) => !matches!(&*job.reason, "succeeded" | "discarded" | "dead"),
        None => true,
    }
}

/// Finds a job id in text that people copy from a log. Among several ids, the first after `job_id` counts.
///
/// # Errors
///
/// A sentence for the user if the text is no id.
pub fn parse_job_id(text: &str) -> Result<Uuid, String> {
    let labelled = text.split_once("job_id").map(|(_, rest)| rest);
    let words = labelled
        .unwrap_or(text)
        .split(|character: char| !character.is_ascii_alphanumeric() && character != '-');
    let mut ids = words.filter_map(|word| Uuid::parse_str(word).ok());
    match (ids.next(), ids.next().filter(|_| labelled.is_none())) {
        (Some(id), None) => Ok(id),
        (Some(_), Some(_)) => Err("the text has several ids; give one of them".to_owned()),
        _ => {
            Err("a job id has 32 hexadecimal digits, such as 019b5a3c-7e10-7c42-9f3e-2d1a6b8c4e57".to_owned())
        }
    }
}

/// Describes a dead letter for [`JobSearch::whereabouts`].
pub fn dead_job(letter: &Letter) -> JobReport {
    let info = &letter.info;
    let mut job = JobReport::default();
    job.job_type = info.job_type.clone().unwrap_or_default();
    job.queue.clone_from(&info.queue);
    job.attempt = info.attempts.unwrap_or(0);
    job.detail.clone_from(&info.reason);
    job.since_ms =
        info.dead_at.and_then(|at| at.duration_since(UNIX_EPOCH).ok()?.as_millis().try_into().ok());
    if let Some(envelope) = &letter.envelope {
        job.key = envelope.order_key();
        job.errors = envelope.attempt_errors();
    }
    job
}

impl Whereabouts {
    /// Describes a job of which only its mark in the database is left.
    pub fn finished(id: Uuid, mark: FinishedJob) -> Self {
        let summary = "has succeeded or was discarded. The workers' log has the outcome and its time, and a tracked job keeps both".to_owned();
        Whereabouts {
            id,
            state: Place::Finished.as_str(),
            summary,
            job_type: mark.job_type,
            queue: mark.queue,
            ..Self::default()
        }
    }

    /// Describes a job in an outbox row, which may have the job later in its chain.
    pub fn in_outbox(id: Uuid, row: &StoredRow) -> Self {
        let mut found = Whereabouts { id, ..Self::default() };
        if let Some(job) = row.envelope.as_ref().filter(|job| job.job_id == id) {
            found = Self::of_job(job);
            if matches!(row.state, RowState::Delayed | RowState::Asleep) {
                found.due_ms =
                    row.due.and_then(|at| at.duration_since(UNIX_EPOCH).ok()?.as_millis().try_into().ok());
            }
        }
        let awaited = if row.state == RowState::Asleep { " for a signal" } else { "" };
        Whereabouts {
            state: Place::InOutbox.as_str(),
            summary: format!("waits{awaited} in row {} of the outbox", row.row),
            ..found
        }
    }

    /// Replaces an earlier trace of a job whose status says that it waits for a signal.
    pub(crate) fn asleep(&self, status: &Status) -> Self {
        Whereabouts {
            id: self.id,
            state: Place::InOutbox.as_str(),
            summary: "waits for a signal in the outbox".to_owned(),
            job_type: Some(status.job_type.clone()),
            queue: Some(status.queue.clone()),
            due_ms: status.due_at_ms,
            log: self.log.clone(),
            ..Self::default()
        }
    }

    /// Returns the facts of a job, without its state.
    pub(crate) fn of_job(job: &Envelope) -> Self {
        Whereabouts {
            id: job.job_id,
            job_type: Some(job.job_type.clone()),
            queue: Some(job.queue.clone()),
            attempt: Some(job.attempt),
            payload: Some(job.payload.get().to_owned()),
            earlier_errors: job.attempt_errors(),
            ..Self::default()
        }
    }

    /// Returns `true` if a cancellation can still affect the job.
    pub fn is_cancellable(&self) -> bool {
        matches!(
            self.place(),
            Place::Running | Place::Waiting | Place::OnBroker | Place::InOutbox | Place::Unknown
        )
    }

    #[doc(hidden)]
    pub fn place(&self) -> Place {
        Place::named(self.state).unwrap_or(Place::Unknown)
    }

    pub(crate) fn unknown(id: Uuid) -> Self {
        Whereabouts { id, state: Place::Unknown.as_str(), ..Self::default() }
    }

    fn in_worker(self, seen: &Sighting, now_ms: u64) -> Self {
        let job = &seen.job;
        let worker = seen.describe_worker();
        let (place, summary) = match job.stage {
            JobStage::Running => {
                let started = when(", and started ", job.since_ms, now_ms);
                let stop = "; it was asked to stop, but continues unless its handler watches `cancelled()`";
                (
                    Place::Running,
                    format!("runs on {worker}{started}{}", if job.is_cancelled { stop } else { "" }),
                )
            }
            JobStage::Waiting if job.is_cancelled => {
                (Place::Cancelled, format!("is cancelled, and {worker} will discard it"))
            }
            JobStage::Waiting => {
                let due = when("; it is due ", job.due_ms, now_ms);
                (Place::Waiting, format!("waits in {worker}, because {}{due}", job.detail))
            }
            _ => (Place::Settling, format!("has ended on {worker}, which has yet to settle it")),
        };
        let summary = match job.redeliveries {
            0 => summary,
            1 => format!("{summary}; it was redelivered once"),
            count => format!("{summary}; it was redelivered {count} times"),
        };
        Whereabouts { state: place.as_str(), summary, ..self.seen_by(seen) }
    }

    fn settled(self, seen: &Sighting, is_complete: bool, now_ms: u64) -> Self {
        let job = &seen.job;
        let worker = format!("{}{}", seen.describe_worker(), when(" ", job.since_ms, now_ms));
        let (place, summary) = match &*job.reason {
            "succeeded" => (Place::Succeeded, format!("succeeded on {worker}")),
            "discarded" => (Place::Discarded, format!("was discarded on {worker}")),
            "expired" => {
                (Place::Discarded, format!("expired before it started, and was discarded on {worker}"))
            }
            "cancelled" => (Place::Cancelled, format!("was cancelled, and discarded on {worker}")),
            "dead" => (
                Place::Dead,
                format!(
                    "died on {worker}; the search found no dead letter, so it may be replayed or deleted"
                ),
            ),
            _ if self.cancelled_ms.is_some() => (
                Place::Cancelled,
                format!("was cancelled{}, and will not start again", when(" ", self.cancelled_ms, now_ms)),
            ),
            outcome => {
                let left = match outcome {
                    "retried" => format!("failed attempt {} on {worker}", job.attempt),
                    "deferred" => format!("was deferred on {worker}"),
                    _ => format!("has left {worker} unfinished"),
                };
                let due = when("; it is due ", job.due_ms, now_ms);
                let now = match is_complete {
                    // A job that begins to wait for a signal has the same outcome.
                    true if outcome == "requeued" => {
                        "no worker has seen it since, so it is on the broker, or waits for a signal"
                    }
                    true => "no worker has seen it since, so it can only be on the broker",
                    false => "is on the broker or in a place that the search missed",
                };
                (Place::OnBroker, format!("{left}, and {now}{due}"))
            }
        };
        let error = Some(job.detail.clone()).filter(|error| !error.is_empty());
        Whereabouts { state: place.as_str(), summary, error, ..self.seen_by(seen) }
    }

    fn unseen(self, is_complete: bool, now_ms: u64) -> Self {
        let (place, summary) = match self.cancelled_ms {
            Some(at_ms) => {
                let at = describe_time(at_ms, now_ms);
                (Place::Cancelled, format!("is unknown to the workers, but its id was cancelled {at}. If it waits on the broker, it will not start, unless it was replayed since"))
            }
            None if is_complete => (
                Place::Unknown,
                "is in no worker, and is no dead letter. If it is unfinished, it can only be on the broker, whose ready jobs no \
                 search reads; `queuey delayed show` finds it while it is delayed. It may also have finished a while ago, or the id is wrong"
                    .to_owned(),
            ),
            None => (Place::Unknown, "was not found. It is on the broker, has finished, or is in a place that the search missed".to_owned()),
        };
        Whereabouts { state: place.as_str(), summary, ..self }
    }

    fn seen_by(self, seen: &Sighting) -> Self {
        Whereabouts { worker: Some(seen.worker.clone()), log: Some(seen.log.clone()), ..self.with(&seen.job) }
    }

    fn with(self, job: &JobReport) -> Self {
        Whereabouts {
            job_type: Some(job.job_type.clone()).filter(|name| !name.is_empty()),
            queue: Some(job.queue.clone()),
            attempt: Some(job.attempt).filter(|attempt| *attempt > 0),
            redeliveries: Some(job.redeliveries).filter(|count| *count > 0),
            key: job.key.clone(),
            payload: job.payload.clone(),
            since_ms: job.since_ms,
            due_ms: job.due_ms,
            earlier_errors: job.errors.clone(),
            ..self
        }
    }
}

impl Sighting {
    fn describe_worker(&self) -> String {
        match &*self.host {
            "" => format!("worker {}", self.worker),
            host => format!("worker {} ({host})", self.worker),
        }
    }
}

/// Returns `prefix` and a time in words, or nothing if the time is unknown.
fn when(prefix: &str, at_ms: Option<u64>, now_ms: u64) -> String {
    at_ms.map(|at_ms| format!("{prefix}{}", describe_time(at_ms, now_ms))).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_in_a_worker_precedes_a_dead_letter_and_that_precedes_the_latest_settlement() {
        let sighting = |(stage, reason, since_ms): (JobStage, &str, u64)| {
            let mut job = JobReport::default();
            job.stage = stage;
            job.reason = reason.to_owned();
            job.since_ms = Some(since_ms);
            Sighting { log: String::new(), worker: "w".to_owned(), host: String::new(), job }
        };
        let (retried, succeeded) = ((JobStage::Settled, "retried", 1), (JobStage::Settled, "succeeded", 2));
        for (seen, is_dead, is_cancelled, state) in [
            (vec![succeeded, (JobStage::Running, "", 0)], true, true, "running"),
            (vec![retried, (JobStage::Waiting, "slot", 0)], true, false, "waiting"),
            (vec![retried], true, true, "dead"),
            (vec![retried, succeeded], false, true, "succeeded"),
            (vec![retried], false, true, "cancelled"),
            (vec![retried], false, false, "on_broker"),
            (vec![(JobStage::Settled, "retried", 6)], false, true, "on_broker"),
            (vec![], false, true, "cancelled"),
            (vec![], false, false, "unknown"),
        ] {
            let cancelled = BTreeMap::from_iter(is_cancelled.then_some((Uuid::nil(), 5)));
            let search = JobSearch {
                sightings: seen.iter().copied().map(sighting).collect(),
                cancelled,
                ..JobSearch::default()
            };
            let dead = is_dead.then(JobReport::default);
            assert_eq!(search.whereabouts(Uuid::nil(), dead.as_ref(), 9).state, state, "{seen:?}");
        }
    }

    #[test]
    fn an_id_is_parsed_as_people_copy_it() {
        let id = Uuid::max();
        for text in [
            format!(" {id}\n"),
            format!("{} job{{job_id={id} attempt=2}}: {}", Uuid::nil(), Uuid::nil()),
            format!("\"job_id\": \"{id}\","),
            "F".repeat(32),
        ] {
            assert_eq!(parse_job_id(&text), Ok(id), "{text}");
        }
        assert!(parse_job_id(&format!("{id} {}", Uuid::nil())).is_err());
        assert!(parse_job_id(&id.to_string()[1..]).unwrap_err().contains("32 hexadecimal digits"));
    }

    #[test]
    fn a_worker_that_reports_but_lists_no_jobs_is_a_gap() {
        let report = br#"{"id":"1","host":"h","pid":1,"version":"0","slots":1,"running":1,"queues":{}}"#;
        let search = JobSearch::new("log", Vec::from_iter(WorkerReport::from_bytes(report)), Vec::new());
        assert_eq!(search.gaps, ["worker 1 lists no jobs: it may be too busy"]);
        assert!(!search.whereabouts(Uuid::nil(), None, 0).summary.contains("can only be"));
    }
}
