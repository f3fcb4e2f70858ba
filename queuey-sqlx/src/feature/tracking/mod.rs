//! The transactions that change statuses together with their unique keys, their limits and their groups.

use std::time::Duration;

use queuey_core::status::GroupState;
use uuid::Uuid;

use crate::{
    Result,
    database::{LockWait, Mode, Pool, transact},
    feature::{
        group::advance_group,
        status::{DEFAULT_RETENTION, request::StatusRequest},
        tracking::changes::{Reach, Terms, Verdicts, apply_changes},
    },
    table::{groups, groups::GroupRow},
};

mod key_check;
pub(crate) mod changes;
mod shortcut;
mod marking;
mod cancel;
pub(crate) mod sweep;
pub(crate) mod erasure;
pub(crate) mod storage;

/// Name of the layer that runs these transactions.
pub(crate) const TRACKER_NAME: &str = "queuey_sqlx::Tracker";

/// The statuses in a pool, for a program that changes them.
#[derive(Clone)]
pub(crate) struct Statuses {
    pub(crate) pool: Pool,
    /// Time for which an ended job or group keeps its row.
    pub(crate) retention: Duration,
}

impl Statuses {
    pub(crate) fn new(pool: Pool) -> Self {
        Statuses { pool, retention: DEFAULT_RETENTION }
    }

    /// Returns these statuses on a handle [for upkeep](Pool::for_upkeep).
    pub(crate) fn for_upkeep(&self) -> Self {
        Statuses { pool: self.pool.for_upkeep(), retention: self.retention }
    }

    /// Changes and advances a group. Returns its state after `change`, or `None` if it is unknown.
    pub(crate) async fn change_group(
        &self,
        id: Uuid,
        change: impl FnOnce(&mut GroupRow) + Send,
    ) -> Result<Option<GroupState>> {
        let changing = transact!(&self.pool, Mode::WRITE, |tx| {
            let Some(mut group) = groups::lock(tx, &[id]).await?.pop() else { return Ok(None) };
            change(&mut group);
            let state = group.status.state;
            advance_group(tx, group, self.retention).await?;
            Ok(Some(state))
        });
        changing.await
    }

    /// Applies requests in a transaction of their own.
    async fn commit(&self, requests: &[StatusRequest]) -> Result<Verdicts> {
        let applying =
            || transact!(&self.pool, Mode::WRITE, |tx| apply_changes(tx, requests, self.terms()).await);
        self.pool.repeat_while_locked(LockWait::Full, applying).await
    }

    pub(crate) fn terms(&self) -> Terms {
        Terms { retention: self.retention, reach: Reach::Limits }
    }
}
