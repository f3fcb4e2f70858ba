//! The start and the success of *plain* jobs as one script for PostgreSQL. Such a job has no group, limit or unique key.
//!
//! The statements repeat the rules of a status for the usual row, and leave any other row alone.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use uuid::Uuid;

use crate::{
    Result,
    database::{Transaction, bulk::one_of, constant, record},
    table::jobs::job_row::owner_column,
};

/// The names of a job as its worker declares them. They are no text from a message.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DeclaredNames {
    pub(crate) job_type: &'static str,
    pub(crate) queue: &'static str,
    pub(crate) scope: Arc<str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PlainChange {
    Start {
        attempt: i64,
        replays: i64,
        lease: i64,
    },
    /// A success without an answer, a progress or a next job.
    Succeed,
}

/// The times for which rows are kept, in milliseconds.
#[derive(Clone, Copy)]
pub(crate) struct Retention {
    pub(crate) open: i64,
    pub(crate) ended: i64,
}

/// The ids of the rows for each statement.
pub(crate) type PlainChanges<'a> = BTreeMap<(&'a DeclaredNames, PlainChange), Vec<Uuid>>;

record! {
    pub(crate) struct Changed {
        run: i64,
        now: i64,
    }
}

/// Commits changes unless the database's time has passed `deadline`, and returns the rows that they applied to.
pub(crate) async fn commit(
    tx: &mut Transaction<'_>,
    changes: &PlainChanges<'_>,
    retention: Retention,
    deadline: i64,
) -> Result<HashMap<Uuid, Changed>> {
    let mut script = String::new();
    for ((names, change), ids) in changes {
        let owner = constant(&owner_column(Some(&names.scope)));
        script += &format!(
            "update queuey_jobs set updated_at = now, owner = {owner}, {} from (select NOW_MS as now offset 0) clock \
             where id {} and {} and group_id = '' and limit_id = '' and cancelling = 0 \
             and job_type = {} and queue = {} and owner in ('', {owner}) and now <= {deadline} returning id, COLUMNS;",
            change.assignments(retention),
            one_of(tx.dialect, ids),
            change.condition(),
            constant(names.job_type),
            constant(names.queue),
        );
    }
    Ok(HashMap::from_iter(tx.commit_with(&script).await?))
}

impl PlainChange {
    fn condition(self) -> &'static str {
        match self {
            PlainChange::Start { .. } => "state in ('waiting', 'retrying') and cancelled_up_to = 0",
            PlainChange::Succeed => "state = 'running'",
        }
    }

    fn assignments(self, Retention { open, ended }: Retention) -> String {
        match self {
            PlainChange::Start { attempt, replays, lease } => format!(
                "state = 'running', run = run + 1, attempt = {attempt}, replays = {replays}, started_at = now, \
                 due_at = now + {lease}, \
                 expires_at = case when expires_at < now + {lease} + {open} / 2 then now + {lease} + {open} else expires_at end"
            ),
            PlainChange::Succeed => format!("state = 'succeeded', expires_at = now + {ended}"),
        }
    }
}
