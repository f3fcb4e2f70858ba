//! `queuey outbox keys` and `outbox release`, and the keys of cancelled jobs.

use clap::Args;
use queuey_core::outbox::{HeldKey, KeyFilter, KeyMode};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{list::unless_empty, select::ensure_one_scope};
use crate::{
    Context, Exit, Failure, Result,
    database::{Database, database_failure},
    output::sanitize_line,
};

const COLUMNS: [&str; 7] = ["type", "queue", "scope", "mode", "id", "expires_in_s", "key"];

/// Maximum number of keys that the database lists at once.
const MAX_LISTED_KEYS: usize = 1_000;

/// Number of a key's characters that the database stores and compares.
const MAX_STORED_CHARACTERS: usize = 255;

/// Maximum number of job ids in one query. It leaves room for several keys per job.
const MAX_IDS_PER_QUERY: usize = 100;

#[derive(Debug, Args)]
pub(super) struct KeysArgs {
    /// Only keys of this job type
    #[arg(long = "type", value_name = "JOB_TYPE")]
    job_type: Option<String>,
    /// Only this key
    #[arg(long, value_name = "KEY", allow_hyphen_values = true)]
    key: Option<String>,
    /// Only the keys of the job with this id
    #[arg(long, value_name = "ID")]
    job: Option<Uuid>,
}

#[derive(Debug, Args)]
pub(super) struct ReleaseArgs {
    /// The name of the job type
    #[arg(value_name = "JOB_TYPE", required_unless_present = "job", requires = "key")]
    job_type: Option<String>,
    /// The key, as the application has passed it to `Unique::key`
    #[arg(value_name = "KEY", allow_negative_numbers = true)]
    key: Option<String>,
    /// Free the keys of the job with this id
    ///
    /// Use it for a key of 255 characters or more, and for a key that several queue sets hold
    #[arg(long, value_name = "ID", conflicts_with = "job_type")]
    job: Option<Uuid>,
}

pub(super) async fn list(args: &KeysArgs, database: &Database, context: &Context) -> Result<Exit> {
    let keys = find(database, args.job_type.as_deref(), args.key.as_deref(), args.job.as_slice()).await?;
    context.output.list(&COLUMNS, keys.iter().map(key_to_json))?;
    match keys.len() {
        0 => message!("no keys match"),
        MAX_LISTED_KEYS => message!("more keys may match; narrow the list with `--type`, `--key` or `--job`"),
        _ => {}
    }
    Ok(Exit::Done)
}

pub(super) async fn release(args: &ReleaseArgs, database: &Database, context: &Context) -> Result<Exit> {
    context.ensure_confirmable("releasing a key")?;
    let keys = find(database, args.job_type.as_deref(), args.key.as_deref(), args.job.as_slice()).await?;
    let is_cut =
        |key: &HeldKey| key.key.as_ref().is_some_and(|key| key.chars().count() >= MAX_STORED_CHARACTERS);
    if keys.is_empty() {
        return Err(Failure::new(Exit::Failed, "no such key is held; `queuey outbox keys` lists the keys"));
    } else if args.job.is_none() && keys.iter().any(is_cut) {
        let why = "only the start of such a long key can be compared: find its job with `outbox keys`, and use `--job`";
        return Err(Failure::new(Exit::Refused, why));
    }
    ensure_one_scope(&keys.iter().map(|key| key.scope.clone()).collect())?;
    let names = Vec::from_iter(keys.iter().map(describe)).join(" and ");
    if keys.iter().any(|key| key.queue != keys[0].queue) && args.job.is_none() {
        return Err(Failure::new(
            Exit::Usage,
            format!("several queues match; choose one with `--job`: {names}"),
        ));
    }
    context.confirm(&format!("Release {names}? The job itself is not cancelled.")).await?;
    let (tables, mut released) = (database.tables().await?, 0);
    for key in &keys {
        let (is_released, mut object) =
            (tables.release(key).await.map_err(database_failure)?, key_to_json(key));
        released += usize::from(is_released);
        object["released"] = is_released.into();
        let outcome = if is_released { "is released" } else { "is no longer held by that job" };
        context.output.report(&format!("{} {outcome}", describe(key)), &object)?;
    }
    Ok(match released {
        0 => Exit::Failed,
        _ if released < keys.len() => Exit::PartlyDone,
        _ => Exit::Done,
    })
}

/// Frees the keys that cancelled jobs would hold until their start or end. Returns the jobs that keep another key.
///
/// # Errors
///
/// The first error of the database, such as a locked key.
pub(crate) async fn release_cancelled(database: &Database, ids: &[Uuid]) -> Result<Vec<Uuid>> {
    let mut holders = Vec::new();
    for ids in ids.chunks(MAX_IDS_PER_QUERY) {
        for key in find(database, None, None, ids).await? {
            // A key of an earlier version has no mode, and may be for a fixed period.
            if matches!(key.mode, Some(KeyMode::UntilStarted | KeyMode::UntilEnded)) {
                // A running worker may have been faster.
                database.tables().await?.release(&key).await.map_err(database_failure)?;
            } else {
                holders.push(key.job_id);
            }
        }
    }
    Ok(holders)
}

async fn find(
    database: &Database,
    job_type: Option<&str>,
    key: Option<&str>,
    ids: &[Uuid],
) -> Result<Vec<HeldKey>> {
    let mut filter = KeyFilter::default();
    (filter.job_type, filter.key, filter.job_ids) =
        (job_type.map(str::to_owned), key.map(str::to_owned), ids.to_vec());
    database.tables().await?.keys(&filter).await.map_err(database_failure)
}

fn describe(key: &HeldKey) -> String {
    let name = key.key.as_ref().map(|key| format!(" `{}`", sanitize_line(key))).unwrap_or_default();
    let queue = key.queue.as_ref().map(|queue| format!(" on `{}`", sanitize_line(queue))).unwrap_or_default();
    format!("the key{name} of job {}{queue}", key.job_id)
}

fn key_to_json(key: &HeldKey) -> Value {
    json!({
        "type": key.job_type, "queue": key.queue, "scope": unless_empty(&key.scope), "mode": key.mode.map(KeyMode::as_str),
        "id": key.job_id, "expires_in_s": key.expires_in.as_secs(), "key": key.key,
    })
}
