//! The arguments of `queuey dead`.

use std::{path::PathBuf, time::SystemTime};

use clap::{Args, Subcommand, builder::PossibleValuesParser, value_parser};
use queuey_core::DeadLetterCause;
use queuey_ops::{Filter, Rate};
use uuid::Uuid;

use crate::{
    selection::{FILTERS, SelectionArgs},
    time::parse_time,
};

#[derive(Debug, Args)]
pub(crate) struct DeadArgs {
    #[command(subcommand)]
    pub(crate) command: Option<DeadCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum DeadCommand {
    /// Lists dead letters in queue order without removing them
    Ls {
        #[command(flatten)]
        queue: QueueArg,
        #[command(flatten)]
        filters: FilterArgs,
        /// The maximum number of dead letters to list
        #[arg(long, value_name = "N", default_value_t = 50, value_parser = value_parser!(u64).range(1..))]
        limit: u64,
    },
    /// Shows the details of one dead letter and its job
    Show {
        #[command(flatten)]
        queue: QueueArg,
        /// The id of the job
        #[arg(value_parser = parse_id)]
        id: Uuid,
        /// Also show the payload, which may contain sensitive data
        #[arg(long)]
        payload: bool,
    },
    /// Enqueues dead letters as jobs again. If the command is killed, no job is lost, but up to 256 may run
    /// twice
    Replay(ReplayArgs),
    /// Permanently deletes the selected dead letters
    Rm {
        #[command(flatten)]
        queue: QueueArg,
        #[command(flatten)]
        ids: IdArgs,
        #[command(flatten)]
        filters: FilterArgs,
        /// Delete all dead letters. Required if no id or filter is given
        #[arg(long)]
        all: bool,
        /// Show what would be done without changing anything
        #[arg(long)]
        dry_run: bool,
    },
    /// Permanently deletes all dead letters of a queue in one operation
    Purge {
        #[command(flatten)]
        queue: QueueArg,
        /// Show what would be done without changing anything
        #[arg(long)]
        dry_run: bool,
    },
    /// Writes dead letters to standard output, one JSON object per line
    Export {
        #[command(flatten)]
        queue: QueueArg,
        #[command(flatten)]
        filters: FilterArgs,
        /// Delete each dead letter after its line is synced to disk. Standard output must be a file
        #[arg(long)]
        remove: bool,
    },
    /// Imports the output of `export` as jobs or as dead letters
    ///
    /// Skips duplicates within the file. An import from a pipe or from standard input needs `--yes`
    Import(ImportArgs),
    /// Permanently deletes old dead letters
    Prune {
        #[command(flatten)]
        queue: QueueArg,
        /// Delete dead letters older than this age (30d) or time (2026-12-18T03:00:00, UTC)
        #[arg(long, value_name = "TIME", value_parser = parse_time)]
        older_than: SystemTime,
        /// Append the dead letters to this file before deleting them
        #[arg(long, value_name = "FILE")]
        export: Option<PathBuf>,
        /// Show what would be done without changing anything
        #[arg(long)]
        dry_run: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    /// The file; `-` is standard input
    pub(crate) file: PathBuf,
    /// Import dead letters, not jobs
    #[arg(long)]
    pub(crate) to_dead: bool,
    /// The maximum rate: 50/s, 100/m, 10/h
    #[arg(long)]
    pub(crate) rate: Option<Rate>,
    /// Start at this line, to resume a stopped import
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u64).range(1..))]
    pub(crate) from_line: u64,
    /// Import to this queue instead of the original queues
    #[arg(long, value_name = "QUEUE")]
    pub(crate) to: Option<String>,
    /// Accept edited lines with large numbers. Check the numbers first, because jq 1.6 and other programs
    /// round them
    #[arg(long)]
    pub(crate) edited: bool,
    /// Read and check all lines, but import nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ReplayArgs {
    #[command(flatten)]
    pub(crate) queue: QueueArg,
    #[command(flatten)]
    pub(crate) ids: IdArgs,
    #[command(flatten)]
    pub(crate) filters: FilterArgs,
    /// Replay at most this many dead letters, in queue order
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    pub(crate) limit: Option<u64>,
    /// Replay all dead letters. Required if no id, filter or limit is given
    #[arg(long, conflicts_with = "limit")]
    pub(crate) all: bool,
    /// The maximum rate: 50/s, 100/m, 10/h
    #[arg(long)]
    pub(crate) rate: Option<Rate>,
    /// Replay to this queue instead of the original queues
    #[arg(long, value_name = "QUEUE")]
    pub(crate) to: Option<String>,
    /// Keep the attempt counts, and the priority of the last attempt. Dead letters with the cause `exhausted` are skipped
    #[arg(long)]
    pub(crate) keep_attempts: bool,
    /// Give each job a new id
    #[arg(long)]
    pub(crate) new_id: bool,
    /// Replace the payload of one job with the JSON in this file. The job keeps a record of its former payload
    ///
    /// `show` prints that record as `before_edit`. Later jobs of a chain stay unchanged
    #[arg(long, value_name = "FILE", conflicts_with_all = ["all", "limit"])]
    pub(crate) new_payload: Option<PathBuf>,
    /// Replace the order key of one job
    #[arg(long, value_name = "KEY", conflicts_with_all = ["all", "limit"])]
    pub(crate) new_order_key: Option<String>,
    /// Only count the jobs that would be replayed; `ls` with the same filters lists them
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct QueueArg {
    /// The work queue, such as myapp.emails, or its dead-letter queue, myapp.emails.dead
    #[arg(value_name = "QUEUE")]
    pub(crate) name: String,
}

/// Job ids as positional arguments, a shorthand for `--id`.
#[derive(Debug, Args)]
pub(crate) struct IdArgs {
    /// Select the dead letters with these job ids
    #[arg(value_name = "ID", value_parser = parse_id)]
    ids: Vec<Uuid>,
}

impl IdArgs {
    /// Returns `true` if dead letters are selected by their ids, here or with `--id`.
    pub(crate) fn are_given(&self, filters: &FilterArgs) -> bool {
        !self.ids.is_empty() || filters.have_ids()
    }

    /// Returns `true` if exactly one id is given, here or with `--id`.
    pub(crate) fn is_one(&self, filters: &FilterArgs) -> bool {
        self.ids.len() + filters.selection.id.len() == 1
    }

    pub(crate) fn add_to(&self, filter: Filter) -> Filter {
        self.ids.iter().fold(filter, |filter, id| filter.id(*id))
    }
}

/// Options that select dead letters.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = FILTERS)]
pub(crate) struct FilterArgs {
    #[command(flatten)]
    selection: SelectionArgs,
    /// Match this cause
    #[arg(long, value_parser = cause_parser())]
    cause: Option<String>,
    /// Match jobs dead-lettered at or after this time: 2026-12-18T03:00:00 (UTC), or an age: 90m, 2h, 30d
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    after: Option<SystemTime>,
    /// Match jobs dead-lettered before this time
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    before: Option<SystemTime>,
    /// Match jobs dead-lettered on exactly this attempt
    #[arg(long, value_name = "N")]
    attempts: Option<u32>,
}

/// Returns a parser that accepts the dead-letter causes set by workers and by the broker.
fn cause_parser() -> PossibleValuesParser {
    let of_workers = DeadLetterCause::ALL.into_iter().map(DeadLetterCause::as_str);
    of_workers.chain(["malformed", "maxlen", "rejected"]).collect::<Vec<_>>().into()
}

fn parse_id(text: &str) -> Result<Uuid, String> {
    Uuid::parse_str(text).map_err(|_| "invalid job id; `dead ls` lists the ids".to_owned())
}

impl FilterArgs {
    pub(crate) fn have_ids(&self) -> bool {
        !self.selection.id.is_empty()
    }

    pub(crate) fn filter(&self) -> Filter {
        let mut filter = self.cause.iter().fold(self.selection.filter(), Filter::cause);
        filter = self.after.into_iter().fold(filter, Filter::dead_after);
        filter = self.before.into_iter().fold(filter, Filter::dead_before);
        self.attempts.into_iter().fold(filter, Filter::attempts)
    }
}
