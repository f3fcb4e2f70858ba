//! The [duties](super::duties) that listen for commits, and that clean the tables.

use std::{mem, sync::atomic::Ordering::Relaxed};

use tokio::time::Instant;
use tracing::{debug, warn};

use super::{Engine, Role, duties::Next};
use crate::{
    database::{Heard, Mode, failure::is_outage, transact},
    feature::tracking::sweep::SWEEP_FAILED,
    table::{due_work, once, outbox::dead_rows},
};

impl Engine {
    /// Wakes the main task at each commit, until the connection fails or the relay follows another.
    pub(super) async fn listen_until_following(&self) -> Next {
        let on_heard = |heard| {
            if heard == Heard::Commit {
                self.state.admission.lock().has_heard = true;
                self.state.leader_hears.store(true, Relaxed);
            }
            self.wake_main();
        };
        let listened = tokio::select! {
            biased;
            () = self.until_role(|role| role == Role::Follower) => return Next::AtOnce,
            listened = self.pool.listen(&on_heard) => listened,
        };
        if let Err(error) = listened {
            warn!(%error, "the relay cannot listen for commits; polling until it can");
        }
        self.state.leader_hears.store(false, Relaxed);
        Next::AsUsual
    }

    /// Tells the main task whether its polls should skip the dead rows. Counting many takes as long as a full poll.
    pub(super) async fn count_dead_rows(&self) -> Next {
        if !self.state.position.lock().needs_count() {
            return Next::AsUsual;
        }
        match transact!(&self.upkeep, Mode::Scan, |tx| dead_rows::count(tx).await).await {
            Ok(dead) if self.state.position.lock().on_count(&dead, Instant::now()) => Next::Late,
            Ok(_) => Next::AsUsual,
            // The batches report an outage.
            Err(error) => {
                debug!(%error, "the relay cannot count the dead rows of the outbox");
                Next::Late
            }
        }
    }

    pub(super) async fn sweep_statuses(&self) -> Next {
        let is_due = match transact!(&self.upkeep, Mode::Check, |tx| due_work::exists(tx).await).await {
            Ok(is_due) => is_due,
            // One faulty table must not stop the steps on the others.
            Err(error) if error.is_refusal() && !is_outage(&error) => true,
            // The batches report an outage.
            Err(_) => return Next::AsUsual,
        };
        let swept = if is_due { self.statuses.sweep().await } else { Ok(()) };
        let failure = swept.err().map(|error| format!("{SWEEP_FAILED}: {error}"));
        if mem::replace(&mut *self.state.sweep_failure.lock(), failure.clone()) != failure {
            self.state.cues.survey_soon.notify_one();
        }
        Next::AsUsual
    }

    pub(super) async fn delete_expired_keys(&self) -> Next {
        let deleting = transact!(&self.upkeep, Mode::Scan, |tx| {
            once::knocks::release_knocked(tx).await?;
            once::delete_expired(tx).await
        });
        match deleting.await {
            Ok(true) => Next::AtOnce,
            Ok(false) => Next::AsUsual,
            Err(error) => {
                warn!(%error, "the relay cannot delete old keys; retrying");
                Next::AsUsual
            }
        }
    }
}
