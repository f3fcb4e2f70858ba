//! Decides which queues each task of a relay serves, and when. Pure: the time is an argument.
//!
//! The *main* task serves all queues together. A queue that is slow or fails passes to a *side* task for such
//! queues, so that it delays no healthy queue. Its rows keep their due times, and so their order.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

/// First pause of a lane whose earlier rows another relay has.
const MIN_BEHIND_PAUSE: Duration = Duration::from_millis(4);

/// Number of doublings from the first pause of a failing lane to its longest.
const DOUBLINGS: u32 = 4;

const MAX_PAUSE: Duration = Duration::from_secs(86_400);

/// The kind of lanes that one task of a running relay serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pace {
    Main,
    Slow,
    Failing,
}

/// The caller of a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Task {
    /// A single call, which serves all lanes that have no pause.
    Once,
    /// A relay that stops. It serves the same lanes as a single call, within the time of a running relay's batch.
    Last,
    Main,
    /// A side task, with the lane that it serves.
    Side(String),
}

/// The result of a batch for one lane, from best to worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Flow {
    #[default]
    Free,
    /// Another relay has the lane's earliest rows.
    Behind,
    /// The time of the batch has run out, or single rows have failed.
    Slow,
    Failed,
}

/// The result of a batch for its lanes.
#[derive(Default)]
pub(super) struct Flows {
    /// The flow of each lane with rows, and `true` if one of its jobs was confirmed.
    pub(super) lanes: BTreeMap<String, (Flow, bool)>,
    /// The lanes that the batch has left out.
    pub(super) closed: Vec<String>,
    /// True if further rows may be due.
    pub(super) has_more: bool,
}

/// The lanes that have a pause or belong to a side task.
#[derive(Default)]
pub(super) struct Lanes(BTreeMap<String, Lane>);

#[derive(Clone, Copy)]
struct Lane {
    pace: Pace,
    paused_until: Instant,
    /// Number of batches in a row without a confirmed job.
    streak: u32,
}

impl Lanes {
    /// Returns the lanes that `task` must leave out.
    pub(super) fn closed_to(&self, task: &Task, now: Instant) -> Vec<String> {
        let is_closed = |lane: &Lane| match task {
            Task::Once | Task::Last => lane.paused_until > now,
            Task::Main => lane.paused_until > now || lane.pace != Pace::Main,
            Task::Side(_) => false,
        };
        self.0.iter().filter(|(_, lane)| is_closed(lane)).map(|(name, _)| name.clone()).collect()
    }

    pub(super) fn pace(&self, lane: &str) -> Pace {
        self.0.get(lane).map_or(Pace::Main, |lane| lane.pace)
    }

    /// Returns the lane of a task whose pause ends first, and that time.
    pub(super) fn next(&self, pace: Pace) -> Option<(String, Instant)> {
        let lanes = self.0.iter().filter(|(_, lane)| lane.pace == pace);
        lanes.min_by_key(|(_, lane)| lane.paused_until).map(|(name, lane)| (name.clone(), lane.paused_until))
    }

    /// Applies a batch of `task`. A lane that the batch has found empty starts afresh.
    pub(super) fn update(&mut self, task: &Task, flows: &Flows, retry_pause: Duration, now: Instant) {
        let before = Vec::from_iter(flows.lanes.keys().map(|name| self.0.get(name).copied()));
        self.0.retain(|name, _| match task {
            Task::Side(own) => name != own,
            _ => flows.closed.contains(name),
        });
        for ((name, &(flow, has_advanced)), before) in flows.lanes.iter().zip(before) {
            let pace = before.map_or(Pace::Main, |lane| lane.pace);
            let streak = match before {
                Some(lane) if !has_advanced => (lane.streak + 1).min(2 * DOUBLINGS),
                _ => 0,
            };
            let (pace, pause) = match flow {
                Flow::Free if pace == Pace::Main || !flows.has_more => continue,
                Flow::Free | Flow::Slow => (Pace::Slow, Duration::ZERO),
                Flow::Behind if pace == Pace::Failing && has_advanced => (Pace::Slow, MIN_BEHIND_PAUSE),
                Flow::Behind => (pace, MIN_BEHIND_PAUSE * (1 << streak)),
                Flow::Failed => (Pace::Failing, retry_pause / (1 << DOUBLINGS.saturating_sub(streak))),
            };
            self.0.insert(name.clone(), Lane { pace, paused_until: now + pause.min(MAX_PAUSE), streak });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Applies a full batch in which the lane `q` has this flow, or an empty batch.
    fn apply(lanes: &mut Lanes, task: &Task, flow: Option<(Flow, bool)>, now: Instant) {
        let own = flow.map(|flow| ("q".to_owned(), flow)).into_iter().collect();
        let flows = Flows { lanes: own, closed: lanes.closed_to(task, now), has_more: flow.is_some() };
        lanes.update(task, &flows, SECOND * 16, now);
    }

    #[test]
    fn a_failing_lane_stays_aside_with_growing_pauses_until_its_backlog_is_gone() {
        let lanes = &mut Lanes::default();
        let now = Instant::now();
        let side = Task::Side("q".to_owned());
        apply(lanes, &Task::Main, Some((Flow::Failed, false)), now);
        for seconds in [1, 2, 4, 8, 16, 16] {
            assert_eq!(lanes.next(Pace::Failing), Some(("q".to_owned(), now + SECOND * seconds)));
            apply(lanes, &side, Some((Flow::Failed, false)), now);
        }
        apply(lanes, &side, Some((Flow::Behind, false)), now);
        assert_eq!(lanes.pace("q"), Pace::Failing);
        apply(lanes, &side, Some((Flow::Free, true)), now);
        apply(lanes, &Task::Main, None, now);
        assert!(lanes.pace("q") == Pace::Slow && lanes.closed_to(&Task::Once, now).is_empty());
        apply(lanes, &side, None, now);
        assert!(lanes.closed_to(&Task::Main, now).is_empty());
    }

    #[test]
    fn a_lane_behind_another_relay_pauses_in_the_main_task() {
        let lanes = &mut Lanes::default();
        let now = Instant::now();
        apply(lanes, &Task::Main, Some((Flow::Behind, false)), now);
        apply(lanes, &Task::Main, None, now);
        assert_eq!((lanes.closed_to(&Task::Main, now).len(), lanes.pace("q")), (1, Pace::Main));
        apply(lanes, &Task::Main, None, now + SECOND);
        assert_eq!(lanes.next(Pace::Main), None);
    }
}
