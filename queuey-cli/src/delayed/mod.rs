//! `queuey delayed`.

pub(crate) mod arguments;
pub(crate) mod scan;
pub(crate) mod list;
mod change;

use crate::{Context, Exit, Result};
use arguments::DelayedCommand;

pub(crate) async fn run(command: DelayedCommand, context: &Context) -> Result<Exit> {
    match command {
        DelayedCommand::Ls(args) => list::list(&args, context).await,
        DelayedCommand::Show { queue, id, payload } => list::show(&queue, id, payload, context).await,
        DelayedCommand::Run { rate, jobs } => change::run_now(&jobs, rate, context).await,
        DelayedCommand::Rm(jobs) => change::remove(&jobs, context).await,
    }
}
