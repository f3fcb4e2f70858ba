//! Computed parts of error messages.

use std::{error::Error, time::Duration};

use super::{
    details::{Origin, Place},
    sources::format_error_chain,
};
use crate::duration::{format_exact, format_short};

/// Formats each queue argument with its wanted and found value. The inputs are comma-separated lists. If
/// their lengths differ because a value contains a comma, the lists are printed whole.
pub(super) fn describe_differences(arguments: &str, found: &str, wanted: &str) -> String {
    let [arguments, found, wanted] =
        [arguments, found, wanted].map(|list| list.split(", ").collect::<Vec<_>>());
    if arguments.len() == 1 || found.len() != arguments.len() || wanted.len() != arguments.len() {
        let [arguments, found, wanted] = [arguments, found, wanted].map(|list| list.join(", "));
        return format!("another `{arguments}`: wanted {wanted}, found {found}");
    }
    let each = arguments.iter().zip(wanted).zip(found);
    let each =
        each.map(|((argument, wanted), found)| format!("`{argument}` (wanted {wanted}, found {found})"));
    format!("other arguments: {}", each.collect::<Vec<_>>().join(", "))
}

/// Formats `duration` in the short form, or exactly if the short form equals that of `other`.
pub(super) fn format_distinct_from(duration: Duration, other: Duration) -> String {
    if format_short(duration) == format_short(other) {
        format_exact(duration)
    } else {
        format_short(duration)
    }
}

pub(super) fn missing_state_hint(state: &str, similar: &[(&str, Place)]) -> String {
    let remedy = if state.starts_with("queuey_sqlx::store::Store<") {
        "build the worker with `store.worker()`, which also adds the store's layers"
    } else {
        "give the worker one with `.state(...)`"
    };
    let given = similar.iter().map(|(state, place)| {
        format!(
            "; the `{state}` given at {place} is another type: give it as the type that the handler takes"
        )
    });
    given.fold(remedy.to_owned(), |text, hint| text + &hint)
}

pub(super) fn missing_handler_hint(undiscovered: Option<&Origin>) -> String {
    match undiscovered {
        Some(function) => format!("call `.discover_handlers()`, and it will find {function}"),
        None => "add one with `.handler(...)`, or write one with `#[handler]`; if another worker runs the job, leave its queue out of `.queues(...)`".to_owned(),
    }
}

/// Formats each error with its sources as one line of a list.
pub(super) fn bullet_list(errors: &[impl Error + 'static]) -> String {
    errors.iter().map(|error| format!("\n- {}", format_error_chain(error))).collect()
}

/// Counts the errors among `results`, and quotes the first.
pub(super) fn describe_failures<T, E: std::error::Error + 'static>(results: &[Result<T, E>]) -> String {
    let mut errors = results.iter().filter_map(|result| result.as_ref().err());
    let count = errors.clone().count();
    let first = errors.next().map(|error| super::format_error_chain(error)).unwrap_or_default();
    format!("{count} of {} failed, the first with: {first}", results.len())
}
