//! The cancellations that a worker knows, and its lease on them.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::SeqCst},
};

use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, futures::Notified};
use tracing::error;

use crate::{
    Envelope, clock,
    fleet::cancel_log::{record::Record, set::CancelSet, transport::LEASE},
    handler::layer::Layers,
    observe::StallReason,
    queue::application::Application,
    worker::{lease::Lease, panic::catch_panic},
};

/// Age up to which a cancellation is passed to the layers. Each start of a worker reads the whole log.
const MAX_PASSED_AGE_MS: u64 = 3_600_000;

/// Cancelled ids and tags, shared between the jobs and the task that reads the log.
pub(crate) struct Cancellations {
    set: RwLock<CancelSet>,
    /// False until the first cancellation, so that other programs take no lock.
    is_used: AtomicBool,
    /// Held while the worker knows every cancellation that has returned to its caller. A read to the end of
    /// the log renews it.
    pub(crate) lease: Arc<Lease>,
    extended: Notify,
    witnesses: Mutex<Witnesses>,
    layers: Layers,
    application: Arc<Application>,
}

/// Records that show whether the log has lost its content.
#[derive(Default)]
struct Witnesses {
    /// The last record that was read.
    last: Option<Record>,
    /// An earlier record that the current subscription has yet to read again.
    missing: Option<Record>,
}

impl Cancellations {
    /// Creates the state of a worker that has found no log yet, so that jobs start without a lease.
    pub(crate) fn new(layers: Layers, application: Arc<Application>) -> Self {
        let lease = Arc::new(Lease::new(LEASE, StallReason::CancelLog));
        lease.waive();
        Cancellations {
            set: RwLock::default(),
            is_used: AtomicBool::new(false),
            lease,
            extended: Notify::new(),
            witnesses: Mutex::default(),
            layers,
            application,
        }
    }

    /// Returns `true` if a known cancellation applies to the job.
    pub(crate) fn contains(&self, job: &Envelope) -> bool {
        self.is_used() && self.set.read().contains(job)
    }

    /// Returns the time of the latest cancellation of an id, if it has one.
    pub(crate) fn cancelled_at(&self, id: uuid::Uuid) -> Option<u64> {
        self.set.read().cancelled_at(id)
    }

    /// Returns a future that resolves at the next new cancellation, even if it is first polled later.
    pub(crate) fn extended(&self) -> Notified<'_> {
        self.extended.notified()
    }

    pub(super) fn is_used(&self) -> bool {
        self.is_used.load(SeqCst)
    }

    /// Expects that a new subscription reads the last known cancellation again.
    pub(super) fn expect_again(&self) {
        let mut witnesses = self.witnesses.lock();
        witnesses.missing = witnesses.missing.or(witnesses.last);
    }

    /// Returns all cancellations if the log has lost the expected one, and otherwise none. The expected one
    /// comes last, so that an interrupted write-back is repeated.
    pub(super) fn lost_records(&self) -> Vec<Record> {
        let Some(missing) = self.witnesses.lock().missing else { return Vec::new() };
        let mut records = self.set.read().records();
        records.sort_by_key(|record| record.key == missing.key);
        records
    }

    pub(super) fn extend(&self, records: &[Record]) {
        if let Some(last) = records.last() {
            let covers = |missing: &Record| {
                records.iter().any(|it| it.key == missing.key && it.at_ms >= missing.at_ms)
            };
            let mut witnesses = self.witnesses.lock();
            witnesses.last = Some(*last);
            if witnesses.missing.as_ref().is_some_and(covers) {
                witnesses.missing = None;
            }
            drop(witnesses);
            self.set.write().extend(records, clock::now_ms());
            if !self.is_used.swap(true, SeqCst) {
                // The lease may be waived, which is only safe for a log without cancellations.
                self.lease.end();
            }
            self.extended.notify_waiters();
            self.pass_to_layers(records);
        }
    }

    fn pass_to_layers(&self, records: &[Record]) {
        let oldest_ms = clock::now_ms().saturating_sub(MAX_PASSED_AGE_MS);
        let recent = Vec::from_iter(records.iter().copied().filter(|record| record.at_ms >= oldest_ms));
        if recent.is_empty() {
            return;
        }
        for layer in self.layers.iter() {
            if let Err(panic) = catch_panic(|| layer.cancellations(&self.application, &recent)) {
                error!(panic, "a layer panicked while it read cancellations; continuing without it");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::identity::SetIdentity;

    fn without_layers() -> Cancellations {
        let application = Application::new("", SetIdentity::UNKNOWN);
        Cancellations::new(Layers::default(), Arc::new(application))
    }

    #[tokio::test]
    async fn a_write_back_is_complete_only_with_its_last_record() {
        let known = without_layers();
        let record = |key| Record { key: uuid::Uuid::from_u128(key), at_ms: clock::now_ms() };
        known.extend(&Vec::from_iter((0..1_000).rev().map(record)));
        known.expect_again();
        let lost = known.lost_records();
        known.extend(&lost[..999]);
        assert_eq!(known.lost_records().len(), 1_000);
        known.extend(&lost[999..]);
        assert!(known.lost_records().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_cancellation_ends_a_waiver() {
        let known = without_layers();
        known.lease.waive();
        known.extend(&[]);
        assert!(known.lease.is_held());
        known.extend(&[Record { key: uuid::Uuid::nil(), at_ms: clock::now_ms() }]);
        assert!(!known.lease.is_held());
        known.lease.renew(tokio::time::Instant::now());
        assert!(known.lease.is_held());
    }
}
