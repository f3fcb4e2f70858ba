//! The statements on the marks that handlers commit with their effects.

use std::{sync::Arc, time::Duration};

use queuey_core::store::sql_millis as millis;
use uuid::Uuid;

use crate::{
    Result,
    database::{
        Dialect, Transaction, Value,
        bulk::{for_keys, one_of},
        constant, values,
    },
    table::{once::names::RowName, owner::KeyOwner},
};

/// The marks of a job that has succeeded, or was discarded or cancelled. They may not exist.
#[derive(Clone)]
pub(crate) struct EndedEffect {
    /// The first and the spare row for each name of the job's type.
    pub(crate) names: Vec<RowName>,
    /// The job's queue set. A row with other queues may be that of another set, and stays.
    pub(crate) owner: Arc<KeyOwner>,
    pub(crate) retention: Duration,
}

/// The rows of the effects that have the same queues and retention.
struct Alike<'a> {
    names: Vec<RowName>,
    queues: &'a str,
    retention: Duration,
}

/// Shortens the marks to their retention.
pub(crate) async fn shorten(tx: &mut Transaction<'_>, ended: &[&EndedEffect]) -> Result<()> {
    for alike in combine(ended) {
        for names in alike.names.chunks(tx.dialect.max_changed_rows()) {
            let sql =
                format!("{} and coalesce(queues, '') in ('', ?)", update(tx.dialect, names, alike.retention));
            tx.execute_as(false, &sql, &values![alike.queues]).await?;
        }
    }
    Ok(())
}

/// Returns the statements of [`shorten`] for a script of PostgreSQL.
pub(super) fn shorten_script(ended: &[&EndedEffect]) -> String {
    let statement = |alike: Alike<'_>| {
        let update = update(Dialect::Postgres, &alike.names, alike.retention);
        format!("{update} and coalesce(queues, '') in ('', {});", constant(alike.queues))
    };
    combine(ended).into_iter().map(statement).collect()
}

/// Returns the marks of a job's effect and of its end, in one scope or with `None` in all. No index has its id.
pub(crate) async fn of_job(tx: &mut Transaction<'_>, scope: Option<&str>, id: Uuid) -> Result<Vec<RowName>> {
    let mut sql =
        "select name from queuey_once where name >= 'done' and name < 'effecu' and job_id = ?".to_owned();
    let mut values = vec![Value::from(id)];
    if let Some(scope) = scope {
        sql += &format!(" and {} = ?", tx.dialect.exact("scope"));
        values.push(scope.into());
    }
    tx.query(&sql, &values).await
}

pub(crate) async fn delete(tx: &mut Transaction<'_>, names: &[RowName]) -> Result<()> {
    tx.script(&for_keys(tx.dialect, "delete from queuey_once where name IN_KEYS", names)).await
}

fn combine<'a>(ended: &[&'a EndedEffect]) -> Vec<Alike<'a>> {
    let mut ended = ended.to_vec();
    ended.sort_by_key(|effect| (&effect.owner, effect.retention));
    let runs = ended.chunk_by(|one, other| one.owner == other.owner && one.retention == other.retention);
    let alike = |run: &[&'a EndedEffect]| Alike {
        names: run.iter().flat_map(|effect| &effect.names).copied().collect(),
        queues: &run[0].owner.queues,
        retention: run[0].retention,
    };
    runs.map(alike).collect()
}

fn update(dialect: Dialect, names: &[RowName], retention: Duration) -> String {
    // The database's clock may be set back, which must not revive a mark without a lifetime.
    let end = if retention.is_zero() { "0".to_owned() } else { format!("NOW_MS + {}", millis(retention)) };
    // The sum keeps the planner from choosing the index of the expiries.
    format!(
        "update queuey_once set expires_at = {end} where name {} and expires_at + 0 > {end}",
        one_of(dialect, names)
    )
}
