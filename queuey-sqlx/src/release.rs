//! A worker's release of unique keys, which an open transaction may have locked.
//!
//! A dropped statement keeps its connection until the server replies. So only one release at a time waits for a
//! lock. Without any wait, overlapping transactions could keep a busy key locked forever.

use std::{sync::Arc, time::Duration};

use sqlx::Pool;
use tokio::{sync::Semaphore, time::timeout};
use uuid::Uuid;

use crate::{
    database::{Database, Step, within},
    error::Result,
    keys::{STORE_TIMEOUT, release_for_job, release_unless_locked},
};

/// Time after which a waiting release gives up its turn, in case the database has vanished.
const MAX_TURN: Duration = Duration::from_secs(120);

/// Releases keys. Its clones share the turn to wait for a lock.
#[derive(Clone)]
pub(crate) struct Releaser(Arc<Semaphore>);

impl Releaser {
    pub(crate) fn new() -> Self {
        Releaser(Arc::new(Semaphore::new(1)))
    }

    /// Deletes a key if this job holds it. Returns `false` if the key is still locked after `patience`.
    pub(crate) async fn release<DB: Database>(
        &self,
        pool: &Pool<DB>,
        name: &str,
        job_id: Uuid,
        patience: Duration,
    ) -> Result<bool> {
        let at_once = async {
            let mut step = Step::begin(pool).await?;
            let is_released = release_unless_locked::<DB>(step.connection(), name, job_id).await?;
            step.commit().await?;
            Ok(is_released)
        };
        if within(STORE_TIMEOUT, at_once).await? {
            return Ok(true);
        }
        let (pool, name) = (pool.clone(), name.to_owned());
        let waiting = async {
            let turn = self.0.clone().acquire_owned().await;
            let releasing = within(MAX_TURN, async move {
                let (_turn, mut step) = (turn, Step::begin(&pool).await?);
                let [limit, restore] = DB::LIMIT_LOCK_WAITS.map_or([None; 2], |scripts| scripts.map(Some));
                if let Some(limit) = limit {
                    DB::script(step.connection(), limit).await?;
                }
                let released = release_for_job::<DB>(step.connection(), &name, job_id).await;
                if let Some(restore) = restore {
                    DB::script(step.connection(), restore).await?;
                }
                released?;
                Ok(step.commit().await?)
            });
            // A failure is usually the server's lock timeout. The next try reports any other cause.
            matches!(tokio::spawn(releasing).await, Ok(Ok(())))
        };
        Ok(timeout(patience, waiting).await.unwrap_or(false))
    }
}
