//! Reports shards that have jobs and stand still to health, the log and the observers.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;
use tracing::warn;

use super::{
    delivery::ShardJob,
    lanes::Lanes,
    shard::{Reason, Shard},
};
use crate::{
    backend::spill::Spill,
    control::JobReport,
    control::{Problem, ProblemKind},
    observe::{Observation, StallReason},
    worker::{
        settings::ConsumedQueue,
        state::{queue::QueueState, waits::Wait},
        subscription::{Outage, Outages, Topic},
    },
};

/// Time from which health reports a wait of single shards.
const MIN_WAIT: Duration = Duration::from_secs(5);

/// Reason why jobs of a shard wait although slots may be free. The gravest variant is the last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Obstacle {
    /// The prefetch is full, and several keys run. That is a stall only if no job of the queue starts.
    BusyKeys,
    /// The prefetch is full, and one key runs, or the shard has started no job for a while.
    BusyKey,
    Handover,
    OtherShards,
    /// The prefetch is full, and no key runs.
    WaitingKeys,
}

impl Obstacle {
    /// Returns the obstacle of a shard, if any. `has_backlog` is true if jobs wait for a slot or a rate anyway.
    pub(super) fn of(
        shard: &Shard,
        lanes: &Lanes<ShardJob>,
        has_backlog: bool,
        now: Instant,
    ) -> Option<Self> {
        let is_resizing =
            shard.handover.is_some_and(|handover| matches!(handover.reason, Reason::Resize(..)));
        match shard.active.len() {
            active if shard.unsettled == active => None,
            _ if shard.is_changing() && !is_resizing => Some(Obstacle::Handover),
            _ if !shard.is_full() => None,
            // A job that has just arrived is about to run.
            0 if lanes.ready().any(|job| Arc::ptr_eq(&job.shard, &shard.state)) => None,
            0 => Some(Obstacle::WaitingKeys),
            _ if has_backlog => None,
            1 => Some(Obstacle::BusyKey),
            _ if shard.active.back().is_some_and(|at| now - *at >= MIN_WAIT) => Some(Obstacle::BusyKey),
            _ => Some(Obstacle::BusyKeys),
        }
    }

    fn reason(self) -> StallReason {
        match self {
            Obstacle::Handover => StallReason::Handover,
            Obstacle::OtherShards => StallReason::OtherShards,
            _ => StallReason::Shard,
        }
    }
}

/// The reported obstacle of one sequencer.
pub(super) struct Report<'a> {
    queue: &'a ConsumedQueue,
    state: &'a QueueState,
    /// The obstacle with its beginning, and the guard that counts if no job of the queue starts.
    current: Option<CurrentObstacle>,
    /// Guard that health reports in any case.
    lasting: Option<Wait>,
    /// Guard that names the key whose jobs fill a shard.
    key: Option<Outage>,
}

struct CurrentObstacle {
    obstacle: Obstacle,
    since: Instant,
    wait: Wait,
}

impl CurrentObstacle {
    /// Returns the reason to report, or `None` if the obstacle is harmless or too recent.
    fn lasting_reason(&self) -> Option<StallReason> {
        let is_lasting = match self.obstacle {
            Obstacle::BusyKeys => false,
            Obstacle::WaitingKeys => true,
            _ => self.since.elapsed() >= MIN_WAIT,
        };
        is_lasting.then_some(self.wait.reason)
    }
}

impl<'a> Report<'a> {
    pub(super) fn new(queue: &'a ConsumedQueue, state: &'a QueueState) -> Self {
        Report { queue, state, current: None, lasting: None, key: None }
    }

    /// Reports and logs the key with the most followers, while they block their shard or exceed the memory budget.
    pub(super) fn name_key(
        &mut self,
        outages: &Arc<Outages>,
        lanes: &Lanes<ShardJob>,
        full: &[&Shard],
        spill: &Spill,
    ) {
        let in_file =
            || spill.has_file().then(|| "those above the memory budget are in a temporary file".into());
        let excess = spill.failure().or_else(in_file);
        let is_blocked = self.lasting.as_ref().is_some_and(|wait| wait.reason == StallReason::Shard);
        if !is_blocked && excess.is_none() {
            self.key = None;
            return;
        }
        let lines = lanes.followers().filter_map(|(key, followers)| {
            let shard = &followers.front()?.job.shard;
            let counts = excess.is_some() || full.iter().any(|it| Arc::ptr_eq(&it.state, shard));
            counts.then_some((followers.len(), key, &shard.name))
        });
        let Some((jobs, key, shard)) = lines.max() else {
            self.key = None;
            return;
        };
        if self.key.is_none() {
            tracing::warn!(%shard, key = ?JobReport::shorten(key), jobs, "an order key has many waiting jobs");
        }
        let facts = format!("an order key has {jobs} waiting jobs in `{shard}`");
        let mut problem = Problem::new(ProblemKind::BusyKey, facts);
        if let Some(excess) = excess {
            problem = problem.map_facts(|text| format!("{text}; {excess}"));
        }
        match &self.key {
            Some(outage) => outage.describe(problem),
            None => self.key = Some(outages.begin(Topic::Stall, (self.queue.name, ""), problem)),
        }
    }

    pub(super) fn update(&mut self, obstacle: Option<Obstacle>) {
        if self.current.as_ref().map(|current| current.obstacle) != obstacle {
            self.current = obstacle.map(|obstacle| CurrentObstacle {
                obstacle,
                since: Instant::now(),
                wait: self.state.waits.begin(obstacle.reason()),
            });
        }
        let lasting = self.current.as_ref().and_then(CurrentObstacle::lasting_reason);
        let before = self.lasting.as_ref().map(|wait| wait.reason);
        let queue = self.queue.name;
        if before == lasting {
            return;
        }
        self.key = None;
        self.lasting = lasting.map(|reason| self.state.partial_waits.begin(reason));
        if [before, lasting].contains(&Some(StallReason::Shard)) {
            let is_blocked = lasting == Some(StallReason::Shard);
            self.queue.notify(&Observation::ShardBlocked { queue, is_blocked });
        }
        // Short retries fill a prefetch often, and the stall of the whole queue has its own warning.
        if obstacle != Some(Obstacle::WaitingKeys)
            && let Some(reason) = lasting
        {
            let (reason, detail) = reason.label_and_detail();
            warn!(queue, reason, "a shard stands still: {detail}");
        }
    }
}

impl Drop for Report<'_> {
    fn drop(&mut self) {
        self.update(None);
    }
}
