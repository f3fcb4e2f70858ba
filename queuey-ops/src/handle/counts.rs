//! The counts of one queue, from the survey that the tools show.

use std::time::Duration;

use queuey_core::{Error, Pause, Result, operate::Operate};

use super::target::Target;
use crate::{
    describe_database_error, describe_silent,
    survey::{Log, LogChoice, Request, Session, Sources, SurveyedQueue},
};

/// The jobs of a queue. A figure that can't be known is `None`. The sources are read one after another, so a job that moves
/// meanwhile may count twice or not at all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueCounts {
    /// Due jobs that no worker has received, on the broker and in the outbox.
    pub ready: Option<u64>,
    /// Jobs that wait in the outbox for a place of their key. It needs a store.
    pub held: Option<u64>,
    /// Jobs that are due later, such as retries, on the broker and in the outbox. On RabbitMQ, it needs the management API.
    pub delayed: Option<u64>,
    /// The part of those jobs that is in the outbox. It needs a store.
    pub delayed_in_outbox: Option<u64>,
    /// Jobs that wait in the outbox for a signal. They are no part of `delayed`. It needs a store.
    pub asleep: Option<u64>,
    /// Rows that the relay has set aside. It needs a store.
    pub set_aside: Option<u64>,
    /// Jobs that run. All workers must follow the control log.
    pub running: Option<u64>,
    /// Jobs that workers have received, including the running ones. It needs the management API.
    pub in_flight: Option<u64>,
    /// Dead letters.
    pub dead: Option<u64>,
    /// Workers of the queue. All of them must follow the control log.
    pub workers: Option<u64>,
    /// `true` if no worker starts a job, because of a pause. It needs the control log, and is `None` while a worker ignores the pause.
    pub is_paused: Option<bool>,
    /// The stored pause of all workers, with its author and reason.
    pub pause: Option<Pause>,
    /// Age of the oldest ready job. It needs the management API and a classic queue, or a job that waits in a worker for its key.
    pub oldest: Option<Duration>,
    /// Sentences about the sources that have failed.
    pub failures: Vec<String>,
}

pub(super) async fn count(backend: &dyn Operate, target: &Target) -> Result<QueueCounts> {
    let name = target.name();
    let session = Session::of_command(&target.by);
    let known = std::slice::from_ref(&target.config);
    let sources = Sources { backend, management: target.management.as_ref(), known, session: &session };
    let log = target.existing_log(backend).await?;
    let logs = log.as_deref().map_or(LogChoice::Skipped, LogChoice::Named);
    let request = Request { queue: Some(name), logs, has_rates: true, ..Request::default() };
    let surveying = async { sources.survey(sources.list().await, &request).await };
    let (mut survey, rows) = tokio::join!(surveying, async { Some(target.tables.as_ref()?.survey().await) });

    let mut failures = Vec::from_iter(survey.logs.unread.values().cloned());
    failures.extend(target.management.as_ref().and(survey.listed.as_ref().err()).cloned());
    match &rows {
        Some(Ok(rows)) => survey.add_outbox(rows),
        Some(Err(error)) => failures.push(describe_database_error(error)),
        None => {}
    }
    let Some(mut queue) = survey.queues.remove(name) else {
        return Err(survey.uncounted.remove(name).unwrap_or_else(|| Error::NoQueue(name.to_owned())));
    };
    failures.extend(describe_silent([(name, queue.silent_on_log())]));
    if backend.broker_name().is_none() {
        queue.total.delayed =
            count_delayed_in_memory(backend, name).await.map(|jobs| jobs + queue.workers.delayed);
    }
    Ok(QueueCounts { failures, ..QueueCounts::of(queue, rows.is_some()) })
}

/// Counts the delayed jobs of a backend that has no management API, and whose scans cost nothing.
async fn count_delayed_in_memory(backend: &dyn Operate, queue: &str) -> Option<u64> {
    let reading = backend.read_delayed(queue, None).await.ok()?;
    let jobs = reading.ready();
    reading.end().await;
    Some(jobs)
}

impl QueueCounts {
    fn of(queue: SurveyedQueue, has_database: bool) -> Self {
        let rows = if has_database { queue.outbox } else { Some(Default::default()) };
        let workers = &queue.workers;
        let has_log = matches!(queue.log, Log::Read(_));
        let has_all_reports = has_log && workers.silent == 0;
        let have_all_paused = workers.answered > 0 && workers.paused == workers.answered;
        let is_paused = queue.pause.is_some() || have_all_paused;
        QueueCounts {
            ready: queue.total.ready.zip(rows).map(|(ready, rows)| ready + rows.waiting),
            held: queue.outbox.map(|rows| rows.held),
            delayed: queue.total.delayed.zip(rows).map(|(delayed, rows)| delayed + rows.delayed),
            delayed_in_outbox: queue.outbox.map(|rows| rows.delayed),
            asleep: queue.outbox.map(|rows| rows.asleep),
            set_aside: queue.outbox.map(|rows| rows.set_aside),
            running: has_all_reports.then_some(workers.running),
            in_flight: queue.total.in_flight,
            dead: queue.dead,
            workers: has_all_reports.then_some(workers.answered),
            is_paused: (has_all_reports || has_log && !is_paused).then_some(is_paused),
            oldest: queue.total.oldest_ms.map(Duration::from_millis),
            pause: queue.pause,
            failures: Vec::new(),
        }
    }
}
