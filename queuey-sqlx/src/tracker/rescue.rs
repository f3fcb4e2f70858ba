//! Keeps the places of running jobs whose renewals are late.
//!
//! A renewal needs a connection of the application's pool, and the job's row. The application can hold either for
//! longer than a lease. A *rescue* has a connection of its own, and locks only the job's key.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use queuey_core::{BoxFuture, store::sql_millis as millis};
use sqlx::Pool;
use tracing::warn;

use crate::{
    Database, Result,
    db::{
        LockWait, TIMEOUT,
        batcher::{Batcher, Request, Storage},
        transact, within,
        write::Write,
    },
    outbox::held::KeyId,
    status::{job_row::RunKey, limits::Keys},
};

/// The request to extend the place of a run, unless that is free.
pub(super) struct Rescue {
    pub(super) key: KeyId,
    pub(super) run: RunKey,
}

impl Request for Rescue {
    type Reply = ();

    fn lane(&self) -> u8 {
        0
    }

    fn shared_row(&self) -> Option<uuid::Uuid> {
        Some(self.key.as_uuid())
    }
}

/// Returns `None` for SQLite, whose open transaction would block a further connection too.
pub(super) fn batcher<DB: Database>(pool: &Pool<DB>, lease: Duration) -> Option<Arc<Batcher<Rescue>>> {
    DB::LOCKS_ROWS.then(|| {
        Batcher::new(pool, Rescuer { shared: pool.clone(), own: Mutex::default(), lease }, lease / 2)
    })
}

struct Rescuer<DB: Database> {
    shared: Pool<DB>,
    /// `None` between rescues.
    own: Mutex<Option<Pool<DB>>>,
    lease: Duration,
}

impl<DB: Database> Rescuer<DB> {
    /// Returns a pool of one connection, with the hooks of the application's pool.
    fn own_pool(&self) -> Pool<DB> {
        let open = || {
            let options = self.shared.options().clone().min_connections(0).max_connections(1);
            options
                .idle_timeout(None)
                .max_lifetime(None)
                .connect_lazy_with((*self.shared.connect_options()).clone())
        };
        self.own.lock().get_or_insert_with(open).clone()
    }
}

impl<DB: Database> Storage<Rescue> for Rescuer<DB> {
    fn write<'a>(&'a self, rescues: &'a [Rescue], wait: LockWait) -> BoxFuture<'a, Result<Vec<()>>> {
        Box::pin(async move {
            if self.shared.is_closed() {
                return Err(sqlx::Error::PoolClosed.into());
            }
            if wait == LockWait::Brief {
                warn!(
                    jobs = rescues.len(),
                    "the leases of jobs with a `concurrency` are late: check the database, its pool and its open transactions"
                );
            }
            let pool = self.own_pool();
            let renewing = transact!(Write::begin(&pool, wait, None), |connection| {
                let mut keys =
                    Keys::lock::<DB>(connection, &[], rescues.iter().map(|it| it.key).collect()).await?;
                for Rescue { key, run } in rescues {
                    keys.rows.entry(*key).and_modify(|key| key.renew(*run, millis(self.lease), false));
                }
                keys.finish::<DB>(connection, false).await.map(|_| vec![(); rescues.len()])
            });
            within(TIMEOUT, renewing).await
        })
    }

    fn rest(&self) {
        if let Some((pool, runtime)) = self.own.lock().take().zip(tokio::runtime::Handle::try_current().ok())
        {
            runtime.spawn(async move { pool.close().await });
        }
    }
}
