//! `queuey dead`.

use queuey_ops::Filter;

pub(crate) mod arguments;
mod report;
mod list;
mod show;
mod replay;
mod delete;
mod export;
mod import;

use arguments::{DeadArgs, DeadCommand};
use delete::DeleteRequest;

use crate::{
    context::Context,
    exit::{Exit, Failure},
    output::Output,
};

pub(crate) async fn run(dead: DeadArgs, context: &Context, output: &Output) -> Result<Exit, Failure> {
    let Some(command) = dead.command else { return list::overview(context, output).await };
    match command {
        DeadCommand::Ls { queue, filters, limit } => {
            list::run(&queue, &filters, limit, context, output).await
        }
        DeadCommand::Show { queue, id, payload } => show::run(&queue, id, payload, context, output).await,
        DeadCommand::Replay(replay) => replay::run(&replay, context, output).await,
        DeadCommand::Rm { queue, ids, filters, all, dry_run } => {
            let filter = ids.add_to(filters.filter());
            if filter.is_empty() && !all {
                return Err(Failure::new(Exit::Usage, "no dead letters selected: pass a filter, or `--all`"));
            }
            let has_ids = ids.are_given(&filters);
            delete::remove(DeleteRequest { queue: &queue, filter, has_ids, dry_run }, context, output).await
        }
        DeadCommand::Purge { queue, dry_run } => delete::purge(&queue, dry_run, context, output).await,
        DeadCommand::Export { queue, filters, remove } => {
            export::run(&queue, filters.filter(), remove, context, output).await
        }
        DeadCommand::Import(args) => import::run(&args, context, output).await,
        DeadCommand::Prune { queue, older_than, export, dry_run } => {
            let filter = Filter::new().dead_before(older_than);
            let request = DeleteRequest { queue: &queue, filter, has_ids: false, dry_run };
            match export {
                Some(file) => delete::prune(request, &file, context, output).await,
                None => delete::remove(request, context, output).await,
            }
        }
    }
}
