//! Reads the answers of a group's members, page by page.

use std::{collections::VecDeque, fmt, marker::PhantomData};

use queuey_core::{Question, store::is_name_of};
use sqlx::Pool;
use uuid::Uuid;

use crate::{
    Database, Error, Result,
    db::Value::Text,
    once::keys::job_id,
    status::{jobs::members_after, sql},
};

/// Number of answers in memory.
const PAGE: usize = 256;

/// The answers of a group's succeeded members of type `J`, in the order of their ids. Created by
/// [`Tracker::answers`](crate::Tracker::answers).
pub struct Answers<J, DB: Database> {
    pool: Pool<DB>,
    group: Uuid,
    /// Id of the last member that was read. `None` after the last page.
    after: Option<String>,
    page: VecDeque<(Uuid, String)>,
    job: PhantomData<fn() -> J>,
}

impl<J: Question, DB: Database> Answers<J, DB> {
    pub(super) fn new(pool: Pool<DB>, group: Uuid) -> Self {
        Answers { pool, group, after: Some(String::new()), page: VecDeque::new(), job: PhantomData }
    }

    /// Returns the next member's id and answer, or `None` after the last.
    ///
    /// # Errors
    ///
    /// The errors of [`Tracker::status`](crate::Tracker::status), after which the next call continues.
    /// [`Error::UnknownGroup`] in place of the end, because the answers may have been deleted with the group.
    pub async fn next(&mut self) -> Result<Option<(Uuid, J::Answer)>> {
        while let Some(after) = self.after.as_ref().filter(|_| self.page.is_empty()) {
            let sql = format!("select id, job_type, answer {}", members_after("and answer <> ''", PAGE));
            let rows = sql::read(&self.pool, &sql, &[Text(&self.group.to_string()), Text(after)]).await?;
            // A group is deleted after its members, and is due for that before.
            let sql = "select 1 from queuey_groups where id = ? and expires_at > NOW_MS";
            if rows.len() < PAGE
                && sql::read(&self.pool, sql, &[Text(&self.group.to_string())]).await?.is_empty()
            {
                return Err(Error::UnknownGroup(self.group));
            }
            for row in &rows {
                if is_name_of::<J>(DB::text(row, 1)?) {
                    self.page.push_back((job_id::<DB>(row, 0)?, DB::text(row, 2)?.to_owned()));
                }
            }
            self.after = rows.get(PAGE - 1).map(|last| DB::text(last, 0).map(str::to_owned)).transpose()?;
        }
        let Some((id, answer)) = self.page.pop_front() else { return Ok(None) };
        Ok(Some((id, serde_json::from_str(&answer)?)))
    }
}

impl<J, DB: Database> fmt::Debug for Answers<J, DB> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Answers").field("group", &self.group).finish_non_exhaustive()
    }
}
