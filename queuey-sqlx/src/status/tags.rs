//! The table `queuey_tags`, through which lists and cancellations find jobs.
//!
//! A row has the id of a status, a unique job or a group, the key of a tag, and a [place](super::identity::place).
//! Besides the application's tags, a spare row has its job's id as a tag, and two tags order the ids without a time.
//! Further rows are [marks](Mark).

use std::collections::BTreeMap;

use queuey_core::store::{Cancellation, key_of_tag};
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
pub(super) const CHECK_INTERVAL_MS: i64 = 30 * 86_400_000;

const COLUMNS: [&str; 5] = ["tagged", "tag", "place", "tagged_at", "check_at"];

/// A row with the time of the [newest copy](super::copies) of an id. Its place tells its kind.
#[derive(Clone, Copy)]
pub(crate) enum Mark<'a> {
    Status,
    /// The copy has taken the unique key with this name.
    Key(&'a str),
}

impl Mark<'_> {
    pub(crate) fn tag(self, id: Uuid) -> Uuid {
        Uuid::new_v5(&id, if let Mark::Key(name) = self { name.as_bytes() } else { b"" })
    }

    fn place(self) -> Uuid {
        Uuid::from_u128(matches!(self, Mark::Key(_)).into())
    }
}

/// Rows to insert: the place and the times of each id and tag.
#[derive(Default)]
pub(crate) struct NewTags(BTreeMap<(Uuid, Uuid), (Uuid, u64, i64)>);

impl NewTags {
    /// Adds the tags of a job under `id`. They are deleted from `check_at` on, unless the id has a status.
    pub(crate) fn add_job(&mut self, id: Uuid, job: &Identity, now: i64, check_at: i64) {
        let values = (place(id, now), job.enqueued_at_ms, check_at);
        self.0.extend(job.tags.iter().map(|tag| ((id, key_of_tag(tag)), values)));
    }

    /// Marks the newest copy of an id. The mark is kept until at least `until`, which for a status is the due time.
    pub(crate) fn add_mark(&mut self, id: Uuid, mark: Mark<'_>, enqueued_at_ms: u64, until: i64) {
        self.0.insert(
            (id, mark.tag(id)),
            (mark.place(), enqueued_at_ms, until.saturating_add(CHECK_INTERVAL_MS)),
        );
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
        self.write::<DB>(connection, ("insert", &DB::replace_columns(&COLUMNS[..2], &COLUMNS[2..]))).await
    }

    pub(super) async fn insert_missing<DB: Database>(self, connection: &mut DB::Connection) -> Result<()> {
        self.write::<DB>(connection, DB::INSERT_NEW).await
    }

    async fn write<DB: Database>(self, connection: &mut DB::Connection, form: (&str, &str)) -> Result<()> {
        let rows = Vec::from_iter(self.0.into_iter().map(|((id, tag), (place, tagged_at, check_at))| {
            ([id, tag, place].map(|id| id.to_string()), [signed(tagged_at), Integer(check_at)])
        }));
        for rows in rows.chunks(MAX_ROWS) {
            let values = rows.iter().flat_map(|(ids, times)| ids.iter().map(|id| Text(id)).chain(*times));
            let (table, values) = (("queuey_tags", &COLUMNS[..]), Vec::from_iter(values));
            write::insert::<DB>(connection, table, &values, form).await?;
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

    /// Returns the time of the cancellation to which the next page belongs.
    pub(crate) fn next_time(&self) -> u64 {
        self.left.last().map_or(0, |it| it.at_ms)
    }

    /// Returns further statuses that have the tag, each with the time of the tagged enqueue. A unique job of another
    /// type may have the same id.
    pub(crate) async fn next_statuses<DB: Database>(
        &mut self,
        pool: &Pool<DB>,
    ) -> Result<Option<Vec<(Uuid, u64)>>> {
        let key = self.left.last().map(|it| it.key);
        let Some(page) = self.next(pool, Mark::Status).await? else { return Ok(None) };
        let ids = Vec::from_iter(page.keys().copied());
        let source = ("queuey_jobs", "id, coalesce(tags, '')");
        let reading = transact!(Step::begin(pool), |it| sql::select::<DB>(it, source, &ids, false).await);
        let mut statuses = Vec::new();
        for row in &within(TIMEOUT, reading).await? {
            let tags = serde_json::from_str::<Vec<String>>(DB::text(row, 1)?).unwrap_or_default();

            let id = job_id::<DB>(row, 0)?;
            match page[&id] {
                // This tag is the id of the job of a spare row, which covers all copies.
                (0, _) => statuses.push((id, u64::MAX)),
                (at, newest) if at == newest || tags.iter().any(|tag| Some(key_of_tag(tag)) == key) => {
                    statuses.push((id, at));
                }
                _ => {}
            }
        }
        Ok(Some(statuses))
    }

    /// Returns further ids whose unique keys no later copy has taken.
    pub(crate) async fn next_holders<DB: Database>(&mut self, pool: &Pool<DB>) -> Result<Option<Vec<Uuid>>> {
        let page = self.next(pool, Mark::Key("")).await?;
        Ok(page
            .map(|page| page.into_iter().filter(|(_, (at, newest))| at >= newest).map(|it| it.0).collect()))
    }

    /// Returns up to [`MAX_ROWS`] further ids with the times of their tags and of such marks, or `None` after the last.
    async fn next<DB: Database>(
        &mut self,
        pool: &Pool<DB>,
        mark: Mark<'_>,
    ) -> Result<Option<BTreeMap<Uuid, (u64, u64)>>> {
        let Some(Cancellation { key, at_ms }) = self.left.last() else { return Ok(None) };
        let sql = format!(
            "select tagged, place, tagged_at, coalesce((select min(m.tagged_at) from queuey_tags m \
             where m.tagged = t.tagged and m.place = '{}'), 0) \
             from queuey_tags t where tag = ? and place > ? and tagged_at <= ? \
             order by tag, place limit {MAX_ROWS}",
            mark.place()
        );
        let rows =
            sql::read(pool, &sql, &[Text(&key.to_string()), Text(&self.after), signed(*at_ms)]).await?;
        self.after = rows.get(MAX_ROWS - 1).map_or(Ok(""), |last| DB::text(last, 1))?.to_owned();
        if self.after.is_empty() {
            self.left.pop();
        }
        let time = |row, column| DB::integer(row, column).map(i64::unsigned_abs);
        let entry = |row| Ok((job_id::<DB>(row, 0)?, (time(row, 2)?, time(row, 3)?)));
        rows.iter().map(entry).collect::<Result<_>>().map(Some)
    }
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
