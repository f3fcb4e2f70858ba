//! Where a worker hears of what all are told.

use std::time::Duration;

use tokio::time::timeout;
use tracing::warn;

use crate::{
    backend::Backend,
    error::{Error, format_error_chain},
};

/// How long the broker may take to make the log before the worker goes on.
const CONTROL_LOG_TIMEOUT: Duration = Duration::from_secs(10);

/// How a worker hears of what all are told.
#[derive(Debug)]
pub(crate) struct ControlLog {
    /// Which worker it is.
    pub(crate) worker_id: String,
    /// The control log; `None` where there can't be one, and markers tell which queues are paused.
    pub(crate) name: Option<String>,
}

impl ControlLog {
    pub(crate) fn new(name: Option<String>) -> Self {
        ControlLog { worker_id: format!("{:08x}", fastrand::u32(..)), name }
    }

    /// Makes the control log of a set, where there can be one. Of one that is only away for now, as each is for a moment after the
    /// broker's crash, the worker hears once it is back.
    pub(crate) async fn prepare(backend: &dyn Backend, log: String) -> Self {
        match timeout(CONTROL_LOG_TIMEOUT, backend.prepare_control(&log)).await {
            Err(_)
            | Ok(Ok(()) | Err(Error::Unavailable { .. } | Error::NotConnected | Error::Blocked { .. })) => {
                ControlLog::new(Some(log))
            }
            Ok(Err(error)) => {
                let error = format_error_chain(&error);
                warn!(
                    log,
                    error,
                    "there can be no control log: this worker looks for markers, and tells nobody of a rate limit"
                );
                ControlLog::new(None)
            }
        }
    }
}
