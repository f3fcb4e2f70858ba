//! The table `queuey_leaders`, which has a row for each kind of relay: the lease of its leader, and the leader's count of the
//! delayed rows.

use std::{collections::BTreeMap, time::Duration};

use queuey_core::outbox::QueueRows;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{
    Result,
    database::{
        Transaction, Value,
        bulk::{Existing, Table},
        columns, record, values, with_literals,
    },
    table::outbox::{due, selection::Selection},
};

const LEADERS: Table = Table { name: "queuey_leaders", primary_key: &["name"], from_now: Some("expires_at") };

/// Time after the end of its lease from which the row of a kind is deleted.
const ABANDONED_AFTER: Duration = Duration::from_hours(24);

/// Number of due rows that a check reads.
const CHECKED_ROWS: u64 = 100;

/// Condition for a lease that a relay must respect. The parameters are its id, and 1 if it has a broker.
const IS_TAKEN: &str =
    "queuey_leaders.relay <> ? and queuey_leaders.expires_at > NOW_MS and queuey_leaders.has_broker >= ?";

/// A relay that may lead.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Candidate {
    /// The hash that all relays of its kind have.
    pub(crate) kind: Uuid,
    pub(crate) id: Uuid,
}

/// The things that a relay can do at present.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Abilities {
    pub(crate) has_broker: bool,
    /// True if its listener has had a notification. Behind a pooler, `LISTEN` succeeds and none arrives.
    pub(crate) hears_commits: bool,
}

/// The result of a claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Claim {
    Won,
    Lost,
}

/// The result of a check.
pub(crate) struct Outlook {
    /// False if a claim would succeed.
    pub(crate) has_leader: bool,
    pub(crate) leader_hears_commits: bool,
    /// The earliest due time that a row of the relay may have. `None` if it has no due row.
    pub(crate) first_due_at: Option<i64>,
    /// The time since `first_due_at`.
    pub(crate) longest_wait: Option<Duration>,
}

/// The delayed rows of each queue, as the column `delayed_rows` has them in JSON.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct DelayedRows(BTreeMap<String, Delayed>);

#[derive(PartialEq, Serialize, Deserialize)]
struct Delayed {
    count: u64,
    /// A row that has failed is delayed until its next try.
    error: Option<String>,
}

record! {
    struct Checked {
        rows: u64 = "count(*)",
        first_selected_at: Option<i64> = "min(selected_due_at)",
        last_at: Option<i64> = "max(due_at)",
        now: i64 = "NOW_MS",
    }
}

/// Takes or renews the lease, and may end the transaction. A relay with a broker also takes the lease from one without.
pub(crate) async fn claim(
    tx: &mut Transaction<'_>,
    candidate: Candidate,
    abilities: Abilities,
    lease: Duration,
) -> Result<Claim> {
    let Candidate { kind, id } = candidate;
    let has_broker = i64::from(abilities.has_broker);
    let hears = i64::from(abilities.hears_commits);
    let changes = "set relay = ?, has_broker = ?, hears_commits = ?, expires_at = NOW_MS + ?";
    if tx.defers() {
        let sql = format!(
            "insert into queuey_leaders (name, relay, has_broker, hears_commits, expires_at, delayed_rows) \
             values (?, ?, ?, ?, NOW_MS + ?, '') on conflict (name) do update {changes} where not ({IS_TAKEN}) returning 1"
        );
        let own = values![id, has_broker, hears, lease];
        let values = [&values![kind][..], &own, &own, &values![id, has_broker]].concat();
        let is_won = !tx.commit_with::<()>(&with_literals(&sql, &values)).await?.is_empty();
        return Ok(if is_won { Claim::Won } else { Claim::Lost });
    }
    let sql = format!("update queuey_leaders {changes} where name = ? and not ({IS_TAKEN})");
    if tx.execute(&sql, &values![id, has_broker, hears, lease, kind, id, has_broker]).await? > 0 {
        return Ok(Claim::Won);
    }
    let row = columns! { name: kind, relay: id, has_broker: has_broker, hears_commits: hears, expires_at: lease, delayed_rows: "" };
    let is_first = LEADERS.insert(tx, &[row], Existing::Skip).await? > 0;
    Ok(if is_first { Claim::Won } else { Claim::Lost })
}

/// Ends the lease, if the candidate has it.
pub(crate) async fn resign(tx: &mut Transaction<'_>, candidate: Candidate) -> Result<()> {
    let sql = "update queuey_leaders set relay = '', expires_at = NOW_MS where name = ? and relay = ?";
    tx.execute(sql, &values![candidate.kind, candidate.id]).await.map(drop)
}

/// Reads the lease and the first rows that are due `from` a time on, in one statement.
pub(crate) async fn check(
    tx: &mut Transaction<'_>,
    candidate: Candidate,
    has_broker: bool,
    selection: &Selection,
    from: Option<i64>,
) -> Result<Outlook> {
    let mut values: Vec<Value<'_>> = values![candidate.kind, candidate.id, i64::from(has_broker)].to_vec();
    let sql = format!(
        "select (select hears_commits from queuey_leaders where name = ? and {IS_TAKEN}), COLUMNS from ({}) first_rows",
        due::query_of_first(tx.dialect, selection, from, CHECKED_ROWS, &mut values)
    );
    let (hears, checked): (Option<i64>, Checked) = tx.query_one(&sql, &values).await?;
    // The rows of other relays may hide the selected ones.
    let unread_from = if checked.rows == CHECKED_ROWS { checked.last_at } else { None };
    let first_due_at = checked.first_selected_at.or(unread_from);
    Ok(Outlook {
        has_leader: hears.is_some(),
        leader_hears_commits: hears == Some(1),
        first_due_at,
        longest_wait: first_due_at.map(|due_at| Duration::from_millis(checked.now.abs_diff(due_at))),
    })
}

/// Stores the leader's count, and deletes the rows of kinds that no longer run.
pub(crate) async fn share(tx: &mut Transaction<'_>, leader: Candidate, delayed: &DelayedRows) -> Result<()> {
    let sql = "update queuey_leaders set delayed_rows = ? where name = ? and relay = ?";
    tx.execute(sql, &values![serde_json::to_string(delayed)?, leader.kind, leader.id]).await?;
    let sql = "delete from queuey_leaders where expires_at < NOW_MS - ?";
    tx.execute(sql, &values![ABANDONED_AFTER]).await.map(drop)
}

/// Returns the count of a follower's leader. `None` without a leader, and before its first count.
pub(crate) async fn shared_count(
    tx: &mut Transaction<'_>,
    follower: Candidate,
) -> Result<Option<DelayedRows>> {
    let sql = "select delayed_rows from queuey_leaders where name = ? and expires_at > NOW_MS";
    let json: Option<String> = tx.query_optional(sql, &values![follower.kind]).await?;
    Ok(json.and_then(|json| serde_json::from_str(&json).ok()))
}

impl DelayedRows {
    /// Extracts the delayed rows from the counts of one scope.
    pub(crate) fn of(queues: &[QueueRows]) -> Self {
        let entry = |rows: &QueueRows| {
            (rows.queue.clone(), Delayed { count: rows.delayed, error: rows.error.clone() })
        };
        DelayedRows(queues.iter().filter(|rows| rows.delayed > 0).map(entry).collect())
    }

    /// Completes the counts of a scope that lack the delayed rows.
    pub(crate) fn add_to(self, scope: &str, queues: Vec<QueueRows>) -> Vec<QueueRows> {
        let mut queues = BTreeMap::from_iter(queues.into_iter().map(|rows| (rows.queue.clone(), rows)));
        for (queue, Delayed { count, error }) in self.0 {
            let rows = queues.entry(queue.clone()).or_default();
            scope.clone_into(&mut rows.scope);
            rows.queue = queue;
            rows.delayed = count;
            rows.error = rows.error.take().or(error);
        }
        queues.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_count_completes_the_counts_of_a_follower() {
        let stored = r#"{"a":{"count":3,"error":null},"b":{"count":1,"error":"too large"}}"#;
        let mut own = QueueRows::default();
        "a".clone_into(&mut own.queue);
        own.waiting = 2;
        let queues = serde_json::from_str::<DelayedRows>(stored).unwrap().add_to("eu", vec![own]);
        assert_eq!(Vec::from_iter(queues.iter().map(|rows| (rows.waiting, rows.delayed))), [(2, 3), (0, 1)]);
        assert_eq!(serde_json::to_string(&DelayedRows::of(&queues)).unwrap(), stored);
    }
}
