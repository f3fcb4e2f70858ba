//! `queuey dead`.

pub(crate) use show::{format_details, letter_to_json};

use queuey_ops::Filter;

pub(crate) mod arguments;
mod report;
mod counted;
mod list;
mod show;
mod edit;
mod replay;
mod delete;
mod export;
mod import;

use arguments::{DeadArgs, DeadCommand};
use delete::DeleteRequest;

use crate::{Context, Exit, Failure, Result};

pub(crate) async fn run(dead: DeadArgs, context: &Context) -> Result<Exit> {
    let Some(command) = dead.command else { return list::overview(context).await };
    match command {
        DeadCommand::Ls { queue, filters, limit } => list::run(&queue, &filters, limit, context).await,
        DeadCommand::Show { queue, id, payload } => show::run(&queue, id, payload, context).await,
        DeadCommand::Replay(replay) => replay::run(&replay, context).await,
        DeadCommand::Rm { queue, ids, filters, all, dry_run } => {
            let filter = ids.add_to(filters.filter());
            if filter.is_empty() && !all {
                return Err(Failure::new(Exit::Usage, "no dead letters selected: pass a filter, or `--all`"));
            }
            let has_ids = ids.are_given(&filters);
            delete::remove(DeleteRequest { queue, filter, has_ids, dry_run, export: None }, context).await
        }
        DeadCommand::Purge { queue, dry_run } => delete::purge(queue, dry_run, context).await,
        DeadCommand::Export { queue, filters, remove } => {
            export::run(&queue, filters.filter(), remove, context).await
        }
        DeadCommand::Import(args) => import::run(&args, context).await,
        DeadCommand::Prune { queue, older_than, export, dry_run } => {
            let filter = Filter::new().dead_before(older_than);
            delete::remove(DeleteRequest { queue, filter, has_ids: false, dry_run, export }, context).await
        }
    }
}
