//! The view of all queues. An unavailable figure is `None`, never zero.

use futures_util::{StreamExt, stream};
use queuey_core::{
    Pause,
    backend::now_ms,
    control::{BlockedKey, PausedKey, WorkerReport},
    outbox::OutboxSurvey,
};
use queuey_ops::{
    Activity, OutboxBacklog, QueueActivity, QueueSeen, QueueWorkers, TypeFigures, describe_silent,
    find_intakes, find_shards, held_for, paused_keys,
};
use queuey_syntax::auxiliary::Auxiliary;
use serde::Serialize;
use tokio::time::{Instant, timeout_at};

use crate::{
    broker::{Broker, MAX_CONCURRENT_REQUESTS, REQUEST_TIMEOUT, find},
    failure::Result,
    fleets::{Fleets, Workers},
    format::{counted, epoch_ms},
    hidden::Hidden,
};

#[derive(Debug, Serialize)]
pub(crate) struct Overview {
    pub(crate) queues: Vec<Queue>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) paused_keys: Vec<RatePause>,
    /// Sentences that name the unavailable figures, with the reason.
    pub(crate) missing: Vec<String>,
    #[serde(skip)]
    pub(crate) workers: Workers,
    /// `false` if the virtual host may have more queues.
    #[serde(skip)]
    pub(crate) is_complete: bool,
}

#[derive(Debug, Default, Serialize)]
pub(crate) struct Queue {
    pub(crate) name: String,
    #[serde(flatten)]
    pub(crate) figures: Figures,
    /// Names and figures of an ordered queue's shards. `figures` has their sum.
    pub(crate) shards: Vec<(String, Figures)>,
    /// Names and figures of the intake queues. `figures` includes their ready messages and those in flight.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) intakes: Vec<(String, Figures)>,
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
    pub(crate) log: Option<String>,
    /// `false` if the queue is known to lack a schedule queue.
    #[serde(skip)]
    pub(crate) may_have_schedules: bool,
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
    #[serde(skip)]
    pub(crate) pause: PausedKey,
}

/// The broker's figures for a queue or a shard.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Figures {
    pub(crate) ready: Option<u64>,
    pub(crate) in_flight: Option<u64>,
    pub(crate) delayed: Option<u64>,
    pub(crate) consumers: Option<u64>,
    /// Time since the enqueue of the first job in the queue, or of an older job that waits in a worker for its key.
    pub(crate) oldest_ms: Option<u64>,
    /// Rates of the last ten minutes, oldest first. Empty if they are unknown.
    pub(crate) in_per_s: Vec<f64>,
    pub(crate) out_per_s: Vec<f64>,
}

/// The inputs of one load.
struct Sources<'a> {
    broker: &'a Broker,
    listed: Option<&'a [QueueSeen]>,
    workers: &'a Workers,
    reports: Vec<WorkerReport>,
    has_rates: bool,
    /// End of the requests for rates, which take long if there are many queues.
    deadline: Instant,
}

pub(crate) async fn load(broker: &Broker, fleets: &Fleets, hidden: &Hidden) -> Result<Overview> {
    let listing = broker.list().await;
    let listed = listing.as_deref().ok();
    let mut names = broker.work_queues(listed);
    let mut workers = fleets.read(broker, &names, listed).await;
    let paused_keys = take_keys(&mut workers, hidden);
    names.extend(workers.workers.iter().flat_map(|worker| worker.report.queues.keys().cloned()));
    let (reports, deadline) = (
        workers.workers.iter().map(|worker| worker.report.clone()).collect(),
        Instant::now() + REQUEST_TIMEOUT,
    );
    let has_rates = match listed.and(broker.management.as_ref()) {
        Some(api) => timeout_at(deadline, api.has_rates()).await == Ok(Ok(true)),
        None => false,
    };
    let sources = Sources { broker, listed, workers: &workers, reports, has_rates, deadline };
    let requests: Vec<_> = names.iter().map(|name| sources.queue(name)).collect();
    let results: Vec<_> = stream::iter(requests).buffered(MAX_CONCURRENT_REQUESTS).collect().await;
    broker.ensure_connected().await?;

    let (mut queues, mut missing, mut undeclared) = (Vec::new(), Vec::new(), Vec::new());
    for (name, result) in names.iter().zip(results) {
        match result {
            Ok(Some(queue)) => queues.push(queue),
            Ok(None) => undeclared.push(format!("`{name}`")),
            Err(failure) => missing.push(format!("`{name}` is missing: {}.", failure.message)),
        }
    }
    let is_complete = listing.is_ok() && missing.is_empty();
    if !undeclared.is_empty() {
        missing.push(format!(
            "The broker has no queue {}: check the name, or start its worker.",
            undeclared.join(", ")
        ));
    }
    let silent = describe_silent(queues.iter().map(|queue| (&*queue.name, queue.silent_workers)));
    workers.missing.extend(silent.map(|text| text + "."));
    missing.extend(workers.missing.iter().cloned());
    missing.extend(describe_gaps(&workers, &queues, listing.err().map(|failure| failure.message)));
    Ok(Overview { queues, paused_keys, missing, workers, is_complete })
}

/// Moves the paused keys out of the workers' reports, and clears the order keys if they are hidden.
fn take_keys(workers: &mut Workers, hidden: &Hidden) -> Vec<RatePause> {
    let paused = paused_keys(workers.workers.iter().map(|worker| &worker.report));
    for report in workers.workers.iter_mut().flat_map(|worker| worker.report.queues.values_mut()) {
        report.paused_keys.clear();
        if !hidden.is_empty() {
            report.blocked.iter_mut().for_each(|blocked| blocked.key.clear());
        }
    }
    let show = |(queue, pause): (String, PausedKey)| RatePause {
        name: hidden.mask((&queue, &pause.job_type, &pause.hashes)),
        queue,
        job_type: pause.job_type.clone(),
        key: hidden.text(&pause.key),
        reason: hidden.text(&pause.reason),
        since_ms: pause.since_ms,
        until_ms: pause.until_ms,
        pause,
    };
    paused.into_iter().map(show).collect()
}

/// Explains the figures that `queues` lack.
fn describe_gaps(
    workers: &Workers,
    queues: &[Queue],
    listing_error: Option<String>,
) -> impl Iterator<Item = String> + use<> {
    let lacking = |lacks: &dyn Fn(&&Queue) -> bool| match queues.iter().filter(lacks).count() {
        0 => None,
        number => Some(counted(number as u64, "queue")),
    };
    let statistics = match listing_error {
        Some(why) => {
            Some(format!("Jobs in flight, delayed jobs, rates and unknown queues are missing: {why}."))
        }
        None => lacking(&|queue| queue.figures.in_per_s.is_empty()).map(|queues| {
            format!("Rates are missing for {queues}: the management API has sent no statistics.")
        }),
    };
    let control = lacking(&|queue| queue.workers.is_none() && queue.log.is_none() && !workers.may_miss(&queue.name))
        .map(|queues| format!("Workers are missing for {queues}: only workers with `WorkerBuilder::control(true)` report and pause."));
    statistics.into_iter().chain(control)
}

impl Sources<'_> {
    /// Returns `None` if the broker has neither the queue nor its dead-letter queue.
    async fn queue(&self, name: &str) -> Result<Option<Queue>> {
        let mut shards = Vec::new();
        let mut names = find_shards(name, &self.broker.known, self.listed.unwrap_or_default(), &self.reports);
        if self.listed.is_none() {
            names.extend(self.broker.recorded_shards(name).await?);
        }
        for shard in names {
            shards.extend(self.figures(&shard).await?.map(|figures| (shard, figures)));
        }
        let (own, dead) = (self.figures(name).await?, self.dead(name).await?);
        let figures =
            shards.iter().map(|(_, figures)| figures.clone()).chain(own).reduce(|sum, next| sum.plus(&next));
        if figures.is_none() && dead.is_none() {
            return Ok(None);
        }
        let (mut figures, log) = (figures.unwrap_or_default(), self.workers.log_of(name));
        let mut intakes = Vec::new();
        for intake in find_intakes(name, &self.broker.known, self.listed.unwrap_or_default()) {
            let Some(waiting) = self.figures(&intake).await? else { continue };
            // Its rates would count each message twice, and its consumers stay during a pause.
            let Figures { ready, in_flight, .. } = figures.plus(&waiting);
            (figures.ready, figures.in_flight) = (ready, in_flight);
            intakes.push((intake, waiting));
        }
        let workers = self.workers_of(name, figures.consumers.filter(|_| log.is_some())).await?;
        figures.delayed = figures.delayed.map(|delayed| delayed + workers.delayed);
        figures.oldest_ms = figures.oldest_ms.max(workers.oldest_waiting_ms);
        // A paused worker has no consumer, so a queue without consumers may have workers on an unread log.
        let has_none = figures.consumers == Some(0) && !self.workers.may_miss(name);
        let activity = QueueActivity::of(name, &self.reports, now_ms());
        let unreported = if log.is_some() { workers.silent } else { figures.consumers.unwrap_or(0) };
        Ok(Some(Queue {
            name: name.to_owned(),
            workers: (workers.answered > 0 || has_none).then_some(workers.answered),
            latency_ms: workers.latency_ms,
            last_started_age_ms: workers.last_started_age_ms,
            paused: log.as_ref().and_then(|log| self.workers.pauses.get(log)?.get(name).cloned()),
            paused_workers: workers.paused,
            silent_workers: workers.silent,
            is_at_rate: workers.is_at_rate,
            stall: workers.stall,
            blocked: workers.blocked,
            types: (activity.workers > 0).then(|| activity.types()),
            types_missing: activity.describe_gap(name, unreported),
            activity,
            may_have_schedules: !self.is_unlisted(&Auxiliary::Schedules.name(name)),
            figures,
            shards,
            intakes,
            outbox: None,
            dead,
            log,
        }))
    }

    /// Compares the reports with the `consumers`. The management API counts a stopped consumer for some seconds, so
    /// AMQP has to confirm a difference.
    async fn workers_of(&self, name: &str, consumers: Option<u64>) -> Result<QueueWorkers> {
        let workers = QueueWorkers::of(name, &self.reports, consumers.unwrap_or(0));
        if workers.silent == 0 {
            return Ok(workers);
        }
        let current = self.broker.level(name).await?.map_or(0, |level| level.consumers);
        Ok(QueueWorkers::of(name, &self.reports, current.min(consumers.unwrap_or(0))))
    }

    /// Reads the figures from the management API, and falls back to AMQP. Returns `None` for a missing queue.
    async fn figures(&self, name: &str) -> Result<Option<Figures>> {
        if self.is_unlisted(name) {
            return Ok(None);
        }
        let (seen, activity) = (self.seen(name), self.activity(name).await.unwrap_or_default());
        let counts = match seen.and_then(|seen| seen.messages_ready).zip(activity.consumers) {
            None => self.broker.level(name).await?.map(|level| (level.ready, level.consumers)),
            counts => counts,
        };
        Ok(counts.map(|(ready, consumers)| Figures {
            ready: Some(ready),
            consumers: Some(consumers),
            in_flight: seen.and_then(|seen| seen.messages_unacknowledged),
            delayed: self.listed.and_then(|listed| held_for(listed, name)),
            oldest_ms: activity.head_enqueued_at.map(|at| now_ms().saturating_sub(epoch_ms(at))),
            in_per_s: activity.incoming,
            out_per_s: activity.outgoing,
        }))
    }

    async fn activity(&self, name: &str) -> Option<Activity> {
        let api =
            self.broker.management.as_ref().filter(|_| self.has_rates && Instant::now() < self.deadline)?;
        timeout_at(self.deadline, api.activity(name)).await.ok()?.ok()
    }

    /// Counts dead letters. Returns `None` without a dead-letter queue, or if a scan hides the count.
    async fn dead(&self, queue: &str) -> Result<Option<u64>> {
        let name = self.broker.backend.dead_letter_queue(queue);
        let total = self.seen(&name).and_then(|seen| seen.messages);
        if total.is_some() || self.is_unlisted(&name) {
            return Ok(total);
        }
        Ok(self.broker.level(&name).await?.filter(|level| level.consumers == 0).map(|level| level.ready))
    }

    fn seen(&self, name: &str) -> Option<&QueueSeen> {
        find(self.listed?, name)
    }

    /// Returns `true` if the management API works and lacks the queue.
    fn is_unlisted(&self, name: &str) -> bool {
        self.listed.is_some() && self.seen(name).is_none()
    }
}

impl Overview {
    pub(crate) fn add_outbox(&mut self, survey: std::result::Result<&OutboxSurvey, &String>) {
        match survey {
            Ok(survey) => {
                for queue in &mut self.queues {
                    let rows = OutboxBacklog::of(survey, &queue.name);
                    queue.activity.add_outbox_lag(rows.lag);
                    queue.outbox = Some(rows);
                }
            }
            Err(why) => self.missing.push(format!("The jobs in the outbox are missing: {why}.")),
        }
    }
}

impl Queue {
    /// Returns `true` if jobs are ready, and the queue has neither a consumer nor a pause.
    pub(crate) fn lacks_worker(&self) -> bool {
        self.figures.ready > Some(0) && self.workers == Some(0) && self.paused.is_none()
    }
}

impl Figures {
    /// Combines the figures of two shards.
    fn plus(&self, other: &Figures) -> Figures {
        let add = |one: Option<u64>, other: Option<u64>| Some(one? + other?);
        let add_rates =
            |one: &[f64], other: &[f64]| one.iter().zip(other).map(|(one, other)| one + other).collect();
        Figures {
            ready: add(self.ready, other.ready),
            in_flight: add(self.in_flight, other.in_flight),
            delayed: add(self.delayed, other.delayed),
            consumers: self.consumers.max(other.consumers),
            oldest_ms: self.oldest_ms.max(other.oldest_ms),
            in_per_s: add_rates(&self.in_per_s, &other.in_per_s),
            out_per_s: add_rates(&self.out_per_s, &other.out_per_s),
        }
    }
}
