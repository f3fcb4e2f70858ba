//! Deletes the rows of a job or a group for an operator, before their time.

use queuey_core::{outbox::Erasure, status::JobState, store::sql_millis as millis};
use uuid::Uuid;

use super::sweep::delete_members;
use crate::{
    Result,
    database::{Mode, Pool, Transaction, transact},
    feature::{
        signals,
        status::{identity::is_in_scope, reading::DEFAULT_OVERDUE_AFTER},
    },
    table::{
        groups, jobs,
        jobs::view::{JobView, read_views},
        once::effects,
        outbox::survey::SURVEY_TIMEOUT,
        tags,
    },
};

/// Erases an id in one scope, or with `None` in all scopes.
pub(crate) async fn erase(pool: &Pool, scope: Option<&str>, id: Uuid) -> Result<Erasure> {
    match transact!(pool, Mode::WRITE, |tx| condemn_group(tx, scope, id).await).await? {
        Erasure::Unknown => {}
        Erasure::Erased => {
            while transact!(pool, Mode::WRITE, |tx| delete_members(tx, id).await).await? {}
            // A replay may have reopened the group meanwhile.
            let left = transact!(pool, Mode::Read, |tx| groups::read(tx, id).await).await?;
            return Ok(if left.is_some() { Erasure::Open } else { Erasure::Erased });
        }
        refusal => return Ok(refusal),
    }
    let searching = transact!(pool, Mode::Read, |tx| {
        tx.set_time_limit(SURVEY_TIMEOUT);
        effects::of_job(tx, scope, id).await
    });
    let marks = searching.await?;
    let deleting = transact!(pool, Mode::WRITE, |tx| {
        match delete_statuses(tx, scope, id).await? {
            Erasure::Erased | Erasure::Unknown if !marks.is_empty() => {
                effects::delete(tx, &marks).await.map(|()| Erasure::Erased)
            }
            other => Ok(other),
        }
    });
    deleting.await
}

async fn condemn_group(tx: &mut Transaction<'_>, scope: Option<&str>, id: Uuid) -> Result<Erasure> {
    if scope.is_some() && groups::scope_of(tx, id).await?.as_deref() != scope {
        return Ok(Erasure::Unknown);
    }
    let Some(mut group) = groups::lock(tx, &[id]).await?.pop() else { return Ok(Erasure::Unknown) };
    if !group.status.has_ended() {
        return Ok(Erasure::Open);
    }
    group.condemn();
    groups::update(tx, &group).await.map(|()| Erasure::Erased)
}

async fn delete_statuses(tx: &mut Transaction<'_>, scope: Option<&str>, id: Uuid) -> Result<Erasure> {
    let mut ids = tags::spare_rows(tx, id).await?;
    ids.push(id);
    jobs::lock(tx, &ids).await?;
    let mut found = read_views(tx, &ids).await?;
    found.retain(|view| scope.is_none_or(|scope| is_in_scope(&view.row, scope)));
    if let Some(refusal) = found.iter().find_map(refusal_of) {
        return Ok(refusal);
    }
    signals::forget(tx, &Vec::from_iter(found.iter().map(|view| &view.row))).await?;
    jobs::delete(tx, &Vec::from_iter(found.iter().map(|view| view.row.id))).await?;
    Ok(if found.is_empty() { Erasure::Unknown } else { Erasure::Erased })
}

/// Returns the reason for which a status must stay, if any.
fn refusal_of(JobView { row, is_held, .. }: &JobView) -> Option<Erasure> {
    if let Some(group) = row.group {
        return Some(Erasure::Member(group));
    }
    let is_overdue = row.visible_state(millis(DEFAULT_OVERDUE_AFTER)) == JobState::Overdue && !is_held;
    // Only the status may keep a cancelled job from running when that arrives.
    let is_awaited =
        row.state == JobState::Cancelled && row.is_unsettled() && (row.is_cancelling || row.limit.is_some());
    (!row.state.is_final() && !is_overdue || is_awaited).then_some(Erasure::Open)
}
