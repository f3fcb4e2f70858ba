//! Lets one relay at a time take the rows of a queue in an SQLite file. That database locks no rows, so two relays would publish them twice.

use std::{collections::BTreeSet, fs::TryLockError, mem, time::Duration};

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info};

use super::{Engine, Role};
use crate::{
    database::{Mode, transact},
    table::{outbox::selection::EVENT_LABEL, relay_files, relay_files::LockFile},
};

/// Longest pause between two tries of a relay that stands by.
const MAX_STANDBY_PAUSE: Duration = Duration::from_secs(1);

/// The locks of a relay, which it must keep while it publishes.
#[derive(Default)]
pub(super) struct Locks {
    /// Empty for a database without files.
    database: String,
    files: Vec<LockFile>,
}

impl Locks {
    /// Keeps a lock. Returns `false` if another relay has it. A relay that can't use the files goes on without them.
    fn add(&mut self, lock: impl FnOnce(&str) -> Result<LockFile, TryLockError>) -> bool {
        if self.database.is_empty() {
            return true;
        }
        match lock(&self.database) {
            Ok(file) => self.files.push(file),
            Err(TryLockError::WouldBlock) => return false,
            Err(TryLockError::Error(error)) => {
                debug!(%error, database = self.database, "the relay cannot check for other relays");
            }
        }
        true
    }
}

impl Engine {
    /// Waits until the relay may publish the rows that no other relay takes. Returns `None` if it stops before that.
    pub(super) async fn stand_by(&self, stop: &CancellationToken) -> Option<Locks> {
        if self.role() != Role::Standby {
            return Some(Locks::default());
        }
        let mut locks = Locks { database: self.find_database(stop).await?, files: Vec::new() };
        let mut has_waited = false;
        while !locks.add(|database| relay_files::lock_scope(database, &self.scope, !self.sets.is_empty())) {
            if !mem::replace(&mut has_waited, true) {
                info!(database = locks.database, "the relay stands by while another relay takes its rows");
            }
            self.pause_unless_ended(stop, self.standby_pause()).await?;
        }

        // Malformed rows have no label, and any relay may set them aside.
        let mut labels = self.own_labels().unwrap_or_default();
        labels.retain(|label| !label.is_empty());
        *self.state.foreign_labels.lock() = BTreeSet::from_iter(labels);
        self.lock_labels(&mut locks);
        let mut queues = self.state.foreign_labels.lock().clone();
        queues.remove(EVENT_LABEL);
        if queues.is_empty() {
            debug!(database = locks.database, "the relay is the only relay of its queues");
        } else {
            info!(
                database = locks.database,
                ?queues,
                "the relay stands by for queues that another relay takes"
            );
        }
        self.state.role.send_replace(Role::Alone);
        Some(locks)
    }

    /// Takes the rows of each other relay that ends. Returns when none is left, or when the relay stops.
    pub(super) async fn take_over(&self, locks: &mut Locks, stop: &CancellationToken) {
        while !self.state.foreign_labels.lock().is_empty()
            && self.pause_unless_ended(stop, self.standby_pause()).await.is_some()
        {
            if self.lock_labels(locks) {
                info!(database = locks.database, "the relay takes over from another relay");
                self.wake_main();
            }
        }
    }

    /// Locks the foreign labels that are free. Returns `true` if there were any.
    fn lock_labels(&self, locks: &mut Locks) -> bool {
        let mut foreign = self.state.foreign_labels.lock();
        let before = foreign.len();
        foreign.retain(|label| !locks.add(|database| relay_files::lock_label(database, &self.scope, label)));
        foreign.len() < before
    }

    fn standby_pause(&self) -> Duration {
        self.poll_interval.min(MAX_STANDBY_PAUSE)
    }

    async fn find_database(&self, stop: &CancellationToken) -> Option<String> {
        loop {
            match transact!(&self.pool, Mode::Read, |tx| relay_files::database_path(tx).await).await {
                Ok(database) => return Some(database),
                Err(_) if self.pool.is_closed() => {}
                Err(error) => self.note_failure(&error),
            }
            self.pause_unless_ended(stop, self.retry_pause).await?;
            self.state.failure.lock().take();
        }
    }

    /// Returns `None` if the relay had to end before the pause. A stop during the pause leaves one more try, for the last batches.
    async fn pause_unless_ended(&self, stop: &CancellationToken, pause: Duration) -> Option<()> {
        if self.pool.is_closed() {
            stop.cancel();
        }
        if stop.is_cancelled() {
            return None;
        }
        stop.run_until_cancelled(sleep(pause)).await;
        Some(())
    }
}
