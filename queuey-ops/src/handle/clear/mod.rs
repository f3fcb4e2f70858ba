//! Removes the waiting jobs of a queue, while its workers pause.

use std::{sync::Arc, time::Duration};

use queuey_core::{
    Error, Result,
    backend::{format_error_chain, now_ms},
    operate::Operate,
};
use tokio::time::{Instant, sleep};
use tracing::{Instrument, error, info, warn};

mod request;
mod checks;
mod outage;
mod returns;
mod guard;
mod unfinished;
mod outcome;
mod round;

pub use request::{Clear, ClearReport};

use super::{error::QueueError, target::Target};
use crate::Gap;
use guard::{PauseGuard, WAIT_TIMEOUT};
use outage::Outage;
use outcome::{Halt, Round, describe_unconfirmed};
use request::Choice;
use round::Remover;

/// Shortest pause between two rounds, in which workers hand over their shards, and relays publish their rows.
const ROUND_PAUSE: Duration = Duration::from_secs(1);

/// Maximum number of rounds that remove jobs.
const MAX_ROUNDS: u32 = 20;

/// Clears a queue in a task, so that a dropped request leaves no pause behind.
pub(super) async fn run_in_task(
    backend: Arc<dyn Operate>,
    target: Arc<Target>,
    options: Clear,
) -> Result<ClearReport, QueueError> {
    let choice = Choice::new(&options, &target, now_ms());
    let clearing = async move {
        let result = if options.finishes {
            Box::pin(finish(&*backend, &target, &options, &choice)).await
        } else {
            Box::pin(run(&*backend, &target, &options, &choice)).await
        };
        log_result(target.name(), &result);
        result
    };
    match tokio::spawn(clearing.in_current_span()).await {
        Ok(result) => result,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        Err(_) => Err(Error::ShutDown.into()),
    }
}

/// Runs the unfinished clear that `asked` names by its cut-off.
async fn finish(
    backend: &dyn Operate,
    target: &Target,
    options: &Clear,
    asked: &Choice,
) -> Result<ClearReport, QueueError> {
    let record = unfinished::find(backend, target, &asked.record).await?;
    let mut target = Target { scope: record.scope.clone(), ..target.clone() };
    if !record.has_database {
        target.tables = None;
    }
    Box::pin(run(backend, &target, options, &Choice { record })).await
}

async fn run(
    backend: &dyn Operate,
    target: &Target,
    options: &Clear,
    choice: &Choice,
) -> Result<ClearReport, QueueError> {
    // 1. Refuse what is unsafe, and pause the workers.
    checks::check(backend, target, choice).await?;
    let guard = PauseGuard::begin(backend, target, choice, &options.progress).await?;

    // 2. Remove the jobs, and end the pause. After a failure, the messages of withdrawn jobs may be left, so the pause stays.
    let mut remover = Remover::new(backend, target, options, choice).await;
    let finishing = async {
        let last = remove_all(&mut remover, &guard).await?;
        let ended = if last.halt.is_some() { guard.give_up().await } else { guard.end().await };
        ended.map(|()| last)
    };
    let last = finishing.await;

    // 3. Report.
    let queue = target.name().to_owned();
    let until = choice.until();
    let removed = remover.removed;
    match last {
        Ok(Round { halt: Some(halt @ Halt::NoDatabase), .. }) if removed == 0 => {
            Err(QueueError::Refused { queue, why: halt.to_string() })
        }
        Ok(last) => Ok(ClearReport::new(until, removed, remover.until_started, last.into_gaps())),
        Err(source) => Err(QueueError::Unfinished {
            queue,
            until,
            removed,
            advice: guard.advice(choice),
            source: Box::new(source),
        }),
    }
}

/// Repeats rounds until one finds nothing to remove or to wait for, and returns that round.
async fn remove_all(remover: &mut Remover<'_>, guard: &PauseGuard<'_>) -> Result<Round> {
    let mut outage = Outage::default();
    let mut removing_rounds = 0;
    let mut has_failed = false;
    let mut removed_at = Instant::now();
    loop {
        let before = remover.removed;
        let result = run_round(remover, guard).await;
        let has_removed = remover.removed > before;
        if has_removed {
            outage = Outage::default();
            removed_at = Instant::now();
        }
        let mut round = match result {
            // Only a whole round removes the messages that a failed one has left.
            Ok(Round { halt: Some(halt), .. }) if has_failed => return Err(Error::backend(halt.to_string())),
            Ok(round) if has_failed && !round.unconfirmed.is_empty() => {
                outage.wait(Error::backend(describe_unconfirmed(&round.unconfirmed))).await?;
                continue;
            }
            Ok(round) => round,
            Err(error) if remover.is_stopped() => return Err(error),
            Err(error) => {
                has_failed = true;
                outage.wait(error).await?;
                continue;
            }
        };
        if std::mem::take(&mut has_failed) {
            removed_at = Instant::now();
        }
        outage = Outage::default();
        removing_rounds += u32::from(has_removed);
        if removing_rounds == MAX_ROUNDS {
            round.halt.get_or_insert(Halt::JobsKeepArriving);
        }
        let keeps_waiting = round.has_waiting_jobs() && removed_at.elapsed() < WAIT_TIMEOUT;
        if round.halt.is_some() || !has_removed && !keeps_waiting {
            round.gaps.extend(guard.returns.gaps());
            round.gaps.extend(remover.find_unreachable(&guard.returns.reports()).await);
            return Ok(round);
        }
        // Each round may add a delivery to the jobs that stay, so a wait has few of them.
        sleep(ROUND_PAUSE.max(removed_at.elapsed())).await;
    }
}

async fn run_round(remover: &mut Remover<'_>, guard: &PauseGuard<'_>) -> Result<Round> {
    let queue = remover.queue();
    if !guard.is_in_force().await? {
        return Ok(Round { halt: Some(Halt::WorkersRun), ..Round::default() });
    }
    let before = remover.removed;
    let mut round = remover.run_round().await?;
    // Another round follows each removal. The consumer of this one may still be counted.
    if remover.removed == before && round.has_consumers && guard.has_silent_consumer().await? {
        round.unconfirmed.push(queue.to_owned());
    }
    Ok(round)
}

/// Logs the result, because the caller may be gone.
fn log_result(queue: &str, result: &Result<ClearReport, QueueError>) {
    match result {
        Ok(report) if report.is_complete() => info!(queue, removed = report.removed, "the queue is cleared"),
        Ok(ClearReport { removed, gaps, .. }) => {
            let gaps = Vec::from_iter(gaps.iter().map(|Gap { text, .. }| &**text)).join("; ");
            warn!(queue, removed, gaps, "the queue is only partly cleared");
        }
        Err(error @ (QueueError::Unfinished { .. } | QueueError::Unconfirmed { .. })) => {
            error!(queue, error = format_error_chain(error), "the clear has failed");
        }
        Err(error) => warn!(queue, error = format_error_chain(error), "the clear has changed nothing"),
    }
}
