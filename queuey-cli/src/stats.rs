//! `queuey stats`.

use std::{collections::BTreeSet, fmt::Write, io, sync::Arc, time::Duration};

use clap::Args;
use queuey_core::{Backend, Error, control::WorkerReport, operate::Operate};
use queuey_ops::{Fleet, Management, QueueSeen, Rates, held_for};
use queuey_rabbitmq::RabbitMqBackend;
use serde_json::{Value, json};

use crate::{
    context::Access,
    exit::{Exit, Failure},
    fleet::{self, Of},
    output::Output,
    signal::asked_to_end,
    time::length,
};

const HEADS: [&str; 12] = [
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

#[derive(Debug, Args)]
pub(crate) struct Stats {
    /// The queue; all there are without it
    #[arg(value_name = "QUEUE")]
    queue: Option<String>,
    /// Again and again, with such a pause
    #[arg(long, value_name = "TIME", value_parser = length)]
    watch: Option<Duration>,
    /// As the text that Prometheus reads
    #[arg(long, conflicts_with = "json")]
    prometheus: bool,
    #[command(flatten)]
    of: Of,
}

/// Sources of the numbers. A number that no source has is left out, and never shown as zero.
struct Sources<'a> {
    access: &'a Access,
    output: &'a Output,
    backend: Arc<RabbitMqBackend>,
    fleets: Vec<(String, Fleet)>,
}

pub(crate) async fn run(wish: &Stats, access: &Access, output: &Output) -> Result<Exit, Failure> {
    let backend = Arc::new(access.connect().await?);
    let joining = async {
        match &wish.queue {
            Some(queue) => Ok(vec![(String::new(), fleet::of_queue(&backend, queue, &wish.of).await?)]),
            None => fleet::all(access, &backend, &wish.of).await,
        }
    };
    let fleets = match fleet::answered(&backend, joining).await {
        Ok(fleets) => fleets,
        // Only workers with a control log can answer.
        Err(Failure { exit: Exit::NoAccess, why }) => {
            output.say(&format!("running, workers and paused are unknown: {why}"));
            Vec::new()
        }
        Err(_) => Vec::new(),
    };
    let mut sources = Sources { access, output, backend, fleets };
    // Heard from the beginning, for a signal may come at any moment.
    let ended = asked_to_end();
    tokio::pin!(ended);
    loop {
        let rows = sources.rows(wish.queue.as_deref()).await?;
        if wish.prometheus {
            io::Write::write_all(&mut io::stdout(), prometheus(&rows).as_bytes())?;
        } else {
            rows.iter().try_for_each(|row| output.row(&HEADS, row))?;
            output.end(&HEADS)?;
        }
        let Some(pause) = wish.watch else { return Ok(Exit::Done) };
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = &mut ended => return Ok(Exit::Interrupted),
        }
    }
}

/// Shows the broker's figures instead of an answer of workers, if the broker blocks the publishes of `backend`.
///
/// # Errors
///
/// `failure` if the broker accepts publishes, or the reason why the figures are missing.
pub(crate) async fn show_if_blocked(
    backend: &RabbitMqBackend,
    failure: Failure,
    queue: Option<&str>,
    access: &Access,
    output: &Output,
) -> Result<Exit, Failure> {
    let Some(reason) = backend.health().await.blocked else { return Err(failure) };
    output.say(&format!(
        "workers can't answer while the broker blocks publishers ({reason}); showing its figures"
    ));
    // The broker has stopped reading from the connection that published the request.
    let backend = Arc::new(access.connect().await?);
    let rows = Sources { access, output, backend, fleets: Vec::new() }.rows(queue).await?;
    output.list(&HEADS, rows)?;
    Ok(Exit::Partly)
}

impl Sources<'_> {
    async fn rows(&mut self, queue: Option<&str>) -> Result<Vec<Value>, Failure> {
        let workers = self.workers().await;
        let api = self.access.management()?;
        let (seen, unseen) = match api.queues().await {
            Ok(seen) => (Some(seen), None),
            Err(error) => (None, Some(error)),
        };
        let mut names: BTreeSet<String> = queue.map(str::to_owned).into_iter().collect();
        if names.is_empty() {
            names.extend(self.access.known.iter().map(|queue| queue.name.clone()));
            names.extend(workers.iter().flatten().flat_map(|worker| worker.queues.keys().cloned()));
            names.extend(seen.iter().flatten().filter_map(|seen| self.work_queue(&seen.name)));
        }
        match (unseen, names.is_empty()) {
            (Some(error), true) => {
                let why = format!("which queue? {error}; name a queue, or give `--spec`");
                return Err(Failure::new(Exit::NoAccess, why));
            }
            (None, true) => {
                let why = "which queue? No queue here has dead letters: name one, or give `--spec`";
                return Err(Failure::new(Exit::Usage, why));
            }
            (Some(error), false) => {
                self.output.say(&format!("in hand, held and the rates are unknown: {error}"));
            }
            (None, false) => {}
        }
        let mut rows = Vec::new();
        for name in names {
            match self.row(&name, workers.as_deref(), &api, seen.as_deref()).await {
                Ok(row) => rows.push(row),
                // It is known here, and was never declared there.
                Err(Error::NoQueue(_)) if queue.is_none() => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(rows)
    }

    /// Returns the reports of the workers, or `None` if no worker can answer.
    async fn workers(&mut self) -> Option<Vec<WorkerReport>> {
        if self.fleets.is_empty() {
            return None;
        }
        let reports = fleet::answered(&self.backend, fleet::reports(&mut self.fleets)).await;
        reports
            .inspect_err(|failure| {
                self.output.say(&format!("running, workers and paused are unknown: {}", failure.why));
            })
            .ok()
    }

    /// Returns the number of dead letters of a queue. Only the management API also counts those that a scan reads at
    /// the moment.
    async fn dead(&self, queue: &str, seen: Option<&[QueueSeen]>) -> Option<u64> {
        let dead_queue = self.backend.dead_letter_queue(queue);
        let level = self.backend.level(&dead_queue).await.ok()?;
        if level.consumers == 0 {
            return Some(level.ready);
        }
        let all = seen?.iter().find(|seen| seen.name == dead_queue)?.messages?;
        Some(all.max(level.ready))
    }

    /// The queue that has these dead letters, if they are some.
    fn work_queue(&self, name: &str) -> Option<String> {
        let dead = self.backend.dead_letter_queue("");
        name.strip_suffix(&dead).map(str::to_owned)
    }

    async fn row(
        &self,
        name: &str,
        workers: Option<&[WorkerReport]>,
        api: &Management,
        seen: Option<&[QueueSeen]>,
    ) -> Result<Value, Error> {
        let level = self.backend.level(name).await?;
        let dead = self.dead(name, seen).await;
        let seen_of_queue = seen.and_then(|all| all.iter().find(|seen| seen.name == name));
        let of_queue: Vec<_> =
            workers.iter().copied().flatten().filter_map(|worker| worker.queues.get(name)).collect();
        let rates = match seen_of_queue {
            Some(_) => api.rates(name).await.unwrap_or_default(),
            None => Rates::default(),
        };
        // Whoever consumes it without having been asked is not known.
        let is_known = workers.is_some() && (!of_queue.is_empty() || level.consumers == 0);
        let known = is_known.then_some(());
        Ok(json!({
            "queue": name,
            "ready": level.ready,
            "in_hand": seen_of_queue.and_then(|seen| seen.messages_unacknowledged),
            "running": known.map(|()| of_queue.iter().map(|queue| queue.running).sum::<u64>()),
            "held": seen.and_then(|all| held_for(all, name)),
            "dead": dead,
            "consumers": level.consumers,
            "workers": known.map(|()| of_queue.len()),
            "paused": known.map(|()| of_queue.iter().filter(|queue| queue.paused.is_some()).count()),
            "latency_ms": of_queue.iter().filter_map(|queue| queue.latency_ms).max(),
            "in_per_s": rates.incoming,
            "out_per_s": rates.outgoing,
        }))
    }
}

/// The numbers of each queue as gauges.
fn prometheus(rows: &[Value]) -> String {
    let mut text = String::new();
    for head in &HEADS[1..] {
        let known: Vec<_> = rows.iter().filter(|row| row[*head].is_number()).collect();
        if !known.is_empty() {
            let _ = writeln!(text, "# TYPE queuey_queue_{head} gauge");
        }
        for row in known {
            // The names of queues have no control characters.
            let queue = row["queue"].as_str().unwrap_or_default().replace('\\', r"\\").replace('"', "\\\"");
            let _ = writeln!(text, "queuey_queue_{head}{{queue=\"{queue}\"}} {}", row[*head]);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_known_is_no_gauge() {
        let rows =
            [json!({ "queue": "a\"b", "ready": 3, "held": null }), json!({ "queue": "c", "ready": 0 })];
        let text = "# TYPE queuey_queue_ready gauge\nqueuey_queue_ready{queue=\"a\\\"b\"} 3\nqueuey_queue_ready{queue=\"c\"} 0\n";
        assert_eq!(prometheus(&rows), text);
    }
}
