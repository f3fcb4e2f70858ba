//! The rows of `queuey_outbox` that wait for a place of their key.
//!
//! A *held* row has a due time that never comes, and that consists of the id of its key and a rank. The index of the
//! due times therefore lists the jobs of each key in their order, and no relay reads past them. Earlier versions take
//! such a row for a delayed one.

use queuey_core::{Envelope, store::KeyLimit};
use uuid::Uuid;

use super::rows::envelope;
use crate::{
    Database, Result,
    db::{
        Value::{Integer, Text},
        write::{self, array},
    },
};

/// The lowest due time of a held row.
pub(crate) const HELD: i64 = 1 << 62;

/// Number of the due times of one key: two for each priority.
pub(crate) const RANKS: i64 = 512;

/// Value of `tries` in a row that has passed the limit of its key, so that a relay publishes it.
pub(crate) const ADMITTED: i64 = -1;

/// Maximum number of keys in one query, on a database without arrays.
const MAX_KEYS_PER_QUERY: usize = 64;

/// The id of a key, which is the lowest due time of its held rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyId(i64);

impl KeyId {
    pub(crate) fn new(scope: &str, KeyLimit { set, group, key, .. }: &KeyLimit) -> Self {
        let name = format!("{scope}\0{set}\0{group}\0{key}");
        // The version and the variant of a UUID leave its last 62 bits alone.
        let hash = Uuid::new_v5(&Uuid::nil(), name.as_bytes()).as_u64_pair().1 % HELD as u64;
        // The highest due time stands for a row that is set aside.
        Self::of_due_time(HELD + (hash as i64).min(HELD - 2 * RANKS))
    }

    pub(crate) fn of_due_time(due_at: i64) -> Self {
        KeyId(due_at - due_at % RANKS)
    }

    /// Reads the [text](Self::text) of an id. Returns `None` for any other text.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        text.parse().ok().filter(|id| (HELD..i64::MAX - RANKS).contains(id)).map(Self::of_due_time)
    }

    pub(crate) fn text(self) -> String {
        self.0.to_string()
    }

    pub(crate) fn as_uuid(self) -> Uuid {
        Uuid::from_u64_pair(0, self.0.unsigned_abs())
    }

    /// Returns the due time of a held job. Within its priority, a job that has had its turn precedes the others.
    pub(crate) fn due_time(self, job: &Envelope, has_had_turn: bool) -> i64 {
        self.0 + i64::from(u8::MAX - job.priority) * 2 + i64::from(!has_had_turn)
    }
}

/// A job that a worker takes off the broker.
#[derive(Debug)]
pub(crate) struct HeldJob {
    pub(crate) due_at: i64,
    pub(crate) scope: String,
    pub(crate) envelope: String,
}

/// A held row with its job, which is `None` if the row is malformed.
pub(crate) struct Head {
    pub(crate) key: KeyId,
    pub(crate) row: i64,
    pub(crate) job: Option<Envelope>,
}

pub(crate) async fn insert<DB: Database>(connection: &mut DB::Connection, jobs: &[&HeldJob]) -> Result<()> {
    let mut bytes = 0;
    let fits = move |last: &&HeldJob, _: &&HeldJob| {
        bytes += last.envelope.len();
        let fits = bytes < super::rows::MAX_INSERTED_BYTES;
        bytes *= usize::from(fits);
        fits
    };
    for jobs in Vec::from_iter(jobs.chunk_by(fits)) {
        let values = Vec::from_iter(
            jobs.iter().flat_map(|job| [Integer(job.due_at), Text(&job.scope), Text(&job.envelope)]),
        );
        let table = ("queuey_outbox", &["due_at", "scope", "envelope"][..]);
        write::insert::<DB>(connection, table, &values, ("insert", "")).await?;
    }
    Ok(())
}

/// Reads up to the given number of the first held rows of each key, in their order. The keys must be locked.
pub(crate) async fn heads<DB: Database>(
    connection: &mut DB::Connection,
    wanted: &[(KeyId, usize)],
) -> Result<Vec<Head>> {
    let of_key = |key: &str, count: &str| {
        format!(
            "(select id, due_at, envelope from {} where due_at >= {key} and due_at < {key} + {RANKS} \
             order by due_at, id limit {count})",
            DB::OUTBOX_BY_DUE
        )
    };
    let mut rows = Vec::new();
    for wanted in wanted.chunks(if DB::HAS_ARRAYS { usize::MAX } else { MAX_KEYS_PER_QUERY }) {
        if DB::HAS_ARRAYS {
            let keys = array(wanted.iter().map(|(key, _)| Integer(key.0)));
            let counts = array(wanted.iter().map(|(_, count)| Integer(*count as i64)));
            let sql = format!(
                "select head.* from unnest(?::bigint[], ?::bigint[]) wanted (first, size), lateral {} head",
                of_key("first", "size")
            );
            rows.extend(DB::fetch(connection, &sql, &[Text(&keys), Text(&counts)]).await?);
        } else {
            let part = |(key, count): &(KeyId, usize)| {
                format!("select * from {} head", of_key(&key.text(), &count.to_string()))
            };
            let sql = Vec::from_iter(wanted.iter().map(part)).join(" union all ");
            rows.extend(DB::fetch_as(connection, false, &sql, &[]).await?);
        }
    }
    let read = |row| Ok(((DB::integer(row, 1)?, DB::integer(row, 0)?), envelope::<DB>(row, 2)));
    let mut heads = rows.iter().map(read).collect::<Result<Vec<_>>>()?;
    heads.sort_unstable_by_key(|(order, _)| *order);
    Ok(heads
        .into_iter()
        .map(|((due_at, row), job)| Head { key: KeyId::of_due_time(due_at), row, job })
        .collect())
}

/// Gives rows new due times. A row is [admitted](ADMITTED) unless it becomes held.
pub(crate) async fn set_due<DB: Database>(
    connection: &mut DB::Connection,
    rows: &[(i64, i64)],
) -> Result<()> {
    let change = |due_at: &str| {
        format!(
            "update queuey_outbox set error = null, tries = case when {due_at} < {HELD} then {ADMITTED} else 0 end, \
             due_at = {due_at} where id"
        )
    };
    if rows.is_empty() {
        Ok(())
    } else if DB::HAS_ARRAYS {
        let (ids, times) =
            (array(rows.iter().map(|it| Integer(it.0))), array(rows.iter().map(|it| Integer(it.1))));
        // A join could scan the table. A subquery parses its array only once.
        let sql = change("(select $2::bigint[])[array_position((select $1::bigint[]), id)]")
            + " = any($1::bigint[])";
        Ok(DB::execute(connection, &sql, &[Text(&ids), Text(&times)]).await.map(drop)?)
    } else {
        let mut script = String::new();
        for rows in rows.chunk_by(|a, b| a.1 == b.1).flat_map(|rows| rows.chunks(DB::MAX_IDS_PER_STATEMENT)) {
            let ids = Vec::from_iter(rows.iter().map(|(id, _)| id.to_string())).join(",");
            script += &format!("{} in ({ids});", change(&rows[0].1.to_string()));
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
        "select id, tries, coalesce(due_at, {HELD}) - NOW_MS from {} where id in ({}) {}",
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
        assert_eq!(KeyId::new("eu", &limit).text(), "8080311057639272960");
    }
}
