//! The jobs that can wait for a signal.

use serde::{Serialize, de::DeserializeOwned};

use super::{
    Job,
    payload::{describe_dropped, read_dropping},
};

/// A job whose handler can wait for a signal. Usually implemented with `#[job(signal = Type)]`, which also sets
/// [`Job::JOB_SIGNAL`].
#[diagnostic::on_unimplemented(
    message = "the job `{Self}` takes no signal",
    label = "expected a job with a signal",
    note = "name the type of its signal with `#[job(signal = ...)]`"
)]
pub trait Signalled: Job {
    /// The value that the sender passes to the handler, as JSON.
    type Signal: Serialize + DeserializeOwned + Send + Sync + 'static;
}

/// The handler argument that has the signals of job `J`.
#[diagnostic::on_unimplemented(
    message = "a handler of `{J}` can't take `{Self}`",
    label = "expected `Signals<{J}>`"
)]
pub trait SignalsOf<J> {}

/// The reason why a worker can't read a signal whole.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnreadSignal {
    /// True if the value fits the type, which would only drop a field.
    pub parses: bool,
    /// The field or the error.
    pub reason: String,
}

/// Deserializes the signal under `name`.
///
/// # Errors
///
/// Fails if the value doesn't fit the type, or has a field that the type lacks and the job doesn't ignore.
pub fn read_signal<J: Signalled>(name: &str, json: &str) -> Result<J::Signal, UnreadSignal> {
    // Unlike a payload, `null` must not pass for an object whose fields are all missing.
    let read = serde_json::from_str::<J::Signal>(json).and_then(|_| read_dropping(json, J::IGNORED_FIELDS));
    match read {
        Ok((signal, None)) => Ok(signal),
        Ok((_, Some(field))) => Err(UnreadSignal {
            parses: true,
            reason: format!("the signal `{name}` of {}", describe_dropped(J::NAME, &field)),
        }),
        Err(error) => Err(UnreadSignal {
            parses: false,
            reason: format!(
                "the signal `{name}` of job `{}` doesn't fit its type in this worker: {error}",
                J::NAME
            ),
        }),
    }
}

/// Fails to compile if a handler takes the signals of another job.
pub const fn assert_own_signals<J, S: SignalsOf<J>>(_: &J, _: &S) {}
