//! A worker's claim on a running job.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use tokio::time::Instant;
use tracing::{Span, warn};

use crate::{
    Result,
    database::{
        batcher::{Batcher, LeaseHolder},
        lease::Lease,
    },
    feature::{
        counters::count_once,
        duplicates::batch::{Action, ClaimReply, ClaimRequest, Contender, Marks},
    },
    table::once::{effects::EndedEffect, names::RowName, unique_keys::KeyChange},
};

/// Guard of a claim, which may be taken. It releases the claim on drop, as after a panic in a layer or an aborted job.
pub(crate) struct Claim<'a> {
    batches: &'a Arc<Batcher<ClaimRequest>>,
    renewed: Arc<Renewed>,
    needs_release: bool,
}

/// The part of a claim that its renewals need.
struct Renewed {
    contender: Arc<Contender>,
    lease: Lease,
    job_type: &'static str,
    span: Span,
    /// True once a reply has confirmed the claim.
    is_taken: AtomicBool,
    /// True from the first try to release the claim.
    is_ending: AtomicBool,
}

impl<'a> Claim<'a> {
    pub(crate) fn new(
        batches: &'a Arc<Batcher<ClaimRequest>>,
        contender: Contender,
        job_type: &'static str,
    ) -> Self {
        let renewed = Arc::new(Renewed {
            lease: Lease::new(contender.lease, Instant::now()),
            contender: Arc::new(contender),
            job_type,
            span: Span::current(),
            is_taken: AtomicBool::new(false),
            is_ending: AtomicBool::new(false),
        });
        Claim { batches, renewed, needs_release: false }
    }

    /// Changes the job's unique key, takes the claim, and reads rows. A claim that was taken is renewed from then on.
    pub(crate) async fn take(
        &mut self,
        key_change: Option<KeyChange>,
        reads: Vec<RowName>,
    ) -> Result<ClaimReply, String> {
        self.batches.check_outage()?;
        let request = ClaimRequest { key_change, reads, ..self.renewed.request(Action::Take) };
        // The claim may be written although its reply is lost.
        self.needs_release = true;
        let reply = self.batches.request_in_time(request).await?;
        // The key under another name may have been taken.
        self.needs_release = reply.has_claim || self.renewed.contender.names.len() > 1;
        if reply.has_claim {
            self.renewed.is_taken.store(true, Relaxed);
            self.batches.keep(&self.renewed);
        }
        Ok(reply)
    }

    /// Writes marks, shortens those of the `effect`, changes the job's unique key, and releases the claim. Returns `false` if
    /// the key is locked, in which case only the marks change.
    pub(crate) async fn end(
        &mut self,
        marks: Option<Marks>,
        effect: Option<EndedEffect>,
        key_change: Option<KeyChange>,
    ) -> Result<bool, String> {
        self.renewed.is_ending.store(true, Relaxed);
        let request = ClaimRequest { key_change, marks, effect, ..self.renewed.request(Action::Release) };
        let reply = self.batches.request_in_time(request).await?;
        self.needs_release &= reply.is_key_locked;
        Ok(!reply.is_key_locked)
    }

    /// Releases the claim, and waits for the result. If the release fails, the lease expires.
    pub(crate) async fn release(mut self) {
        if self.needs_release {
            let released = match self.batches.check_outage() {
                Ok(()) => self.end(None, None, None).await.map(drop),
                outage => outage,
            };
            self.needs_release = false;
            if let Err(error) = released {
                warn!(
                    job_id = %self.renewed.contender.job_id, job_type = self.renewed.job_type, error,
                    "cannot release the job's claim; its next run may wait until the lease expires"
                );
            }
        }
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        if self.needs_release {
            self.renewed.lease.end();
            self.batches.send(self.renewed.request(Action::Release));
        }
    }
}

impl Renewed {
    fn request(&self, action: Action) -> ClaimRequest {
        ClaimRequest {
            claim: Some((action, self.contender.clone())),
            is_of_run: self.is_taken.load(Relaxed),
            ..ClaimRequest::default()
        }
    }
}

impl LeaseHolder<ClaimRequest> for Renewed {
    fn lease(&self) -> &Lease {
        &self.lease
    }

    fn renewal(&self) -> ClaimRequest {
        self.request(Action::Renew)
    }

    fn on_renewal(&self, reply: Result<ClaimReply, String>) {
        let _entered = self.span.enter();
        match reply {
            Ok(reply) if reply.has_claim => {}
            Ok(_) => {
                if self.lease.end() && !self.is_ending.load(Relaxed) {
                    count_once(self.job_type, "lease_lost");
                    warn!(
                        job_id = %self.contender.job_id, job_type = self.job_type,
                        "the job's lease has expired, so a duplicate may run too: raise `Once::lease`"
                    );
                }
            }
            Err(error) => {
                warn!(
                    job_id = %self.contender.job_id, job_type = self.job_type, error,
                    "cannot renew the job's lease; retrying"
                );
            }
        }
    }
}
