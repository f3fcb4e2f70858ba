//! `queuey queue`.

use std::time::Duration;

use clap::Subcommand;

mod pause;
mod peek;
mod relocate;
mod retire;
mod wait;

use crate::{
    context::Access,
    exit::{Exit, Failure},
    fleet::Of,
    output::Output,
    signal::unless_interrupted,
    time::length,
};

#[derive(Debug, Subcommand)]
pub(crate) enum QueueCommand {
    /// Has all workers pause queues. What runs finishes, and jobs wait on their queue
    Pause(pause::Pause),
    /// Has all workers go on with queues
    Resume(pause::Resume),
    /// Moves all jobs of a queue to another one. Nothing is lost if it is killed, but up to 256 jobs may run twice then
    Move(relocate::Relocate),
    /// Deletes a queue that nobody needs any more, and refuses where somebody does
    Retire(retire::Retire),
    /// Shows the first jobs of a queue that workers consume, which costs each of them a delivery
    Peek(peek::Peek),
    /// Waits until a queue has nothing to do
    Wait {
        /// The queue, such as myapp.emails
        queue: String,
        /// Until nothing is ready, and no worker has any of it in hand. What is held for later does not count
        #[arg(long, required = true)]
        empty: bool,
        /// For so long at most: 30s, 10m. It ends with 3 then
        #[arg(long, value_name = "TIME", value_parser = length, default_value = "10m")]
        timeout: Duration,
        #[command(flatten)]
        of: Of,
    },
}

pub(crate) async fn run(command: QueueCommand, access: &Access, output: &Output) -> Result<Exit, Failure> {
    match command {
        QueueCommand::Pause(wish) => unless_interrupted(pause::pause(wish, access, output)).await,
        QueueCommand::Resume(wish) => unless_interrupted(pause::resume(wish, access, output)).await,
        QueueCommand::Move(wish) => relocate::run(wish, access, output).await,
        QueueCommand::Retire(wish) => unless_interrupted(retire::run(&wish, access, output)).await,
        QueueCommand::Peek(wish) => peek::run(&wish, access, output).await,
        QueueCommand::Wait { queue, timeout, of, .. } => {
            wait::run(&queue, timeout, &of, access, output).await
        }
    }
}
