//! The table `queuey_tags`, through which lists and cancellations find jobs.
//!
//! A row has the id of a status, a unique job or a group, the key of a tag, and a [place](super::identity::place).
//! Besides the application's tags, a spare row has its job's id as a tag, and two tags order the ids without a time.
//! One more tag marks a reused id.

use std::collections::BTreeMap;

use queuey_core::{
    Envelope,
    store::{Cancellation, key_of_tag},
};
use sqlx::Pool;
use uuid::Uuid;

use super::{
    identity::{Identity, place},
    job_row::JobRow,
    sql::{self, Write, signed},
};
use crate::{
    Database, Result,
    db::{
        MAX_ROWS, Step, TIMEOUT, Table,
        Value::{Integer, Text},
        list,
        migration::is_migrated,
        transact, within, write,
    },
    once::keys::job_id,
};

/// Tag of the statuses whose ids don't start with the time of their creation.
pub(super) const UNTIMED_JOB: Uuid = Uuid::from_u128(0x7175_6575_6579_8000_8000_0000_6a6f_6273);

/// Tag of such groups.
pub(super) const UNTIMED_GROUP: Uuid = Uuid::from_u128(0x7175_6575_6579_8000_8000_6772_6f75_7073);

/// Interval of the checks whether a row has outlasted its status, which an earlier version may have deleted.
const CHECK_INTERVAL_MS: i64 = 30 * 86_400_000;

/// Rows to insert: the place and the times of each id and tag.
#[derive(Default)]
pub(crate) struct NewTags(BTreeMap<(Uuid, Uuid), (Uuid, u64, i64)>);

impl NewTags {
    /// Adds the tags of a job under `id`. They are deleted from `check_at` on, unless the id has a status.
    pub(crate) fn add_job(&mut self, id: Uuid, job: &Identity, now: i64, check_at: i64) {
        let values = (place(id, now), job.enqueued_at_ms, check_at);
        self.0.extend(job.tags.iter().map(|tag| ((id, key_of_tag(tag)), values)));
    }

    /// Records that a job has taken over the status of a cancelled job, whose message may still arrive.
    pub(super) fn add_reuse(&mut self, job: &Identity, now: i64) {
        let values = (place(job.job_id, now), job.enqueued_at_ms, now + CHECK_INTERVAL_MS);
        self.0.insert((job.job_id, reuse_tag(job)), values);
    }

    pub(super) fn add_status(&mut self, row: &JobRow, job: &Identity) {
        self.add_job(row.id, job, row.enqueued_at, row.enqueued_at + CHECK_INTERVAL_MS);
        for tag in row.job_id.map(|_| UNTIMED_JOB).into_iter().chain(row.job_id.filter(|id| *id != row.id)) {
            self.add(row.id, tag, row.enqueued_at);
        }
    }

    pub(super) fn add(&mut self, id: Uuid, tag: Uuid, now: i64) {
        self.0.insert((id, tag), (place(id, now), 0, now + CHECK_INTERVAL_MS));
    }

    pub(crate) async fn insert<DB: Database>(self, connection: &mut DB::Connection) -> Result<()> {
        let columns = ["tagged", "tag", "place", "tagged_at", "check_at"];
        let rows = Vec::from_iter(self.0.into_iter().map(|((id, tag), (place, tagged_at, check_at))| {
            ([id, tag, place].map(|id| id.to_string()), [signed(tagged_at), Integer(check_at)])
        }));
        for rows in rows.chunks(MAX_ROWS) {
            let values = rows.iter().flat_map(|(ids, times)| ids.iter().map(|id| Text(id)).chain(*times));
            let replace = DB::replace_columns(&columns[..2], &columns[2..]);
            let (table, values) = (("queuey_tags", &columns[..]), Vec::from_iter(values));
            write::insert::<DB>(connection, table, &values, ("insert", &replace)).await?;
        }
        Ok(())
    }
}

/// Finds the ids to which cancellations apply through their tags, page by page.
pub(crate) struct Tagged {
    /// The cancellations that some row has as its tag.
    left: Vec<Cancellation>,
    /// Last place that was read for the last of them.
    after: String,
}

impl Tagged {
    /// Starts the search for up to [`MAX_ROWS`] cancellations.
    pub(crate) async fn find<DB: Database>(pool: &Pool<DB>, cancellations: &[Cancellation]) -> Result<Self> {
        let (keys, mut values) =
            (Vec::from_iter(cancellations.iter().map(|it| it.key.to_string())), Vec::new());
        let sql = format!("select distinct tag from queuey_tags where tag in {}", list(&mut values, &keys));
        let reading = transact!(Step::of_relay(pool), |connection| {
            if !is_migrated::<DB>(connection, Table::Tags).await? {
                return Ok(Vec::new());
            }
            DB::fetch(connection, &sql, &values).await?.iter().map(|row| job_id::<DB>(row, 0)).collect()
        });
        let tags = within(TIMEOUT, reading).await?;
        let left = cancellations.iter().copied().filter(|it| tags.contains(&it.key)).collect();
        Ok(Tagged { left, after: String::new() })
    }

    /// Returns further ids like [`next`](Self::next), but only those of statuses that have the tag. A unique job of
    /// another type may have the same id.
    pub(crate) async fn next_statuses<DB: Database>(&mut self, pool: &Pool<DB>) -> Result<Option<Vec<Uuid>>> {
        let key = self.left.last().map(|it| it.key);
        let Some(ids) = self.next(pool).await? else { return Ok(None) };
        let source = ("queuey_jobs", "id, job_id, coalesce(tags, '')");
        let reading = transact!(Step::begin(pool), |it| sql::select::<DB>(it, source, &ids, false).await);
        let mut statuses = Vec::new();
        for row in &within(TIMEOUT, reading).await? {
            let tags = serde_json::from_str::<Vec<String>>(DB::text(row, 2)?).unwrap_or_default();
            let mut keys = tags.iter().map(|tag| key_of_tag(tag)).chain(DB::text(row, 1)?.parse());
            if keys.any(|own| Some(own) == key) {
                statuses.push(job_id::<DB>(row, 0)?);
            }
        }
        Ok(Some(statuses))
    }

    /// Returns up to [`MAX_ROWS`] further ids, or `None` after the last.
    pub(crate) async fn next<DB: Database>(&mut self, pool: &Pool<DB>) -> Result<Option<Vec<Uuid>>> {
        let Some(Cancellation { key, at_ms }) = self.left.last() else { return Ok(None) };
        let sql = format!(
            "select tagged, place from queuey_tags where tag = ? and place > ? and tagged_at <= ? \
             order by tag, place limit {MAX_ROWS}"
        );
        let rows =
            sql::read(pool, &sql, &[Text(&key.to_string()), Text(&self.after), signed(*at_ms)]).await?;
        self.after = rows.get(MAX_ROWS - 1).map_or(Ok(""), |last| DB::text(last, 1))?.to_owned();
        if self.after.is_empty() {
            self.left.pop();
        }
        rows.iter().map(|row| job_id::<DB>(row, 0)).collect::<Result<_>>().map(Some)
    }
}

fn reuse_tag(job: &Identity) -> Uuid {
    Uuid::new_v5(&job.job_id, job.job_type.as_bytes())
}

/// Returns `true` if a newer job has the chosen id of this one, and its status or one of its tags. It then also has the
/// unique key. Returns `false` if the database can't tell.
pub(crate) async fn is_id_reused<DB: Database>(pool: &Pool<DB>, job: &Envelope) -> bool {
    let is_generated = (job.job_id.as_u64_pair().0 >> 16).abs_diff(job.enqueued_at_ms) <= 1;
    if is_generated || job.tags().next().is_none() {
        return false;
    }
    let sql = "select tag from queuey_tags where tagged = ? and tagged_at > ?";
    let newer =
        Box::pin(sql::read(pool, sql, &[Text(&job.job_id.to_string()), signed(job.enqueued_at_ms)])).await;
    newer.iter().flatten().filter_map(|row| job_id::<DB>(row, 0).ok()).any(|key| {
        key == reuse_tag(&Identity::new(job, None)) || job.tags().any(|tag| key_of_tag(tag) == key)
    })
}

/// Deletes the due rows that have no status or group, and postpones the others. Returns `true` if more may be due.
pub(super) async fn delete_orphans<DB: Database>(pool: &Pool<DB>) -> Result<bool> {
    let sql = format!(
        "select tagged, (select count(*) from queuey_jobs where id = tagged) \
         + (select count(*) from queuey_groups where id = tagged) \
         from queuey_tags where check_at <= NOW_MS order by check_at limit {MAX_ROWS}"
    );
    let (rows, mut script) = (sql::read(pool, &sql, &[]).await?, String::new());
    for row in &rows {
        let change = match DB::integer(row, 1)? {
            0 => "delete from queuey_tags".to_owned(),
            _ => format!("update queuey_tags set check_at = NOW_MS + {CHECK_INTERVAL_MS}"),
        };
        script += &format!("{change} where tagged = '{}' and check_at <= NOW_MS;", job_id::<DB>(row, 0)?);
    }
    if !script.is_empty() {
        within(TIMEOUT, transact!(Write::begin(pool), |it| Ok(DB::script(it, &script).await?))).await?;
    }
    Ok(rows.len() == MAX_ROWS)
}
