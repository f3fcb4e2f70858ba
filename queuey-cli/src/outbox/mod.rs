//! `queuey outbox`.

use clap::{Args, Subcommand};
use queuey_core::Backend;
use serde_json::json;

mod select;
mod list;
mod change;
mod keys;
mod limits;
mod scripts;

pub(crate) use keys::release_cancelled;
pub(crate) use list::unless_empty;
pub(crate) use select::ensure_one_scope;

use crate::{
    Context, Exit, Failure, Result,
    database::Database,
    output::sanitize_line,
    signal::{shutdown_signal, unless_interrupted},
};

#[derive(Debug, Args)]
pub(crate) struct OutboxArgs {
    #[command(subcommand)]
    command: Option<OutboxCommand>,
}

#[derive(Debug, Subcommand)]
enum OutboxCommand {
    /// Lists rows, the oldest first
    ///
    /// A row that is `asleep` waits for a signal, and its DUE AT is the deadline
    Ls(list::ListArgs),
    /// Shows a row
    Show {
        /// The id of the row
        row: i64,
        /// Also print the payload, which may contain personal data
        #[arg(long)]
        payload: bool,
    },
    /// Gives rows that are set aside ten more tries
    ///
    /// Changes only the rows that the confirmation has counted. Exits with 4 if it skips a row, such as one
    /// that a relay is publishing, or with 1 if it skips all
    PutBack {
        #[command(flatten)]
        selection: select::Selection,
        /// Address the jobs to this queue. Jobs with an order key lose their order. This also changes the rows that are not set aside.
        /// With the queue's own name, this frees a former shard at once
        #[arg(long, value_name = "QUEUE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
        to: Option<String>,
    },
    /// Deletes rows, and frees the unique keys that their jobs would release
    ///
    /// Deletes only the rows that the confirmation has counted. Exits with 4 if it skips a row, such as one
    /// that a relay is publishing, or with 1 if it skips all
    Rm(select::Selection),
    /// Lists the unique keys that jobs hold
    ///
    /// Lists at most 1,000 keys, with their first 255 characters
    Keys(keys::KeysArgs),
    /// Frees a unique key, so that the next enqueue creates a job
    Release(keys::ReleaseArgs),
    /// Lists the keys of `concurrency` that hold the most jobs, and those that have their own limit or a pause
    ///
    /// Lists at most 1,000 keys of each kind. `queuey rate-keys` has the reasons of the pauses, and ends them
    Limits,
    /// Sets the number of jobs that run at once for a key
    Limit(limits::LimitArgs),
    /// Creates or updates the tables
    ///
    /// No other command creates a SQLite file. Waits up to ten minutes for open transactions, and programs may keep running
    Migrate(scripts::MigrateArgs),
    /// Publishes the rows of `--scope`, or the rows without a scope, until Ctrl-C or SIGTERM. First declares the
    /// queues of `--spec`, whose renames and shards the relay then follows
    Relay,
}

pub(crate) async fn run(args: &OutboxArgs, context: &Context) -> Result<Exit> {
    if let Some(OutboxCommand::Migrate(args)) = &args.command
        && let Some(kind) = args.print
    {
        return scripts::print(kind, args, context);
    }
    let database = context.database()?;
    match &args.command {
        None => list::count(database, context).await,
        Some(OutboxCommand::Ls(args)) => list::list(args, database, context).await,
        Some(OutboxCommand::Show { row, payload }) => list::show(*row, *payload, database, context).await,
        Some(OutboxCommand::PutBack { selection, to }) => {
            change::run(change::Change::PutBack(to.as_deref()), selection, database, context).await
        }
        Some(OutboxCommand::Rm(selection)) => {
            change::run(change::Change::Delete, selection, database, context).await
        }
        Some(OutboxCommand::Keys(args)) => keys::list(args, database, context).await,
        Some(OutboxCommand::Release(args)) => {
            unless_interrupted(keys::release(args, database, context)).await
        }
        Some(OutboxCommand::Limits) => limits::list(database, context).await,
        Some(OutboxCommand::Limit(args)) => unless_interrupted(limits::set(args, database, context)).await,
        Some(OutboxCommand::Migrate(args)) => {
            unless_interrupted(migrate(args.state_index, database, context)).await
        }
        Some(OutboxCommand::Relay) => relay(database, context).await,
    }
}

async fn migrate(has_state_index: bool, database: &Database, context: &Context) -> Result<Exit> {
    context.ensure_confirmable("migrating the tables")?;
    context.confirm("Create or update the tables of queuey in this database?").await?;
    database.migrate(has_state_index).await?;
    let index = if has_state_index { ", and have the state index" } else { "" };
    context.output.report(&format!("the tables are up to date{index}"), &json!({ "migrated": true }))?;
    Ok(Exit::Done)
}

async fn relay(database: &Database, context: &Context) -> Result<Exit> {
    let survey = database.survey().await?;
    if let Some(rows) = survey.queues.iter().find(|rows| !rows.scope.is_empty() && !database.has_scope()) {
        let scope = sanitize_line(&rows.scope);
        message!(
            "this relay takes only rows without a scope; the rows of `{scope}` need a relay with `--scope`"
        );
    }
    let backend = context.connect().await?;
    if !context.known_queues.is_empty() {
        backend.declare(&context.known_queues).await?;
    }
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let relay = database.relay(backend, Box::pin(async { _ = stopped.await }));
    let signals = async {
        let report = async { context.output.report("the relay is running", &json!({ "running": true })) };
        // The signal handlers are installed before the report, whose failure is no reason to stop.
        let _ = tokio::join!(shutdown_signal(), report);
        drop(stop);
        // A batch can wait for the broker. A second signal abandons it, and its rows stay.
        shutdown_signal().await;
    };
    tokio::select! {
        ended = relay => ended.map(|()| Exit::Done),
        () = signals => Err(Failure::interrupted()),
    }
}
