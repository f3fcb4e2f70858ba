//! The statistics and the observer of each worker agree with the history.

use super::{Report, Rule, timeline::Timeline};
use crate::history::{Counts, Event};

pub(super) fn check(timeline: &Timeline<'_>, report: Report<'_>) {
    for (at, event) in timeline.events {
        let Event::Left { worker: id, counts } = *event else { continue };
        let Counts {
            started,
            succeeded,
            observed_deliveries,
            observed_settlements,
            observed_starts,
            observed_successes,
        } = counts;
        let is_start = |(_, event): &&(u64, Event)| match *event {
            Event::Started { worker, .. } | Event::Scheduled { worker, .. } | Event::Beside { worker } => {
                worker == id && timeline.scenario.outbox.is_none()
            }
            // `Once` keeps some jobs from their handlers.
            Event::Decided { worker } => worker == id,
            _ => false,
        };
        let handled = timeline.events.iter().filter(is_start).count() as u64;
        for (what, one, other) in [
            ("starts in the statistics and in the handlers", started, handled),
            ("starts in the statistics and in the observer", started, observed_starts),
            ("successes in the statistics and in the observer", succeeded, observed_successes),
            ("deliveries and settlements in the observer", observed_deliveries, observed_settlements),
        ] {
            if one != other {
                report(Rule::Totals, *at, &[], format!("worker {id} has {one} and {other} {what}"));
            }
        }
    }
}
