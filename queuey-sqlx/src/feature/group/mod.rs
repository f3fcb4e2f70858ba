//! Groups: counts their members, and enqueues their follow-ups.

use std::{collections::BTreeSet, time::Duration};

use queuey_core::{
    BoxFuture,
    outbox::OutboxRow,
    status::{GroupState, JobState},
    store::{SetIdentity, now_ms, remove_tags, sql_millis as millis},
};
use tracing::error;
use uuid::Uuid;

use crate::{
    Result,
    database::Transaction,
    feature::status::{DEFAULT_RETENTION, adding::record_enqueued, locking::LockedRows},
    table::{
        groups,
        groups::{FollowUp, FollowUpState, GroupRow},
        once::{
            keys::{Key, holder_of},
            names::{Purpose, RowName},
        },
        outbox,
        time::REPLAY_WINDOW,
    },
};

mod rules;

/// Metadata entry of a stored follow-up with its delay in milliseconds. A fixed time is in the envelope instead.
pub(crate) const DELAY_METADATA: &str = "queuey.follow-up-delay";

/// Metadata entry that distinguishes the follow-ups of two groups with the same chosen id.
pub(crate) const GENERATION_METADATA: &str = "queuey.generation";

/// A member's change from one state to another.
pub(crate) struct Move {
    pub(crate) group: Uuid,
    pub(crate) from: JobState,
    pub(crate) to: JobState,
}

/// Inserts a group with the envelopes of its follow-ups, and enqueues those that are due already.
pub(crate) async fn create_group(
    tx: &mut Transaction<'_>,
    mut group: GroupRow,
    scope: &str,
    follow_ups: &[Option<String>; 3],
) -> Result<()> {
    group.follow_ups = follow_ups
        .each_ref()
        .map(|job| if job.is_some() { FollowUpState::Stored } else { FollowUpState::Unknown });
    let due = group.advance(millis(DEFAULT_RETENTION));
    groups::insert(tx, &group, scope, follow_ups).await?;
    enqueue_follow_ups(tx, group.status.id, due).await
}

/// Locks the groups of the failed members that the requests would reopen, and returns those that are cancelled.
pub(crate) async fn lock_cancelled_groups(
    tx: &mut Transaction<'_>,
    rows: &LockedRows<'_>,
) -> Result<Vec<Uuid>> {
    let ids = Vec::from_iter(
        rows.pairs()
            .filter(|(request, row)| row.needs_its_group(&request.change))
            .filter_map(|(_, row)| row.group),
    );
    let groups = groups::lock(tx, &ids).await?;
    Ok(groups
        .iter()
        .filter(|group| group.status.state == GroupState::Cancelled)
        .map(|group| group.status.id)
        .collect())
}

/// Counts the moves of members, and advances their groups.
pub(crate) async fn count_moves(tx: &mut Transaction<'_>, moves: &[Move], retention: Duration) -> Result<()> {
    let ids = Vec::from_iter(BTreeSet::from_iter(moves.iter().map(|moved| moved.group)));
    for mut group in groups::lock(tx, &ids).await? {
        let id = group.status.id;
        for moved in moves.iter().filter(|moved| moved.group == id) {
            group.count(moved.from, moved.to);
        }
        advance_group(tx, group, retention).await?;
    }
    Ok(())
}

/// Advances a locked group, writes its row, and moves its due follow-ups to the outbox.
pub(crate) async fn advance_group(
    tx: &mut Transaction<'_>,
    mut group: GroupRow,
    retention: Duration,
) -> Result<()> {
    let due = group.advance(millis(retention));
    groups::update(tx, &group).await?;
    enqueue_follow_ups(tx, group.status.id, due).await
}

/// Returns the value from which the ids derive that a member adds under a name.
pub(crate) async fn seed_of_members(
    tx: &mut Transaction<'_>,
    group: Uuid,
    member: Uuid,
    name: &str,
) -> Result<Uuid> {
    // Earlier versions derive the ids from the name alone. The first member with a name agrees with them.
    let seed = Uuid::new_v5(&group, format!("members {name}").as_bytes());
    let key = Key::new(RowName::new(Purpose::Members, seed), member, REPLAY_WINDOW);
    let first = match holder_of(tx, key.name).await? {
        Some(first) => first,
        None => key.acquire(tx).await?.map_or(member, |holder| holder.job_id),
    };
    Ok(if first == member { seed } else { Uuid::new_v5(&seed, member.as_bytes()) })
}

fn enqueue_follow_ups<'a>(
    tx: &'a mut Transaction<'_>,
    group: Uuid,
    due: Vec<FollowUp>,
) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        for follow_up in due {
            let Some((scope, job)) = groups::read_follow_up(tx, group, follow_up).await? else { continue };
            let Some(mut job) = job else {
                error!(%group, column = follow_up.column(), "the follow-up of a group is malformed, and is not enqueued");
                continue;
            };
            // The job's age, and so its expiry, excludes the time of the members.
            let now = now_ms();
            let own_delay = job.metadata.remove(DELAY_METADATA).and_then(|ms| ms.parse().ok());
            let delay = own_delay.unwrap_or(job.due_at_ms.unwrap_or(0).saturating_sub(now));
            job.due_at_ms = Some(now.saturating_add(delay));
            if follow_up != FollowUp::Success {
                // The cancellation of a tag is a cause of these jobs.
                remove_tags(&mut job);
            }
            let row = OutboxRow::from_envelope(&job, Duration::from_millis(delay), usize::MAX)?;
            outbox::insert(tx, &[row], &scope, false).await?;
            record_enqueued(tx, &[job], SetIdentity::UNKNOWN, None).await?;
        }
        Ok(())
    })
}
