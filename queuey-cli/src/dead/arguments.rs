//! The arguments of `queuey dead`.

use std::{path::PathBuf, time::SystemTime};

use clap::{
    ArgAction, Args, Subcommand,
    builder::{NonEmptyStringValueParser, PossibleValuesParser},
    value_parser,
};
use queuey_core::DeadLetterCause;
use queuey_ops::{Filter, Rate};
use uuid::Uuid;

use crate::time::parse_time;

#[derive(Debug, Args)]
pub(crate) struct DeadArgs {
    #[command(subcommand)]
    pub(crate) command: Option<DeadCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum DeadCommand {
    /// Lists dead letters, in their order on the queue. They stay as they are
    Ls {
        #[command(flatten)]
        queue: QueueArg,
        #[command(flatten)]
        filters: FilterArgs,
        /// The most that are listed
        #[arg(long, value_name = "N", default_value_t = 50, value_parser = value_parser!(u64).range(1..))]
        limit: u64,
    },
    /// Shows one dead letter: why it died, and its job
    Show {
        #[command(flatten)]
        queue: QueueArg,
        /// The id of the job
        #[arg(value_parser = parse_id)]
        id: Uuid,
        /// The payload as well. It may hold what is nobody's business
        #[arg(long)]
        payload: bool,
    },
    /// Makes jobs of dead letters again. Nothing is lost if it is killed, but up to 256 jobs may run twice then
    Replay(ReplayArgs),
    /// Deletes some dead letters for good
    Rm {
        #[command(flatten)]
        queue: QueueArg,
        #[command(flatten)]
        ids: IdArgs,
        #[command(flatten)]
        filters: FilterArgs,
        /// All of them, where there is no filter
        #[arg(long)]
        all: bool,
        /// Only say what would be done
        #[arg(long)]
        dry_run: bool,
    },
    /// Deletes all dead letters of a queue for good, at once
    Purge {
        #[command(flatten)]
        queue: QueueArg,
        /// Only say what would be done
        #[arg(long)]
        dry_run: bool,
    },
    /// Writes dead letters to standard output, one a line
    Export {
        #[command(flatten)]
        queue: QueueArg,
        #[command(flatten)]
        filters: FilterArgs,
        /// Delete each here, once its line is on disk
        #[arg(long)]
        remove: bool,
    },
    /// Reads in what `export` has written: as jobs that run, or as dead letters
    Import(ImportArgs),
    /// Deletes dead letters that are old
    Prune {
        #[command(flatten)]
        queue: QueueArg,
        /// How old: 30d, or the time before which they died
        #[arg(long, value_name = "TIME", value_parser = parse_time)]
        older_than: SystemTime,
        /// Write them to this file first; it is added to
        #[arg(long, value_name = "FILE")]
        export: Option<PathBuf>,
        /// Only say what would be done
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
    /// Begin at this line, as after an import that was stopped
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u64).range(1..))]
    pub(crate) from_line: u64,
    /// Import to this queue instead of the original queues
    #[arg(long, value_name = "QUEUE")]
    pub(crate) to: Option<String>,
    /// Accept edited lines with large numbers. Check the numbers first, because jq 1.6 and other programs round them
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
    /// At most so many, in their order on the queue
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    pub(crate) limit: Option<u64>,
    /// All of them, where there is no filter
    #[arg(long, conflicts_with = "limit")]
    pub(crate) all: bool,
    /// The maximum rate: 50/s, 100/m, 10/h
    #[arg(long)]
    pub(crate) rate: Option<Rate>,
    /// Replay to this queue instead of the original queues
    #[arg(long, value_name = "QUEUE")]
    pub(crate) to: Option<String>,
    /// With the attempts that they have used up; not for those that died of that
    #[arg(long)]
    pub(crate) keep_attempts: bool,
    /// Each under a new id
    #[arg(long)]
    pub(crate) new_id: bool,
    /// Only say how many there would be; `ls` with the same filters lists them
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct QueueArg {
    /// The queue that the jobs were on, such as myapp.emails; its dead-letter queue, myapp.emails.dead, will do as well
    #[arg(value_name = "QUEUE")]
    pub(crate) name: String,
}

/// The same as `--id`, for one who has just seen them.
#[derive(Debug, Args)]
pub(crate) struct IdArgs {
    /// Those with one of these ids
    #[arg(value_name = "ID", value_parser = parse_id)]
    ids: Vec<Uuid>,
}

impl IdArgs {
    /// Returns `true` if dead letters are selected by their ids, here or with `--id`.
    pub(crate) fn are_given(&self, filters: &FilterArgs) -> bool {
        !self.ids.is_empty() || filters.have_ids()
    }

    pub(crate) fn add_to(&self, filter: Filter) -> Filter {
        self.ids.iter().fold(filter, |filter, id| filter.id(*id))
    }
}

/// Which dead letters are meant.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Which dead letters (those that fit all of these)")]
pub(crate) struct FilterArgs {
    /// Those with one of these ids
    #[arg(long, value_name = "ID", num_args = 1.., action = ArgAction::Append, value_parser = parse_id)]
    id: Vec<Uuid>,
    /// Jobs of this name, such as emails.send
    #[arg(long = "type", value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    job_type: Option<String>,
    /// Of this cause
    #[arg(long, value_parser = cause_parser())]
    cause: Option<String>,
    /// With this text in their reason
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    reason: Option<String>,
    /// Died at this time or later: 2026-12-18T03:00:00 in UTC, or how long ago: 90m, 2h, 30d
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    after: Option<SystemTime>,
    /// Died before this time
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    before: Option<SystemTime>,
    /// That came to this attempt
    #[arg(long, value_name = "N")]
    attempts: Option<u32>,
    /// With this value in their payload, by its JSON pointer: /order/id=17. `show --payload` shows what is there
    #[arg(long, value_name = "POINTER=VALUE", value_parser = parse_payload_filter)]
    payload_has: Vec<(String, String)>,
}

/// What can be a cause: of workers, and of the broker.
fn cause_parser() -> PossibleValuesParser {
    let of_workers = DeadLetterCause::ALL.into_iter().map(DeadLetterCause::as_str);
    of_workers.chain(["malformed", "maxlen", "rejected"]).collect::<Vec<_>>().into()
}

fn parse_id(text: &str) -> Result<Uuid, String> {
    Uuid::parse_str(text).map_err(|_| "it is no id of a job; `dead ls` shows them".to_owned())
}

fn parse_payload_filter(text: &str) -> Result<(String, String), String> {
    let (pointer, value) = text.split_once('=').ok_or("write /field=value")?;
    if !pointer.starts_with('/') {
        return Err(format!("a JSON pointer begins with `/`: /{pointer}={value}"));
    }
    Ok((pointer.to_owned(), value.to_owned()))
}

impl FilterArgs {
    pub(crate) fn have_ids(&self) -> bool {
        !self.id.is_empty()
    }

    pub(crate) fn filter(&self) -> Filter {
        fn apply_if_some<T>(
            filter: Filter,
            value: Option<T>,
            with: impl FnOnce(Filter, T) -> Filter,
        ) -> Filter {
            match value {
                Some(value) => with(filter, value),
                None => filter,
            }
        }
        let mut filter = self.id.iter().fold(Filter::new(), |filter, id| filter.id(*id));
        filter = apply_if_some(filter, self.job_type.as_deref(), Filter::job_type);
        filter = apply_if_some(filter, self.cause.as_deref(), Filter::cause);
        filter = apply_if_some(filter, self.reason.as_deref(), Filter::reason_contains);
        filter = apply_if_some(filter, self.after, Filter::dead_after);
        filter = apply_if_some(filter, self.before, Filter::dead_before);
        filter = apply_if_some(filter, self.attempts, Filter::attempts);
        self.payload_has.iter().fold(filter, |filter, (pointer, value)| filter.payload(pointer, value))
    }
}
