//! Lets one relay at a time take the rows of an SQLite file. That database locks no rows, so two relays would publish them twice.

use std::{fs::TryLockError, mem, time::Duration};

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info};

use super::{Engine, Role};
use crate::{
    database::{Mode, transact},
    table::{relay_files, relay_files::LockFile},
};

/// Longest pause between two tries of a relay that stands by.
const MAX_STANDBY_PAUSE: Duration = Duration::from_secs(1);

impl Engine {
    /// Waits until the relay may publish, and returns the locks that it must keep meanwhile. Returns `None` if it stops before that.
    pub(super) async fn stand_by(&self, stop: &CancellationToken) -> Option<Vec<LockFile>> {
        if self.role() != Role::Standby {
            return Some(Vec::new());
        }
        let database = self.find_database(stop).await?;
        let mut has_waited = false;
        loop {
            if let Some(locks) = self.try_lock_files(&database) {
                if has_waited {
                    info!(database, "the relay takes over from another relay");
                }
                debug!(database, "the relay is the only relay of its rows");
                self.state.role.send_replace(Role::Alone);
                return Some(locks);
            }
            if !mem::replace(&mut has_waited, true) {
                info!(database, "the relay stands by while another relay takes rows of its queues");
            }
            self.pause_unless_ended(stop, self.poll_interval.min(MAX_STANDBY_PAUSE)).await?;
        }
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

    /// Returns `None` if another relay takes some of the rows, and no locks if the database can't have any.
    fn try_lock_files(&self, database: &str) -> Option<Vec<LockFile>> {
        if database.is_empty() {
            return Some(Vec::new());
        }
        let sets = self.sets.iter().filter_map(|set| set.iter().map(|queue| &*queue.name).min()).collect();
        match relay_files::lock(database, &self.scope, &sets) {
            Ok(locks) => Some(locks),
            Err(TryLockError::WouldBlock) => None,
            Err(TryLockError::Error(error)) => {
                debug!(%error, database, "the relay cannot check for other relays");
                Some(Vec::new())
            }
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
