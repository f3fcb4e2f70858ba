//! One run of a tracked job: its lease, its progress and its cursor.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use parking_lot::Mutex;
use queuey_core::{status::Fraction, store::sql_millis as millis};
use tokio::{
    sync::oneshot::{self, error::TryRecvError},
    time::Instant,
};

use super::writer::Writer;
use crate::{
    db::batcher::{Entry, Lease, Reply},
    status::{
        changes::Request,
        identity::Identity,
        job_row::{Change, Reporter, RunKey},
    },
};

/// One run of a job. It keeps its lease until it is dropped or has reported its outcome.
pub(super) struct Run {
    pub(super) writer: Arc<Writer>,
    pub(super) job: Arc<Identity>,
    pub(super) key: RunKey,
    /// True if the job has succeeded before, and runs again only to continue its chain.
    pub(super) is_repeat: bool,
    pub(super) state: Mutex<RunState>,
    pub(super) has_ended: AtomicBool,
}

/// The values of a run that its handler changes.
#[derive(Default)]
pub(super) struct RunState {
    pub(super) cursor: Option<String>,
    pub(super) certainty: Certainty,
    /// See [`JobRow::successor`](crate::status::job_row::JobRow::successor).
    pub(super) successor: String,
    pub(super) progress: Option<Fraction>,
    /// `None` unless the last save of a cursor has failed.
    pub(super) failed_save: Option<FailedSave>,
    /// Time and progress of the last renewal.
    renewed: Option<(Instant, Option<Fraction>)>,
    /// The reply to that renewal.
    reply: Option<oneshot::Receiver<Reply<Request>>>,
}

/// The knowledge whether the cursor in memory is the stored one. The tracker doesn't see a handler's commits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Certainty {
    #[default]
    Committed,
    /// The cursor was written in a transaction of the handler.
    Written,
    /// The handler has read that cursor, so its next step depends on the commit.
    Followed,
    /// The handler has followed a cursor that was rolled back.
    Misled,
}

/// Reason for which a cursor was not saved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FailedSave {
    Superseded,
    /// The save waited too long, in an outage or for the handler's own transaction.
    TimedOut,
    Outage,
}

impl Run {
    pub(super) fn new(writer: Arc<Writer>, job: Arc<Identity>, key: RunKey, is_repeat: bool) -> Self {
        let state = Mutex::new(RunState { renewed: Some((Instant::now(), None)), ..RunState::default() });
        Run { writer, job, key, is_repeat, state, has_ended: AtomicBool::new(is_repeat) }
    }

    pub(super) fn reporter(&self) -> Reporter {
        Reporter { run: self.key.1, progress: self.state.lock().progress }
    }

    /// Returns `true`, and records a renewal, if the lease is due for one or the progress has changed.
    fn take_renewal(&self) -> bool {
        let mut state = self.state.lock();
        let is_due = state.renewed.is_none_or(|(at, progress)| {
            let age = at.elapsed();
            age >= self.writer.lease / 3 || progress != state.progress
        });
        if is_due {
            state.renewed = Some((Instant::now(), state.progress));
        }
        is_due
    }

    fn renew(&self, lease: i64) -> Request {
        Request::of_row(self.key.0, Change::Renew { by: self.reporter(), lease })
    }
}

impl Lease<Request> for Run {
    fn renewal(self: Arc<Self>) -> Option<Entry<Request>> {
        // The renewal of a locked row would otherwise hold up its lane at each tick.
        let is_pending = self
            .state
            .lock()
            .reply
            .as_mut()
            .is_some_and(|it| matches!(it.try_recv(), Err(TryRecvError::Empty)));
        if is_pending || self.has_ended.load(Relaxed) || !self.take_renewal() {
            return None;
        }
        let (sender, reply) = oneshot::channel();
        self.state.lock().reply = Some(reply);
        Some((self.renew(millis(self.writer.lease)), Some(sender)))
    }
}

impl Drop for Run {
    /// Ends the lease of a run that was aborted or has lost its delivery.
    fn drop(&mut self) {
        if !self.has_ended.load(Relaxed) {
            self.writer.batches.send(self.renew(0));
        }
    }
}
