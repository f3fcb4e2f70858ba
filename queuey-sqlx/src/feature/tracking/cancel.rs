//! Cancels waiting jobs and groups, and waives members.

use std::{sync::Arc, time::Duration};

use queuey_core::{
    BoxError, BoxFuture, Envelope,
    status::{GroupState, JobState},
    store::{Cancellation, group_of, key_of_tag},
};
use tracing::warn;
use uuid::Uuid;

use crate::{
    Result,
    database::{MAX_ROWS, Mode, TIMEOUT, batcher::Batcher, failure::within, transact},
    feature::{
        cancellations::{Cancelled, TagSearch},
        status::{
            change::{Cause, Change},
            request::{StatusRequest, Target},
            verdict::Verdict,
        },
        tracking::{
            Statuses,
            changes::apply_changes,
            marking::{Marking, Patience},
        },
    },
    table::{
        groups,
        groups::{FollowUp, GroupRow},
        jobs,
        jobs::job_row::JobRow,
        outbox,
        outbox::StoredJob,
        tags::{MarkKind, TaggedId},
        time::{NEVER, unsigned},
    },
};

/// Remaining delay from which a cancelled member is deleted from the outbox. No relay is publishing such a row.
const MIN_DELETED_DELAY_MS: i64 = 60_000;

/// Another worker is probably marking a locked page of a tag. Further cancellations wait, and a failed one is repeated.
const WITH_TAGS: Patience = Patience { pause: Duration::from_secs(1), for_skipped: Duration::from_secs(2) };

/// A locked member is probably that of a batch, and the application waits.
const WITH_GROUPS: Patience = Patience { pause: Duration::from_millis(20), for_skipped: TIMEOUT };

/// The application waits for a cancellation, and workers mark the same pages.
const WITH_SIGNALS: Patience = Patience { pause: WITH_GROUPS.pause, for_skipped: WITH_TAGS.for_skipped };

/// The jobs that a pass over a cancellation marks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Choice {
    All,
    WithSignals,
}

impl Statuses {
    /// Ends the waiting jobs to which cancellations apply, by their ids and by their tags.
    pub(crate) async fn cancel_jobs(
        &self,
        batches: &Arc<Batcher<StatusRequest>>,
        cancelled: &Cancelled,
    ) -> Result<(), BoxError> {
        let target = Target::RowOf(cancelled.application.clone());
        let by_id = |it| request_by_id(it, &target);
        let by_tag = async {
            let mut marking = Marking::new(self, WITH_TAGS);
            let marked = self.mark_tagged(&mut marking, &cancelled.cancellations, &target, Choice::All).await;
            marking.finish(marked).await
        };
        let (by_id, by_tag) =
            tokio::join!(batches.request_all(cancelled.cancellations.iter().map(by_id).collect()), by_tag);
        by_id?;
        Ok(by_tag?)
    }

    /// Ends those of the waiting jobs that take signals, so that no later signal counts. The workers end the others.
    pub(crate) async fn cancel_jobs_with_signals(&self, cancelled: &Cancelled) -> Result<()> {
        let Cancelled { application, cancellations } = cancelled;
        let target = Target::RowOf(application.clone());
        let mut marking = Marking::new(self, WITH_SIGNALS);
        let marked = async {
            let ids =
                self.choose(cancellations.iter().map(|it| it.key).collect(), Choice::WithSignals).await?;
            let chosen = cancellations.iter().filter(|it| ids.contains(&it.key));
            marking.add_page(&Vec::from_iter(chosen.map(|it| request_by_id(it, &target)))).await?;
            self.mark_tagged(&mut marking, cancellations, &target, Choice::WithSignals).await
        };
        let marked = marked.await;
        marking.finish(marked).await
    }

    /// Cancels a group and its open members. Returns `false` if the group is unknown, has succeeded or has another scope.
    pub(crate) async fn cancel_group(&self, id: Uuid, scope: Option<&str>) -> Result<bool> {
        if scope.is_some() {
            let own = transact!(&self.pool, Mode::Read, |tx| groups::scope_of(tx, id).await).await?;
            if own.as_deref() != scope {
                return Ok(false);
            }
        }
        if self.change_group(id, GroupRow::cancel).await? != Some(GroupState::Cancelled) {
            return Ok(false);
        }
        self.cancel_members(id).await?;
        Ok(true)
    }

    /// Counts a member as discarded. Returns `false` if the job's row doesn't allow that.
    pub(crate) async fn waive(&self, member: Uuid) -> Result<bool> {
        Ok(self.commit(&[StatusRequest::of_row(member, Change::Waive)]).await? == [Some(Verdict::Waived)])
    }

    /// Cancels the open members of a cancelled group.
    pub(super) fn cancel_members<'a>(&'a self, group: Uuid) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let mut marking = Marking::new(self, WITH_GROUPS);
            let marked = self.mark_members(&mut marking, group).await;
            let has_delayed = matches!(marked, Ok(true));
            marking.finish(marked.map(drop)).await?;
            self.change_group(group, |group| group.check_at = NEVER).await?;
            if has_delayed && let Err(error) = self.delete_delayed_members(group).await {
                warn!(%error, %group, "cannot delete the delayed members of a cancelled group; they end when they are due");
            }
            Ok(())
        })
    }

    async fn mark_tagged(
        &self,
        marking: &mut Marking<'_>,
        cancellations: &[Cancellation],
        target: &Target,
        choice: Choice,
    ) -> Result<()> {
        let mut search = TagSearch::start(&self.pool, cancellations).await?;
        while let Some((Cancellation { key, at_ms }, page)) = search.next_page(MarkKind::Status).await? {
            let ids = self.choose(page.iter().map(|tagged| tagged.id).collect(), choice).await?;
            if ids.is_empty() {
                continue;
            }
            let tags = transact!(&self.pool, Mode::Read, |tx| jobs::read_tags(tx, &ids).await).await?;
            let request = |tagged: &TaggedId| {
                let cause = cause_of(tagged, key, tags.get(&tagged.id)?)?;
                Some(StatusRequest::new(tagged.id, target.clone(), Change::Cancel(cause, at_ms)))
            };
            marking.add_page(&Vec::from_iter(page.iter().filter_map(request))).await?;
        }
        Ok(())
    }

    async fn choose(&self, ids: Vec<Uuid>, choice: Choice) -> Result<Vec<Uuid>> {
        if choice == Choice::All {
            return Ok(ids);
        }
        transact!(&self.pool, Mode::Read, |tx| jobs::open_with_signals(tx, &ids).await).await
    }

    /// Returns `true` if a member has a long delay left.
    async fn mark_members(&self, marking: &mut Marking<'_>, group: Uuid) -> Result<bool> {
        let mut after = None;
        let mut has_delayed = false;
        loop {
            // Without statistics on a new group, a plain read would sort all its members for each page.
            let reading = transact!(&self.pool, Mode::Scan, |tx| jobs::open_members(tx, group, after).await);
            let members = within(TIMEOUT, reading).await?;
            let Some(last) = members.last() else { return Ok(has_delayed) };
            after = Some(last.id);
            has_delayed |= members
                .iter()
                .any(|row| row.run == 0 && row.timing.time() > Some(row.now + MIN_DELETED_DELAY_MS));
            let cancel = |row: &JobRow| StatusRequest::of_row(row.id, Change::Cancel(Cause::Group, 0));
            marking.add_page(&Vec::from_iter(members.iter().map(cancel))).await?;
        }
    }

    async fn delete_delayed_members(&self, group: Uuid) -> Result<()> {
        let mut next = Some(i64::MIN);
        while let Some(after) = next {
            let finding = transact!(&self.pool, Mode::Read, |tx| outbox::find_delayed_of_group(
                tx,
                group,
                MIN_DELETED_DELAY_MS,
                after
            )
            .await);
            let page = finding.await?;
            next = page.get(MAX_ROWS - 1).map(|last| last.row);
            let mut rows = Vec::new();
            let mut requests = Vec::new();
            for StoredJob { row, job } in page {
                let Some(job) = job.filter(|job| is_member(job, group)) else { continue };
                let lapse =
                    Change::Lapse { state: JobState::Cancelled, reason: "the job was cancelled".into() };
                rows.push(row);
                requests.push(StatusRequest::of_row(job.job_id, lapse));
            }
            let deleting = transact!(&self.pool, Mode::WRITE, |tx| {
                outbox::delete(tx, &rows).await?;
                apply_changes(tx, &requests, self.terms()).await
            });
            deleting.await?;
        }
        Ok(())
    }
}

fn request_by_id(cancellation: &Cancellation, target: &Target) -> StatusRequest {
    StatusRequest::new(cancellation.key, target.clone(), Change::Cancel(Cause::Id, cancellation.at_ms))
}

/// Returns the cause for a status with these tags, unless the cancelled tag is that of a unique job with the same id.
fn cause_of(tagged: &TaggedId, key: Uuid, tags: &[String]) -> Option<Cause> {
    // The id of the job of a spare row covers all copies.
    let Some(at) = tagged.enqueued_at else { return Some(Cause::Tag { enqueued_at_ms: u64::MAX }) };
    let is_own = tagged.newest_at == Some(at) || tags.iter().any(|tag| key_of_tag(tag) == key);
    is_own.then_some(Cause::Tag { enqueued_at_ms: unsigned(at) })
}

fn is_member(job: &Envelope, group: Uuid) -> bool {
    job.is_tracked() && group_of(job) == Some(group) && FollowUp::of(group, job.job_id).is_none()
}
