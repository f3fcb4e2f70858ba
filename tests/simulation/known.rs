//! The known faults of the product. A violation that matches one of them is counted, and fails no test.
//!
//! Remove an entry with its fault. Keep each condition as narrow as possible, because it also hides new faults.

use crate::{
    checker::{Rule, Violation},
    history::{Event, History},
    scenario::Scenario,
};

/// Returns the description of the known fault that explains a violation, if any.
pub(crate) fn known_fault(
    scenario: &Scenario,
    history: &History,
    violation: &Violation,
) -> Option<&'static str> {
    let Violation { rule, at, ref jobs, .. } = *violation;
    let is_slow_link =
        |(ms, event): &(u64, Event)| *ms <= at && matches!(event, Event::Joined { round_trip: 300.., .. });
    let queue = &scenario.queue;
    let has_shared_schedule = queue.shares_rate && queue.schedule_ms.is_some();
    (rule == Rule::Recovery
        && jobs.is_empty()
        && has_shared_schedule
        && history.events.iter().any(is_slow_link))
    .then_some("a slow link lowers a shared rate below the load of a schedule")
}
