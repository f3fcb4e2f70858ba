//! Forged records, with which each feature shows that its rules can fail.

use super::{OPEN, SideJob, SideRun, View};
use crate::{
    checker::Rule,
    features::Feature,
    history::{Ending, Event, History},
    program::Queue,
    scenario::{Release, Scenario},
};

/// Returns a job on the left queue that is due at ten seconds.
pub(crate) fn job(role: &'static str, key: usize) -> SideJob {
    SideJob::new(role, Queue::Left, key, 10_000)
}

impl SideJob {
    /// Adds a run of 100 ms in worker 0 that succeeds.
    pub(crate) fn ran(self, start: u64) -> Self {
        self.ran_as(start, |_| {})
    }

    /// Adds a run like [`ran`](Self::ran), after a change.
    pub(crate) fn ran_as(mut self, start: u64, change: impl FnOnce(&mut SideRun)) -> Self {
        let (end, ending, age_ms) = (start + 100, Ending::Succeeded, start.saturating_sub(self.due));
        let mut run = SideRun {
            worker: 0,
            queue: self.queue,
            start,
            end,
            ending,
            attempt: 1,
            replays: 0,
            redeliveries: 0,
            age_ms,
        };
        change(&mut run);
        self.runs.push(run);
        self.settled(run.end, if run.ending == Ending::Succeeded { "succeeded" } else { "retried" })
    }

    pub(crate) fn settled(mut self, at: u64, outcome: &'static str) -> Self {
        self.outcomes.push((at, 0, outcome));
        self
    }

    pub(crate) fn noted(mut self, name: &'static str, value: u64) -> Self {
        self.notes.push((name, value));
        self
    }

    pub(crate) fn excused(self) -> Self {
        SideJob { is_promised: false, ..self }
    }
}

/// Returns the rules that jobs break beside two healthy workers: 0 of the first release, and 1 of the second.
pub(crate) fn broken(feature: &dyn Feature, jobs: &[SideJob]) -> Vec<&'static str> {
    let join = |worker: usize| {
        let release = Release { generation: worker as u8, ..Release::default() };
        (0, Event::Joined { worker, release, round_trip: 0 })
    };
    let history = History { events: vec![join(0), join(1), (OPEN, Event::Calm)], ..History::default() };
    let scenario = Scenario::generate(0);
    let view = View::new(&scenario, &history, jobs);
    feature.check(&view);
    let name = |rule| if let Rule::Feature(name) = rule { name } else { unreachable!() };
    view.into_violations().into_iter().map(|found| name(found.rule)).collect()
}
