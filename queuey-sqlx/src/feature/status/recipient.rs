//! Finds the wait that a program signals. It reads the job's status without a lock, so an open sender blocks no worker.

use queuey_core::Job;
use uuid::Uuid;

use crate::{
    Result,
    database::{Mode, Pool, Transaction, transact},
    feature::{
        signals::Address,
        status::identity::{Identity, precedence},
    },
    table::{jobs, jobs::job_row::JobRow},
};

/// The job of a signal, once for each queue of its type.
struct Recipient {
    id: Uuid,
    jobs: Vec<Identity>,
}

/// Returns the address of a wait of the job of type `J`. `pool` must lead to the tables of the transaction.
pub(crate) async fn address_of<'a, J: Job>(
    (tx, pool): (&mut Transaction<'_>, &Pool),
    scope: &str,
    id: Uuid,
    name: &'a str,
) -> Result<Address<'a>> {
    let recipient = Recipient { id, jobs: Identity::of_type::<J>(id, scope) };
    let rows = recipient.read_statuses(tx, pool).await?;
    match recipient.choose(&rows) {
        // The job's start gives its scope to a status without one.
        Some(status) => Address::of_status(&JobRow { scope: Some(scope.to_owned()), ..status.clone() }, name),
        None => Address::of_type::<J>(id, scope, name, &rows),
    }
}

impl Recipient {
    /// Reads the statuses under the job's ids, also those of other jobs.
    async fn read_statuses(&self, tx: &mut Transaction<'_>, pool: &Pool) -> Result<Vec<JobRow>> {
        let ids = Vec::from_iter(self.jobs.iter().flat_map(Identity::spare_ids).chain([self.id]));
        if tx.is_blind().await? {
            return self.read_beside(tx, &pool.beside(), &ids).await;
        }
        tx.prepare_to_write().await?;
        jobs::read_well_formed(tx, &ids).await
    }

    /// Reads them for a blind transaction on another connection.
    async fn read_beside(
        &self,
        tx: &mut Transaction<'_>,
        beside: &Pool,
        ids: &[Uuid],
    ) -> Result<Vec<JobRow>> {
        let committed =
            transact!(beside, Mode::Read, |other| jobs::read_well_formed(other, ids).await).await?;
        if self.choose(&committed).is_some_and(|status| !status.is_withdrawn()) {
            return Ok(committed);
        }
        // The transaction may have enqueued the job itself. It then has the lock of the new row.
        let newest = transact!(beside, Mode::Read, |other| jobs::read_uncommitted(other, ids).await).await?;
        let Some(new) = self.choose(&newest).filter(|status| !status.state.is_final()) else {
            return Ok(committed);
        };
        let own = jobs::read_unless_locked(tx, new.id).await?;
        Ok(if self.choose(&own).is_some() { own } else { committed })
    }

    fn choose<'a>(&self, rows: &'a [JobRow]) -> Option<&'a JobRow> {
        rows.iter().filter(|row| self.jobs.iter().any(|job| job.owns(row))).min_by_key(|row| precedence(row))
    }
}
