//! `queuey queue`.

use std::time::Duration;

use clap::Subcommand;

mod clear;
mod markers;
mod pause;
mod peek;
mod outbox_part;
mod move_steps;
mod relocate;
mod filtered_move;
mod retire;
mod unbind;
mod wait;

use crate::{Context, Exit, Result, fleet::ControlLogArg, signal::unless_interrupted, time::parse_duration};

#[derive(Debug, Subcommand)]
pub(crate) enum QueueCommand {
    /// Pauses queues on all workers. Running jobs finish, and other jobs stay queued
    ///
    /// If the command is interrupted after the broker has confirmed its request, the pause takes effect and
    /// the exit code is 4
    Pause(pause::PauseArgs),
    /// Resumes paused queues on all workers
    Resume(pause::QueueSelection),
    /// Permanently removes the waiting jobs: ready, delayed, and with `--database` those in the outbox
    ///
    /// Their unique keys, statuses, places and groups end as with `delayed rm`. The queue is paused meanwhile, so running
    /// workers need `control(true)`. Running jobs finish, and jobs that are enqueued after the start stay. Exits with 4 if jobs
    /// were out of reach
    ///
    /// If the command is killed, the queue stays paused, and `queuey doctor` prints the command that finishes the clear.
    /// With filters, the other jobs may gain a delivery, and the clear ends after skipping 100,000
    Clear(Box<clear::ClearArgs>),
    /// Moves ready jobs to another queue, and delayed jobs too with `--holds`. If the command is killed, no
    /// job is lost, but up to 256 may run twice
    ///
    /// With `--database`, also moves the jobs in the outbox, such as those that wait for a place of their key.
    /// Exits with 4 if jobs are left, also in shards. After a prompt, it moves at most the counted number of
    /// jobs
    ///
    /// Filters select some of the jobs, such as one type. The others may gain a delivery, and the move ends after skipping
    /// 100,000. On a quorum queue, filters need RabbitMQ 4.0 or later, and the management API. Up to 4.2, the move
    /// also ends at a skipped job that nears half of its redelivery limit
    Move(Box<move_steps::MoveArgs>),
    /// Deletes a queue after checking that it is no longer used
    ///
    /// With `--database`, refuses while outbox rows are addressed to the queue or shard, even with `--blind`
    Retire(retire::RetireArgs),
    /// Removes a binding of an intake queue. Events that wait in the queue stay
    ///
    /// A worker whose job still has the binding restores it within a minute
    Unbind(unbind::UnbindArgs),
    /// Shows the first jobs of a work queue. This counts as one delivery of each job
    Peek(peek::PeekArgs),
    /// Waits until a queue is empty
    ///
    /// Counting jobs in flight needs workers with `control(true)` or the management API. With the API, the
    /// command takes 12 s or longer, because the broker's statistics lag
    Wait {
        /// The queue, such as myapp.emails
        queue: String,
        /// Wait until no job is ready, in flight or delayed in place. Jobs in delay queues are ignored.
        /// With `--database`, also wait for all outbox rows of the queue, including the jobs that wait for a signal
        #[arg(long, required = true)]
        empty: bool,
        /// Exit with code 3 after this time: 30s, 10m
        #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "10m")]
        timeout: Duration,
        #[command(flatten)]
        control: ControlLogArg,
    },
}

pub(crate) async fn run(command: QueueCommand, context: &Context) -> Result<Exit> {
    match command {
        QueueCommand::Pause(args) => pause::pause(args, context).await,
        QueueCommand::Resume(args) => pause::pause_or_resume(&args, None, context).await,
        QueueCommand::Clear(args) => clear::run(&args, context).await,
        QueueCommand::Move(args) if args.selection.filter().is_empty() => relocate::run(*args, context).await,
        QueueCommand::Move(args) => filtered_move::run(&args, context).await,
        QueueCommand::Retire(args) => unless_interrupted(retire::run(&args, context)).await,
        QueueCommand::Unbind(args) => unless_interrupted(unbind::run(&args, context)).await,
        QueueCommand::Peek(args) => peek::run(&args, context).await,
        QueueCommand::Wait { queue, timeout, control, .. } => {
            wait::run(&queue, timeout, &control, context).await
        }
    }
}
