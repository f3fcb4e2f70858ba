//! The state of a consumed queue that outlives its subscriptions.

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
};

use parking_lot::Mutex;
use tokio::{
    sync::{OnceCell, watch},
    time::Instant,
};

use super::{missing_handlers::MissingHandlers, unhandled_job::UnhandledJob};
use crate::{
    Stats,
    observe::StallReason,
    worker::state::{
        activity::Activity,
        breakers::Breakers,
        key_pauses::KeyPauses,
        local_pauses::LocalPauses,
        recent::RecentJobs,
        stats::{Counters, snapshot},
        waits::Waits,
    },
};

/// Counters and flags of one queue in a worker.
#[derive(Default)]
pub(crate) struct QueueState {
    pub(crate) name: &'static str,
    pub(crate) counters: Arc<Counters>,
    /// True if the queue has a `start_within`.
    pub(crate) has_target: bool,
    /// Empty until the worker follows a control log or marker queues.
    pub(crate) recent: OnceLock<Mutex<RecentJobs>>,
    pub(crate) activity: Arc<Mutex<Activity>>,
    pub(crate) waits: Arc<Waits>,
    pub(crate) key_pauses: Arc<KeyPauses>,
    pub(crate) local_pauses: LocalPauses,
    pub(crate) breakers: Breakers,
    /// Start and reason of the queue's stall. `None` unless the health task has reported one.
    pub(crate) stall: watch::Sender<Option<(Instant, StallReason)>>,
    /// Number of jobs in the backlog. Zero unless the queue has a batch handler or is measured.
    pub(crate) backlog: AtomicU64,
    /// Number of running jobs beyond the first job of each batch.
    pub(crate) sharing_slots: AtomicU64,
    /// True while the consumers are cancelled for the isolation of a suspected poison job.
    pub(crate) is_suspended: AtomicBool,
    /// True while the worker doesn't consume the queue, for lack of a handler.
    pub(crate) is_left_alone: AtomicBool,
    /// Time at which such a queue last had a job that no worker runs. `None` once it has a consumer or no job.
    pub(crate) stranded_at: Mutex<Option<Instant>>,
    /// Lasting waits of single shards or job types. Health reports them even if other jobs start.
    pub(crate) partial_waits: Arc<Waits>,
    pub(crate) missing_handlers: Mutex<MissingHandlers>,
    pub(crate) unhandled_job: Mutex<UnhandledJob>,
    /// True once the worker knows that the queue has no shards, and never had any.
    pub(crate) never_had_shards: AtomicBool,
    /// Empty until a shutdown has asked the broker whether the queue has a backlog.
    pub(crate) has_backlog_at_stop: OnceCell<bool>,
    /// Channel with one receiver for each task of an ordered queue that a shutdown must wait for.
    pub(crate) order_tasks: watch::Sender<()>,
}

impl QueueState {
    /// Returns `true` if a target or the worker's reports need the queue's waits.
    #[inline]
    pub(crate) fn is_measured(&self) -> bool {
        self.has_target || self.recent.get().is_some()
    }

    /// Returns the reason why the queue or a shard stands still, or why jobs wait for the queue's rate.
    pub(crate) fn stall_reason(&self) -> Option<StallReason> {
        let at_rate = || self.waits.reason(u64::MAX).filter(|reason| *reason == StallReason::Rate);
        let stall = self.stall.borrow().map(|(_, reason)| reason);
        stall.or_else(|| self.partial_waits.reason(0)).or_else(at_rate)
    }
}

/// Reads the counters of all queues. `Stats::paused` stays empty.
pub(crate) fn read_counters(states: &[QueueState]) -> Stats {
    snapshot(states.iter().map(|state| (state.name, &*state.counters)))
}

/// Returns the number of slots that `running` jobs take.
pub(crate) fn busy_slots(states: &[QueueState], running: u64) -> u64 {
    running.saturating_sub(states.iter().map(|state| state.sharing_slots.load(Relaxed)).sum())
}
