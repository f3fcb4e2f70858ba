//! The statements that add, lock and write the rows of `queuey_jobs`.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use queuey_core::{
    Envelope,
    status::Fraction,
    store::{now_ms, sql_millis as millis},
};
use uuid::Uuid;

use super::{
    identity::{Identity, is_in_scope},
    job_row::JobRow,
    sql::{self, explain, signed},
    tags::{Mark, NewTags},
};
use crate::{
    Database, Error, Result,
    db::{
        MAX_ROWS,
        Value::{Integer, Text},
        migration::{Probe, probe},
        write,
    },
    once::keys::job_id,
    outbox::held::KeyId,
};

/// Size of texts from which a statement takes no further row. MySQL limits the size of a statement.
const MAX_BYTES: usize = 1 << 20;

/// The columns that [`put`] writes. The last [`LATER_COLUMNS`] are those of version 4.
const COLUMNS: &str = "id, group_id, job_type, queue, answer, state, errors, run, attempt, replays, cancelling, \
    due_at, done, total, updated_at, expires_at, owner, job_id, tags, successor, limit_id, enqueued_at, started_at";

const LATER_COLUMNS: usize = 7;

/// The columns that never change.
const FIXED: [&str; 7] = ["id", "group_id", "job_type", "queue", "job_id", "tags", "enqueued_at"];

/// Number of the columns that [`read_row`] reads.
pub(super) const READ_COLUMNS: usize = 19;

/// The effect of an insert on an existing row.
#[derive(Clone, Copy)]
pub(super) enum Existing {
    Refuse,
    Keep,
    Replace,
}

/// A job that needs a row, with its delay. The delay is `None` for a later job of a chain.
pub(super) type NewStatus<'a> = (&'a Identity, Option<i64>);

/// Adds rows for the tracked jobs among `jobs` and their chains: see [`add`].
pub(crate) async fn record_enqueued<DB: Database>(
    connection: &mut DB::Connection,
    jobs: &[&Envelope],
    group: Option<Uuid>,
) -> Result<()> {
    if !jobs.iter().any(|job| job.needs_tracker()) {
        return Ok(());
    }
    let (probe, mut new) = (probe::<DB>(connection).await?, Vec::with_capacity(jobs.len()));
    for_each_tracked(jobs, |job, delay| new.push((Identity::new(job, None), delay)));
    let new = Vec::from_iter(new.iter().map(|(job, delay)| (job, *delay)));
    add::<DB>(connection, probe, &new, group).await.map_err(explain)
}

/// Calls `visit` with each tracked job among `jobs` and their chains, and with its delay if that is known.
pub(crate) fn for_each_tracked(jobs: &[&Envelope], mut visit: impl FnMut(&Envelope, Option<i64>)) {
    for job in jobs {
        if job.is_tracked() {
            let delay = job.due_at_ms.unwrap_or(0).saturating_sub(now_ms());
            visit(job, Some(millis(Duration::from_millis(delay))));
        }
        job.rest_of_chain()
            .iter()
            .flatten()
            .filter(|later| later.is_tracked())
            .for_each(|later| visit(later, None));
    }
}

/// Gives each job a row and its tags. A job keeps an existing row unless that is [withdrawn](JobRow::is_withdrawn), and
/// uses its spare row if that of its id has another owner. A member of a `group` fails instead, because the group would
/// never count it.
pub(super) async fn add<DB: Database>(
    connection: &mut DB::Connection,
    Probe { now, has_tags }: Probe,
    new: &[NewStatus<'_>],
    group: Option<Uuid>,
) -> Result<()> {
    let existing = if group.is_some() { Existing::Refuse } else { Existing::Keep };
    let (mut new, mut marked) = (Vec::from_iter(new.iter().map(|it| (it.0.job_id, *it))), BTreeSet::new());
    let mark = |tags: &mut NewTags, id, (job, delay): NewStatus<'_>| {
        tags.add_mark(id, Mark::Status, job.enqueued_at_ms, now.saturating_add(delay.unwrap_or(0)));
    };
    while !new.is_empty() {
        new.sort_by_key(|(id, _)| *id);
        let rows = Vec::from_iter(new.iter().map(|(id, (job, delay))| job.new_row(*id, group, *delay, now)));
        let mut stored = BTreeMap::new();
        if put::<DB>(connection, has_tags, &rows, existing).await? < rows.len() as u64 {
            let ids = Vec::from_iter(rows.iter().map(|row| row.id));
            for row in
                &sql::select::<DB>(connection, ("queuey_jobs", &read_columns(has_tags)), &ids, false).await?
            {
                stored.extend(read_row::<DB>(row).map(|(row, _)| [(row.id, row)])?);
            }
        }
        let (mut further, mut withdrawn, mut tags) = (Vec::new(), BTreeMap::new(), NewTags::default());
        for ((id, status), row) in new.into_iter().zip(&rows) {
            match stored.get(&id) {
                Some(other) if id == status.0.job_id && !status.0.owns(other) => {
                    further.push((status.0.spare_id(), status));
                }
                Some(earlier) if earlier.is_withdrawn() => _ = withdrawn.insert(id, status),
                Some(earlier) if earlier.updated_at != now => {
                    let is_own = is_in_scope(earlier, status.0.scope.as_deref().unwrap_or_default());
                    if has_tags && is_own && earlier.is_shared_by_copies() && marked.insert(id) {
                        tags.add_job(id, status.0, earlier.updated_at, now);
                        mark(&mut tags, id, status);
                        // The earlier copy may end before the mark is written, so the row is read again.
                        further.push((id, status));
                    }
                }
                _ => tags.add_status(row, status.0),
            }
        }
        let locked = lock::<DB>(connection, has_tags, &Vec::from_iter(withdrawn.keys().copied())).await?;
        for (row, _) in &locked {
            let Some(status) = withdrawn.remove(&row.id) else { continue };
            mark(&mut tags, row.id, status);
            if row.is_withdrawn() {
                DB::script(connection, &deletion::<DB>(has_tags, &[row.id])).await?;
                further.push((row.id, status));
            } else {
                // The job has reached a worker first.
                tags.add_job(row.id, status.0, row.updated_at, now);
            }
        }
        if has_tags {
            tags.insert::<DB>(connection).await?;
        }
        new = further;
    }
    Ok(())
}

/// Writes rows, and returns the number of affected rows.
pub(super) async fn put<DB: Database>(
    connection: &mut DB::Connection,
    has_tags: bool,
    mut rows: &[JobRow],
    existing: Existing,
) -> Result<u64> {
    if !has_tags && rows.iter().any(|row| row.limit.is_some()) {
        return Err(Error::NoTagTable);
    }
    let (mut columns, mut count) = (Vec::from_iter(COLUMNS.split(", ")), 0);
    columns.truncate(columns.len() - if has_tags { 0 } else { LATER_COLUMNS });
    let changing = Vec::from_iter(columns.iter().copied().filter(|column| !FIXED.contains(column)));
    let replace = DB::replace_columns(&["id"], &changing);
    let form = match existing {
        Existing::Refuse => ("insert", ""),
        Existing::Keep => DB::INSERT_NEW,
        Existing::Replace => ("insert", &*replace),
    };
    while !rows.is_empty() {
        let size = |row: &JobRow| row.answer.len() + row.successor.len() + row.tags.len();
        let sizes = rows.iter().scan(0, |bytes, row| Some(std::mem::replace(bytes, *bytes + size(row))));
        let (chunk, rest) =
            rows.split_at(sizes.take(MAX_ROWS).take_while(|bytes| *bytes < MAX_BYTES).count());
        let text = |id: Option<Uuid>| id.as_ref().map(Uuid::to_string).unwrap_or_default();
        let ids = Vec::from_iter(chunk.iter().map(|row| [Some(row.id), row.group, row.job_id].map(text)));
        let limits = Vec::from_iter(chunk.iter().map(|row| row.limit.map(KeyId::text).unwrap_or_default()));
        let mut values = Vec::with_capacity(chunk.len() * columns.len());
        for ((row, [id, group, job_id]), limit) in chunk.iter().zip(&ids).zip(&limits) {
            let texts = [id, group, &row.job_type, &row.queue, &row.answer, row.state.as_str(), &row.errors];
            values.extend(texts.map(Text));
            values.extend(
                [row.run, row.attempt, row.replays, row.is_cancelling.into(), row.due_at].map(Integer),
            );
            values.extend(row.progress.map_or([Integer(-1); 2], |it| [it.done, it.total].map(signed)));
            values.extend([row.updated_at, row.expires_at].map(Integer));
            if has_tags {
                values.extend([&row.owner, job_id, &row.tags, &row.successor, limit].map(|text| Text(text)));
                values.extend([row.enqueued_at, row.started_at].map(Integer));
            }
        }
        count += write::insert::<DB>(connection, ("queuey_jobs", &columns), &values, form).await?;
        rows = rest;
    }
    Ok(count)
}

/// Locks rows, and returns each with the time.
pub(super) async fn lock<DB: Database>(
    connection: &mut DB::Connection,
    has_tags: bool,
    ids: &[Uuid],
) -> Result<Vec<(JobRow, i64)>> {
    let rows = sql::select::<DB>(connection, ("queuey_jobs", &read_columns(has_tags)), ids, true).await?;
    rows.iter().map(read_row::<DB>).collect()
}

/// Deletes those of the rows that exist. On MySQL, deleting a missing row would lock its neighbours.
pub(crate) async fn forget<DB: Database>(
    connection: &mut DB::Connection,
    has_tags: bool,
    ids: &[Uuid],
) -> Result<()> {
    for row in sql::select::<DB>(connection, ("queuey_jobs", "id"), ids, false).await? {
        DB::script(connection, &deletion::<DB>(has_tags, &[job_id::<DB>(&row, 0)?])).await?;
    }
    Ok(())
}

/// Returns the script that deletes locked rows with their cursors and tags.
pub(super) fn deletion<DB: Database>(has_tags: bool, ids: &[Uuid]) -> String {
    let tables = ["queuey_jobs where id", "queuey_cursors where id", "queuey_tags where tagged"];
    let tables = &tables[..2 + usize::from(has_tags)];
    tables.iter().map(|table| sql::for_ids::<DB>(&format!("delete from {table}"), ids)).collect()
}

/// Returns the end of a query for up to `limit` members of the group `?` whose ids follow `?`.
pub(crate) fn members_after(condition: &str, limit: usize) -> String {
    format!(
        "from queuey_jobs where group_id > '' and group_id = ? and id > ? {condition} order by group_id, id limit {limit}"
    )
}

/// Returns the columns that [`read_row`] reads.
pub(super) fn read_columns(has_tags: bool) -> String {
    format!(
        "id, group_id, state, errors, run, attempt, replays, cancelling, due_at, done, total, updated_at, \
         expires_at, NOW_MS, job_type, queue, {}",
        if has_tags { "owner, started_at, limit_id" } else { "'', run - run, ''" }
    )
}

/// Returns a row without the texts that no rule reads, and the time.
pub(super) fn read_row<DB: Database>(row: &DB::Row) -> Result<(JobRow, i64)> {
    let (integer, text) =
        (|column| DB::integer(row, column), |column| DB::text(row, column).map(str::to_owned));
    let progress = u64::try_from(integer(9)?).ok().zip(u64::try_from(integer(10)?).ok());
    let job = JobRow {
        id: job_id::<DB>(row, 0)?,
        group: DB::text(row, 1)?.parse().ok(),
        state: sql::state::<DB, _>(row, 2)?,
        errors: text(3)?,
        run: integer(4)?,
        attempt: integer(5)?,
        replays: integer(6)?,
        is_cancelling: integer(7)? != 0,
        due_at: integer(8)?,
        progress: progress.map(|(done, total)| Fraction { done, total }),
        updated_at: integer(11)?,
        expires_at: integer(12)?,
        job_type: text(14)?,
        queue: text(15)?,
        owner: text(16)?,
        started_at: integer(17)?,
        limit: KeyId::parse(DB::text(row, 18)?),
        ..JobRow::default()
    };
    Ok((job, integer(13)?))
}
