//! The jobs that wait for a signal, and the signals of operators.

use axum::http::StatusCode;
use queuey_core::{
    outbox::{RowFilter, RowState},
    status::{SignalReceipt, WaitOutcome, WaitStatus},
};
use queuey_ops::{Signal, SignalError, describe_receipt, takes_signal};
use serde::Serialize;
use serde_json::value::RawValue;
use uuid::Uuid;

use super::{MAX_LISTED, Outbox, Row, in_time, to_row};
use crate::{
    failure::{Failure, Result},
    format::epoch_ms,
    hidden::Hidden,
    params::Params,
    shown::ShownState,
};

/// A wait of a job, without its hidden parts.
#[derive(Debug, Serialize)]
pub(crate) struct Wait {
    pub(crate) name: String,
    pub(crate) outcome: WaitOutcome,
    /// The JSON text of the signal, if one has counted.
    pub(crate) value: Option<String>,
    /// `None` until the job has waited.
    pub(crate) deadline_ms: Option<u64>,
    /// The parameters of a signal, without the job's id. `None` if the wait has an outcome that stands.
    #[serde(skip)]
    pub(crate) params: Option<Params>,
}

/// The row of a job that waits for a signal.
#[derive(Debug, Serialize)]
pub(crate) struct SleepingRow {
    #[serde(flatten)]
    pub(crate) row: Row,
    pub(crate) awaited_signal: Option<String>,
    pub(crate) deadline_ms: Option<u64>,
}

impl Outbox {
    /// Sends the parameter `value` to the job `id`, and returns the receipt if the signal has counted. The parameter `name`
    /// selects the wait. A page that hides names passes the mask `wait` instead.
    pub(crate) async fn signal(&self, form: &str) -> Result<SignalReceipt> {
        let (id, mut name, mask, value, shown): (Uuid, Option<String>, Option<String>, String, _) =
            Params::read(form, |params| {
                Ok((
                    params.require("id")?,
                    params.take("name")?,
                    params.take("wait")?,
                    params.require("value")?,
                    ShownState::take(params)?,
                ))
            })?;
        if let Some(mask) = mask {
            name = Some(self.unmask_wait(id, &mask).await?);
        }
        let signal = step(Signal::prepare(&*self.tables, id, name.as_deref(), &value)).await?;
        // After any other change, the receipt says why the signal can't count.
        if let Some(wait) = signal.wait().filter(|wait| takes_signal(wait)) {
            shown.ensure(&shown_state(wait, &self.hidden), || match wait.outcome {
                WaitOutcome::Unreadable => {
                    "another signal has arrived, which the handler can't read".to_owned()
                }
                _ => "the job has begun this wait again".to_owned(),
            })?;
        }
        let receipt = step(signal.send(&*self.tables)).await?;
        self.survey.clear().await;
        receipt
            .has_counted()
            .then_some(receipt)
            .ok_or_else(|| Failure::new(StatusCode::CONFLICT, describe_receipt(receipt)))
    }

    /// Lists the oldest rows that wait for a signal.
    pub(super) async fn sleeping_rows(&self) -> Result<Vec<SleepingRow>> {
        let mut filter = RowFilter::default();
        filter.state = Some(RowState::Asleep);
        filter.limit = Some(MAX_LISTED);
        let rows = in_time(self.tables.rows(&filter)).await?.into_iter().map(|row| SleepingRow {
            awaited_signal: row
                .envelope
                .as_ref()
                .and_then(|job| Some(self.hidden.text(&job.signal_wait()?.name))),
            deadline_ms: row.due.map(epoch_ms),
            row: to_row(row),
        });
        Ok(rows.collect())
    }

    async fn unmask_wait(&self, id: Uuid, mask: &str) -> Result<String> {
        let waits = in_time(self.tables.waits(id)).await?;
        let name = waits.into_iter().map(|wait| wait.name).find(|name| self.hidden.mask(name) == mask);
        name.ok_or_else(|| Failure::not_found("this wait is unknown; reload the page"))
    }
}

impl Wait {
    pub(crate) fn of(wait: &WaitStatus, hidden: &Hidden) -> Self {
        let params = match hidden.is_empty() {
            true => Params::default()
                .with("name", &wait.name)
                .with("value", wait.value.as_deref().unwrap_or_default()),
            false => Params::default().with("wait", &hidden.mask(&wait.name)),
        };
        Wait {
            name: hidden.text(&wait.name),
            outcome: wait.outcome,
            value: shown_value(wait, hidden),
            deadline_ms: wait.deadline_ms,
            params: takes_signal(wait).then(|| params.showing(&shown_state(wait, hidden))),
        }
    }
}

impl From<SignalError> for Failure {
    fn from(error: SignalError) -> Self {
        let status = match error {
            SignalError::Invalid(_) | SignalError::SeveralOpenWaits => StatusCode::BAD_REQUEST,
            SignalError::UnknownJob(_) | SignalError::NoOpenWait => StatusCode::NOT_FOUND,
            SignalError::Database(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        Failure::new(status, error.to_string())
    }
}

/// Runs one step of a signal within the time limit of the database.
async fn step<T: Send>(work: impl Future<Output = Result<T, SignalError>> + Send) -> Result<T> {
    Ok(in_time(Box::pin(async { Ok(work.await) })).await??)
}

/// Returns the state that the dialog shows. Its digest must not let a reader guess a hidden value.
fn shown_state(wait: &WaitStatus, hidden: &Hidden) -> (WaitOutcome, Option<String>, Option<u64>) {
    (wait.outcome, shown_value(wait, hidden), wait.deadline_ms)
}

/// A value loses the same fields as a payload. One that doesn't fit its type may have a hidden value under another name.
fn shown_value(wait: &WaitStatus, hidden: &Hidden) -> Option<String> {
    let json = wait.value.as_deref()?;
    match serde_json::from_str::<&RawValue>(json) {
        Ok(value) if wait.outcome != WaitOutcome::Unreadable => Some(hidden.payload(value).into_owned()),
        _ => Some(hidden.text(json)),
    }
}
