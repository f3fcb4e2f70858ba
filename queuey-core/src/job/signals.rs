//! The jobs that can wait for a signal.

use serde::{Serialize, de::DeserializeOwned};

use super::Job;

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

/// Fails to compile if a handler takes the signals of another job.
pub const fn assert_own_signals<J, S: SignalsOf<J>>(_: &J, _: &S) {}
