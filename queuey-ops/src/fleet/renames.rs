//! Follows the record that the workers of a renamed queue keep.

use queuey_core::{__private::FormerNames, Error, Result, control::control_names, operate::Operate};
use queuey_syntax::auxiliary::Auxiliary;

/// Returns the possible names of a queue's control log, the most likely first. Unlike [`control_names`], it includes the log
/// that the queue has kept from before a rename.
///
/// # Errors
///
/// A connection error, or the error of a record that can't be read.
pub async fn possible_logs(backend: &(impl Operate + ?Sized), queue: &str) -> Result<Vec<String>> {
    let recorded = read_record(backend, queue).await?.log;
    Ok(recorded.into_iter().chain(control_names(queue)).collect())
}

/// Returns the queue under whose name the schedules of `queue` are recorded. That is its former name while `drains` is set.
///
/// # Errors
///
/// Those of [`possible_logs`].
pub async fn schedule_owner(backend: &(impl Operate + ?Sized), queue: &str) -> Result<String> {
    let record = read_record(backend, queue).await?;
    Ok(record.owner_in_use(Auxiliary::Schedules).unwrap_or(queue).to_owned())
}

/// Reads the record of a queue. It is empty if the stream is missing, or if the user may not ask for that.
pub(crate) async fn read_record(backend: &(impl Operate + ?Sized), queue: &str) -> Result<FormerNames> {
    let streams = backend.cancel_streams();
    match backend.level(&FormerNames::stream(queue)).await {
        Ok(_) => FormerNames::read(&*streams, queue).await,
        Err(Error::NoQueue(_) | Error::AccessRefused { .. } | Error::InvalidQueue { .. }) => {
            Ok(FormerNames::default())
        }
        Err(error) => Err(error),
    }
}
