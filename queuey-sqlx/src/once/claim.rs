//! A worker's claim on a running job.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use parking_lot::Mutex;
use tokio::{sync::oneshot, time::Instant};
use tracing::{Instrument, Span, warn};

use super::{
    batch::{Action, Contender, Marks, Reply, Request},
    keys::UniqueChange,
    names::Short,
    release::commit,
};
use crate::{
    counters::count_once,
    db::batcher::{Batcher, Entry, Lease, MAX_TICK, Request as _},
};

/// Guard of a claim, which may be taken. It releases the claim on drop, as after a panic in a layer or an aborted job.
pub(super) struct Claim<'a> {
    batches: &'a Arc<Batcher<Request>>,
    lease: Arc<Renewed>,
    needs_release: bool,
}

/// The part of a claim that its renewals need.
struct Renewed {
    contender: Arc<Contender>,
    job_type: &'static str,
    span: Span,
    /// Time of the last renewal. `None` once the claim is lost.
    at: Mutex<Option<Instant>>,
    /// True if that renewal has failed, and is repeated at the next tick.
    has_failed: AtomicBool,
    /// True from the first try to release the claim.
    is_ending: AtomicBool,
}

impl<'a> Claim<'a> {
    pub(super) fn new(
        batches: &'a Arc<Batcher<Request>>,
        contender: Contender,
        job_type: &'static str,
    ) -> Self {
        let (at, is_ending) = (Mutex::new(Some(Instant::now())), AtomicBool::new(false));
        let lease = Arc::new(Renewed {
            contender: Arc::new(contender),
            job_type,
            span: Span::current(),
            at,
            has_failed: AtomicBool::new(false),
            is_ending,
        });
        Claim { batches, lease, needs_release: false }
    }

    /// Changes the job's unique key, takes the claim, and reads rows. A claim that was taken is renewed from then on.
    pub(super) async fn take(
        &mut self,
        unique: Option<UniqueChange>,
        reads: Vec<Short>,
    ) -> Result<Reply, String> {
        self.batches.check_outage()?;
        let request = Request { unique, reads, ..self.lease.request(Action::Take) };
        let lane = request.lane();
        // The claim may be written although its reply is lost.
        self.needs_release = true;
        let reply = commit(self.batches, request).await?;
        // The key under another name may have been taken.
        self.needs_release = reply.has_claim || self.lease.contender.names.len() > 1;
        if reply.has_claim {
            self.batches.keep(lane, &self.lease);
        }
        Ok(reply)
    }

    /// Writes marks, changes the job's unique key, and releases the claim. Returns `false` if the key is locked, in
    /// which case only the marks are written.
    pub(super) async fn end(
        &mut self,
        marks: Option<Marks>,
        unique: Option<UniqueChange>,
    ) -> Result<bool, String> {
        self.lease.is_ending.store(true, Relaxed);
        let reply =
            commit(self.batches, Request { unique, marks, ..self.lease.request(Action::Release) }).await?;
        self.needs_release &= reply.is_locked;
        Ok(!reply.is_locked)
    }

    /// Releases the claim, and waits for the result. If the release fails, the lease expires.
    pub(super) async fn release(mut self) {
        if self.needs_release {
            let released = match self.batches.check_outage() {
                Ok(()) => self.end(None, None).await.map(drop),
                outage => outage,
            };
            self.needs_release = false;
            if let Err(error) = released {
                warn!(error, "cannot release the job's claim; its next run may wait until the lease expires");
            }
        }
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        if self.needs_release {
            self.lease.is_ending.store(true, Relaxed);
            self.batches.send(self.lease.request(Action::Release));
        }
    }
}

impl Renewed {
    fn request(&self, action: Action) -> Request {
        Request { claim: Some((action, self.contender.clone())), ..Request::default() }
    }
}

impl Lease<Request> for Renewed {
    fn renewal(self: Arc<Self>) -> Option<Entry<Request>> {
        // The next tick would come after a third of the lease.
        let interval = (self.contender.lease / 3).saturating_sub(MAX_TICK);
        *self
            .at
            .lock()
            .as_mut()
            .filter(|at| self.has_failed.swap(false, Relaxed) || at.elapsed() >= interval)? = Instant::now();
        let (sender, reply) = oneshot::channel::<Result<Reply, String>>();
        let (lease, span) = (Arc::downgrade(&self), self.span.clone());
        let report = async move {
            let (Ok(reply), Some(lease)) = (reply.await, lease.upgrade()) else { return };
            match reply {
                Ok(Reply { has_claim: false, .. }) => {
                    if lease.at.lock().take().is_some() && !lease.is_ending.load(Relaxed) {
                        count_once(lease.job_type, "lease_lost");
                        warn!("the job's lease has expired, so a duplicate may run too: raise `Once::lease`");
                    }
                }
                Ok(_) => {}
                Err(error) => {
                    lease.has_failed.store(true, Relaxed);
                    warn!(error, "cannot renew the job's lease; retrying");
                }
            }
        };
        tokio::spawn(report.instrument(span));
        Some((self.request(Action::Renew), Some(sender)))
    }
}
