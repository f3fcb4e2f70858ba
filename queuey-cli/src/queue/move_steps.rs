//! The arguments, checks and messages of `queuey queue move`, with or without a filter.

use std::sync::Arc;

use clap::Args;
use queuey_core::{
    Error, QueueConfig, QueueKind, Rate,
    operate::{Operate, PARKED_SUFFIX},
};
use queuey_ops::{Management, MoveReport, OutboxMove, is_quorum, refuse_delay_queue};

use crate::{Context, Exit, Failure, Result, output::format_count, selection::SelectionArgs};

#[derive(Debug, Args)]
pub(crate) struct MoveArgs {
    /// The source queue
    pub(super) from: String,
    /// The destination queue, which must exist. `FROM.parked` is created if it is missing, and no worker consumes it
    pub(super) to: String,
    /// Also move delayed jobs, keeping their remaining delay, and with `--database` those that wait for a signal. Needs the management API
    #[arg(long)]
    pub(super) holds: bool,
    /// The maximum rate: 50/s, 100/m, 10/h
    #[arg(long)]
    pub(super) rate: Option<Rate>,
    /// Allow a shard of an ordered queue as the source, although its jobs lose the order of their keys
    #[arg(long)]
    pub(super) reorder: bool,
    /// Show what would be done without changing anything
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) selection: SelectionArgs,
}

/// The source and the destination on the broker.
pub(super) struct Queues {
    pub(super) backend: Arc<dyn Operate>,
    /// Number of ready jobs in the source.
    pub(super) ready: u64,
    /// `true` if the destination is a parking queue that has yet to be declared.
    pub(super) is_new: bool,
}

impl MoveArgs {
    pub(super) fn destination(&self, context: &Context) -> QueueConfig {
        let known = context.known_queues.iter().find(|queue| queue.name == self.to);
        known.cloned().unwrap_or_else(|| QueueConfig::new(&self.to))
    }

    pub(super) fn rows(&self) -> OutboxMove<'_> {
        OutboxMove {
            from: &self.from,
            to: &self.to,
            takes_delayed: self.holds,
            may_reorder: self.reorder,
            rate: self.rate,
        }
    }
}

impl Queues {
    pub(super) async fn open(args: &MoveArgs, context: &Context) -> Result<Self> {
        context.ensure_confirmable_unless(args.dry_run, "moving jobs")?;
        let backend: Arc<dyn Operate> = Arc::new(context.connect_to_publish().await?);
        let ready = backend.level(&args.from).await?.ready;
        let is_new = match backend.level(&args.to).await {
            Ok(_) => false,
            Err(Error::NoQueue(_)) if args.to.strip_suffix(PARKED_SUFFIX) == Some(&args.from) => true,
            Err(error) => return Err(error.into()),
        };
        refuse_delay_queue(&*backend, &args.from).await.map_err(refusal)?;
        Ok(Queues { backend, ready, is_new })
    }
}

/// Converts the error of a safety check.
pub(super) fn refusal(error: Error) -> Failure {
    let Failure { exit, why } = error.into();
    Failure { exit: if exit == Exit::Failed { Exit::Refused } else { exit }, why }
}

/// Declares the destination with the kind of the source.
pub(super) async fn declare_parking(backend: &dyn Operate, args: &MoveArgs, context: &Context) -> Result<()> {
    let is_quorum = is_quorum(backend, Some(&context.management()?), &args.from).await?;
    let kind = if is_quorum { QueueKind::Quorum } else { QueueKind::Classic };
    Ok(backend.declare(&[QueueConfig::new(&args.to).kind(kind)]).await?)
}

/// Fails like the move would, but before any row has moved.
pub(super) async fn ensure_movable(
    backend: &dyn Operate,
    management: Option<&Management>,
    args: &MoveArgs,
) -> Result<()> {
    let from = &args.from;
    if *from == args.to {
        return Err(Failure::new(Exit::Failed, format!("`{from}` can't be moved to itself")));
    }
    if backend.level(from).await?.consumers > 0 && !is_quorum(backend, management, from).await.unwrap_or(true)
    {
        let why = format!("workers consume `{from}`: pause it, or the queue that drains it, and try again");
        return Err(Failure::new(Exit::Failed, why));
    }
    Ok(())
}

pub(super) fn explain_failures(report: &MoveReport) {
    if let Some(why) = &report.refused {
        message!("queuey: some jobs were not moved: {why}");
    }
    if report.unconfirmed > 0 {
        let jobs = format_count(report.unconfirmed);
        message!(
            "queuey: {jobs} jobs were sent and not confirmed: they may be on both queues, and run twice"
        );
    }
}

/// Prints advice if any `jobs` wait in the shards of `queue`.
pub(super) fn explain_shards(queue: &str, jobs: u64) {
    if jobs > 0 {
        let jobs = format_count(jobs);
        message!(
            "queuey: {jobs} jobs stay in the shards of {queue} to keep their order: let workers run them, or move each shard with `--reorder`"
        );
    }
}
