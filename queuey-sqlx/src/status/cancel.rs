//! Cancels groups, and waives their members.

use queuey_core::{
    status::{GroupState, JobState},
    store::{GROUP_KEY, group_of},
};
use uuid::Uuid;

use super::{
    Statuses,
    changes::{self, Request, Terms},
    group_row::{FollowUp, GroupRow},
    job_row::{Admission, Cause, Change, NEVER},
    jobs::members_after,
    sql::{self, Write},
};
use crate::{
    Database, Result,
    db::{
        LockWait, MAX_ROWS, TIMEOUT,
        Value::{Integer, Text},
        transact, within,
    },
    once::keys::job_id,
    outbox::rows::{self, envelope},
};

/// Remaining delay from which a cancelled member is deleted from the outbox. No relay is publishing such a row.
const MIN_DELETED_DELAY_MS: i64 = 60_000;

impl<DB: Database> Statuses<DB> {
    /// Cancels a group and its open members. Returns `false` if the group is unknown, has succeeded or has another scope.
    pub(crate) async fn cancel_group(&self, id: Uuid) -> Result<bool> {
        if let Some(scope) = &self.scope {
            let sql = "select scope from queuey_groups where id = ?";
            let row = sql::read(&self.pool, sql, &[Text(&id.to_string())]).await?.pop();
            if row.is_none_or(|row| DB::text(&row, 0).is_ok_and(|own| own != scope)) {
                return Ok(false);
            }
        }
        if self.change_group(id, GroupRow::cancel).await? != Some(GroupState::Cancelled) {
            return Ok(false);
        }
        self.cancel_members(id).await.map(|()| true)
    }

    /// Cancels the open members of a cancelled group.
    pub(super) async fn cancel_members(&self, id: Uuid) -> Result<()> {
        let open = members_after("and state in ('waiting', 'running', 'retrying')", MAX_ROWS);
        let (sql, group) = (format!("select id, run, due_at - NOW_MS {open}"), id.to_string());
        let (mut after, mut is_delayed) = (String::new(), false);
        loop {
            let mut requests = Vec::new();
            for row in &sql::read(&self.pool, &sql, &[Text(&group), Text(&after)]).await? {
                requests.push(Request::of_row(job_id::<DB>(row, 0)?, Change::Cancel(Cause::Group, 0)));
                is_delayed |= DB::integer(row, 1)? == 0 && DB::integer(row, 2)? > MIN_DELETED_DELAY_MS;
            }
            let Some(last) = requests.last() else { break };
            after = last.id.to_string();
            self.apply(&requests, LockWait::Full, None).await?;
        }
        self.change_group(id, |group| group.check_at = NEVER).await?;
        let mut after = is_delayed.then_some(i64::MIN);
        while let Some(row) = after {
            // The members are cancelled. Those that stay in the outbox end when they arrive.
            after = self.delete_delayed_members(id, row).await.unwrap_or(None);
        }
        Ok(())
    }

    /// Counts a member as discarded. Returns `false` if the job's row doesn't allow that.
    pub(crate) async fn waive(&self, member: Uuid) -> Result<bool> {
        let replies = self.apply(&[Request::of_row(member, Change::Waive)], LockWait::Full, None).await?;
        Ok(replies == [Some(Admission::Waived)])
    }

    /// Deletes the next outbox rows of a group's members that follow the row `after`. Returns the last row that was
    /// read, if further rows may follow.
    async fn delete_delayed_members(&self, group: Uuid, after: i64) -> Result<Option<i64>> {
        let sql = format!(
            "select id, envelope from queuey_outbox where id > ? and due_at > NOW_MS + {MIN_DELETED_DELAY_MS} \
             and envelope like ? order by id limit {MAX_ROWS}"
        );
        let values = [Integer(after), Text(&format!(r#"%"{GROUP_KEY}":"{group}"%"#))];
        let (mut rows, mut requests, mut last) = (Vec::new(), Vec::new(), None);
        for (index, row) in sql::read(&self.pool, &sql, &values).await?.iter().enumerate() {
            let (id, job) = (DB::integer(row, 0)?, envelope::<DB>(row, 1));
            last = (index + 1 == MAX_ROWS).then_some(id);
            if let Some(job) = job.filter(|job| job.is_tracked() && group_of(job) == Some(group))
                && FollowUp::of(group, job.job_id).is_none()
            {
                let lapse = Change::Lapse { state: JobState::Cancelled, reason: "the job was cancelled" };
                rows.push(id);
                requests.push(Request::of_row(job.job_id, lapse));
            }
        }
        let deleting = transact!(Write::begin(&self.pool), |connection| {
            let has_tags = self.version.is_migrated::<DB>(connection).await?;
            rows::delete::<DB>(connection, &rows).await?;
            let terms = Terms { has_tags, retention: self.retention, locks_keys: true };
            changes::apply_in::<DB>(connection, &requests, terms).await
        });
        within(TIMEOUT, deleting).await.map(|_| last)
    }
}
