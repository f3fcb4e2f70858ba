//! `queuey queue wait`.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use queuey_core::{
    Error,
    operate::{Level, Operate},
};
use queuey_ops::{
    Fleet, Management, QueueWorkers, delayed_in_place, existing_shards, held_for,
    survey::{Parts, count_in_flight, count_ready, has_ready_part},
};
use queuey_rabbitmq::RabbitMqBackend;
use serde_json::json;
use tokio::task::JoinHandle;

use crate::{
    Context, Exit, Failure, Result,
    fleet::{ControlLogArg, join_for_queue},
    output::format_count,
    signal::shutdown_signal,
};

/// Pause between two polls of the queue.
const QUEUE_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Number of checks in a row that find jobs and no consumer before a warning is shown.
const POLLS_BEFORE_WARNING: u32 = 4;

/// Source of the number of jobs in flight.
enum InFlightSource {
    Workers(Box<Workers>),
    Management(Box<Management>),
    Unavailable,
}

/// The workers of a queue, as they report themselves and as the broker counts them.
struct Workers {
    fleet: Fleet,
    backend: Arc<RabbitMqBackend>,
    has_explained_stand_in: bool,
}

/// Numbers of the jobs in a queue that aren't ready.
#[derive(Clone, Copy)]
struct UnreadyJobs {
    in_flight: u64,
    /// Jobs that wait inside the queue. `None` if the source can't count them.
    in_place: Option<u64>,
}

pub(crate) async fn run(
    queue: &str,
    timeout: Duration,
    control: &ControlLogArg,
    context: &Context,
) -> Result<Exit> {
    let database = context.optional_database()?;
    let backend = Arc::new(context.connect().await?);
    let mut source = InFlightSource::find(&backend, queue, control, context).await?;
    let (listed, workers) = match &mut source {
        InFlightSource::Management(api) => (api.queues().await.unwrap_or_default(), Vec::new()),
        InFlightSource::Workers(workers) => (Vec::new(), workers.fleet.workers().await.unwrap_or_default()),
        InFlightSource::Unavailable => Default::default(),
    };
    let Parts { shards, intakes, .. } = Parts::find(queue, &context.known_queues, &listed, &workers);
    if listed.is_empty()
        && (!shards.is_empty() || !existing_shards(&*backend, queue, shards.clone()).await?.is_empty())
    {
        let why = "the waiting jobs of an ordered queue can't be counted: this needs the management API";
        return Err(Failure::new(Exit::NoAccess, why));
    }
    if !intakes.is_empty() && matches!(source, InFlightSource::Workers(_)) {
        message!(
            "messages that a worker is moving to {queue} are not counted: this needs the management API"
        );
    }
    let deadline = Instant::now() + timeout;
    // Created outside the loop, so that no signal is missed between iterations.
    let signal = shutdown_signal();
    tokio::pin!(signal);
    let mut refresh = None;
    let mut polls_without_consumer = 0;
    loop {
        // The database comes first, so a row that a relay moves meanwhile is seen on the broker.
        let rows = match database {
            Some(database) => tokio::select! {
                rows = database.count_rows(queue) => rows?,
                () = &mut signal => return Ok(Exit::Interrupted),
            },
            None => 0,
        };
        let arriving = count_ready(&*backend, &intakes).await?;
        let Level { ready, consumers, .. } = backend.level(queue).await?;
        let ready = arriving + ready + count_ready(&*backend, &shards).await?;
        polls_without_consumer = if ready > 0 && consumers == 0 { polls_without_consumer + 1 } else { 0 };
        // A worker that has just lost its connection has reconnected by then.
        if polls_without_consumer == POLLS_BEFORE_WARNING {
            let jobs = format_count(ready);
            message!(
                "no worker consumes {queue}, so its {jobs} jobs stay: the queue is paused, or no worker runs; check `queuey workers`"
            );
        }
        if ready + rows == 0 && matches!(source, InFlightSource::Unavailable) {
            let why = "no job is ready, but the jobs in flight can't be counted: this needs `WorkerBuilder::control(true)` or the management API";
            return Err(Failure::new(Exit::NoAccess, why));
        }
        // A queue without ready jobs may still have jobs in flight or delayed in place.
        let counts = if ready == 0 { source.count(queue, consumers).await } else { None };
        let in_flight = counts.map(|jobs| jobs.in_flight);
        let in_place = counts.and_then(|jobs| jobs.in_place);
        let delayed = in_place.filter(|jobs| *jobs > 0);
        let seems_empty = ready + rows == 0 && in_flight == Some(0) && delayed.is_none();
        refresh = refresh.filter(|_| seems_empty).or_else(|| seems_empty.then(|| source.refresh()));
        let is_fresh = refresh.as_ref().is_some_and(JoinHandle::is_finished);
        let parts =
            intakes.iter().map(String::as_str).chain([queue]).chain(shards.iter().map(String::as_str));
        let is_empty = is_fresh && is_confirmed_empty(&*backend, parts.collect()).await?;
        if is_empty || Instant::now() >= deadline {
            let mut object = json!({
                "queue": queue, "empty": is_empty, "ready": ready, "in_hand": in_flight, "delayed_in_place": in_place,
            });
            if database.is_some() {
                object["outbox"] = rows.into();
            }
            let rows =
                if rows > 0 { format!(", {} in the outbox", format_count(rows)) } else { String::new() };
            let delayed =
                delayed.map(|jobs| format!(", {} delayed in place", format_count(jobs))).unwrap_or_default();
            let in_flight = in_flight.map_or_else(|| "an unknown number".to_owned(), format_count);
            let sentence = match (is_empty, seems_empty) {
                (true, _) => format!("{queue} is empty"),
                (_, true) if is_fresh => {
                    format!("{queue} seems empty, but no leader confirms that: run `queuey doctor`")
                }
                (_, true) => format!(
                    "{queue} seems empty, but the broker's statistics lag by a few seconds: wait longer"
                ),
                _ => {
                    format!(
                        "{queue} still has {} ready, {in_flight} in flight{delayed}{rows}",
                        format_count(ready)
                    )
                }
            };
            context.output.report(&sentence, &object)?;
            source.explain_delayed(queue).await;
            return Ok(if is_empty { Exit::Done } else { Exit::ProblemFound });
        }
        tokio::select! {
            () = tokio::time::sleep(QUEUE_POLL_INTERVAL) => {}
            () = &mut signal => return Ok(Exit::Interrupted),
        }
    }
}

/// Returns `false` if one of the queues has a ready message, or no leader.
async fn is_confirmed_empty(backend: &dyn Operate, queues: Vec<&str>) -> Result<bool> {
    let levels = backend.confirmed_levels();
    for queue in queues {
        match levels.level(queue).await {
            Ok(Level { ready: 0, .. }) | Err(Error::NoQueue(_)) => {}
            Ok(_) | Err(Error::Unavailable { .. }) => return Ok(false),
            Err(error @ Error::AccessRefused { .. }) => {
                message!("cannot check that {queue} has a leader: {error}");
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(true)
}

impl InFlightSource {
    /// Selects the first available source: the management API, then the workers, otherwise `Unavailable`.
    async fn find(
        backend: &Arc<RabbitMqBackend>,
        queue: &str,
        control: &ControlLogArg,
        context: &Context,
    ) -> Result<Self> {
        // Prefer the management API, because it also counts prefetched jobs that have not started.
        let management = context.management()?;
        if management.queues().await.is_ok() {
            return Ok(InFlightSource::Management(Box::new(management)));
        }
        let Ok(fleet) = join_for_queue(backend, queue, control).await else {
            return Ok(InFlightSource::Unavailable);
        };
        Ok(InFlightSource::Workers(Box::new(Workers {
            fleet,
            backend: backend.clone(),
            has_explained_stand_in: false,
        })))
    }

    /// Spawns a task that waits for fresh statistics from the management API, and stays pending if that
    /// fails. For other sources, the task ends immediately.
    fn refresh(&self) -> JoinHandle<()> {
        let management = match self {
            InFlightSource::Management(management) => Some(Management::clone(management)),
            InFlightSource::Workers(_) | InFlightSource::Unavailable => None,
        };
        tokio::spawn(async move {
            if let Some(management) = management
                && management.refreshed().await.is_err()
            {
                std::future::pending::<()>().await;
            }
        })
    }

    /// Prints the number of the jobs in delay queues, which the wait ignores.
    async fn explain_delayed(&self, queue: &str) {
        if let InFlightSource::Management(api) = self
            && let Ok(listed) = api.queues().await
            && let Some((all, in_place)) = held_for(&listed, queue).zip(delayed_in_place(&listed, queue))
            && all > in_place
        {
            let jobs = format_count(all - in_place);
            message!("{jobs} jobs in delay queues are not awaited; see `queuey delayed ls {queue}`");
        }
    }

    /// Counts the queue's jobs that aren't ready. Returns `None` if their number is unknown.
    async fn count(&mut self, queue: &str, consumers: u64) -> Option<UnreadyJobs> {
        match self {
            InFlightSource::Workers(workers) => {
                Some(UnreadyJobs { in_flight: workers.count(queue, consumers).await?, in_place: None })
            }
            InFlightSource::Management(management) => {
                let queues = management.queues().await.ok()?;
                let seen = queues.iter().find(|seen| seen.name == queue)?;
                // A shard or an intake queue that was declared during the wait is known only here.
                if has_ready_part(&queues, queue) {
                    return None;
                }
                Some(UnreadyJobs {
                    in_flight: count_in_flight(&queues, queue)?,
                    in_place: Some(seen.delayed_in_place()?),
                })
            }
            InFlightSource::Unavailable => None,
        }
    }
}

impl Workers {
    /// Counts the running jobs and those of filling batches. Returns `None` if a worker may have further jobs.
    async fn count(&mut self, queue: &str, consumers: u64) -> Option<u64> {
        let reports = self.fleet.workers().await.ok()?;
        let mut in_flight = 0;
        let mut may_have_prefetched = false;
        for worker in &reports {
            let Some(report) = worker.queues.get(queue) else { continue };
            in_flight += report.running + report.waiting.unwrap_or(0);
            may_have_prefetched |= worker.running >= worker.slots as u64;
        }
        if may_have_prefetched || QueueWorkers::of(queue, &reports, consumers).silent > 0 {
            return None;
        }
        (in_flight > 0 || self.is_empty_on_broker(queue).await).then_some(in_flight)
    }

    /// Returns `false` if a paused worker has jobs that it hasn't reported, or has returned them by its end.
    async fn is_empty_on_broker(&mut self, queue: &str) -> bool {
        let explanation = match self.backend.has_stand_in(queue).await {
            Ok(false) => return self.backend.level(queue).await.is_ok_and(|level| level.ready == 0),
            Ok(true) => format!(
                "a paused worker seems to have jobs of {queue} that it doesn't report: it has prefetched them, or is frozen"
            ),
            Err(error @ Error::AccessRefused { .. }) => {
                format!("cannot count the paused workers that have jobs of {queue}: {error}")
            }
            Err(_) => return false,
        };
        if !std::mem::replace(&mut self.has_explained_stand_in, true) {
            message!("{explanation}");
        }
        false
    }
}
