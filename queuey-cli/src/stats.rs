//! `queuey stats`.

use std::{collections::BTreeSet, fmt::Write, io, sync::Arc, time::Duration};

use clap::Args;
use queuey_core::{Backend, Error, backend::now_ms, operate::Operate, outbox::OutboxSurvey};
use queuey_ops::{
    Fleet, Management, OutboxBacklog, QueueActivity, QueueSeen, QueueWorkers, Rates, describe_silent,
    find_intakes, held_for, recorded_shards,
};
use queuey_rabbitmq::RabbitMqBackend;
use serde_json::{Value, json};

use crate::{
    Context, Exit, Failure, Result,
    database::Database,
    fleet::{self, ControlLogArg, Replies},
    output::sanitize_line,
    shards::{count_in_flight, count_ready, find_shards},
    signal::shutdown_signal,
    time::parse_duration,
    type_stats,
};

const COLUMNS: [&str; 12] = [
    "queue",
    "ready",
    "in_hand",
    "running",
    "held",
    "dead",
    "consumers",
    "workers",
    "paused",
    "latency_ms",
    "in_per_s",
    "out_per_s",
];

/// The further columns with `--database`.
const OUTBOX_COLUMNS: [&str; 5] =
    ["outbox_waiting", "outbox_late", "outbox_delayed", "outbox_set_aside", "outbox_held"];

#[derive(Debug, Args)]
pub(crate) struct StatsArgs {
    /// The queue to show. Default: all queues
    #[arg(value_name = "QUEUE")]
    queue: Option<String>,
    /// Repeat at this interval until interrupted: 5s, 1m
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    watch: Option<Duration>,
    /// Print in the Prometheus text format
    #[arg(long, conflicts_with = "json")]
    prometheus: bool,
    /// Show each job type's runs, failures, average duration, average wait and share of the slots' time in the last five minutes
    #[arg(long, conflicts_with = "prometheus")]
    types: bool,
    #[command(flatten)]
    control: ControlLogArg,
}

/// Sources of the queue statistics. An unavailable value is reported as unknown, never as zero.
struct Sources<'a> {
    context: &'a Context,
    backend: Arc<RabbitMqBackend>,
    fleets: Vec<(String, Fleet)>,
    database: Option<&'a Database>,
}

pub(crate) async fn run(args: &StatsArgs, context: &Context) -> Result<Exit> {
    let database = context.optional_database()?;
    let columns = match database {
        _ if args.types => type_stats::COLUMNS.to_vec(),
        Some(_) => [&COLUMNS[..], &OUTBOX_COLUMNS].concat(),
        None => COLUMNS.to_vec(),
    };
    let backend = Arc::new(context.connect().await?);
    let joining = fleet::join_all(context, &backend, args.queue.as_deref(), &args.control);
    let fleets = match fleet::await_replies(&backend, joining).await {
        Ok(fleets) => fleets,
        // Only workers with a control log can answer.
        Err(Failure { exit: Exit::NoAccess, why }) => {
            message!("running, workers and paused are unknown: {why}");
            Vec::new()
        }
        Err(_) => Vec::new(),
    };
    let mut sources = Sources { context, backend, fleets, database };
    // Created outside the loop, so that no signal is missed between iterations.
    let signal = shutdown_signal();
    tokio::pin!(signal);
    loop {
        let replies = sources.workers().await;
        let mut rows = sources.rows(args.queue.as_deref(), replies.as_ref()).await?;
        if args.types {
            rows = rows.iter().flat_map(|row| split_by_type(row, replies.as_ref())).collect();
        }
        if args.prometheus {
            io::Write::write_all(&mut io::stdout(), format_prometheus(&rows).as_bytes())?;
        } else {
            rows.iter().try_for_each(|row| context.output.row(&columns, row))?;
            context.output.finish_table(&columns)?;
        }
        let Some(pause) = args.watch else { return Ok(Exit::Done) };
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = &mut signal => return Ok(Exit::Interrupted),
        }
    }
}

/// Handles a failed request to the workers. If the broker blocks publishers, prints the broker's queue
/// statistics as a fallback and returns [`Exit::PartlyDone`].
///
/// # Errors
///
/// `failure` if the broker accepts publishes, or the error from fetching the statistics.
pub(crate) async fn show_if_blocked(
    backend: &RabbitMqBackend,
    failure: Failure,
    queue: Option<&str>,
    context: &Context,
) -> Result<Exit> {
    let Some(reason) = backend.health().await.blocked else { return Err(failure) };
    message!(
        "workers can't answer while the broker blocks publishers ({reason}); showing the broker's statistics"
    );
    // The broker has stopped reading from the connection that published the request.
    let backend = Arc::new(context.connect().await?);
    let rows = Sources { context, backend, fleets: Vec::new(), database: None }.rows(queue, None).await?;
    context.output.list(&COLUMNS, rows)?;
    Ok(Exit::PartlyDone)
}

impl Sources<'_> {
    /// Returns one JSON object of statistics for `queue`, or one for each work queue if `queue` is `None`.
    async fn rows(&self, queue: Option<&str>, replies: Option<&Replies>) -> Result<Vec<Value>> {
        let survey = self.survey().await;
        let in_outbox = BTreeSet::from_iter(survey.iter().flat_map(|it| &it.queues).map(|rows| &rows.queue));
        let api = self.context.management()?;
        let (listed, list_error) = match api.queues().await {
            Ok(listed) => (Some(listed), None),
            Err(error) => (None, Some(error)),
        };
        let mut names: BTreeSet<String> = queue.map(str::to_owned).into_iter().collect();
        if names.is_empty() {
            names.extend(self.context.known_queues.iter().map(|queue| queue.name.clone()));
            names.extend(
                replies
                    .iter()
                    .flat_map(|replies| &replies.reports)
                    .flat_map(|worker| worker.queues.keys().cloned()),
            );
            names.extend(listed.iter().flatten().filter_map(|listed| self.work_queue(&listed.name)));
        }
        let on_broker = names.clone();
        names.extend(in_outbox.iter().filter(|_| queue.is_none()).map(|name| (*name).clone()));
        match (list_error, names.is_empty()) {
            (Some(error), true) => {
                let why = format!("cannot list the queues: {error}; name a queue, or give `--spec`");
                return Err(Failure::new(Exit::NoAccess, why));
            }
            (None, true) => {
                let why = "found no queue with a dead-letter queue: name a queue, or give `--spec`";
                return Err(Failure::new(Exit::Usage, why));
            }
            (Some(error), false) => {
                message!("jobs in flight, delayed jobs and rates are unknown: {error}");
            }
            (None, false) => {}
        }
        let mut rows = Vec::new();
        for name in names {
            // A malformed row may have a name that AMQP can't express.
            let row = match on_broker.contains(&name) || (1..=usize::from(u8::MAX)).contains(&name.len()) {
                true => self.row(&name, replies, &api, listed.as_deref()).await,
                false => Err(Error::NoQueue(name.clone())),
            };
            match row {
                Ok(row) => rows.push(row),
                Err(Error::NoQueue(_)) if in_outbox.contains(&name) => rows.push(unknown_row(&name)),
                // The queue may belong to another application.
                Err(Error::AccessRefused { .. }) if !on_broker.contains(&name) => {
                    rows.push(unknown_row(&name));
                }
                // A known queue may not be declared on this broker yet.
                Err(Error::NoQueue(_)) if queue.is_none() => {}
                Err(error) => return Err(error.into()),
            }
        }
        if self.database.is_some() {
            rows.iter_mut().for_each(|row| add_outbox_counts(row, survey.as_ref()));
        }
        Ok(rows)
    }

    /// Returns the counts of the outbox, or `None` if the database is not given or fails.
    async fn survey(&self) -> Option<OutboxSurvey> {
        let warn = |failure: &Failure| message!("the outbox rows are unknown: {}", failure.why);
        self.database?.survey().await.inspect_err(warn).ok()
    }

    /// Returns the reports of the workers, or `None` if no worker can answer.
    async fn workers(&mut self) -> Option<Replies> {
        if self.fleets.is_empty() {
            return None;
        }
        let reports = fleet::await_replies(
            &self.backend,
            fleet::reports_with_consumers(&*self.backend, &mut self.fleets),
        )
        .await;
        let warn = |failure: &Failure| message!("running, workers and paused are unknown: {}", failure.why);
        reports.inspect_err(warn).ok()
    }

    /// Returns the number of dead letters of a queue, or `None` if it is unknown. Normally uses the ready
    /// count. During a scan, uses the management API's total in `listed`, which includes unacknowledged
    /// messages.
    async fn dead_letter_count(&self, queue: &str, listed: Option<&[QueueSeen]>) -> Option<u64> {
        let dead_queue = self.backend.dead_letter_queue(queue);
        let level = self.backend.level(&dead_queue).await.ok()?;
        if level.consumers == 0 {
            return Some(level.ready);
        }
        let all = listed?.iter().find(|listed| listed.name == dead_queue)?.messages?;
        Some(all.max(level.ready))
    }

    /// Returns the work queue of the dead-letter queue `name`, or `None` if `name` lacks the suffix.
    fn work_queue(&self, name: &str) -> Option<String> {
        let dead = self.backend.dead_letter_queue("");
        name.strip_suffix(&dead).map(str::to_owned)
    }

    /// Returns the statistics of the queue `name` as a JSON object. `listed` is the queue list of the
    /// management API. `replies` and `listed` are `None` if unavailable.
    async fn row(
        &self,
        name: &str,
        replies: Option<&Replies>,
        api: &Management,
        listed: Option<&[QueueSeen]>,
    ) -> Result<Value, Error> {
        let level = self.backend.level(name).await?;
        let dead = self.dead_letter_count(name, listed).await;
        let listed_queue = listed.and_then(|all| all.iter().find(|listed| listed.name == name));
        let workers = replies.map(|replies| &*replies.reports);
        let counted = replies.and_then(|replies| replies.consumers.get(name)).unwrap_or(&level.consumers);
        let own = QueueWorkers::of(name, workers.unwrap_or_default(), level.consumers.min(*counted));
        let mut shards = find_shards(
            name,
            &self.context.known_queues,
            listed.unwrap_or_default(),
            workers.unwrap_or_default(),
        );
        if listed.is_none() {
            shards.extend(recorded_shards(&*self.backend, name).await?);
        }
        let is_known = self.context.known_queues.iter().any(|known| known.name == name);
        if listed.is_none() && !is_known && shards.is_empty() && level.ready + level.consumers == 0 {
            message!(
                "if `{name}` has shards that only an earlier version has declared, their jobs are missing; give `--spec`"
            );
        }
        let mut parts = find_intakes(name, &self.context.known_queues, listed.unwrap_or_default());
        parts.extend(shards.iter().cloned());
        let reports = workers.into_iter().flatten().filter_map(|worker| worker.queues.get(name));
        parts.extend(reports.flat_map(|report| report.sources.iter().cloned()));
        let ready = level.ready + count_ready(&*self.backend, &parts).await?;
        let mut rates: Vec<Rates> = Vec::new();
        if listed_queue.is_some() {
            // All jobs of an ordered queue pass through its shards.
            for queue in if shards.is_empty() { BTreeSet::from([name.to_owned()]) } else { shards } {
                rates.push(api.rates(&queue).await.unwrap_or_default());
            }
        }
        // The worker columns are unknown if the queue has consumers and none of them replied.
        let is_known = workers.is_some() && (own.answered > 0 || level.consumers == 0);
        let known = is_known.then_some(());
        if let Some(reports) = workers {
            print_obstacles(name, &own, &QueueActivity::of(name, reports, now_ms()));
        }
        Ok(json!({
            "queue": name,
            "ready": ready,
            "in_hand": listed.and_then(|all| count_in_flight(all, name)),
            "running": known.map(|()| own.running),
            "held": listed.and_then(|all| held_for(all, name)).map(|held| held + own.delayed),
            "dead": dead,
            "consumers": level.consumers,
            "workers": known.map(|()| own.answered),
            "silent_workers": workers.map(|_| own.silent),
            "paused": known.map(|()| own.paused),
            "latency_ms": own.latency_ms,
            "in_per_s": rates.iter().filter_map(|rates| rates.incoming).reduce(|sum, rate| sum + rate),
            "out_per_s": rates.iter().filter_map(|rates| rates.outgoing).reduce(|sum, rate| sum + rate),
        }))
    }
}

/// Replaces the statistics of a queue with those of its job types.
fn split_by_type(row: &Value, replies: Option<&Replies>) -> Vec<Value> {
    let silent = row["silent_workers"].as_u64().or(row["consumers"].as_u64()).unwrap_or(0);
    type_stats::rows(
        row["queue"].as_str().unwrap_or_default(),
        replies.map_or(&[], |replies| &replies.reports),
        silent,
    )
}

/// Prints the facts that the figures of a queue hide.
fn print_obstacles(queue: &str, workers: &QueueWorkers, activity: &QueueActivity) {
    let behind =
        activity.is_behind().then(|| format!("`{queue}` is behind: {}", activity.sum.describe_wait()));
    let stall = workers.stall.as_ref().map(|stall| format!("`{queue}` stands still in a worker: {stall}"));
    let blocked = workers.describe_blocked(true, now_ms()).map(|text| format!("`{queue}`: {text}"));
    let rate = workers.is_at_rate.then(|| format!("`{queue}` is at its rate limit"));
    for text in
        [describe_silent([(queue, workers.silent)]), behind, stall, blocked, rate].into_iter().flatten()
    {
        message!("{}", sanitize_line(&text));
    }
}

/// Returns the statistics of a queue that only the outbox knows.
fn unknown_row(queue: &str) -> Value {
    let mut row = Value::from_iter(COLUMNS.map(|column| (column, Value::Null)));
    (row["queue"], row["silent_workers"]) = (queue.into(), Value::Null);
    row
}

/// Adds the [`OUTBOX_COLUMNS`] to the statistics of a queue, as the sums over all scopes.
fn add_outbox_counts(row: &mut Value, survey: Option<&OutboxSurvey>) {
    let backlog = survey.map(|survey| OutboxBacklog::of(survey, row["queue"].as_str().unwrap_or_default()));
    let counts = backlog.map(|rows| [rows.waiting, rows.late, rows.delayed, rows.set_aside, rows.held]);
    for (index, column) in OUTBOX_COLUMNS.into_iter().enumerate() {
        row[column] = counts.map(|counts| counts[index]).into();
    }
}

/// Formats the known numbers of each queue as Prometheus gauges.
fn format_prometheus(rows: &[Value]) -> String {
    let mut text = String::new();
    for column in COLUMNS[1..].iter().chain(&OUTBOX_COLUMNS) {
        let known: Vec<_> = rows.iter().filter(|row| row[*column].is_number()).collect();
        if !known.is_empty() {
            let _ = writeln!(text, "# TYPE queuey_queue_{column} gauge");
        }
        for row in known {
            let queue = row["queue"].as_str().unwrap_or_default().replace('\\', r"\\").replace('"', "\\\"");
            // Only the name in a malformed outbox row can have control characters.
            let queue = queue.replace(char::is_control, " ");
            let _ = writeln!(text, "queuey_queue_{column}{{queue=\"{queue}\"}} {}", row[*column]);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_values_produce_no_gauge() {
        let rows =
            [json!({ "queue": "a\"b", "ready": 3, "held": null }), json!({ "queue": "c", "ready": 0 })];
        let text = "# TYPE queuey_queue_ready gauge\nqueuey_queue_ready{queue=\"a\\\"b\"} 3\nqueuey_queue_ready{queue=\"c\"} 0\n";
        assert_eq!(format_prometheus(&rows), text);
    }
}
