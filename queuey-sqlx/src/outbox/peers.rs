//! Finds relays of several virtual hosts that take the same rows, and so publish each other's jobs.
//!
//! Each running relay renews rows in `queuey_once`. Their names have three hashes: of the scope, of the first queue of
//! a queue set or of nothing for all queues, and of the virtual host.

use std::time::Duration;

use queuey_core::store::sql_millis as millis;
use uuid::Uuid;

use crate::{
    Database, Result,
    db::Value::{Integer, Text},
    once::keys::Key,
};

/// Time for which a relay counts as running after it has registered.
const LIFETIME: Duration = Duration::from_secs(30);

const PREFIX: &str = "relay:";
const HASH_DIGITS: usize = 16;

/// Records that a relay runs. `queue` is empty if the relay takes the rows of all queues.
pub(crate) async fn register<DB: Database>(
    connection: &mut DB::Connection,
    scope: &str,
    queue: &str,
    virtual_host: &str,
) -> Result<()> {
    let key = Key::new(name(scope, queue, virtual_host), Uuid::nil(), LIFETIME);
    key.insert::<DB>(connection).await?;
    let sql = "update queuey_once set expires_at = NOW_MS + ? where name = ?";
    DB::execute(connection, sql, &[Integer(millis(LIFETIME)), Text(&key.name)]).await?;
    Ok(())
}

/// Returns `true` if relays of several virtual hosts take the same rows of a scope, or of any scope with `None`.
pub(crate) async fn is_contested<DB: Database>(
    connection: &mut DB::Connection,
    scope: Option<&str>,
) -> Result<bool> {
    let sql = "select name from queuey_once where name >= 'relay' and name < 'relaz' and expires_at > NOW_MS";
    let rows = DB::fetch(connection, sql, &[]).await?;
    let names = rows.iter().map(|row| DB::text(row, 0)).collect::<Result<Vec<_>, _>>()?;
    Ok(overlap(&names, scope))
}

fn overlap(names: &[&str], scope: Option<&str>) -> bool {
    let (scope, all) = (scope.map(hash), hash(""));
    let relays = names.iter().filter_map(|name| {
        let (scope, rest) = name.strip_prefix(PREFIX)?.split_at_checked(HASH_DIGITS)?;
        Some((scope, rest.split_at_checked(HASH_DIGITS)?))
    });
    let relays = Vec::from_iter(relays.filter(|relay| scope.as_ref().is_none_or(|scope| scope == relay.0)));
    relays.iter().any(|(scope, (queue, host))| {
        relays
            .iter()
            .any(|other| other.0 == *scope && other.1.1 != *host && (*queue == all || other.1.0 == *queue))
    })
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
