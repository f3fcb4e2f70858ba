//! Finds and joins control logs, the streams that carry control messages to workers.

use std::{collections::BTreeSet, sync::Arc};

use clap::Args;
use queuey_core::{
    Backend,
    control::{WorkerReport, control_names},
};
use queuey_ops::{
    Fleet,
    survey::{REQUEST_TIMEOUT, listed_logs},
};
use queuey_rabbitmq::RabbitMqBackend;

pub(crate) use crate::audit::operator_name;
use crate::{Context, Exit, Failure, Result};

/// The `--log` option, which selects workers by their control log.
#[derive(Debug, Args)]
pub(crate) struct ControlLogArg {
    /// The workers' control log, such as myapp.control. Default: derived from the queue name
    #[arg(long, value_name = "LOG")]
    pub(crate) log: Option<String>,
}

/// Waits for the answers of workers. Workers cannot answer while the broker blocks publishers.
///
/// # Errors
///
/// [`Exit::NoAccess`] on a timeout or if the broker blocks publishers, otherwise the error of `request`.
pub(crate) async fn await_replies<T, E: Into<Failure>>(
    backend: &RabbitMqBackend,
    request: impl Future<Output = Result<T, E>>,
) -> Result<T> {
    let blocked = async || {
        let reason = backend.health().await.blocked?;
        let why = format!("workers can't answer while the broker blocks publishers ({reason})");
        Some(Failure::new(Exit::NoAccess, why))
    };
    if let Some(failure) = blocked().await {
        return Err(failure);
    }
    let failure = match tokio::time::timeout(REQUEST_TIMEOUT, request).await {
        Ok(Ok(answer)) => return Ok(answer),
        Ok(Err(error)) => error.into(),
        Err(_) => Failure::new(Exit::NoAccess, "the workers did not answer in time"),
    };
    Err(blocked().await.unwrap_or(failure))
}

/// Joins the control log given by `--log`, or by default the control log of `queue`.
pub(crate) async fn join_for_queue(
    backend: &Arc<RabbitMqBackend>,
    queue: &str,
    control: &ControlLogArg,
) -> Result<Fleet> {
    Ok(Fleet::join(backend, &log_for_queue(backend, queue, control).await?, &operator_name()).await?)
}

/// Returns the control log given by `--log`, or by default the control log of `queue`.
pub(crate) async fn log_for_queue(
    backend: &Arc<RabbitMqBackend>,
    queue: &str,
    control: &ControlLogArg,
) -> Result<String> {
    let log = match &control.log {
        Some(log) => Some(log.clone()),
        None => Fleet::log_of(&**backend, queue).await?,
    };
    let why = "it has no control log: its workers need `WorkerBuilder::control(true)`, and must have been started once; \
               workers with `pause_by_markers()` follow only `queue pause` and `queue resume` with `--marker`";
    log.ok_or_else(|| Failure::new(Exit::Failed, format!("{queue}: {why}")))
}

/// Returns `true` if the workers of `queue` may use `log`. A renamed queue shows that only in the reports of the log's `workers`.
pub(crate) fn may_use_log(queue: &str, log: &str, workers: &[WorkerReport]) -> bool {
    workers.iter().any(|worker| worker.queues.contains_key(queue))
        || control_names(queue).iter().any(|own| own == log)
}

/// Joins control logs and returns the name and [`Fleet`] of each. Uses `--log` if given, otherwise the log of
/// `queue`, otherwise the logs of [`Context::known_queues`]. If that list is empty, uses all logs that the
/// management API lists. The name is empty if `queue` is given.
pub(crate) async fn join_all(
    context: &Context,
    backend: &Arc<RabbitMqBackend>,
    queue: Option<&str>,
    control: &ControlLogArg,
) -> Result<Vec<(String, Fleet)>> {
    if let Some(queue) = queue {
        return Ok(vec![(String::new(), join_for_queue(backend, queue, control).await?)]);
    }
    let mut fleets = Vec::new();
    for log in find_logs(context, backend, control).await? {
        let fleet = Fleet::join(backend, &log, &operator_name()).await?;
        fleets.push((log, fleet));
    }
    Ok(fleets)
}

/// Returns the control logs that [`join_all`] uses without a queue. Fails if there is none.
pub(crate) async fn find_logs(
    context: &Context,
    backend: &Arc<RabbitMqBackend>,
    control: &ControlLogArg,
) -> Result<BTreeSet<String>> {
    let mut logs: BTreeSet<String> = control.log.iter().cloned().collect();
    if logs.is_empty() {
        for queue in &context.known_queues {
            logs.extend(Fleet::log_of(&**backend, &queue.name).await?);
        }
    }
    if logs.is_empty() && context.known_queues.is_empty() {
        logs = list_control_logs(context).await?;
    }
    if logs.is_empty() {
        let why = "no control log found: start the workers with `WorkerBuilder::control(true)`";
        return Err(Failure::new(Exit::Failed, why));
    }
    Ok(logs)
}

/// Lists the control logs over the management API.
async fn list_control_logs(context: &Context) -> Result<BTreeSet<String>> {
    let hint = "; name the control log: `--log myapp.control`, or give `--spec` or `--mgmt-url`";
    Ok(listed_logs(&context.list_queues(hint).await?))
}

/// Collects the status reports of all workers. Each [`Fleet`] is a group of workers that share a control log.
pub(crate) async fn worker_reports(fleets: &mut [(String, Fleet)]) -> Result<Vec<WorkerReport>> {
    let mut reports = Vec::new();
    for (_, fleet) in fleets {
        reports.extend(fleet.workers().await?);
    }
    Ok(reports)
}
