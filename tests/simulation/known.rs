//! The known faults of the product. A violation that matches one of them is counted, and fails no test.
//!
//! Remove an entry with its fault. Keep each condition as narrow as possible, because it also hides new faults.

use crate::{
    checker::{Rule, Violation},
    history::{Event, History},
    scenario::{Fault, Scenario, Shape},
};

/// Returns the description of the known fault that explains a violation, if any.
pub(crate) fn known_fault(
    scenario: &Scenario,
    history: &History,
    violation: &Violation,
) -> Option<&'static str> {
    let Violation { rule, at, ref jobs, ref text } = *violation;
    let happened = |selects: &dyn Fn(&Event) -> bool| {
        history.events.iter().any(|(ms, event)| *ms <= at && selects(event))
    };
    let first = scenario.release;
    let has_new_shards = scenario.releases().any(|release| release.shards != first.shards);
    let has_new_prefetch = happened(
        &|event| matches!(event, Event::Joined { release, .. } if release.prefetch != first.prefetch),
    );
    let has_stale_worker = happened(&|event| {
        matches!(event, Event::Fault { fault: Fault::HalfOpen { .. } | Fault::Freeze { .. }, .. })
    });
    let is_delayed = jobs.iter().any(|job| matches!(history.jobs[*job].shape, Shape::Delayed { .. }));
    let has_slow_link = happened(&|event| matches!(event, Event::Joined { round_trip: 300.., .. }));
    let queue = &scenario.queue;
    if rule == Rule::Recovery
        && jobs.is_empty()
        && queue.shares_rate
        && queue.schedule_ms.is_some()
        && has_slow_link
    {
        return Some("a slow link lowers a shared rate below the load of a schedule");
    }
    if !scenario.is_ordered() {
        return None;
    }
    Some(match rule {
        Rule::Redeliveries => "orderly handovers of shards count as crashes",
        Rule::Ending if text.ends_with("delivered") => "orderly handovers of shards count as crashes",
        Rule::Ending if text.ends_with("no handler") => {
            "a job of an unknown type stays with the owner of its shard"
        }
        Rule::Order | Rule::Recovery | Rule::SilentStall if has_new_shards => {
            "a new number of shards strands or reorders jobs"
        }
        Rule::Order if is_delayed => "delayed jobs join their keys late and out of order",
        Rule::Order if has_new_prefetch => "workers with different prefetches reorder a shard",
        Rule::Order if has_stale_worker => "a worker that has lost its shard keeps starting jobs",
        Rule::Duplicate | Rule::Early if has_stale_worker => {
            "a worker that has lost its shard overwrites the shard's state"
        }
        Rule::SilentStall => "a long job stops other keys, and health names no reason",
        _ => return None,
    })
}
