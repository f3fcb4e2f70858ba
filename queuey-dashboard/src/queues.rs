//! The view of all queues. An unavailable figure is `None`, never zero.

use queuey_core::{
    Error, Pause,
    backend::{format_error_chain, now_ms},
    control::control_names,
    control::{BlockedKey, PausedKey},
};
use queuey_ops::{
    OutboxBacklog, QueueActivity, TypeFigures, describe_silent, paused_keys,
    survey::{Figures, Log, Request, Survey, SurveyedQueue},
};
use serde::Serialize;

use crate::{
    broker::Broker,
    failure::{Failure, Result},
    format::counted,
    hidden::Hidden,
    outbox::{Limit, Outbox},
    workers::{Roster, Workers},
};

#[derive(Debug, Serialize)]
pub(crate) struct Overview {
    pub(crate) queues: Vec<Queue>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) paused_keys: Vec<RatePause>,
    /// The keys of a concurrency that handlers have paused.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) paused_limits: Vec<Limit>,
    /// Sentences that name the unavailable figures, with the reason.
    pub(crate) missing: Vec<String>,
    /// The time of the outbox's figures. `None` without a survey of the database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) outbox_read_ms: Option<u64>,
    /// Sentences about the queues that the view lacks, for the other pages.
    #[serde(skip)]
    pub(crate) missing_queues: Vec<String>,
    #[serde(skip)]
    pub(crate) workers: Workers,
    /// `false` if the virtual host may have more queues.
    #[serde(skip)]
    pub(crate) is_complete: bool,
    /// Number of the outbox's rows that are late or set aside, also for queues that the view lacks.
    #[serde(skip)]
    pub(crate) stuck_rows: u64,
    /// The queues that may have schedules.
    #[serde(skip)]
    pub(crate) scheduled_queues: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Queue {
    pub(crate) name: String,
    #[serde(flatten)]
    pub(crate) figures: Figures,
    /// Names and figures of an ordered queue's shards. `figures` has their sum.
    pub(crate) shards: Vec<(String, Figures)>,
    /// Names and figures of the intake queues. `figures` includes their ready messages and those in flight.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) intakes: Vec<(String, Figures)>,
    /// The same for the queues of other services.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) sources: Vec<(String, Figures)>,
    /// The jobs in the outbox, which `figures` lacks. `None` without a survey of the database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) outbox: Option<OutboxBacklog>,
    pub(crate) dead: Option<u64>,
    pub(crate) workers: Option<u64>,
    /// Time that the most recently started job had waited.
    pub(crate) latency_ms: Option<u64>,
    /// Time since that job was due.
    #[serde(skip)]
    pub(crate) last_started_age_ms: Option<u64>,
    /// The pause for all workers.
    pub(crate) paused: Option<Pause>,
    /// Number of workers that report a pause, including their own pauses.
    pub(crate) paused_workers: u64,
    /// Number of consumers whose workers don't answer. Zero without a control log.
    pub(crate) silent_workers: u64,
    /// `true` if jobs wait for the queue's rate.
    pub(crate) is_at_rate: bool,
    /// The reason why the queue or a shard stands still in a worker.
    pub(crate) stall: Option<String>,
    /// The key with the most jobs behind a delayed job. Its name is empty if keys are hidden.
    pub(crate) blocked: Option<BlockedKey>,
    /// The figures of the job types. `None` if no worker reports them.
    pub(crate) types: Option<Vec<TypeFigures>>,
    /// The reason why `types` is unknown or incomplete.
    pub(crate) types_missing: Option<String>,
    #[serde(skip)]
    pub(crate) activity: QueueActivity,
    /// The breakers of its types and keys that hold jobs back.
    #[serde(skip)]
    pub(crate) breakers: Vec<PausedKey>,
    pub(crate) log: Option<String>,
    #[serde(skip)]
    pub(crate) lacks_worker: bool,
    /// Names of the broker's queues that have its ready jobs.
    #[serde(skip)]
    pub(crate) parts: Vec<String>,
}

/// A paused rate key without its hidden parts.
#[derive(Debug, Serialize)]
pub(crate) struct RatePause {
    /// Name of the key in requests.
    pub(crate) name: String,
    pub(crate) queue: String,
    #[serde(rename = "type")]
    pub(crate) job_type: String,
    pub(crate) key: String,
    pub(crate) reason: String,
    pub(crate) since_ms: u64,
    pub(crate) until_ms: u64,
    /// Longest wait behind a breaker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) wait_ms: Option<u64>,
    #[serde(skip)]
    pub(crate) pause: PausedKey,
}

pub(crate) async fn load(
    broker: &Broker,
    outbox: Option<&Outbox>,
    roster: &Roster,
    hidden: &Hidden,
) -> Result<Overview> {
    let sources = broker.sources();
    let request = Request { has_rates: true, ..Request::default() };
    let surveying = async { sources.survey(sources.list().await, &request).await };
    let (mut survey, rows) = tokio::join!(surveying, async { Some(outbox?.survey_for_overview().await) });
    broker.ensure_connected().await?;
    let mut stuck_rows = 0;
    let mut outbox_read_ms = None;
    let mut paused_limits = Vec::new();
    if let Some(Ok(rows)) = &rows {
        outbox_read_ms = Some(rows.read_ms);
        survey.add_outbox(rows);
        stuck_rows = rows.queues.iter().map(|rows| rows.late + rows.set_aside).sum();
        // A pause may have ended since the survey.
        let paused =
            rows.keys.iter().filter(|key| key.pause.as_ref().is_some_and(|pause| pause.until_ms > now_ms()));
        paused_limits.extend(paused.map(|key| Limit::of(key, hidden)));
    }

    let mut workers = Workers::new(&survey.logs, roster.update(&survey.logs, now_ms()), hidden);
    let silent = describe_silent(survey.queues.iter().map(|(name, queue)| (&**name, queue.silent_on_log())));
    workers.missing.extend(silent.map(|text| text + "."));
    let mut missing = describe_uncounted(&survey);
    let mut missing_queues = missing.clone();
    // An application that names its queues needs no list.
    if let Err(why) = &survey.listed
        && (broker.management.is_some() || broker.known.is_empty())
    {
        missing_queues.push(format!("Only the queues that were named or listed earlier are covered: {why}."));
    }
    missing.extend(workers.missing.iter().cloned());
    missing.extend(describe_gaps(&survey));
    if let Some(Err(why)) = rows {
        missing.push(format!("The jobs in the outbox are missing: {why}."));
    }
    let has_failure = survey.uncounted.values().any(|error| !matches!(error, Error::NoQueue(_)));
    let pauses = paused_keys(&survey.logs.reports);
    Ok(Overview {
        missing,
        paused_limits,
        outbox_read_ms,
        missing_queues,
        workers,
        is_complete: survey.listed.is_ok() && !has_failure,
        stuck_rows,
        scheduled_queues: survey.scheduled_queues(),
        queues: survey
            .queues
            .into_iter()
            .map(|(name, queue)| Queue::new(name, queue, &pauses, hidden))
            .collect(),
        paused_keys: pauses.into_iter().map(|(queue, pause)| RatePause::new(queue, pause, hidden)).collect(),
    })
}

fn describe_uncounted(survey: &Survey) -> Vec<String> {
    let mut sentences = Vec::new();
    let mut undeclared = Vec::new();
    for (name, error) in &survey.uncounted {
        match error {
            Error::NoQueue(_) => undeclared.push(format!("`{name}`")),
            error => sentences.push(format!("`{name}` is missing: {}.", format_error_chain(error))),
        }
    }
    if !undeclared.is_empty() {
        let names = undeclared.join(", ");
        sentences.push(format!("The broker has no queue {names}: check the name, or start its worker."));
    }
    sentences
}

/// Explains the figures that the queues lack.
fn describe_gaps(survey: &Survey) -> impl Iterator<Item = String> + use<> {
    let lacking = |lacks: fn(&&SurveyedQueue) -> bool| match survey.queues.values().filter(lacks).count() {
        0 => None,
        number => Some(counted(number as u64, "queue")),
    };
    let statistics = match &survey.listed {
        Err(why) => {
            Some(format!("Jobs in flight, delayed jobs, rates and unknown queues are missing: {why}."))
        }
        Ok(_) => lacking(|queue| queue.total.in_per_s.is_empty()).map(|queues| {
            format!("Rates are missing for {queues}: the management API has sent no statistics.")
        }),
    };
    let control = lacking(|queue| queue.worker_count().is_none() && queue.log == Log::Missing)
        .map(|queues| format!("Workers are missing for {queues}: workers report and pause once one has `WorkerBuilder::control(true)`."));
    statistics.into_iter().chain(control)
}

impl Overview {
    /// Returns the sentences about the queues and the workers that the view lacks.
    pub(crate) fn missing_workers(&self) -> Vec<String> {
        [&self.missing_queues[..], &self.workers.missing].concat()
    }

    /// Returns the pause of a queue in words, if it has one.
    pub(crate) fn describe_pause(&self, name: &str) -> Option<String> {
        let queue = self.queue(name).ok()?;
        match &queue.paused {
            Some(pause) => Some(pause.told(now_ms())),
            None => (queue.paused_workers > 0)
                .then(|| format!("paused on {}", counted(queue.paused_workers, "worker"))),
        }
    }

    pub(crate) fn queue(&self, name: &str) -> Result<&Queue> {
        let queue = self.queues.iter().find(|queue| queue.name == name);
        queue.ok_or_else(|| Failure::not_found(format!("the queue `{name}` is unknown")))
    }

    /// Returns the control log of a queue, which may be missing from the overview.
    pub(crate) fn own_log(&self, queue: &str) -> Option<String> {
        let surveyed = self.queues.iter().find(|own| own.name == queue).and_then(|own| own.log.clone());
        surveyed.or_else(|| control_names(queue).into_iter().find(|log| self.workers.logs.contains(log)))
    }

    /// Returns the control log of a queue, or else the only log that there is.
    pub(crate) fn log_of(&self, queue: Option<&str>) -> Option<String> {
        let own = self.queues.iter().find(|own| Some(&*own.name) == queue).and_then(|own| own.log.clone());
        match &self.workers.logs[..] {
            [only] if own.is_none() => Some(only.clone()),
            _ => own,
        }
    }
}

impl Queue {
    fn new(name: String, mut queue: SurveyedQueue, pauses: &[(String, PausedKey)], hidden: &Hidden) -> Self {
        if let Some(blocked) = &mut queue.workers.blocked
            && !hidden.is_empty()
        {
            blocked.key.clear();
        }
        let breakers = pauses.iter().filter(|(own, pause)| *own == name && pause.is_breaker);
        Queue {
            breakers: breakers.map(|(_, pause)| pause.clone()).collect(),
            workers: queue.worker_count(),
            silent_workers: queue.silent_on_log(),
            lacks_worker: queue.lacks_worker(),
            parts: queue.part_names(&name),
            types: (queue.activity.workers > 0).then(|| queue.activity.types()),
            types_missing: queue.activity.describe_gap(&name, queue.workers.silent),
            name,
            figures: queue.total,
            shards: queue.shards,
            intakes: queue.intakes,
            sources: queue.sources,
            outbox: queue.outbox,
            dead: queue.dead,
            latency_ms: queue.workers.latency_ms,
            last_started_age_ms: queue.workers.last_started_age_ms,
            paused: queue.pause,
            paused_workers: queue.workers.paused,
            is_at_rate: queue.workers.is_at_rate,
            stall: queue.workers.stall,
            blocked: queue.workers.blocked,
            activity: queue.activity,
            log: if let Log::Read(log) = queue.log { Some(log) } else { None },
        }
    }

    /// Returns the delayed jobs on the broker and in the outbox. It is a lower bound if the broker's number is unknown.
    pub(crate) fn all_delayed(&self) -> Option<u64> {
        match self.outbox.map_or(0, |rows| rows.delayed) {
            0 => self.figures.delayed,
            rows => Some(rows + self.figures.delayed.unwrap_or(0)),
        }
    }

    /// Returns the longest wait behind the breaker of a whole type, if jobs wait there.
    pub(crate) fn breaker_wait_ms(&self) -> Option<u64> {
        self.breakers
            .iter()
            .filter(|breaker| breaker.key.is_empty())
            .filter_map(|breaker| breaker.wait_ms)
            .max()
    }

    pub(crate) fn failing_types(&self) -> impl Iterator<Item = &TypeFigures> {
        self.types.iter().flatten().filter(|figures| figures.failing_since_ms.is_some())
    }

    /// Returns `true` if jobs stand still or keep failing, or if a worker doesn't answer.
    pub(crate) fn has_trouble(&self) -> bool {
        let stands_still =
            self.paused.is_none() && self.paused_workers == 0 && (self.lacks_worker || self.stall.is_some());
        stands_still || self.silent_workers > 0 || self.failing_types().next().is_some()
    }

    /// Returns `true` if the queue is paused or behind.
    pub(crate) fn is_held_up(&self) -> bool {
        self.paused.is_some() || self.paused_workers > 0 || self.activity.is_behind()
    }
}

impl RatePause {
    /// Returns the state that the dialog "Resume" shows. The times of a breaker differ between reports.
    pub(crate) fn shown_state(&self) -> Option<(u64, u64)> {
        (!self.pause.is_breaker).then_some((self.since_ms, self.until_ms))
    }

    fn new(queue: String, pause: PausedKey, hidden: &Hidden) -> Self {
        RatePause {
            // Only the key of a rate has hashes.
            name: hidden.mask((
                &queue,
                &pause.job_type,
                &pause.hashes,
                pause.hashes.is_empty().then_some(&pause.key),
            )),
            queue,
            job_type: pause.job_type.clone(),
            key: hidden.text(&pause.key),
            reason: hidden.text(&pause.reason),
            since_ms: pause.since_ms,
            until_ms: pause.until_ms,
            wait_ms: pause.wait_ms,
            pause,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_keys_that_a_worker_has_paused_without_a_rate_have_their_own_buttons() {
        let hidden = Hidden::default();
        let [one, other] = ["acme", "zenith"].map(|key| {
            let mut pause = PausedKey::default();
            pause.key = key.to_owned();
            RatePause::new("calls".to_owned(), pause, &hidden).name
        });
        assert_ne!(one, other);
    }
}
