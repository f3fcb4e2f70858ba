//! `queuey stats`.

use std::{collections::BTreeSet, fmt::Write, io, time::Duration};

use clap::Args;
use queuey_core::{Backend, Error, backend::now_ms, outbox::OutboxSurvey};
use queuey_ops::{
    OutboxBacklog, describe_silent,
    survey::{Log, LogChoice, Request, Session, Sources, Survey, SurveyedQueue},
};
use queuey_rabbitmq::RabbitMqBackend;
use serde_json::{Value, json};

use crate::{
    Context, Exit, Failure, Result,
    database::Database,
    fleet::{ControlLogArg, operator_name},
    output::sanitize_line,
    signal::shutdown_signal,
    time::parse_duration,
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
const OUTBOX_COLUMNS: [&str; 6] =
    ["outbox_waiting", "outbox_late", "outbox_delayed", "outbox_set_aside", "outbox_held", "outbox_asleep"];

/// The columns with `--types`.
const TYPE_COLUMNS: [&str; 9] =
    ["queue", "type", "running", "runs", "failed_percent", "run_ms", "wait_ms", "slot_percent", "last_error"];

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

/// The statistics of one queue. An unavailable value is printed as unknown, never as zero.
struct Row {
    name: String,
    /// `None` for a queue that only the outbox knows.
    queue: Option<SurveyedQueue>,
    /// `true` if the workers were asked on a control log that the queue may use.
    has_replies: bool,
    outbox: Option<OutboxBacklog>,
}

pub(crate) async fn run(args: &StatsArgs, context: &Context) -> Result<Exit> {
    let database = context.optional_database()?;
    let columns = match database {
        _ if args.types => TYPE_COLUMNS.to_vec(),
        Some(_) => [&COLUMNS[..], &OUTBOX_COLUMNS].concat(),
        None => COLUMNS.to_vec(),
    };
    let backend = context.connect().await?;
    let session = Session::of_command(&operator_name());
    let request = Request {
        queue: args.queue.as_deref(),
        logs: args.control.log.as_deref().map_or(LogChoice::OfQueues, LogChoice::Named),
        has_rates: !args.types,
        ..Request::default()
    };
    // Created outside the loop, so that no signal is missed between iterations.
    let signal = shutdown_signal();
    tokio::pin!(signal);
    loop {
        let outbox = survey_outbox(database).await;
        let queues = read(&backend, &session, request.clone(), outbox.as_ref(), context).await?;
        let rows: Vec<Value> = match args.types {
            true => queues.iter().flat_map(Row::types_to_json).collect(),
            false => queues.iter().map(|row| row.to_json(database.is_some())).collect(),
        };
        if args.prometheus {
            io::Write::write_all(&mut io::stdout(), format_prometheus(&rows).as_bytes())?;
        } else {
            rows.iter().try_for_each(|row| context.output.row(&columns, row))?;
            context.output.finish_table(&columns)?;
        }
        let Some(pause) = args.watch else {
            if context.output.stdout_is_terminal && rows.iter().any(|row| row["held"].as_u64() > Some(0)) {
                message!("held counts the delayed jobs, also cancelled ones until they are due");
            }
            return Ok(Exit::Done);
        };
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
    let backend = context.connect().await?;
    let request = Request { queue, logs: LogChoice::Skipped, has_rates: true, ..Request::default() };
    let rows = read(&backend, &Session::of_command(&operator_name()), request, None, context).await?;
    context.output.list(&COLUMNS, rows.iter().map(|row| row.to_json(false)))?;
    Ok(Exit::PartlyDone)
}

/// Returns the counts of the outbox, or `None` if the database is not given or fails.
async fn survey_outbox(database: Option<&Database>) -> Option<OutboxSurvey> {
    let warn = |failure: &Failure| message!("the outbox rows are unknown: {}", failure.why);
    database?.survey().await.inspect_err(warn).ok()
}

/// Surveys the queues, and prints the facts that their figures hide.
async fn read(
    backend: &RabbitMqBackend,
    session: &Session,
    mut request: Request<'_>,
    outbox: Option<&OutboxSurvey>,
    context: &Context,
) -> Result<Vec<Row>> {
    let in_outbox =
        BTreeSet::from_iter(outbox.iter().flat_map(|it| &it.queues).map(|rows| rows.queue.clone()));
    if request.queue.is_none() {
        request.further.extend(in_outbox.iter().cloned());
    }
    let api = context.management()?;
    let sources = Sources { backend, management: Some(&api), known: &context.known_queues, session };
    let mut survey = sources.survey(sources.list().await, &request).await;
    explain_gaps(&survey)?;
    if let Some(outbox) = outbox {
        survey.add_outbox(outbox);
    }
    let mut rows = Vec::new();
    for (name, queue) in survey.queues {
        if queue.own.is_none() {
            survey.uncounted.insert(name.clone(), Error::NoQueue(name));
            continue;
        }
        let is_known = context.known_queues.iter().any(|known| known.name == name);
        if survey.listed.is_err() && !is_known {
            explain_empty(&name, &queue);
        }
        let has_replies = !survey.logs.read.is_empty() && queue.log != Log::Unread;
        if has_replies {
            print_obstacles(&name, &queue);
        }
        rows.push(Row { name, has_replies, outbox: queue.outbox, queue: Some(queue) });
    }
    for (name, error) in survey.uncounted {
        match error {
            Error::NoQueue(_) if in_outbox.contains(&name) => {}
            // The rows may belong to another application.
            Error::AccessRefused { .. } if request.further.contains(&name) => {}
            // A known queue may not be declared on this broker yet.
            Error::NoQueue(_) if request.queue.is_none() => continue,
            Error::Unavailable { .. } if request.queue.is_none() => message!("queuey: {error}"),
            error => return Err(error.into()),
        }
        let outbox = outbox.map(|outbox| OutboxBacklog::of(outbox, &name));
        rows.push(Row { name, queue: None, has_replies: false, outbox });
    }
    rows.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(rows)
}

/// Says which columns are unknown. Fails if the survey has found no queue.
fn explain_gaps(survey: &Survey) -> Result<()> {
    for why in BTreeSet::from_iter(survey.logs.unread.values()) {
        message!("running, workers and paused are unknown: {why}");
    }
    match (&survey.listed, survey.queues.is_empty() && survey.uncounted.is_empty()) {
        (Err(error), true) => {
            let why = format!("cannot list the queues: {error}; name a queue, or give `--spec`");
            return Err(Failure::new(Exit::NoAccess, why));
        }
        (Ok(_), true) => {
            let why = "found no queue with a dead-letter queue: name a queue, or give `--spec`";
            return Err(Failure::new(Exit::Usage, why));
        }
        (Err(error), false) => message!("jobs in flight, delayed jobs and rates are unknown: {error}"),
        (Ok(_), false) => {}
    }
    Ok(())
}

fn explain_empty(name: &str, queue: &SurveyedQueue) {
    if queue.shards.is_empty() && queue.total.ready == Some(0) && queue.total.consumers == Some(0) {
        message!(
            "if `{name}` has shards that only an earlier version has declared, their jobs are missing; give `--spec`"
        );
    }
}

fn print_obstacles(name: &str, queue: &SurveyedQueue) {
    let SurveyedQueue { workers, activity, .. } = queue;
    let behind = queue.is_behind().then(|| format!("`{name}` is behind: {}", activity.sum.describe_wait()));
    let stall = workers.stall.as_ref().map(|stall| format!("`{name}` stands still in a worker: {stall}"));
    let blocked = workers.describe_blocked(true, now_ms()).map(|text| format!("`{name}`: {text}"));
    let rate = workers.is_at_rate.then(|| format!("`{name}` is at its rate limit"));
    for text in
        [describe_silent([(name, workers.silent)]), behind, stall, blocked, rate].into_iter().flatten()
    {
        message!("{}", sanitize_line(&text));
    }
}

impl Row {
    fn to_json(&self, has_database: bool) -> Value {
        let unknown = SurveyedQueue::default();
        let queue = self.queue.as_ref().unwrap_or(&unknown);
        let has_workers = self.has_replies && queue.worker_count().is_some();
        let mut object = json!({
            "queue": self.name,
            "ready": queue.total.ready,
            "in_hand": queue.total.in_flight,
            "running": has_workers.then_some(queue.workers.running),
            "held": queue.total.delayed,
            "dead": queue.dead,
            "consumers": queue.own.as_ref().and_then(|own| own.consumers),
            "workers": has_workers.then_some(queue.workers.answered),
            "silent_workers": self.has_replies.then_some(queue.workers.silent),
            "paused": has_workers.then_some(queue.workers.paused),
            "latency_ms": queue.workers.latency_ms,
            "in_per_s": queue.total.rates.incoming,
            "out_per_s": queue.total.rates.outgoing,
        });
        if has_database {
            let counts = self
                .outbox
                .map(|rows| [rows.waiting, rows.late, rows.delayed, rows.set_aside, rows.held, rows.asleep]);
            for (index, column) in OUTBOX_COLUMNS.into_iter().enumerate() {
                object[column] = counts.map(|counts| counts[index]).into();
            }
        }
        object
    }

    /// Returns one object for each job type, and says which figures are missing.
    fn types_to_json(&self) -> Vec<Value> {
        let unknown = SurveyedQueue::default();
        let SurveyedQueue { activity, workers, .. } = self.queue.as_ref().unwrap_or(&unknown);
        let name = &self.name;
        if let Some(gap) = activity.describe_gap(name, workers.silent) {
            message!("{}", sanitize_line(&gap));
        } else if activity.sum.types.is_empty() {
            message!("`{}` has run no job in the last five minutes", sanitize_line(name));
        }
        let to_json = |figures| {
            let mut object = json!(figures);
            object["queue"] = json!(name);
            object["missing_workers"] = workers.silent.into();
            object
        };
        activity.types().into_iter().map(to_json).collect()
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
