//! The task that renews leases. It waits for no batch, so it notices the leases that are late.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    task::AbortHandle,
    time::{Instant, timeout},
};
use tracing::warn;

use crate::database::{
    batcher::{Batcher, LeaseHolder, Request},
    lease::{MAX_CHECK_INTERVAL, Route},
};

#[derive_where::derive_where(Default)]
pub(super) struct Renewer<R: Request> {
    kept: Mutex<Kept<R>>,
    /// Ends a pause that is too long for a new lease.
    wake: Notify,
}

#[derive_where::derive_where(Default)]
struct Kept<R: Request> {
    holders: Vec<Weak<dyn LeaseHolder<R>>>,
    /// The shortest interval that a lease has asked for. `None` before the first lease.
    interval: Option<Duration>,
    task: Option<AbortHandle>,
}

impl<R: Request> Batcher<R> {
    /// Renews a lease from now on.
    pub(crate) fn keep(self: &Arc<Self>, holder: &Arc<impl LeaseHolder<R> + 'static>) {
        let interval = holder.lease().check_interval();
        let holder = Arc::downgrade(holder);
        let mut kept = self.renewer.kept.lock();
        kept.holders.push(holder);
        if kept.interval.is_none_or(|shortest| interval < shortest) {
            kept.interval = Some(interval);
            self.renewer.wake.notify_one();
        }
        // A task also ends with its runtime.
        if kept.task.as_ref().is_none_or(AbortHandle::is_finished) {
            kept.task = Some(tokio::spawn(self.clone().renew_leases()).abort_handle());
        }
    }

    async fn renew_leases(self: Arc<Self>) {
        loop {
            let interval = self.renewer.kept.lock().interval.unwrap_or(MAX_CHECK_INTERVAL);
            if timeout(interval, self.renewer.wake.notified()).await.is_err() {
                self.storage.tick();
            }
            let Some(holders) = self.renewer.live_holders() else { return };
            let mut late = 0;
            for holder in holders {
                for route in holder.lease().begin_renewals(Instant::now(), holder.has_news()) {
                    // On SQLite, an open transaction would block a further connection too.
                    if route == Route::Regular || self.pool.locks_rows() && !self.pool.is_closed() {
                        late += usize::from(route == Route::Rescue);
                        self.renew(&holder, route);
                    }
                }
            }
            if late > 0 {
                warn!(
                    jobs = late,
                    "the leases of running jobs are late: check the database, its pool and its open transactions"
                );
            }
        }
    }

    fn renew(self: &Arc<Self>, holder: &Arc<dyn LeaseHolder<R>>, route: Route) {
        let request = holder.renewal();
        let writer = match route {
            Route::Regular => self.writer_of(&request),
            Route::Rescue => &self.rescuer,
        };
        let reply = writer.push_front(self, request);
        let holder = Arc::downgrade(holder);
        tokio::spawn(async move {
            let reply = reply.await.unwrap_or_else(|error| Err(error.to_string()));
            let Some(holder) = holder.upgrade() else { return };
            holder.lease().finish_renewal(route, reply.is_ok());
            holder.on_renewal(reply);
        });
    }
}

impl<R: Request> Renewer<R> {
    /// Returns the holders that still exist. After `None`, the task must end.
    fn live_holders(&self) -> Option<Vec<Arc<dyn LeaseHolder<R>>>> {
        let mut kept = self.kept.lock();
        kept.holders.retain(|holder| holder.strong_count() > 0);
        if kept.holders.is_empty() {
            kept.task = None;
            return None;
        }
        Some(kept.holders.iter().filter_map(Weak::upgrade).collect())
    }
}
