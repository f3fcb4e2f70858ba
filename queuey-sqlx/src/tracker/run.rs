//! One run of a tracked job: its lease, its progress and its cursor.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use queuey_core::{status::Fraction, store::sql_millis as millis};
use tokio::{
    sync::oneshot::{self, error::TryRecvError},
    time::Instant,
};

use super::{rescue::Rescue, writer::Writer};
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
    /// The last renewal that has succeeded.
    renewed: Option<Renewal>,
    /// The renewal whose reply is awaited, if any.
    renewing: Option<(Renewal, oneshot::Receiver<Reply<Request>>)>,
}

/// Time and progress of a renewal.
type Renewal = (Instant, Option<Fraction>);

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

    fn renew(&self, lease: i64) -> Request {
        Request::of_row(self.key.0, Change::Renew { by: self.reporter(), lease })
    }
}

impl RunState {
    /// Takes the reply to the last renewal if it has arrived. Returns the age of the lease that the database has.
    fn lease_age(&mut self) -> Duration {
        match self.renewing.as_mut().map(|(_, reply)| reply.try_recv()) {
            None | Some(Err(TryRecvError::Empty)) => {}
            Some(Ok(Ok(_))) => self.renewed = self.renewing.take().map(|(renewal, _)| renewal),
            Some(_) => self.renewing = None,
        }
        self.renewed.map_or(Duration::MAX, |(at, _)| at.elapsed())
    }
}

impl Lease<Request> for Run {
    fn renewal(self: Arc<Self>) -> Option<Entry<Request>> {
        let mut state = self.state.lock();
        let is_due = state.lease_age() >= self.writer.lease / 3
            || state.renewed.is_some_and(|(_, progress)| progress != state.progress);
        // A second renewal of a locked row would hold up its lane at each tick.
        if !is_due || state.renewing.is_some() || self.has_ended.load(Relaxed) {
            return None;
        }
        let (sender, reply) = oneshot::channel();
        state.renewing = Some(((Instant::now(), state.progress), reply));
        drop(state);
        Some((self.renew(millis(self.writer.lease)), Some(sender)))
    }
}

impl Lease<Rescue> for Run {
    fn renewal(self: Arc<Self>) -> Option<Entry<Rescue>> {
        let is_late = self.state.lock().lease_age() >= self.writer.lease / 2 && !self.has_ended.load(Relaxed);
        is_late.then_some((Rescue { key: self.job.limit.as_ref().map(|it| it.id), run: self.key }, None))
    }
}

impl Drop for Run {
    /// Ends the lease of a run that was aborted or has lost its delivery.
    fn drop(&mut self) {
        if !self.has_ended.load(Relaxed) {
            self.writer.batches.send_in(self.job.lane(), self.renew(0));
        }
    }
}
