//! The rows of `queuey_outbox` that wait for a place of their key.
//!
//! A *held* row has a due time that never comes, and that consists of the id of its key, a line and a rank. The index of the
//! due times therefore lists the jobs of each key in their order, and no relay reads past them. Earlier versions take
//! such a row for a delayed one.

use queuey_core::{Envelope, store::KeyLimit};
use uuid::Uuid;

use crate::{
    Database, Result,
    db::{
        Value::{Integer, Text},
        write::{self, array},
    },
};

/// The lowest due time of a held row.
pub(crate) const HELD: i64 = 1 << 62;

/// Number of the due times of one line. Each priority has one for each length of a claim, and one for jobs without a claim.
const RANKS: i64 = 256 * TURNS;
const TURNS: i64 = 8;

/// The shortest *claim*: the time for which a returning job keeps its next place from the other lines.
const MIN_CLAIM_MS: i64 = 30_000;

/// Number of the lines of one key. Further job types share them.
pub(crate) const LINES: usize = 8;

/// Number of the due times of one key.
pub(crate) const SPAN: i64 = RANKS * LINES as i64;

/// Size of an envelope from which a release reads only its id and its name.
const MAX_READ_BYTES: usize = 8_000;

/// Value of `tries` in a row that has passed the limit of its key, so that a relay publishes it.
pub(crate) const ADMITTED: i64 = -1;

/// Maximum number of lines in one query, on a database without arrays.
const MAX_LINES_PER_QUERY: usize = 64;

/// The id of a key, which is the lowest due time of its held rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyId(i64);

impl KeyId {
    pub(crate) fn new(scope: &str, KeyLimit { set, group, key, .. }: &KeyLimit) -> Self {
        let name = format!("{scope}\0{set}\0{group}\0{key}");
        // The version and the variant of a UUID leave its last 62 bits alone.
        let hash = Uuid::new_v5(&Uuid::nil(), name.as_bytes()).as_u64_pair().1 % HELD as u64;
        // The highest due time stands for a row that is set aside.
        Self::of_due_time(HELD + (hash as i64).min(HELD - 2 * SPAN))
    }

    pub(crate) fn of_due_time(due_at: i64) -> Self {
        KeyId(due_at - due_at % SPAN)
    }

    /// Reads the [text](Self::text) of an id. Returns `None` for any other text.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        text.parse().ok().filter(|id| (HELD..i64::MAX - SPAN).contains(id)).map(Self::of_due_time)
    }

    pub(crate) fn text(self) -> String {
        self.0.to_string()
    }

    pub(crate) fn lane(self) -> u8 {
        (self.0 / SPAN).to_le_bytes()[0]
    }

    pub(crate) fn as_uuid(self) -> Uuid {
        Uuid::from_u64_pair(0, self.0.unsigned_abs())
    }

    /// Returns the due time of a held job with this [`rank`] in the line at this position.
    pub(crate) fn due_time(self, position: usize, rank: i64) -> i64 {
        self.0 + position as i64 * RANKS + rank
    }
}

/// The name of a *line*: the jobs of a key that have one type and one queue. It is never zero.
pub(crate) type Line = u32;

pub(crate) fn line_of(job: &Envelope) -> Line {
    Uuid::new_v5(&Uuid::nil(), format!("{}\0{}", job.job_type, job.queue).as_bytes()).as_fields().0.max(1)
}

/// Returns the rank of a held job. Within its priority, a job that has had its turn precedes the others. Such a job
/// passes the time of its latest trip over the broker, and its claim lasts about twice as long.
pub(crate) fn rank(job: &Envelope, trip_ms: Option<i64>) -> i64 {
    let covers = |turn: &i64| claim_ms(*turn) >= trip_ms.map(|trip| trip.saturating_mul(2));
    i64::from(u8::MAX - job.priority) * TURNS + (0..TURNS).rev().find(covers).unwrap_or(0)
}

/// Returns the claim in a rank or a due time, if it has one.
fn claim_ms(rank: i64) -> Option<i64> {
    (rank % TURNS < TURNS - 1).then(|| MIN_CLAIM_MS << (TURNS - 2 - rank % TURNS))
}

/// A job that a worker takes off the broker.
#[derive(Debug)]
pub(crate) struct HeldJob {
    /// `None` for the copy of a running job, which is delayed instead.
    pub(crate) rank: Option<i64>,
    pub(crate) envelope: String,
}

/// A row to insert: its due time, its scope and its envelope.
pub(crate) type NewRow<'a> = (i64, &'a str, &'a str);

/// A held row.
pub(crate) struct Head {
    pub(crate) key: KeyId,
    /// Position of the row's line in its key.
    pub(crate) position: usize,
    pub(crate) row: i64,
    /// `None` if the row is malformed.
    pub(crate) job_id: Option<Uuid>,
    /// The job's name as its message has it, with its prefixes.
    pub(crate) name: String,
    /// True if a worker would drop the job because of its age. That is unknown for a large job.
    pub(crate) has_lapsed: bool,
    /// `None` unless the job has had its turn.
    pub(crate) claim_ms: Option<i64>,
}

pub(crate) async fn insert<DB: Database>(connection: &mut DB::Connection, jobs: &[NewRow<'_>]) -> Result<()> {
    let mut bytes = 0;
    let fits = move |last: &NewRow<'_>, _: &NewRow<'_>| {
        bytes += last.2.len();
        let fits = bytes < super::rows::MAX_INSERTED_BYTES;
        bytes *= usize::from(fits);
        fits
    };
    for jobs in Vec::from_iter(jobs.chunk_by(fits)) {
        let values = Vec::from_iter(
            jobs.iter().flat_map(|&(due_at, scope, job)| [Integer(due_at), Text(scope), Text(job)]),
        );
        let table = ("queuey_outbox", &["due_at", "scope", "envelope"][..]);
        write::insert::<DB>(connection, table, &values, ("insert", "")).await?;
    }
    Ok(())
}

/// Reads up to the given number of the first held rows of each line, in their order within each key. The keys must be locked.
pub(crate) async fn heads<DB: Database>(
    connection: &mut DB::Connection,
    wanted: &[((KeyId, usize), usize)],
) -> Result<Vec<Head>> {
    let of_line = |key: &str, count: &str| {
        format!(
            "(select id, due_at, case when octet_length(envelope) <= {MAX_READ_BYTES} then envelope \
             else substr(envelope, 1, 400) end job from {} where due_at >= {key} and due_at < {key} + {RANKS} \
             order by due_at, id limit {count})",
            DB::OUTBOX_BY_DUE
        )
    };
    let mut rows = Vec::new();
    for wanted in wanted.chunks(if DB::HAS_ARRAYS { usize::MAX } else { MAX_LINES_PER_QUERY }) {
        if DB::HAS_ARRAYS {
            let keys = array(wanted.iter().map(|((key, position), _)| Integer(key.due_time(*position, 0))));
            let counts = array(wanted.iter().map(|(_, count)| Integer(*count as i64)));
            let sql = format!(
                "select head.* from unnest(?::bigint[], ?::bigint[]) wanted (first, size), lateral {} head",
                of_line("first", "size")
            );
            rows.extend(DB::fetch(connection, &sql, &[Text(&keys), Text(&counts)]).await?);
        } else {
            let part = |((key, position), count): &((KeyId, usize), usize)| {
                format!(
                    "select * from {} head",
                    of_line(&key.due_time(*position, 0).to_string(), &count.to_string())
                )
            };
            let sql = Vec::from_iter(wanted.iter().map(part)).join(" union all ");
            rows.extend(DB::fetch_as(connection, false, &sql, &[]).await?);
        }
    }
    let read = |found| {
        let (row, due_at, text) =
            (DB::integer(found, 0)?, DB::integer(found, 1)?, DB::text(found, 2).unwrap_or_default());
        let job = Envelope::from_bytes(text.as_bytes()).ok();
        let job_id = job.as_ref().map(|job| job.job_id).or_else(|| text.split('"').nth(3)?.parse().ok());
        let name = text.split('"').nth(7).unwrap_or_default().to_owned();
        let has_lapsed = job.is_some_and(|job| job.key_limit().is_some_and(|limit| limit.has_lapsed(&job)));
        let (key, position) = (KeyId::of_due_time(due_at), (due_at % SPAN / RANKS) as usize);
        Ok((
            (due_at % RANKS, row),
            Head { key, position, row, job_id, name, has_lapsed, claim_ms: claim_ms(due_at) },
        ))
    };
    let mut heads = rows.iter().map(read).collect::<Result<Vec<_>>>()?;
    heads.sort_unstable_by_key(|(order, _)| *order);
    Ok(heads.into_iter().map(|(_, head)| head).collect())
}

/// Gives rows new due times. A row is [admitted](ADMITTED) unless it becomes held.
pub(crate) async fn set_due<DB: Database>(
    connection: &mut DB::Connection,
    rows: &[(i64, i64)],
) -> Result<()> {
    let change = |due_at: &str, test: &str| {
        format!(
            "update queuey_outbox set error = null, tries = case when {due_at} < {HELD} then {ADMITTED} else 0 end, \
             due_at = {due_at} where {}",
            DB::outbox_ids(test)
        )
    };
    if rows.is_empty() {
        Ok(())
    } else if DB::HAS_ARRAYS {
        let (ids, times) =
            (array(rows.iter().map(|it| Integer(it.0))), array(rows.iter().map(|it| Integer(it.1))));
        // A join could scan the table. A subquery parses its array only once.
        let sql = change(
            "(select $2::bigint[])[array_position((select $1::bigint[]), id)]",
            "= any((select $1::bigint[])::bigint[])",
        );
        Ok(DB::execute(connection, &sql, &[Text(&ids), Text(&times)]).await.map(drop)?)
    } else {
        let mut script = String::new();
        for rows in rows.chunk_by(|a, b| a.1 == b.1).flat_map(|rows| rows.chunks(DB::MAX_IDS_PER_STATEMENT)) {
            let ids = Vec::from_iter(rows.iter().map(|(id, _)| id.to_string())).join(",");
            script += &(change(&rows[0].1.to_string(), &format!("in ({ids})")) + ";");
        }
        Ok(DB::script(connection, &script).await?)
    }
}

/// Locks those of the rows that are still due and not admitted, and returns their ids. Skips locked rows.
pub(crate) async fn lock_unadmitted<DB: Database>(
    connection: &mut DB::Connection,
    ids: &[i64],
) -> Result<Vec<i64>> {
    let sql = format!(
        "select id, tries, coalesce(due_at, {HELD}) - NOW_MS from {} where id in ({}) order by id {}",
        DB::OUTBOX_BY_ID.unwrap_or("queuey_outbox"),
        Vec::from_iter(ids.iter().map(i64::to_string)).join(","),
        if DB::LOCKS_ROWS { "for update skip locked" } else { "" }
    );
    let mut locked = Vec::new();
    for row in &DB::fetch_as(connection, false, &sql, &[]).await? {
        if DB::integer(row, 1)? == 0 && DB::integer(row, 2)? <= 0 {
            locked.push(DB::integer(row, 0)?);
        }
    }
    Ok(locked)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_ids_never_change() {
        let limit = serde_json::from_str(r#"{"set":"shop","group":"export","key":"7","limit":2}"#).unwrap();
        assert_eq!(KeyId::new("eu", &limit).text(), "8080311057639260160");
    }

    #[test]
    fn a_claim_covers_two_trips_up_to_32_minutes() {
        let job = Envelope::raw("export", "shop.exports", Box::default());
        let claims = [None, Some(0), Some(15_000), Some(35_000), Some(i64::MAX)]
            .map(|trip| claim_ms(rank(&job, trip)));
        assert_eq!(claims, [None, Some(30_000), Some(30_000), Some(120_000), Some(1_920_000)]);
    }
}
