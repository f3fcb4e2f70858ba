//! The table `queuey_tags`, through which lists and cancellations find jobs.
//!
//! A row has the id of a status, a unique job or a group, the key of a tag, and a [`place`]. Besides the application's tags,
//! there are the rows of an [`IndexEntry`] and of a [`Mark`]. Without the table, nothing is written or found.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use queuey_core::store::{Cancellation, key_of_tag};
use uuid::Uuid;

use crate::{
    Result,
    database::{
        MAX_ROWS, Transaction,
        bulk::{Columns, Existing, Table, for_keys, query_keys},
        columns, record,
        series::Insert,
        values,
    },
    table::{
        once::{names::RowName, unique_keys},
        time::{place, signed},
    },
};

const TAGS: Table = Table { name: "queuey_tags", primary_key: &["tagged", "tag"], from_now: None };

/// Interval of the checks whether a row has outlasted its status, which an earlier version may have deleted.
pub(crate) const ORPHAN_CHECK_MS: i64 = 30 * 86_400_000;

/// Maximum number of spare rows that a search by id reads.
const MAX_SPARE_ROWS: usize = 100;

/// A row that only helps to find a status or a group.
#[derive(Clone, Copy)]
pub(crate) enum IndexEntry {
    /// The id of the status doesn't start with the time of its creation.
    UntimedJob,
    /// The same for a group.
    UntimedGroup,
    /// The status is a spare row of the job with this id.
    SpareOf(Uuid),
}

/// A row with the time of the newest copy of an id that was enqueued more than once.
#[derive(Clone, Copy)]
pub(crate) enum Mark {
    Status,
    /// The copy has taken this unique key.
    Key(RowName),
}

/// The kind of a [`Mark`], which its row has as its place.
#[derive(Clone, Copy)]
pub(crate) enum MarkKind {
    Status = 0,
    Key = 1,
}

/// The latest enqueue of an id that was enqueued more than once.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NewestCopy {
    /// By the producer's clock.
    pub(crate) enqueued_at: i64,
    pub(crate) due_at: i64,
}

record! {
    /// An id that has a tag. The parameter is the kind of its mark.
    pub(crate) struct TaggedId {
        id: Uuid = "tagged",
        place: Uuid,
        /// Time of the tagged enqueue. `None` for an [`IndexEntry`].
        enqueued_at: Option<i64> = "nullif(tagged_at, 0)",
        /// Time of the newest copy, if that has a mark.
        newest_at: Option<i64> =
            "(select nullif(min(m.tagged_at), 0) from queuey_tags m where m.tagged = t.tagged and m.place = ?)",
    }
}

record! {
    #[derive(Clone, Copy)]
    struct TagRow {
        place: Uuid,
        tagged_at: i64,
        check_at: i64,
    }
}

/// Rows to insert, by their ids and their tags.
#[derive(Default)]
pub(crate) struct NewTags(BTreeMap<(Uuid, Uuid), TagRow>);

impl IndexEntry {
    pub(super) fn tag(self) -> Uuid {
        match self {
            IndexEntry::UntimedJob => Uuid::from_u128(0x7175_6575_6579_8000_8000_0000_6a6f_6273),
            IndexEntry::UntimedGroup => Uuid::from_u128(0x7175_6575_6579_8000_8000_6772_6f75_7073),
            IndexEntry::SpareOf(job_id) => job_id,
        }
    }
}

impl Mark {
    fn tag(self, id: Uuid) -> Uuid {
        match self {
            Mark::Status => Uuid::new_v5(&id, b""),
            Mark::Key(name) => Uuid::new_v5(&id, name.to_string().as_bytes()),
        }
    }

    fn kind(self) -> MarkKind {
        match self {
            Mark::Status => MarkKind::Status,
            Mark::Key(_) => MarkKind::Key,
        }
    }
}

impl MarkKind {
    fn place(self) -> Uuid {
        Uuid::from_u128(self as u128)
    }
}

impl NewTags {
    /// Adds the application's tags of an id. The `lifetime` starts with the id's creation. At its end, they are deleted unless
    /// the id has a status.
    pub(crate) fn add_tags(&mut self, id: Uuid, tags: &[String], enqueued_at_ms: u64, lifetime: Range<i64>) {
        let row = TagRow {
            place: place(id, lifetime.start),
            tagged_at: signed(enqueued_at_ms),
            check_at: lifetime.end,
        };
        self.0.extend(tags.iter().map(|tag| ((id, key_of_tag(tag)), row)));
    }

    /// Marks the newest copy of an id. The mark is kept until at least `until`, which for a status is the due time.
    pub(crate) fn add_mark(&mut self, id: Uuid, mark: Mark, enqueued_at_ms: u64, until: i64) {
        let row = TagRow {
            place: mark.kind().place(),
            tagged_at: signed(enqueued_at_ms),
            check_at: until.saturating_add(ORPHAN_CHECK_MS),
        };
        self.0.insert((id, mark.tag(id)), row);
    }

    pub(crate) fn add_entry(&mut self, id: Uuid, entry: IndexEntry, now: i64) {
        self.0.insert(
            (id, entry.tag()),
            TagRow { place: place(id, now), tagged_at: 0, check_at: now + ORPHAN_CHECK_MS },
        );
    }

    pub(crate) fn append(&mut self, other: NewTags) {
        self.0.extend(other.0);
    }

    pub(crate) async fn insert(self, tx: &mut Transaction<'_>) -> Result<()> {
        self.write(tx, Existing::ReplaceExcept(&[])).await
    }

    pub(crate) fn into_insert(self) -> Option<Insert> {
        TAGS.insert_of(&self.into_rows(), Existing::ReplaceExcept(&[]))
    }

    fn into_rows(self) -> Vec<Columns<'static>> {
        Vec::from_iter(self.0.into_iter().map(|((id, tag), row)| {
            columns! { tagged: id, tag: tag, place: row.place, tagged_at: row.tagged_at, check_at: row.check_at }
        }))
    }

    async fn write(self, tx: &mut Transaction<'_>, existing: Existing) -> Result<()> {
        let rows = self.into_rows();
        if !rows.is_empty() {
            TAGS.insert(tx, &rows, existing).await?;
        }
        Ok(())
    }
}

/// Locks the marks of locked statuses. The missing ones are inserted, which waits for an uncommitted enqueue.
pub(crate) async fn lock_marks(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<BTreeMap<Uuid, NewestCopy>> {
    if ids.is_empty() {
        return Ok(BTreeMap::new());
    }
    let mut missing = NewTags::default();
    for id in ids {
        missing.add_mark(*id, Mark::Status, 0, 0);
    }
    missing.write(tx, Existing::Skip).await?;
    let sql = format!(
        "select tagged, COLUMNS from queuey_tags {} where tag IN_KEYS {}",
        tx.dialect.by_primary_key(),
        tx.dialect.for_update()
    );
    let rows: Vec<(Uuid, TagRow)> = query_keys(tx, &sql, &marks_of(ids)).await?;
    let newest =
        |row: TagRow| NewestCopy { enqueued_at: row.tagged_at, due_at: row.check_at - ORPHAN_CHECK_MS };
    Ok(rows.into_iter().map(|(id, row)| (id, newest(row))).collect())
}

/// Deletes the locked marks of statuses.
pub(crate) async fn delete_marks(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<()> {
    tx.script(&for_keys(tx.dialect, "delete from queuey_tags where tag IN_KEYS", &marks_of(ids))).await
}

/// Returns `true` if a copy of a job that was enqueued after this time has taken a unique key.
pub(crate) async fn has_newer_holder(
    tx: &mut Transaction<'_>,
    name: RowName,
    id: Uuid,
    enqueued_at_ms: u64,
) -> Result<bool> {
    let sql = "select 1 from queuey_tags where tag = ? and tagged_at > ?";
    tx.exists(sql, &values![Mark::Key(name).tag(id), enqueued_at_ms]).await
}

/// Returns for each unique key and job the enqueue time of the latest copy that has taken the key, if that is recorded.
pub(crate) async fn times_of_holders(
    tx: &mut Transaction<'_>,
    holders: &[(RowName, Uuid)],
) -> Result<Vec<Option<u64>>> {
    let marks = Vec::from_iter(holders.iter().map(|(name, id)| Mark::Key(*name).tag(*id)));
    let mut times: Vec<(Uuid, u64)> = Vec::new();
    if !marks.is_empty() {
        times = query_keys(tx, "select tag, tagged_at from queuey_tags where tag IN_KEYS", &marks).await?;
    }
    let latest = |mark: &Uuid| times.iter().filter(|(tag, _)| tag == mark).map(|(_, at)| *at).max();
    Ok(marks.iter().map(latest).collect())
}

/// Returns the tags of the holder of a unique key, each with the time of its enqueue. Omits those of earlier copies.
/// May return none if the holder has none of the `wanted` tags.
pub(crate) async fn of_holder(
    tx: &mut Transaction<'_>,
    name: RowName,
    holder: Uuid,
    wanted: &BTreeSet<Uuid>,
) -> Result<Vec<(Uuid, u64)>> {
    if wanted.is_empty() {
        return Ok(Vec::new());
    }
    let is_blind = tx.is_blind().await?;
    if is_blind {
        let keys = Vec::from_iter(wanted.iter().map(|tag| columns! { tagged: holder, tag: *tag }));
        if !TAGS.has_any(tx, &keys).await? {
            return Ok(Vec::new());
        }
    }
    // Only a locking read sees past a snapshot of MySQL, but it also locks the neighbours.
    let is_visible = !is_blind && unique_keys::is_visible(tx, name, holder).await?;
    let lock = if is_visible { "" } else { tx.dialect.for_update() };
    let sql = format!("select tag, tagged_at from queuey_tags where tagged = ? {lock}");
    let mut tags: Vec<(Uuid, u64)> = tx.query(&sql, &values![holder]).await?;
    if let Some(&(_, newest)) = tags.iter().find(|(tag, _)| *tag == Mark::Key(name).tag(holder)) {
        tags.retain(|(_, at)| *at >= newest);
    }
    Ok(tags)
}

/// Returns the tags of these ids, each with its id and the time of its enqueue.
pub(crate) async fn of_ids(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<Vec<(Uuid, (Uuid, u64))>> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    query_keys(tx, "select tagged, tag, tagged_at from queuey_tags where tagged IN_KEYS", ids).await
}

/// Returns the spare rows of all jobs with this id.
pub(crate) async fn spare_rows(tx: &mut Transaction<'_>, job_id: Uuid) -> Result<Vec<Uuid>> {
    let sql = format!("select tagged from queuey_tags where tag = ? limit {MAX_SPARE_ROWS}");
    tx.query(&sql, &values![IndexEntry::SpareOf(job_id).tag()]).await
}

/// Returns those of the tags that some row has.
pub(crate) async fn in_use(tx: &mut Transaction<'_>, tags: &[Uuid]) -> Result<Vec<Uuid>> {
    query_keys(tx, "select distinct tag from queuey_tags where tag IN_KEYS", tags).await
}

/// Returns up to [`MAX_ROWS`] ids to which the cancellation of a tag in use applies, and whose places follow `after`.
pub(crate) async fn cancelled_by(
    tx: &mut Transaction<'_>,
    cancellation: Cancellation,
    kind: MarkKind,
    after: Option<Uuid>,
) -> Result<Vec<TaggedId>> {
    let sql = format!(
        "select COLUMNS from queuey_tags t where tag = ? and place > ? and tagged_at <= ? \
         order by tag, place limit {MAX_ROWS}"
    );
    tx.query(&sql, &values![kind.place(), cancellation.key, after, cancellation.at_ms]).await
}

/// Returns up to [`MAX_ROWS`] ids whose rows are due for a check, each with its number of statuses and groups.
pub(crate) async fn due_for_check(tx: &mut Transaction<'_>) -> Result<Vec<(Uuid, u64)>> {
    let sql = format!(
        "select tagged, (select count(*) from queuey_jobs where id = tagged) \
         + (select count(*) from queuey_groups where id = tagged) \
         from queuey_tags where check_at <= NOW_MS order by check_at limit {MAX_ROWS}"
    );
    tx.query(&sql, &[]).await
}

/// Deletes the due rows of the ids that have no status or group, and postpones the others.
pub(crate) async fn delete_orphans(tx: &mut Transaction<'_>, due: &[(Uuid, u64)]) -> Result<()> {
    let mut script = String::new();
    for (id, owners) in due {
        let change = match owners {
            0 => "delete from queuey_tags".to_owned(),
            _ => format!("update queuey_tags set check_at = NOW_MS + {ORPHAN_CHECK_MS}"),
        };
        script += &format!("{change} where tagged = '{id}' and check_at <= NOW_MS;");
    }
    tx.script(&script).await
}

pub(super) async fn delete(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<()> {
    if ids.is_empty() {
        return Ok(());
    }
    tx.script(&for_keys(tx.dialect, "delete from queuey_tags where tagged IN_KEYS", ids)).await
}

fn marks_of(statuses: &[Uuid]) -> Vec<Uuid> {
    statuses.iter().map(|id| Mark::Status.tag(*id)).collect()
}
