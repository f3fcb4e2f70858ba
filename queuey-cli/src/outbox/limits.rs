//! `queuey outbox limits` and `outbox limit`.

use clap::Args;
use queuey_core::{Concurrency, outbox::LimitedKey};
use serde_json::{Value, json};

use super::{list::unless_empty, select::ensure_one_scope};
use crate::{
    Context, Exit, Failure, Result,
    database::{Database, database_failure},
    output::sanitize_line,
    stored_status::key_to_json,
};

const COLUMNS: [&str; 8] = ["group", "set", "scope", "limit", "own_limit", "running", "held", "key"];

const NEEDS_CONCURRENCY: &str = "a limit applies only to a job type with `concurrency`, so park any other type with \
                                 `queuey queue move QUEUE QUEUE.parked --type TYPE`";

#[derive(Debug, Args)]
pub(super) struct LimitArgs {
    /// The concurrency group, or otherwise the name of the job type
    #[arg(value_name = "GROUP")]
    group: String,
    /// The key. Leave it out for a job type without `concurrency_by`
    #[arg(value_name = "KEY", allow_negative_numbers = true)]
    key: Option<String>,
    /// The new limit; 0 pauses the key
    #[arg(long, value_name = "N", required_unless_present = "reset", value_parser = clap::value_parser!(u32).range(..=i64::from(Concurrency::MAX)))]
    to: Option<u32>,
    /// Restore the limit of the job type
    #[arg(long, conflicts_with = "to")]
    reset: bool,
    /// The prefix of the queues, if several queue sets have this key
    #[arg(long, value_name = "PREFIX")]
    set: Option<String>,
    /// Accept a key that has no job now. The command can't check its names then, nor its `--scope`
    #[arg(long, requires = "set", conflicts_with = "reset")]
    idle: bool,
}

pub(super) async fn list(database: &Database, context: &Context) -> Result<Exit> {
    let keys = database.survey().await?.keys;
    if keys.is_empty() {
        message!("no key holds a job or has its own limit or a pause");
    }
    let mut columns = COLUMNS.to_vec();
    // Scripts rely on the columns in a pipe.
    if context.output.stdout_is_terminal {
        columns.insert(COLUMNS.len() - 1, "waited_s");
    }
    let columns = context.output.with_column(&columns, "paused_until");
    context.output.list(&columns, keys.iter().map(to_json))?;
    Ok(Exit::Done)
}

pub(super) async fn set(args: &LimitArgs, database: &Database, context: &Context) -> Result<Exit> {
    context.ensure_confirmable("changing a limit")?;
    let (tables, text) = (database.tables().await?, args.key.as_deref().unwrap_or_default());
    let mut keys = tables.limited_keys(Some(&args.group), text).await.map_err(database_failure)?;
    keys.retain(|key| args.set.as_ref().is_none_or(|set| *set == key.set));
    ensure_one_scope(&keys.iter().map(|key| key.scope.clone()).collect())?;
    if keys.is_empty() && args.idle {
        let mut key = LimitedKey::default();
        key.scope = database.scope().into();
        key.set = args.set.clone().unwrap_or_default();
        key.group.clone_from(&args.group);
        key.key = text.into();
        keys.push(key);
    }
    let name = sanitize_line(&format!("the key '{text}' of {}", args.group));
    let unknown = || {
        Failure::new(
            Exit::Failed,
            format!(
                "{name} holds no job, runs none and has no own limit; see `queuey outbox limits`, or pass `--idle --set PREFIX`; {NEEDS_CONCURRENCY}"
            ),
        )
    };
    let key = match &keys[..] {
        [] => return Err(unknown()),
        [key] => key,
        _ => {
            return Err(Failure::new(
                Exit::Usage,
                "several queue sets have this key; choose one with `--set`",
            ));
        }
    };
    let limit = args.to.map_or("that of its job type".to_owned(), |limit| limit.to_string());
    let mut condition = "";
    if args.to.is_some() && !has_jobs_in_group(key, database).await {
        message!("queuey: found no job of the group `{}`; {NEEDS_CONCURRENCY}", sanitize_line(&key.group));
        condition = ", if a job type has that group";
    }
    context.confirm(&format!("Set the limit of {name} to {limit}?")).await?;
    if !tables.set_concurrency(key, args.to).await.map_err(database_failure)? {
        return Err(unknown());
    }
    let object = json!({ "group": key.group, "key": key.key, "own_limit": args.to });
    context.output.report(&format!("the limit of {name} is {limit}{condition}"), &object)?;
    Ok(Exit::Done)
}

/// Returns `false` if nothing shows that the group of a key exists.
async fn has_jobs_in_group(key: &LimitedKey, database: &Database) -> bool {
    let has_jobs =
        |other: &LimitedKey| other.group == key.group && other.running + other.interrupted + other.held > 0;
    // Only jobs create a key without an own limit.
    let is_of_jobs = !key.id.is_empty() && !key.has_own_limit;
    is_of_jobs
        || has_jobs(key)
        || database.survey().await.is_ok_and(|survey| survey.keys.iter().any(has_jobs))
}

fn to_json(key: &LimitedKey) -> Value {
    let mut object = key_to_json(key);
    object["set"] = unless_empty(&key.set).into();
    object["scope"] = unless_empty(&key.scope).into();
    object["own_limit"] = key.has_own_limit.then_some(key.limit).into();
    object["held"] = key.held.into();
    object
}
