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

use arguments::{Dead, DeadCommand};
use delete::Wish;

use crate::{
    context::Access,
    exit::{Exit, Failure},
    output::Output,
};

pub(crate) async fn run(dead: Dead, access: &Access, output: &Output) -> Result<Exit, Failure> {
    let Some(command) = dead.command else { return list::overview(access, output).await };
    match command {
        DeadCommand::Ls { queue, filters, limit } => list::run(&queue, &filters, limit, access, output).await,
        DeadCommand::Show { queue, id, payload } => show::run(&queue, id, payload, access, output).await,
        DeadCommand::Replay(replay) => replay::run(&replay, access, output).await,
        DeadCommand::Rm { queue, ids, filters, all, dry_run } => {
            let filter = ids.add_to(filters.filter());
            if filter.is_empty() && !all {
                return Err(Failure::new(Exit::Usage, "which dead letters? Give a filter, or `--all`"));
            }
            let has_ids = ids.are_given(&filters);
            delete::remove(Wish { queue: &queue, filter, has_ids, dry_run }, access, output).await
        }
        DeadCommand::Purge { queue, dry_run } => delete::purge(&queue, dry_run, access, output).await,
        DeadCommand::Export { queue, filters, remove } => {
            export::run(&queue, filters.filter(), remove, access, output).await
        }
        DeadCommand::Import(wish) => import::run(&wish, access, output).await,
        DeadCommand::Prune { queue, older_than, export, dry_run } => {
            let filter = Filter::new().dead_before(older_than);
            let wish = Wish { queue: &queue, filter, has_ids: false, dry_run };
            match export {
                Some(file) => delete::prune(wish, &file, access, output).await,
                None => delete::remove(wish, access, output).await,
            }
        }
    }
}
