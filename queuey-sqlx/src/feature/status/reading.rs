//! Reads and lists statuses.

use std::time::Duration;

use queuey_core::{
    outbox::{FollowUpStatus, StateCounts},
    status::{GroupStatus, JobFilter, JobPage, JobState, PageToken, Status},
    store::sql_millis as millis,
};
use uuid::Uuid;

use crate::{
    Result,
    database::{Mode, Pool, TIMEOUT, Transaction, failure::within, transact},
    feature::{
        signals::describe_wait,
        status::identity::{Identity, is_in_scope, precedence},
    },
    table::{
        groups,
        groups::{FollowUp, FollowUpState},
        jobs::{
            job_row::{JobRow, Timing},
            search::Search,
            view::{JobView, read_views},
        },
        owner::Owner,
        signals,
        signals::SignalRow,
        tags,
        time::unsigned,
    },
};

/// Numbers of the entries of an index that a page reads, until it is full.
const WINDOWS: [usize; 4] = [1_024, 4_000, 15_000, 30_000];

pub(crate) const DEFAULT_OVERDUE_AFTER: Duration = Duration::from_secs(15 * 60);

/// The statuses in a pool, with the options of their reader.
#[derive(Clone)]
pub(crate) struct StatusReader {
    pool: Pool,
    /// `None` if the reader's scope is unknown.
    pub(crate) scope: Option<String>,
    /// Time from which a due job reads as overdue.
    pub(crate) overdue_after: Duration,
}

impl StatusReader {
    pub(crate) fn new(pool: Pool, scope: Option<String>) -> Self {
        StatusReader { pool, scope, overdue_after: DEFAULT_OVERDUE_AFTER }
    }

    pub(crate) fn scope_name(&self) -> &str {
        self.scope.as_deref().unwrap_or_default()
    }

    /// Returns the status of the job with this id that [resembles](Identity::resembles) one of `jobs`.
    pub(crate) async fn of_type(&self, id: Uuid, jobs: &[Identity]) -> Result<Option<Status>> {
        let ids = Vec::from_iter(jobs.iter().flat_map(Identity::spare_ids).chain([id]));
        let mut found = transact!(&self.pool, Mode::Read, |tx| read_with_waits(tx, &ids).await).await?;
        found.retain(|view| jobs.iter().any(|job| job.resembles(&view.row)));
        Ok(self.choose(id, found, self.scope.is_some()).map(|view| self.status_of(view)))
    }

    /// Returns the status of a job of any type with this id. Unless `is_strict`, that of another scope will do.
    pub(crate) async fn of_any_type(&self, id: Uuid, is_strict: bool) -> Result<Option<Status>> {
        Ok(self.view_of_any_type(id, is_strict).await?.map(|view| self.status_of(view)))
    }

    /// Returns the row of that status.
    pub(crate) async fn view_of_any_type(&self, id: Uuid, is_strict: bool) -> Result<Option<JobView>> {
        let reading = transact!(&self.pool, Mode::Read, |tx| {
            let mut ids = tags::spare_rows(tx, id).await?;
            ids.push(id);
            read_with_waits(tx, &ids).await
        });
        let mut found = reading.await?;
        // The first row names the job type that this id has had all along.
        let first = found
            .iter()
            .map(|view| &view.row)
            .find(|row| row.id == id && is_in_scope(row, self.scope_name()));
        if let Some(first) = first.cloned() {
            found.retain(|view| view.row.job_type == first.job_type && view.row.queue == first.queue);
        }
        Ok(self.choose(id, found, is_strict))
    }

    pub(crate) async fn group(&self, id: Uuid) -> Result<Option<GroupStatus>> {
        let group = transact!(&self.pool, Mode::Read, |tx| groups::read(tx, id).await).await?;
        Ok(group.map(|group| group.status))
    }

    /// Returns the follow-ups that a group has, each with the state of its job if that is tracked.
    pub(crate) async fn follow_ups(&self, id: Uuid) -> Result<Vec<FollowUpStatus>> {
        let mut all = transact!(&self.pool, Mode::Read, |tx| read_follow_ups(tx, id).await).await?;
        for follow_up in all.iter_mut().filter(|follow_up| follow_up.is_enqueued) {
            follow_up.state = self.of_any_type(follow_up.id, false).await?.map(|status| status.state);
        }
        Ok(all)
    }

    /// Returns a page of the jobs of a scope, or of all scopes with `None`. An `owner` restricts it to one queue set.
    pub(crate) async fn list(
        &self,
        filter: &JobFilter,
        scope: Option<&str>,
        owner: Option<Owner<'_>>,
    ) -> Result<JobPage> {
        let reading = transact!(&self.pool, Mode::Scan, |tx| {
            let search = Search::plan(tx, filter, scope, self.overdue_after).await?;
            self.read_page(tx, &search, filter, owner).await
        });
        within(TIMEOUT, reading).await
    }

    /// Counts the unsuccessful jobs. Returns `None` if that would read all statuses without `may_scan`.
    pub(crate) async fn count(
        &self,
        tx: &mut Transaction<'_>,
        filter: &JobFilter,
        may_scan: bool,
    ) -> Result<Option<StateCounts>> {
        let is_counted = |state: &JobState| {
            *state != JobState::Succeeded && (filter.states.is_empty() || filter.states.contains(state))
        };
        let mut counted = filter.clone();
        counted.states = JobState::ALL.iter().copied().filter(is_counted).collect();
        let search = Search::plan(tx, &counted, self.scope.as_deref(), self.overdue_after).await?;
        if search.reads_all() && !may_scan {
            return Ok(None);
        }
        search.count(tx).await.map(Some)
    }

    /// Reads a few windows, and then stops even if the page has room.
    async fn read_page(
        &self,
        tx: &mut Transaction<'_>,
        search: &Search,
        filter: &JobFilter,
        owner: Option<Owner<'_>>,
    ) -> Result<JobPage> {
        let limit = filter.limit.clamp(1, JobFilter::MAX_LIMIT) as usize;
        let is_wanted = |job: &JobView| {
            is_exact_match(filter, job)
                && owner.is_none_or(|owner| owner.owns(&job.row.queue, &job.row.queue_set))
        };
        let mut found = Vec::new();
        let mut next = Some(filter.after.map_or(search.start, |token| token.0));
        for size in WINDOWS {
            let Some(top) = next else { break };
            let is_above_start = top > search.start;
            let bottom = if is_above_start { search.start } else { Uuid::nil() };
            let window = search.read_window(tx, bottom..top, size, limit + 1).await?;
            found.extend(window.jobs.into_iter().filter(|(_, job)| is_wanted(job)));
            if found.len() > limit {
                found.truncate(limit);
                next = found.last().map(|(place, _)| *place);
                break;
            }
            next = if window.lowest > bottom {
                Some(window.lowest)
            } else {
                (!is_above_start && search.start < Uuid::max()).then(Uuid::max)
            };
        }
        let mut page = JobPage::default();
        page.next = next.map(PageToken);
        page.has_stopped = next.is_some() && found.len() < limit;
        let mut views = Vec::from_iter(found.into_iter().map(|(_, job)| job));
        add_waits(tx, &mut views).await?;
        page.jobs = views.into_iter().map(|view| self.status_of(view)).collect();
        Ok(page)
    }

    /// Chooses among the rows of an id. A reader without a scope may belong to a program whose workers have one.
    fn choose(&self, job_id: Uuid, found: Vec<JobView>, is_strict: bool) -> Option<JobView> {
        let is_foreign = |view: &JobView| !is_in_scope(&view.row, self.scope_name());
        let allowed = found.into_iter().filter(|view| !is_strict || !is_foreign(view));
        let best = allowed.min_by_key(|view| (is_foreign(view), precedence(&view.row)))?;
        Some(JobView { job_id, ..best })
    }

    fn status_of(&self, view: JobView) -> Status {
        let row = view.row;
        let mut status = Status::default();
        status.id = view.job_id;
        status.state =
            if view.is_held { JobState::Held } else { row.visible_state(millis(self.overdue_after)) };
        status.job_type = row.job_type;
        status.queue = row.queue;
        status.group = row.group;
        status.tags = view.tags;
        status.progress = row.progress;
        status.errors = row.errors;
        status.wait_reason = row.wait_reason;
        status.awaited_signal = view.awaited_signal;
        status.answer = view.answer;
        status.attempt = row.attempt.try_into().unwrap_or(0);
        status.runs = unsigned(row.run);
        if matches!(row.state, JobState::Waiting | JobState::Retrying) {
            status.due_at_ms = row.timing.time().map(unsigned);
        }
        status.enqueued_at_ms = view.enqueued_at_ms;
        status.started_at_ms = row.started_at.map(unsigned);
        status.updated_at_ms = unsigned(row.updated_at);
        status
    }
}

async fn read_with_waits(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<Vec<JobView>> {
    let mut views = read_views(tx, ids).await?;
    add_waits(tx, &mut views).await.map(|()| views)
}

/// Names the signal for which each job waits. A sender locks no status, so that of a woken job still has the deadline.
async fn add_waits(tx: &mut Transaction<'_>, views: &mut [JobView]) -> Result<()> {
    let may_wait =
        |row: &JobRow| row.state == JobState::Waiting && row.run > 0 && row.timing.time() > Some(row.now);
    let waiting = Vec::from_iter(views.iter().map(|view| &view.row).filter(|row| may_wait(row)));
    let waits = signals::read_of_jobs(tx, &waiting).await?;
    for view in views.iter_mut().filter(|view| may_wait(&view.row)) {
        let is_current = |wait: &&SignalRow| {
            wait.is_read_by(&view.row) && view.row.wait_reason == Some(describe_wait(&wait.name))
        };
        match waits.iter().find(is_current) {
            Some(wait) if wait.is_awaited() => {
                view.awaited_signal = Some(wait.name.clone());
                view.row.timing = wait.deadline.map_or(view.row.timing, Timing::Due);
            }
            Some(wait) => {
                view.row.wait_reason = None;
                view.row.timing = Timing::Due(wait.sent_at.max(view.row.updated_at));
            }
            None => {}
        }
    }
    Ok(())
}

/// Repeats the tests of texts. MySQL ignores their case, and a tag may have outlasted an earlier job with the same id.
fn is_exact_match(filter: &JobFilter, job: &JobView) -> bool {
    let allows = |names: &[String], name| names.is_empty() || names.contains(name);
    allows(&filter.job_types, &job.row.job_type)
        && allows(&filter.queues, &job.row.queue)
        && filter.tag.as_ref().is_none_or(|tag| job.tags.contains(tag))
}

async fn read_follow_ups(tx: &mut Transaction<'_>, id: Uuid) -> Result<Vec<FollowUpStatus>> {
    let mut all = Vec::new();
    let Some(group) = groups::read(tx, id).await? else { return Ok(all) };
    for (follow_up, state) in FollowUp::ALL.into_iter().zip(group.follow_ups) {
        let Some((_, job)) = groups::read_follow_up(tx, id, follow_up).await? else { continue };
        let mut status = FollowUpStatus::default();
        status.kind = follow_up.method();
        status.id = follow_up.job_id(id);
        status.job_type = job.map(|job| job.job_type);
        status.is_enqueued = matches!(state, FollowUpState::Enqueued | FollowUpState::Finished);
        status.is_open = state == FollowUpState::Enqueued;
        all.push(status);
    }
    Ok(all)
}
