//! Creates or finds the control log and the cancel log of a worker's queue set.

use std::time::Duration;

use queuey_syntax::auxiliary::PAUSE_MARKER_SUFFIX;
use tokio::time::timeout;
use tracing::warn;

use crate::{
    Backend, Error, Result,
    cancel::cancel_stream_names,
    control::SetNames,
    error::format_error_chain,
    fleet::former_names::Entry,
    renames::{locate_log, patiently, record},
    worker::{cancel::follower::is_permanent, control::control_log::ControlLog, log_search::find_logs},
};

/// Maximum time that `build()` waits for the declare of a log, and for the check of the permissions.
const LOG_TIMEOUT: Duration = Duration::from_secs(10);

/// An offset behind all messages.
const END_OFFSET: u64 = i64::MAX as u64;

/// Prepares the logs as the builder's `control` asks. Returns `None` if the worker uses neither logs nor markers.
///
/// Fails if a log exists and the worker may not read it, because producers and operators rely on the log then.
pub(super) async fn prepare_logs(
    backend: &dyn Backend,
    set: &SetNames,
    control: Option<bool>,
    pause_by_markers: bool,
) -> Result<Option<ControlLog>> {
    let mut log = ControlLog::new(pause_by_markers);
    if control == Some(true) && !pause_by_markers {
        create_logs(backend, set, &mut log).await?;
    }
    if control != Some(false) && !log.declares_control_log {
        match patiently(|| find_logs(backend, set)).await.map_err(explain)? {
            Some(name) => log.name = name.into(),
            None => log.awaited = Some(set.clone()),
        }
    }
    if let Some(name) = log.name.get()
        && let Ok(Err(error @ Error::AccessRefused { .. })) =
            timeout(LOG_TIMEOUT, try_reading(backend, name, log.declares_cancel_log)).await
    {
        return Err(explain(error));
    }
    Ok((log.is_followed() || log.polls_markers).then_some(log))
}

/// Declares both logs, and notes in `log` which of them the broker has accepted.
async fn create_logs(backend: &dyn Backend, set: &SetNames, log: &mut ControlLog) -> Result<()> {
    let found = patiently(|| locate_log(backend, set)).await?;
    if !declare_control_log(backend, &found.name).await {
        log.polls_markers = true;
        return Ok(());
    }
    for queue in found.unrecorded {
        record_log(backend, set, queue, &found.name).await?;
    }
    log.declares_control_log = true;
    log.declares_cancel_log = declare_cancel_log(backend, &found.name).await;
    log.name = found.name.into();
    Ok(())
}

/// Declares the control log. Logs a warning and returns `false` after a permanent error.
///
/// After a timeout or a transient error the listener joins the log later. Every stream is unavailable for
/// a moment after a broker crash.
async fn declare_control_log(backend: &dyn Backend, log: &str) -> bool {
    match timeout(LOG_TIMEOUT, backend.prepare_control(log)).await {
        Err(_)
        | Ok(Ok(()) | Err(Error::Unavailable { .. } | Error::NotConnected | Error::Blocked { .. })) => true,
        Ok(Err(error)) => {
            let error = format_error_chain(&error);
            warn!(
                log,
                error,
                "cannot declare the control log; this worker polls for `{PAUSE_MARKER_SUFFIX}` marker queues, and follows the logs once they exist"
            );
            false
        }
    }
}

/// Records the control log of a queue whose name doesn't lead there first.
async fn record_log(backend: &dyn Backend, set: &SetNames, queue: &str, log: &str) -> Result<()> {
    let entry = Entry::Log(log.to_owned());
    match patiently(|| record(backend, queue, &entry)).await {
        Err(error) if set.depends_on_record(queue, log) => return Err(error),
        Err(error) => {
            let error = format_error_chain(&error);
            warn!(queue, error, "cannot record the queue's control log, so commands may need `--log {log}`");
        }
        Ok(()) => {}
    }
    Ok(())
}

/// Declares the cancel log. Returns `false` if the backend refuses to declare or deliver it permanently.
async fn declare_cancel_log(backend: &dyn Backend, control_log: &str) -> bool {
    let streams = backend.cancel_streams();
    let declaring = async {
        // The log comes last, because its existence tells producers that workers follow it.
        for stream in cancel_stream_names(control_log).iter().rev() {
            streams.declare(stream).await?;
            if let Err(error @ Error::AccessRefused { .. }) = streams.subscribe(stream, END_OFFSET).await {
                return Err(error);
            }
        }
        Ok(())
    };
    match timeout(LOG_TIMEOUT, declaring).await {
        Ok(Err(error)) if is_permanent(&error) => {
            let error = format_error_chain(&error);
            warn!(control_log, error, "cannot declare the cancel log; this worker follows it once it exists");
            false
        }
        _ => true,
    }
}

/// Subscribes to each log that exists. Skips a cancel log that `declare_cancel_log` has tried.
async fn try_reading(backend: &dyn Backend, control_log: &str, has_tried_cancel_log: bool) -> Result<()> {
    let [cancel_log, packs] = cancel_stream_names(control_log);
    if !has_tried_cancel_log && backend.has_stream(&cancel_log).await? {
        let streams = backend.cancel_streams();
        streams.subscribe(&cancel_log, END_OFFSET).await?;
        streams.subscribe(&packs, END_OFFSET).await?;
    }
    backend.join_control(control_log).await.map(drop)
}

fn explain(error: Error) -> Error {
    let Error::AccessRefused { what } = error else { return error };
    Error::AccessRefused {
        what: format!(
            "{what}; the worker follows the logs of its queue set, so let its user read them; with `control(false)`, it \
             ignores pauses and runs cancelled jobs instead"
        ),
    }
}
