//! Keeps the late leases on which other jobs depend: those of members, and of jobs with a concurrency.
//!
//! A renewal needs a connection of the application's pool, and the job's row. The application can hold either for
//! longer than a lease. A *rescue* has a connection of its own, and keeps the job's place even if its row is locked.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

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
        write::{Write, select_by_key},
    },
    once::keys::job_id,
    outbox::held::KeyId,
    status::{
        Statuses,
        changes::{self, Terms},
        job_row::{Change, Reporter, RunKey},
        limits::Keys,
    },
};

/// The request to extend the lease of a run.
pub(super) struct Rescue {
    pub(super) key: Option<KeyId>,
    pub(super) run: RunKey,
}

impl Request for Rescue {
    type Reply = ();

    fn lane(&self) -> u8 {
        0
    }

    fn shared_row(&self) -> Option<uuid::Uuid> {
        self.key.map(KeyId::as_uuid)
    }
}

/// Returns `None` for SQLite, whose open transaction would block a further connection too.
pub(super) fn batcher<DB: Database>(
    statuses: &Statuses<DB>,
    lease: Duration,
) -> Option<Arc<Batcher<Rescue>>> {
    DB::LOCKS_ROWS.then(|| {
        Batcher::new(
            &statuses.pool,
            Rescuer { statuses: statuses.clone(), own: Mutex::default(), lease },
            lease / 2,
        )
    })
}

struct Rescuer<DB: Database> {
    statuses: Statuses<DB>,
    /// `None` between rescues.
    own: Mutex<Option<Pool<DB>>>,
    lease: Duration,
}

impl<DB: Database> Rescuer<DB> {
    /// Returns a pool of one connection, with the hooks of the application's pool.
    fn own_pool(&self) -> Pool<DB> {
        let open = || {
            let options = self.statuses.pool.options().clone().min_connections(0).max_connections(1);
            options
                .idle_timeout(None)
                .max_lifetime(None)
                .connect_lazy_with((*self.statuses.pool.connect_options()).clone())
        };
        self.own.lock().get_or_insert_with(open).clone()
    }

    async fn renew(&self, connection: &mut DB::Connection, rescues: &[Rescue]) -> Result<()> {
        let (ids, lease) =
            (Vec::from_iter(rescues.iter().map(|it| it.run.0.to_string())), millis(self.lease));
        let rows =
            select_by_key::<DB>(connection, ("queuey_jobs", "id", "id"), &ids, "for update skip locked")
                .await?;
        let unlocked = rows.iter().map(|row| job_id::<DB>(row, 0)).collect::<Result<BTreeSet<_>>>()?;
        let mut keys =
            Keys::lock::<DB>(connection, &[], rescues.iter().filter_map(|it| it.key).collect()).await?;
        let mut renewals = Vec::new();
        for &Rescue { key, run: (id, run) } in rescues {
            if unlocked.contains(&id) {
                renewals.push(changes::Request::of_row(
                    id,
                    Change::Renew { by: Reporter { run, progress: None }, lease },
                ));
            } else if let Some(key) = key.and_then(|key| keys.rows.get_mut(&key)) {
                key.renew((id, run), lease, false);
            }
        }
        keys.finish::<DB>(connection, false).await?;
        let has_tags = self.statuses.version.is_migrated::<DB>(connection).await?;
        let terms = Terms { has_tags, retention: self.statuses.retention, locks_keys: true };
        changes::apply_in::<DB>(connection, &renewals, terms).await.map(drop)
    }
}

impl<DB: Database> Storage<Rescue> for Rescuer<DB> {
    fn write<'a>(&'a self, rescues: &'a [Rescue], wait: LockWait) -> BoxFuture<'a, Result<Vec<()>>> {
        Box::pin(async move {
            if self.statuses.pool.is_closed() {
                return Err(sqlx::Error::PoolClosed.into());
            }
            if wait == LockWait::Brief {
                warn!(
                    jobs = rescues.len(),
                    "the leases of running jobs are late: check the database, its pool and its open transactions"
                );
            }
            let pool = self.own_pool();
            let renewing = transact!(Write::begin(&pool, wait, None), |it| self.renew(it, rescues).await);
            within(TIMEOUT, renewing).await.map(|()| vec![(); rescues.len()])
        })
    }

    fn rest(&self) {
        if let Some((pool, runtime)) = self.own.lock().take().zip(tokio::runtime::Handle::try_current().ok())
        {
            runtime.spawn(async move { pool.close().await });
        }
    }
}
