//! `queuey queue`.

use std::time::Duration;

use clap::Subcommand;

mod pause;
mod peek;
mod relocate;
mod retire;
mod wait;

use crate::{
    context::Context,
    exit::{Exit, Failure},
    fleet::ControlLogArg,
    output::Output,
    signal::unless_interrupted,
    time::parse_duration,
};

#[derive(Debug, Subcommand)]
pub(crate) enum QueueCommand {
    /// Has all workers pause queues. What runs finishes, and jobs wait on their queue
    Pause(pause::PauseArgs),
    /// Has all workers go on with queues
    Resume(pause::ResumeArgs),
    /// Moves all jobs of a queue to another one. Nothing is lost if it is killed, but up to 256 jobs may run twice then
    Move(relocate::MoveArgs),
    /// Deletes a queue that nobody needs any more, and refuses where somebody does
    Retire(retire::RetireArgs),
    /// Shows the first jobs of a queue that workers consume, which costs each of them a delivery
    Peek(peek::PeekArgs),
    /// Waits until a queue has nothing to do
    Wait {
        /// The queue, such as myapp.emails
        queue: String,
        /// Until nothing is ready, and no worker has any of it in hand. What is held for later does not count
        #[arg(long, required = true)]
        empty: bool,
        /// For so long at most: 30s, 10m. It ends with 3 then
        #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "10m")]
        timeout: Duration,
        #[command(flatten)]
        control: ControlLogArg,
    },
}

pub(crate) async fn run(command: QueueCommand, context: &Context, output: &Output) -> Result<Exit, Failure> {
    match command {
        QueueCommand::Pause(args) => unless_interrupted(pause::pause(args, context, output)).await,
        QueueCommand::Resume(args) => unless_interrupted(pause::resume(args, context, output)).await,
        QueueCommand::Move(args) => relocate::run(args, context, output).await,
        QueueCommand::Retire(args) => unless_interrupted(retire::run(&args, context, output)).await,
        QueueCommand::Peek(args) => peek::run(&args, context, output).await,
        QueueCommand::Wait { queue, timeout, control, .. } => {
            wait::run(&queue, timeout, &control, context, output).await
        }
    }
}
