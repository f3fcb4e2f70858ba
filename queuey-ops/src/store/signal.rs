//! The signal that an operator sends to a job.

use queuey_core::{
    BoxError,
    outbox::OutboxTables,
    raw_json::tokens,
    status::{SignalReceipt, WaitOutcome, WaitStatus},
};
use serde_json::value::RawValue;
use uuid::Uuid;

use super::outbox::{describe_database_error, ensure_outbox_exists};

/// Maximum size of a value. The tables have the same limit, but their error would look like a failure of the database.
const MAX_VALUE_BYTES: usize = 64 * 1024;

/// Maximum length of the name of a wait, likewise.
const MAX_NAME_BYTES: usize = 200;

/// A checked signal for a known job. No tool knows the signal's type, so only the handler can check that.
#[derive(Debug)]
pub struct Signal {
    /// Id of the job.
    pub id: Uuid,
    /// Name of its type.
    pub job_type: String,
    /// Name of the wait.
    pub name: String,
    /// The value as compact JSON.
    pub json: String,
    /// All waits of the job at the time of the check.
    pub waits: Vec<WaitStatus>,
}

/// The failure of a signal.
#[derive(Debug, thiserror::Error)]
pub enum SignalError {
    /// The name or the value breaks a rule, which the text states.
    #[error("{0}")]
    Invalid(String),
    /// The tables have no status with this id.
    #[error("the job {0} has no status; check its id, the database and the scope")]
    UnknownJob(Uuid),
    /// The signal has no name, and no wait takes a signal.
    #[error(
        "the job has no open wait, because it has none yet or its waits have ended; a later wait needs its name"
    )]
    NoOpenWait,
    /// The signal has no name, and several waits take a signal.
    #[error("the job has several open waits, so the signal needs a name")]
    SeveralOpenWaits,
    /// The database has failed. A signal that was being sent may still have counted.
    #[error("{}", describe_database_error(.0))]
    Database(#[from] BoxError),
}

impl Signal {
    /// Checks a signal, and changes nothing. Without a `name`, it is for the job's only [open](takes_signal) wait.
    ///
    /// # Errors
    ///
    /// Each [`SignalError`].
    pub async fn prepare(
        tables: &dyn OutboxTables,
        id: Uuid,
        name: Option<&str>,
        json: &str,
    ) -> Result<Self, SignalError> {
        let json = compact_value(json)?;
        let Some(job) = tables.job_status(id).await? else {
            ensure_outbox_exists(tables).await?;
            return Err(SignalError::UnknownJob(id));
        };
        let waits = tables.waits(id).await?;
        Ok(Signal { id, job_type: job.job_type, name: choose_name(name, &waits)?, json, waits })
    }

    /// Returns the wait with the signal's name. `None` if the job has neither waited nor got a signal under that name.
    pub fn wait(&self) -> Option<&WaitStatus> {
        self.waits.iter().find(|wait| wait.name == self.name)
    }

    /// Sends the signal in a transaction of its own.
    ///
    /// # Errors
    ///
    /// [`SignalError::UnknownJob`] and [`SignalError::Database`].
    pub async fn send(&self, tables: &dyn OutboxTables) -> Result<SignalReceipt, SignalError> {
        tables.signal(self.id, &self.name, &self.json).await?.ok_or(SignalError::UnknownJob(self.id))
    }
}

/// Returns `true` if a wait has no outcome yet, or a value that the handler couldn't read.
pub fn takes_signal(wait: &WaitStatus) -> bool {
    matches!(wait.outcome, WaitOutcome::Open | WaitOutcome::Unreadable)
}

/// Says whether a signal has counted, and why. The sentence contains no text from the job.
pub fn describe_receipt(receipt: SignalReceipt) -> String {
    let verdict = if receipt.has_counted() { "the signal has counted" } else { "the signal did not count" };
    let reason = match receipt {
        SignalReceipt::Woken => ", and the job continues",
        SignalReceipt::Kept => ": no wait has its name yet, so it is kept for a later one",
        SignalReceipt::Replaced => ": it replaces the unreadable value from the job's next run on",
        SignalReceipt::AlreadySignalled => ", because an earlier signal stands",
        SignalReceipt::TimedOut => ", because the deadline has passed",
        SignalReceipt::Ended => ", because the job has ended",
        SignalReceipt::Dead => ", because the job is a dead letter",
        SignalReceipt::Unknown => ", because the job has no status",
        _ => "",
    };
    format!("{verdict}{reason}")
}

fn compact_value(json: &str) -> Result<String, SignalError> {
    let value: &RawValue = serde_json::from_str(json).map_err(|error| {
        SignalError::Invalid(format!("the value is not valid JSON, in which a text needs quotes: {error}"))
    })?;
    let compact: String = tokens(value.get()).collect();
    if compact.len() > MAX_VALUE_BYTES {
        let size = compact.len();
        return Err(SignalError::Invalid(format!(
            "the value has {size} bytes, and {MAX_VALUE_BYTES} is the maximum"
        )));
    }
    Ok(compact)
}

fn choose_name(name: Option<&str>, waits: &[WaitStatus]) -> Result<String, SignalError> {
    let mut open = waits.iter().filter(|wait| takes_signal(wait));
    match (name, open.next(), open.next()) {
        (Some(name), ..) if (1..=MAX_NAME_BYTES).contains(&name.len()) => Ok(name.to_owned()),
        (Some(_), ..) => {
            Err(SignalError::Invalid(format!("the name of a wait has 1 to {MAX_NAME_BYTES} bytes")))
        }
        (None, Some(only), None) => Ok(only.name.clone()),
        (None, Some(_), Some(_)) => Err(SignalError::SeveralOpenWaits),
        (None, None, _) => Err(SignalError::NoOpenWait),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_name_is_that_of_the_only_wait_that_takes_a_signal() {
        let outcomes = [
            WaitOutcome::Signal,
            WaitOutcome::Deadline,
            WaitOutcome::Ended,
            WaitOutcome::Unreadable,
            WaitOutcome::Open,
        ];
        let waits = outcomes.map(|outcome| WaitStatus {
            name: outcome.as_str().to_owned(),
            outcome,
            ..WaitStatus::default()
        });
        assert!(matches!(choose_name(None, &waits[..3]), Err(SignalError::NoOpenWait)));
        assert_eq!(choose_name(None, &waits[..4]).unwrap(), "unreadable");
        assert!(matches!(choose_name(None, &waits), Err(SignalError::SeveralOpenWaits)));
        assert_eq!(choose_name(Some("later"), &waits).unwrap(), "later");
    }

    #[test]
    fn a_value_loses_its_white_space_and_keeps_every_digit() {
        let value = compact_value(" {\"a b\": 123456789012345678901.0 }\n").unwrap();
        assert_eq!(value, r#"{"a b":123456789012345678901.0}"#);
    }
}
