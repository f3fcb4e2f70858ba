//! The state of a shard: counters and due times of its unacknowledged jobs.
//!
//! The broker can't change a message, so the worker saves these values separately. The next consumer of the
//! shard loads them, and therefore neither repeats an attempt nor runs a retry early.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tracing::warn;
use uuid::Uuid;

use crate::{Envelope, backend::ShardTransport, error::format_error_chain};

/// Job id, enqueue time and number of replays. A replay or a second enqueue may reuse the job id.
pub(super) type MessageId = (Uuid, u64, u32);

pub(super) fn message_id(envelope: &Envelope) -> MessageId {
    (envelope.job_id, envelope.enqueued_at_ms, envelope.replays)
}

/// Values that override the envelope of one job. Later versions may add fields.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct JobState {
    id: MessageId,
    attempt: u32,
    deferrals: u32,
    redeliveries: u32,
    unhandled_since_ms: Option<u64>,
    /// End of the job's last delay, in milliseconds since the Unix epoch. `None` if it had no delay.
    pub(super) not_before_ms: Option<u64>,
    /// The broker's delivery count after an orderly handover. A higher count means a crash.
    pub(super) handover_count: u32,
}

impl JobState {
    pub(super) fn of(envelope: &Envelope, not_before_ms: Option<u64>, handover_count: u32) -> Self {
        let Envelope { attempt, deferrals, redeliveries, unhandled_since_ms, .. } = *envelope;
        let id = message_id(envelope);
        JobState { id, attempt, deferrals, redeliveries, unhandled_since_ms, not_before_ms, handover_count }
    }

    /// Returns `envelope` with the saved counters.
    pub(super) fn applied_to(&self, mut envelope: Envelope) -> Envelope {
        envelope.attempt = self.attempt;
        envelope.deferrals = self.deferrals;
        envelope.redeliveries = self.redeliveries;
        envelope.unhandled_since_ms = self.unhandled_since_ms;
        envelope
    }
}

/// The state of one shard during one subscription. The prefetch bounds its size.
pub(super) struct ShardState {
    pub(super) index: usize,
    name: String,
    transport: Arc<dyn ShardTransport>,
    jobs: Mutex<Jobs>,
    /// Lock that orders the saves. One save covers all callers that waited for the lock.
    save_lock: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct Jobs {
    /// Loaded states of jobs that have yet to arrive, or that have finished since the last save.
    loaded: HashMap<MessageId, JobState>,
    received: HashMap<MessageId, JobState>,
    is_dirty: bool,
}

impl ShardState {
    pub(super) fn new(index: usize, name: String, transport: Arc<dyn ShardTransport>) -> Self {
        ShardState { index, name, transport, jobs: Mutex::default(), save_lock: Default::default() }
    }

    /// Forgets all jobs, after the shard was handed over.
    pub(super) fn clear(&self) {
        *self.jobs.lock() = Jobs::default();
    }

    /// Adopts the state that the previous consumer saved. Ignores an invalid state.
    pub(super) fn load(&self, saved: &[u8]) {
        let jobs: Vec<JobState> = serde_json::from_slice(saved).unwrap_or_default();
        self.jobs.lock().loaded = jobs.into_iter().map(|job| (job.id, job)).collect();
    }

    /// Returns the loaded state of a job that has arrived, if any.
    pub(super) fn receive(&self, id: MessageId, is_redelivered: bool) -> Option<JobState> {
        let mut jobs = self.jobs.lock();
        if !is_redelivered {
            // Redeliveries come first, so the remaining jobs have finished.
            jobs.loaded.clear();
        }
        let job = jobs.loaded.remove(&id)?;
        jobs.received.insert(id, job);
        Some(job)
    }

    pub(super) fn set(&self, job: JobState) {
        let mut jobs = self.jobs.lock();
        jobs.received.insert(job.id, job);
        jobs.is_dirty = true;
    }

    /// Forgets a finished job. This needs no save, because the broker won't deliver the job again.
    pub(super) fn remove(&self, id: MessageId) {
        self.jobs.lock().received.remove(&id);
    }

    /// Saves all changes. A failure is only logged, so that jobs keep running during a broker alarm.
    pub(super) async fn save(&self) {
        let _guard = self.save_lock.lock().await;
        let Some(state) = self.take_changes() else { return };
        if let Err(error) = self.transport.save_shard_state(&self.name, state).await {
            warn!(
                queue = self.name,
                error = format_error_chain(&error),
                "cannot save the state of the shard; after a handover, its retries may repeat or run early"
            );
        }
    }

    /// Serializes the whole state. Returns `None` if it is unchanged since the last call.
    fn take_changes(&self) -> Option<Vec<u8>> {
        let mut jobs = self.jobs.lock();
        std::mem::take(&mut jobs.is_dirty).then_some(())?;
        serde_json::to_vec(&Vec::from_iter(jobs.loaded.values().chain(jobs.received.values()))).ok()
    }
}
