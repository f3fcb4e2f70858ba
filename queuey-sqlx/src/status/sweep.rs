//! The work that no job triggers: deadlines, interrupted cancellations, expired places, and deleting old rows.

use std::{collections::BTreeMap, ops::BitOr};

use queuey_core::status::GroupState;
use uuid::Uuid;

use super::{
    Statuses, groups,
    job_row::OPEN_RETENTION_MS,
    jobs::{self, members_after},
    sql::{self, Write},
    tags::delete_orphans,
};
use crate::{
    Database, Error, Result,
    db::{MAX_ROWS, Step, TIMEOUT, Value::Text, migration::concerns_a_row, transact, within},
    once::keys::job_id,
};

pub(crate) const SWEEP_FAILED: &str =
    "cannot apply the deadlines of groups, release held jobs, or delete old statuses";

impl<DB: Database> Statuses<DB> {
    /// Applies due deadlines, continues interrupted cancellations, refills keys, and deletes expired rows. A faulty row stops only
    /// its own step. Returns the first failure.
    pub(crate) async fn sweep(&self) -> Result<(), String> {
        let probing = transact!(Step::begin(&self.pool), |it| self.version.is_migrated::<DB>(it).await);
        let has_tags = within(TIMEOUT, probing).await.map_err(|error| error.to_string())?;
        let (mut faulty, mut failure) = (BTreeMap::new(), None);
        // A large deletion must not delay the deadlines.
        while [
            self.check_groups(&mut faulty).await,
            if has_tags { self.check_keys().await } else { Ok(false) },
            self.delete_jobs(has_tags).await,
            self.delete_group(has_tags).await,
            if has_tags { delete_orphans(&self.pool).await } else { Ok(false) },
        ]
        .into_iter()
        .filter_map(|step| step.map_err(|error| _ = failure.get_or_insert(error.to_string())).ok())
        .fold(false, BitOr::bitor)
        {}
        faulty.pop_first().map(|(id, error)| format!("group {id}: {error}")).or(failure).map_or(Ok(()), Err)
    }

    /// Returns `true` if more groups may be due. Leaves out the `faulty` groups, and adds to them.
    async fn check_groups(&self, faulty: &mut BTreeMap<Uuid, Error>) -> Result<bool> {
        let limit = MAX_ROWS + faulty.len();
        let mut due = self.due_ids("queuey_groups", "check_at", limit).await?;
        let has_more = due.len() == limit;
        due.retain(|id| !faulty.contains_key(id));
        for id in due {
            let checked = match self.change_group(id, |_| {}).await {
                Ok(Some(GroupState::Cancelled)) => self.cancel_members(id).await,
                changed => changed.map(drop),
            };
            match checked {
                Err(error) if concerns_a_row(&error) => _ = faulty.insert(id, error),
                checked => checked?,
            }
        }
        Ok(has_more)
    }

    /// Deletes expired jobs that belong to no group. Returns `true` if more may be left.
    async fn delete_jobs(&self, has_tags: bool) -> Result<bool> {
        let due = self.due_ids("queuey_jobs", "expires_at", MAX_ROWS).await?;
        if !due.is_empty() {
            self.delete(has_tags, &due, None).await?;
        }
        Ok(due.len() == MAX_ROWS)
    }

    /// Deletes members of an expired group, and the group with its last members. Returns `false` if none has expired.
    async fn delete_group(&self, has_tags: bool) -> Result<bool> {
        let Some(group) = self.due_ids("queuey_groups", "expires_at", 1).await?.pop() else {
            return Ok(false);
        };
        let sql = format!("select id {}", members_after("", MAX_ROWS));
        let members = ids::<DB>(&sql::read(&self.pool, &sql, &[Text(&group.to_string()), Text("")]).await?)?;
        self.delete(has_tags, &members, Some(group)).await.map(|()| true)
    }

    /// Deletes jobs, unless a replay has reopened them or their `group` since the search.
    async fn delete(&self, has_tags: bool, jobs: &[Uuid], group: Option<Uuid>) -> Result<()> {
        let deleting =
            transact!(Write::begin(&self.pool), |it| delete_in::<DB>(it, has_tags, jobs, group).await);
        within(TIMEOUT, deleting).await
    }

    async fn due_ids(&self, table: &str, column: &str, limit: usize) -> Result<Vec<Uuid>> {
        let sql = format!("select id from {table} where {column} <= NOW_MS order by {column} limit {limit}");
        ids::<DB>(&sql::read(&self.pool, &sql, &[]).await?)
    }
}

async fn delete_in<DB: Database>(
    connection: &mut DB::Connection,
    has_tags: bool,
    ids: &[Uuid],
    group: Option<Uuid>,
) -> Result<()> {
    let (mut jobs, mut script) = (jobs::lock::<DB>(connection, has_tags, ids).await?, String::new());
    if let Some(id) = group {
        let Some((group, now)) = groups::lock::<DB>(connection, &[id]).await?.pop() else { return Ok(()) };
        if group.expires_at > now {
            return Ok(());
        }
        // A member that may still arrive, and must not run, outlasts its group.
        let is_cancelled = group.status.state == GroupState::Cancelled;
        let kept = Vec::from_iter(
            jobs.extract_if(.., |(job, _)| job.is_waived() || is_cancelled && job.is_unsettled())
                .map(|it| it.0.id),
        );
        let detach = format!(
            "update queuey_jobs set group_id = '', cancelling = 1, \
             expires_at = case when due_at > {now} then due_at else {now} end + {OPEN_RETENTION_MS} where id"
        );
        script = sql::for_ids::<DB>(&detach, &kept);
        if ids.len() < MAX_ROWS {
            script += &sql::for_ids::<DB>("delete from queuey_groups where id", &[id]);
        }
    } else {
        jobs.retain(|(job, now)| job.expires_at <= *now);
    }
    script += &jobs::deletion::<DB>(has_tags, &Vec::from_iter(jobs.iter().map(|(job, _)| job.id)));
    if !script.is_empty() {
        DB::script(connection, &script).await?;
    }
    Ok(())
}

fn ids<DB: Database>(rows: &[DB::Row]) -> Result<Vec<Uuid>> {
    rows.iter().map(|row| job_id::<DB>(row, 0)).collect()
}
