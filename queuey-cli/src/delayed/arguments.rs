//! The arguments of `queuey delayed`.

use clap::{Args, Subcommand, value_parser};
use queuey_ops::{DelayKind, Filter, Rate, parse_job_id};
use uuid::Uuid;

use crate::{
    Exit, Failure, Result,
    selection::{FILTERS, SelectionArgs},
};

#[derive(Debug, Subcommand)]
pub(crate) enum DelayedCommand {
    /// Lists delayed jobs, the next one first
    Ls(ListArgs),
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
    Run {
        /// The maximum rate: 50/s, 100/m, 10/h
        #[arg(long)]
        rate: Option<Rate>,
        #[command(flatten)]
        jobs: ChangeArgs,
    },
    /// Cancels delayed jobs, and removes them permanently
    ///
    /// Jobs on the broker need the cancel log of workers with `control(true)`. Jobs with a status, a unique key or a group
    /// need `--database`. If the command is killed, its remaining jobs may already be cancelled: `--cancelled` selects them
    Rm(ChangeArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// The work queue, such as myapp.emails
    pub(super) queue: String,
    /// The maximum number of jobs to list
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = value_parser!(u32).range(1..))]
    pub(super) limit: u32,
    /// Also show the payloads, which may contain sensitive data
    #[arg(long)]
    pub(super) payload: bool,
    /// Count the jobs by type and error, with the time of the first failure
    #[arg(long, conflicts_with_all = ["limit", "payload"])]
    pub(super) summary: bool,
    #[command(flatten)]
    pub(super) filters: FilterArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ChangeArgs {
    /// The work queue, such as myapp.emails
    pub(super) queue: String,
    /// Select the jobs with these ids
    #[arg(value_name = "ID", value_parser = parse_job_id)]
    ids: Vec<Uuid>,
    /// Select at most this many jobs, those that are due first
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    pub(super) limit: Option<u32>,
    /// Select all jobs of the given kinds. Required if no id, filter or limit is given
    #[arg(long, conflicts_with = "limit")]
    all: bool,
    /// Only count the selected jobs
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) filters: FilterArgs,
}

#[derive(Debug, Args)]
#[command(next_help_heading = FILTERS)]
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
    #[command(flatten)]
    pub(super) selection: SelectionArgs,
    /// Match only cancelled jobs, which `ls` and `run` otherwise leave out
    #[arg(long)]
    pub(super) cancelled: bool,
    /// Match jobs that wait for exactly this attempt
    #[arg(long, value_name = "N")]
    attempt: Option<u32>,
}

const KINDS: &str = "Kinds (a job must have one of those given)";

impl ChangeArgs {
    pub(super) fn has_ids(&self) -> bool {
        !self.ids.is_empty() || !self.filters.selection.id.is_empty()
    }

    /// Fails if all jobs would match without `--all`.
    pub(super) fn filter(&self) -> Result<Filter> {
        let filter = self.ids.iter().copied().fold(self.filters.filter(), Filter::id);
        if filter.is_empty() && self.limit.is_none() && !self.all && !self.filters.cancelled {
            return Err(Failure::new(
                Exit::Usage,
                "no jobs selected: pass an id, a filter, `--limit N`, or `--all`",
            ));
        }
        Ok(filter)
    }
}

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
        self.attempt.into_iter().fold(self.selection.filter(), Filter::attempts)
    }
}
