//! The arguments of `queuey delayed`.

use clap::{ArgAction, Args, Subcommand, builder::NonEmptyStringValueParser, value_parser};
use queuey_ops::{DelayKind, Filter, Rate, Search, parse_job_id};
use uuid::Uuid;

use crate::dead::arguments::parse_payload_filter;

#[derive(Debug, Subcommand)]
pub(crate) enum DelayedCommand {
    /// Lists delayed jobs, the next one first
    Ls {
        /// The work queue, such as myapp.emails
        queue: String,
        /// The maximum number of jobs to list
        #[arg(long, value_name = "N", default_value_t = 50, value_parser = value_parser!(u32).range(1..))]
        limit: u32,
        /// Also show the payloads, which may contain sensitive data
        #[arg(long)]
        payload: bool,
        #[command(flatten)]
        filters: FilterArgs,
    },
    /// Shows the details of one delayed job
    Show {
        /// The work queue, such as myapp.emails
        queue: String,
        /// The id of the job
        #[arg(value_parser = parse_job_id)]
        id: Uuid,
        /// Also show the payload, which may contain sensitive data
        #[arg(long)]
        payload: bool,
    },
    /// Makes delayed jobs due now. A scheduled job needs its id or `--scheduled`
    ///
    /// The jobs keep their ids and attempts. If the command is killed, no job is lost, but up to 256 may run twice
    Run(RunArgs),
}

#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    /// The work queue, such as myapp.emails
    pub(super) queue: String,
    /// Select the jobs with these ids
    #[arg(value_name = "ID", value_parser = parse_job_id)]
    pub(super) ids: Vec<Uuid>,
    /// Run at most this many jobs, those that are due first
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    pub(super) limit: Option<u32>,
    /// Run all jobs of the selected kinds. Required if no id, filter or limit is given
    #[arg(long, conflicts_with = "limit")]
    pub(super) all: bool,
    /// The maximum rate: 50/s, 100/m, 10/h
    #[arg(long)]
    pub(super) rate: Option<Rate>,
    /// Only count the jobs that would run
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) filters: FilterArgs,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Filters (a job must match all)")]
pub(crate) struct FilterArgs {
    /// Jobs that wait for their next attempt
    #[arg(long, help_heading = KINDS)]
    pub(super) retries: bool,
    /// Jobs that a handler, a rate or a paused key has deferred
    #[arg(long, help_heading = KINDS)]
    deferrals: bool,
    /// Jobs that were enqueued for a later time
    #[arg(long, help_heading = KINDS)]
    pub(super) scheduled: bool,
    /// Match any of these job ids
    #[arg(long, value_name = "ID", num_args = 1.., action = ArgAction::Append, value_parser = parse_job_id)]
    pub(super) id: Vec<Uuid>,
    /// Match this job type, such as emails.send
    #[arg(long = "type", value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    job_type: Option<String>,
    /// Match this tag
    #[arg(long, value_name = "TAG", value_parser = NonEmptyStringValueParser::new())]
    tag: Vec<String>,
    /// Match this text in the last error of a retry, or in the reason of a deferral
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    reason: Option<String>,
    /// Match jobs that wait for exactly this attempt
    #[arg(long, alias = "attempts", value_name = "N")]
    attempt: Option<u32>,
    /// Match a payload value by JSON pointer: /order/id=17
    #[arg(long, value_name = "POINTER=VALUE", value_parser = parse_payload_filter)]
    payload_has: Vec<(String, String)>,
    /// Match a whole payload value anywhere (acme), or in a field (order.id=17), also inside arrays
    #[arg(long, value_name = "[FIELD=]VALUE")]
    search: Vec<Search>,
}

const KINDS: &str = "Kinds (a job must have one of those given)";

impl FilterArgs {
    pub(super) fn allow(&self, kind: DelayKind) -> bool {
        match kind {
            _ if !(self.retries || self.deferrals || self.scheduled) => true,
            DelayKind::Retry => self.retries,
            DelayKind::Deferral => self.deferrals,
            _ => self.scheduled,
        }
    }

    pub(super) fn filter(&self) -> Filter {
        let mut filter = self.id.iter().copied().fold(Filter::new(), Filter::id);
        filter = self.job_type.iter().fold(filter, Filter::job_type);
        filter = self.tag.iter().fold(filter, Filter::tag);
        filter = self.reason.iter().fold(filter, Filter::reason_contains);
        filter = self.attempt.into_iter().fold(filter, Filter::attempts);
        filter = self.search.iter().cloned().fold(filter, Filter::search);
        self.payload_has.iter().fold(filter, |filter, (pointer, value)| filter.payload(pointer, value))
    }
}
