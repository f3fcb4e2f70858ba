//! Finds relays of several virtual hosts that take the same rows, and so publish each other's jobs.
//!
//! Each running relay renews rows in `queuey_once`. Their names have three hashes: of the scope, of the first queue of
//! a queue set or of nothing for all queues, and of the virtual host.
//!
//! One further row says for good that a store with a broker has used the tables.

use std::time::Duration;

use uuid::Uuid;

use crate::{
    Result,
    database::{Transaction, bulk::Existing, columns, values},
    table::once::ONCE,
};

/// Time for which a relay counts as running after it has registered.
const LIFETIME: Duration = Duration::from_secs(30);

const PREFIX: &str = "relay:";
const HASH_DIGITS: usize = 16;

/// The row that records the use by a broker. Its name is too short for that of a running relay.
const BROKER_ROW: &str = "relay:broker";
const BROKER_ROW_LIFETIME: Duration = Duration::from_hours(1_000 * 365 * 24);

/// Records that a relay runs. `queue` is empty if the relay takes the rows of all queues.
pub(crate) async fn register(
    tx: &mut Transaction<'_>,
    scope: &str,
    queue: &str,
    virtual_host: &str,
) -> Result<()> {
    let row = columns! {
        name: name(scope, queue, virtual_host),
        token: Uuid::now_v7(),
        job_id: Uuid::nil(),
        expires_at: LIFETIME,
    };
    ONCE.insert_literals(tx, &[row], Existing::ReplaceExcept(&[])).await
}

/// Records that a store with a broker uses the tables.
pub(crate) async fn record_broker(tx: &mut Transaction<'_>) -> Result<()> {
    let row = columns! { name: BROKER_ROW, token: Uuid::nil(), job_id: Uuid::nil(), expires_at: BROKER_ROW_LIFETIME };
    ONCE.insert(tx, &[row], Existing::Skip).await.map(drop)
}

/// Returns `true` if a store has [recorded](record_broker) its broker.
pub(crate) async fn has_recorded_broker(tx: &mut Transaction<'_>) -> Result<bool> {
    tx.exists("select 1 from queuey_once where name = ?", &values![BROKER_ROW]).await
}

/// Returns `true` if a store or a relay with a broker has used the tables. Of an earlier release, only the expired row of its last
/// relay may be left.
pub(crate) async fn has_had_broker(tx: &mut Transaction<'_>) -> Result<bool> {
    tx.exists("select 1 from queuey_once where name >= 'relay' and name < 'relaz' limit 1", &[]).await
}

/// Returns `true` if relays of several virtual hosts take the same rows of a scope, or of any scope with `None`.
pub(crate) async fn is_contested(tx: &mut Transaction<'_>, scope: Option<&str>) -> Result<bool> {
    let sql = "select name from queuey_once where name >= 'relay' and name < 'relaz' and expires_at > NOW_MS";
    let names: Vec<String> = tx.query(sql, &[]).await?;
    Ok(overlap(&Vec::from_iter(names.iter().map(String::as_str)), scope))
}

/// The hashes in the name of a row.
struct Registration<'a> {
    scope: &'a str,
    queue: &'a str,
    host: &'a str,
}

fn overlap(names: &[&str], scope: Option<&str>) -> bool {
    let mut relays = Vec::from_iter(names.iter().filter_map(|name| {
        let (scope, rest) = name.strip_prefix(PREFIX)?.split_at_checked(HASH_DIGITS)?;
        let (queue, host) = rest.split_at_checked(HASH_DIGITS)?;
        Some(Registration { scope, queue, host })
    }));
    if let Some(scope) = scope.map(hash) {
        relays.retain(|relay| relay.scope == scope);
    }
    let all_queues = hash("");
    let contests = |one: &Registration<'_>, other: &Registration<'_>| {
        one.scope == other.scope
            && one.host != other.host
            && (one.queue == all_queues || one.queue == other.queue)
    };
    relays.iter().any(|one| relays.iter().any(|other| contests(one, other)))
}

fn name(scope: &str, queue: &str, virtual_host: &str) -> String {
    format!("{PREFIX}{}{}{}", hash(scope), hash(queue), hash(virtual_host))
}

fn hash(text: &str) -> String {
    format!("{:016x}", Uuid::new_v5(&Uuid::nil(), text.as_bytes()).as_u64_pair().0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relays_contest_rows_only_across_virtual_hosts_and_within_a_scope_and_queue() {
        for (one, other, is_contested) in [
            (("", "", "a"), ("", "", "b"), true),
            (("", "q", "a"), ("", "", "b"), true),
            (("", "q", "a"), ("", "q", "b"), true),
            (("", "q", "a"), ("", "r", "b"), false),
            (("", "q", "a"), ("", "", "a"), false),
            (("", "", "a"), ("eu", "", "b"), false),
        ] {
            let names = [one, other].map(|(scope, queue, host)| name(scope, queue, host));
            let names = [&*names[0], &*names[1], "relay:"];
            assert_eq!(overlap(&names, Some("")), is_contested, "{one:?} {other:?}");
            assert_eq!((overlap(&names, None), overlap(&names, Some("us"))), (is_contested, false));
        }
    }
}
