//! Finds unique keys and marks for operators.

use std::time::Duration;

use queuey_core::outbox::{FinishedJob, HeldKey, KeyFilter, KeyMode};
use uuid::Uuid;

use crate::{
    Result,
    database::{Dialect, Transaction, Value, bulk, record, text::storable},
    table::once::{
        keys::MAX_KEY_CHARACTERS,
        names::{Purpose, Subject, UNIQUE_NAMES},
    },
};

record! {
    struct Stored {
        name: String,
        job_id: Uuid,
        left_ms: u64 = "expires_at - NOW_MS",
        scope: String,
        job_type: Option<String>,
        key_text: String,
        key_mode: String,
        queues: String,
    }
}

/// Lists the keys of a scope, or of all scopes with `None`.
pub(crate) async fn list(
    tx: &mut Transaction<'_>,
    scope: Option<&str>,
    filter: &KeyFilter,
    limit: u32,
) -> Result<Vec<HeldKey>> {
    let ids = Vec::from_iter(filter.job_ids.iter().map(Uuid::to_string));
    let names = names_without_details(scope, filter);
    let mut values = Vec::new();
    let mut conditions = String::new();
    if let Some(scope) = scope {
        values.push(scope.into());
        conditions += &format!(" and {} = ?", tx.dialect.exact("scope"));
    }
    if !ids.is_empty() {
        conditions += &format!(" and job_id in {}", bulk::list(&mut values, &ids));
    }
    if filter.job_type.is_some() || filter.key.is_some() {
        let names = bulk::list(&mut values, &names);
        let details = test_of_details(tx.dialect, filter, &mut values);
        conditions += &format!(" and (name in {names} or ({details}))");
    }
    let sql = format!(
        "select COLUMNS from queuey_once where {UNIQUE_NAMES} and expires_at > NOW_MS{conditions} \
         order by name limit {limit}"
    );
    Ok(tx.query(&sql, &values).await?.into_iter().map(held_key).collect())
}

/// Finds the mark of a job. No index has its id.
pub(crate) async fn find_mark(tx: &mut Transaction<'_>, id: Uuid) -> Result<Option<FinishedJob>> {
    let sql = "select COLUMNS from queuey_once where name >= 'done' and name < 'donf' and job_id = ? limit 1";
    Ok(tx.query_optional(sql, &[id.into()]).await?.map(held_key).map(|mark| {
        let mut job = FinishedJob::default();
        job.job_type = mark.job_type;
        job.queue = mark.queue;
        job
    }))
}

fn test_of_details(dialect: Dialect, filter: &KeyFilter, values: &mut Vec<Value<'_>>) -> String {
    let mut tests = Vec::new();
    for (column, text) in [("job_type", &filter.job_type), ("key_text", &filter.key)] {
        if let Some(text) = text {
            tests.push(format!("{} = ?", dialect.exact(column)));
            values.push(storable(text, MAX_KEY_CHARACTERS).into());
        }
    }
    tests.join(" and ")
}

/// Returns the names under which an earlier version stores the key of a filter.
fn names_without_details(scope: Option<&str>, filter: &KeyFilter) -> Vec<String> {
    let Some((job_type, key)) = filter.job_type.as_ref().zip(filter.key.as_ref()) else { return Vec::new() };
    let subject = Subject { scope: scope.unwrap_or_default(), job_type, key };
    vec![subject.name(Purpose::Unique).to_string(), subject.name(Purpose::Unstarted).to_string()]
}

fn held_key(stored: Stored) -> HeldKey {
    let modes = [KeyMode::UntilStarted, KeyMode::UntilEnded, KeyMode::ForPeriod];
    let mut key = HeldKey::default();
    key.name = stored.name;
    key.job_id = stored.job_id;
    key.expires_in = Duration::from_millis(stored.left_ms);
    key.scope = stored.scope;
    key.queue = stored.queues.lines().next().map(str::to_owned);
    key.key = stored.job_type.is_some().then_some(stored.key_text);
    key.job_type = stored.job_type;
    key.mode = modes.into_iter().find(|mode| mode.as_str() == stored.key_mode);
    key
}
