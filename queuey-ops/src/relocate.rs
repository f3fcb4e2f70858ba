//! Moves jobs between queues. A job is removed only after the broker confirms its copy.

use std::{
    collections::{BTreeSet, HashSet},
    panic::AssertUnwindSafe,
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use queuey_core::{
    Error, QueueConfig, QueueKind, Rate, Result,
    operate::{Message, Operate},
};

use crate::{
    Filter, Letter, OperationProgress,
    broker::{
        management::Management,
        scan_memory::max_unacknowledged,
        shards::{existing_shards, total_ready},
    },
    dead::{
        History, LetterProcessor, MAX_BATCH_SIZE, PublishFailure, Selection, SourceQueue, publish_with_retry,
        rate::Throttle, sweep,
    },
    delayed::{MovedAll, WholeMove, with_delivery_mode},
    is_quorum, is_shard,
    queue::{ReadLimit, harm_of_reading, read_limit, refuse_delay_queue},
};

/// Maximum number of jobs that a filter skips. No worker can run them until the move ends.
const MAX_SKIPPED: u64 = 100_000;

/// Source, destination and rate for [`relocate()`].
#[derive(Debug, Clone)]
#[must_use]
pub struct Move {
    from: String,
    to: QueueConfig,
    rate: Option<Rate>,
    shards: BTreeSet<String>,
    may_reorder: bool,
    reads_any_size: bool,
    limit: Option<u64>,
    enqueued_until: Option<SystemTime>,
    filter: Filter,
    /// The wrapper keeps this public type `UnwindSafe`, which an HTTP client isn't.
    management: Arc<AssertUnwindSafe<Option<Management>>>,
}

impl Move {
    /// Describes a move of all jobs from the queue `from` to the existing queue `to`.
    pub fn new(from: impl Into<String>, to: QueueConfig) -> Self {
        Move {
            from: from.into(),
            to,
            rate: None,
            shards: BTreeSet::new(),
            may_reorder: false,
            reads_any_size: false,
            limit: None,
            enqueued_until: None,
            filter: Filter::new(),
            management: Arc::default(),
        }
    }

    /// Limits the publish rate. Default: unlimited.
    pub fn rate(self, rate: Rate) -> Self {
        Move { rate: Some(rate), ..self }
    }

    /// Names shards of the source queue that the broker's record may lack, so that the report counts their
    /// jobs. Default: none.
    pub fn shards(self, shards: impl IntoIterator<Item = String>) -> Self {
        Move { shards: shards.into_iter().collect(), ..self }
    }

    /// Allows a shard as the source, although its jobs lose the order of their keys. Default: `false`.
    pub fn reorder(self, may_reorder: bool) -> Self {
        Move { may_reorder, ..self }
    }

    /// Reads delay queues even if the broker may lack the memory for that, and then block all publishers. Default: `false`.
    pub fn any_size(self, reads_any_size: bool) -> Self {
        Move { reads_any_size, ..self }
    }

    /// Moves at most `limit` jobs, the delayed jobs first. Default: unlimited.
    pub fn limit(self, limit: u64) -> Self {
        Move { limit: Some(limit), ..self }
    }

    /// Leaves the jobs that were enqueued or replayed after `time`, by the clock of their producer. Reading
    /// such a job counts as one delivery. Default: jobs that arrive during the move are moved too.
    pub fn enqueued_until(self, time: SystemTime) -> Self {
        Move { enqueued_until: Some(time), ..self }
    }

    /// Moves only the ready jobs that match, and ends after skipping 100,000 others, or fewer if the broker is short of memory.
    /// A skipped job keeps its attempts, but may gain a delivery.
    /// For a quorum queue, `api` must show RabbitMQ 4.0 or later. Up to 4.2, the move also ends at the first skipped job
    /// whose count nears half of its redelivery limit, and [`MoveReport::refused`] says so. Default: all jobs.
    ///
    /// Such a move takes neither a rate nor delayed jobs. [`DelayedJobs::move_to`](crate::DelayedJobs::move_to) moves those.
    pub fn filter(self, filter: Filter, api: impl Into<Option<Management>>) -> Self {
        Move { filter, management: Arc::new(AssertUnwindSafe(api.into())), ..self }
    }

    /// Returns `true` if the move may leave jobs on purpose.
    fn is_restricted(&self) -> bool {
        self.limit.is_some() || self.enqueued_until.is_some() || !self.filter.is_empty()
    }

    fn is_too_new(&self, letter: &Letter) -> bool {
        let Some((job, until)) = letter.envelope.as_ref().zip(self.enqueued_until) else { return false };
        let arrived_ms = job.due_at_ms.filter(|_| job.replays > 0).unwrap_or(job.enqueued_at_ms);
        u128::from(arrived_ms) > until.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis()
    }
}

/// Result of [`relocate()`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MoveReport {
    /// Number of ready jobs that were moved.
    pub moved: u64,
    /// Number of delayed jobs that were moved. They keep their remaining delay.
    pub held: u64,
    /// Number of ready jobs left on the source queue after a failed publish, a stop or new arrivals.
    /// Includes the jobs left on delay queues, and `in_shards`.
    pub remaining: u64,
    /// Number of ready jobs that stay in the shards of the source queue, because a move would reorder them.
    pub in_shards: u64,
    /// Number of jobs that were sent but not confirmed, because the connection broke or the move was stopped.
    /// They stay, and may be on the other queue as well. Includes messages without an id that equal a moved
    /// message after a broker error.
    pub unconfirmed: u64,
    /// The first error of reading a delay queue or of a publish that definitely failed.
    /// A warning that a repetition would endanger jobs comes first.
    pub refused: Option<String>,
    /// Number of ready jobs that the [filter](Move::filter) has skipped. They count as `remaining` until a worker takes them.
    pub skipped: u64,
    /// `true` if a move with a filter has left ready jobs that may match.
    pub is_partial: bool,
}

/// Moves all jobs of a queue to another queue, preserving priorities and headers. Ready jobs stay ready. If
/// `holds` is given, delayed jobs are moved too and keep their remaining delay.
/// Jobs that [wait inside the queue](crate::delayed_in_place) stay, and the report omits them.
///
/// A delay queue stays as it is if the broker [lacks the memory](Move::any_size) to read it, or if it is a level with more
/// than 500,000 jobs. [`MoveReport::refused`] says so.
///
/// When the program is killed nothing is lost, and up to 256 jobs may be on both queues.
///
/// # Errors
///
/// - [`Error::NoQueue`] if either queue is missing.
/// - [`Error::Backend`] if both queues are the same, workers consume a classic source queue, or the
///   management API fails.
/// - [`Error::Backend`] if the source is a delay queue, or a shard unless [`Move::reorder`] allows that.
/// - [`Error::Backend`] for a move with a filter if `queuey queue peek` would refuse the source.
/// - [`Error::InUse`] if another scan reads the queue.
/// - A connection error.
pub async fn relocate(
    backend: &Arc<dyn Operate>,
    holds: Option<&Management>,
    request: &Move,
    progress: &OperationProgress,
) -> Result<MoveReport> {
    if request.from == request.to.name {
        return Err(Error::backend(format!("`{}` can't be moved to itself", request.from)));
    }
    if !request.may_reorder && is_shard(&**backend, &request.from).await {
        let from = &request.from;
        return Err(Error::backend(format!(
            "`{from}` is a shard of an ordered queue, and moving would reorder its jobs"
        )));
    }
    refuse_delay_queue(&**backend, &request.from).await?;
    let mut skip_limit = None;
    if !request.filter.is_empty() {
        if holds.is_some() || request.rate.is_some() {
            return Err(Error::backend("a move with a filter takes neither a rate nor delayed jobs"));
        }
        ensure_selectable(&**backend, request.management.0.as_ref(), &request.from).await?;
        skip_limit = read_limit(&**backend, request.management.0.as_ref(), &request.from).await?;
    }
    let mut to = request.to.clone();
    backend.level(&to.name).await?;
    if holds.is_some() {
        // Only classic queues may use hold queues, so the actual type overrides the caller's config.
        let is_quorum = is_quorum(&**backend, holds, &to.name).await?;
        to = to.kind(if is_quorum { QueueKind::Quorum } else { QueueKind::Classic });
    }
    let ready = backend.level(&request.from).await?.ready.min(MAX_SKIPPED);
    let max_skipped = max_unacknowledged(request.management.0.as_ref(), ready).await.unwrap_or(MAX_SKIPPED);
    let mut delayed = MovedAll::default();
    // Move delayed jobs first. After that, only publishers can add jobs to the source queue.
    if let Some(api) = holds {
        let whole = WholeMove {
            from: &request.from,
            to: &to,
            rate: request.rate,
            limit: request.limit,
            is_excluded: &|letter| request.is_too_new(letter),
            reads_any_size: request.reads_any_size,
        };
        delayed = whole.run(backend, api, progress).await?;
    }
    let mut mover = Mover {
        backend,
        request,
        to,
        progress,
        throttle: Throttle::new(request.rate),
        moved: 0,
        held: delayed.moved,
        selected: 0,
        skipped: 0,
        max_skipped,
        read_limit: skip_limit,
        warning: delayed.warning,
        is_partial: false,
        unconfirmed: delayed.unconfirmed,
        unconfirmed_bodies: HashSet::new(),
        ambiguous: 0,
        ambiguous_in_pass: 0,
        refused: delayed.refused,
    };
    let mut history = History::default();
    loop {
        let before = mover.moved;
        if let Err(error) = mover.move_ready(&mut history).await {
            let is_consumed =
                matches!(error, Error::InUse { .. }) && backend.level(&request.from).await?.consumers > 0;
            return Err(match is_consumed {
                true => Error::backend(format!(
                    "workers consume `{}`: pause it, or the queue that drains it, and try again",
                    request.from
                )),
                false => error,
            });
        }
        let remaining = backend.confirmed_levels().level(&request.from).await?.ready;
        if mover.moved == before || remaining == 0 || request.is_restricted() || progress.is_stopped() {
            let Mover { moved, held, unconfirmed, ambiguous, refused, warning, skipped, is_partial, .. } =
                mover;
            let refused =
                warning.into_iter().chain(refused).reduce(|first, second| format!("{first}; {second}"));
            let unconfirmed = unconfirmed + ambiguous;
            let mut report = MoveReport {
                moved,
                held,
                remaining,
                unconfirmed,
                refused,
                skipped,
                is_partial,
                ..MoveReport::default()
            };
            // Count last, because workers move jobs from the queue to its shards.
            match existing_shards(&**backend, &request.from, request.shards.clone()).await {
                Ok(shards) => report.in_shards = total_ready(&shards),
                Err(error) => {
                    report.refused.get_or_insert(format!("jobs may still wait in shards: {error}"));
                }
            }
            report.remaining += delayed.left + report.in_shards;
            return Ok(report);
        }
    }
}

/// Checks that a move may skip jobs of `queue`. It reads no job.
///
/// # Errors
///
/// [`Error::Backend`] with the alternative, [`Error::NoQueue`], or a connection error.
pub async fn ensure_selectable(
    backend: &dyn Operate,
    management: Option<&Management>,
    queue: &str,
) -> Result<()> {
    let Some(why) = harm_of_reading(backend, management, queue, "filtering").await? else { return Ok(()) };
    Err(Error::backend(format!(
        "{why}. Instead, cancel jobs by their tag, or move all jobs without a filter to a classic queue, and fetch the urgent \
         ones back from there. The runbook has the steps under \"One job type floods a queue\""
    )))
}

/// Processor that republishes ready jobs to the destination queue and counts the results.
struct Mover<'a> {
    backend: &'a Arc<dyn Operate>,
    request: &'a Move,
    to: QueueConfig,
    progress: &'a OperationProgress,
    throttle: Throttle,
    moved: u64,
    /// Number of delayed jobs that were moved.
    held: u64,
    /// Number of jobs that were sent in earlier passes, or selected in this pass.
    selected: u64,
    /// Number of jobs that the filter has skipped in this pass.
    skipped: u64,
    max_skipped: u64,
    /// `None` without a filter, and for a classic queue.
    read_limit: Option<ReadLimit>,
    /// The reason for a stop at a job that nears the `read_limit`.
    warning: Option<String>,
    is_partial: bool,
    unconfirmed: u64,
    /// Bodies of the jobs that were sent and not confirmed. Later passes skip them.
    unconfirmed_bodies: HashSet<Vec<u8>>,
    /// Highest `ambiguous_in_pass` so far.
    ambiguous: u64,
    /// Number of messages that stay, because each may be a restored message or an identical other one.
    ambiguous_in_pass: u64,
    refused: Option<String>,
}

impl Mover<'_> {
    /// Moves the jobs that are ready now.
    async fn move_ready(&mut self, history: &mut History) -> Result<()> {
        let source = SourceQueue::new(self.backend.clone(), self.request.from.clone(), self.progress.clone());
        let unseen = sweep(&source, self, history).await?.unseen;
        if unseen > 0 || self.request.is_restricted() {
            // The count waits for the jobs that the pass has returned. Workers may have taken the unseen jobs.
            let left = source.stable_count().await?;
            self.is_partial |= self.reads_once() && unseen > 0 && left > self.skipped;
        }
        Ok(())
    }

    /// Leaves a job that doesn't match the filter, and decides if the move continues.
    fn skip(&mut self, letter: &Letter) -> Selection {
        self.warning = self.read_limit.and_then(|limit| limit.warning(&self.request.from, letter));
        if self.warning.is_none() && self.skipped < self.max_skipped {
            self.skipped += 1;
            return Selection::Keep;
        }
        self.is_partial = true;
        Selection::Stop
    }
}

impl LetterProcessor for Mover<'_> {
    fn on_pass_start(&mut self) {
        self.ambiguous_in_pass = 0;
        self.skipped = 0;
        self.selected = self.held + self.moved + self.unconfirmed;
    }

    fn is_restored(&mut self, letter: &Letter) -> bool {
        self.ambiguous_in_pass += u64::from(letter.info.id.is_none());
        self.ambiguous = self.ambiguous.max(self.ambiguous_in_pass);
        letter.info.id.is_some()
    }

    fn batch_size(&self) -> usize {
        self.request.rate.map_or(MAX_BATCH_SIZE, |rate| rate.batch(MAX_BATCH_SIZE))
    }

    fn reads_once(&self) -> bool {
        !self.request.filter.is_empty()
    }

    fn select(&mut self, letter: &Letter) -> Selection {
        if self.request.limit.is_some_and(|limit| self.selected >= limit) {
            return Selection::Stop;
        }
        if !self.request.filter.matches_waiting(letter) {
            return self.skip(letter);
        }
        if self.unconfirmed_bodies.contains(&letter.message.body) || self.request.is_too_new(letter) {
            self.is_partial |= self.reads_once();
            return Selection::Keep;
        }
        self.selected += 1;
        Selection::Take
    }

    async fn process(&mut self, letters: &[Letter]) -> Result<Vec<bool>> {
        self.throttle.wait(letters.len()).await;
        let backend = self.backend;
        let to = &self.to;
        let messages: Vec<Message> =
            letters.iter().map(|letter| with_delivery_mode(&letter.message, to)).collect();
        let put = |messages: Vec<Message>| async move { backend.put(&to.name, &messages).await };
        let results = publish_with_retry(self.progress, &messages, put).await;
        let removable: Vec<bool> = results.iter().map(Result::is_ok).collect();
        for (message, result) in messages.into_iter().zip(results) {
            match result {
                Ok(()) => self.moved += 1,
                Err(PublishFailure { may_arrive: true, .. }) => {
                    self.unconfirmed += 1;
                    self.unconfirmed_bodies.insert(message.body);
                }
                Err(PublishFailure { reason, .. }) => {
                    self.refused.get_or_insert(reason);
                }
            }
        }
        Ok(removable)
    }
}
