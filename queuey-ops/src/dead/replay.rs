//! Enqueues dead letters as jobs again.

use std::collections::HashSet;

use queuey_core::{Envelope, Error, Rate, Result, operate::Replayed};
use serde_json::value::RawValue;
use uuid::Uuid;

use super::{
    publish::{PublishFailure, UNCONFIRMED_REASON, publish_with_retry},
    source::SourceQueue,
    sweep::{History, LetterProcessor, MAX_BATCH_SIZE, Missed, Selection, sweep},
};
use crate::{
    Filter, Letter,
    dead::{edit, rate::Throttle},
};

/// Maximum length of [`ReplayReport::stayed`].
const MAX_REPORTED_REASONS: usize = 100;

/// Options for [`DeadLetters::replay`](crate::DeadLetters::replay).
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct Replay {
    filter: Filter,
    limit: Option<u64>,
    rate: Option<Rate>,
    to: Option<String>,
    payload: Option<Box<RawValue>>,
    order_key: Option<String>,
    keep_attempts: bool,
    new_id: bool,
    dry_run: bool,
}

impl Replay {
    /// Replays the dead letters that match `filter`, each to its original queue.
    pub fn of(filter: Filter) -> Self {
        Replay { filter, ..Self::default() }
    }

    /// Replays at most `limit` dead letters, in queue order. Default: unlimited.
    pub fn limit(self, limit: u64) -> Self {
        Replay { limit: Some(limit), ..self }
    }

    /// Limits the publish rate. Default: unlimited. After [`only`](crate::DeadLetters::only), such a replay
    /// releases the queue between its batches for each reader that waits.
    pub fn rate(self, rate: Rate) -> Self {
        Replay { rate: Some(rate), ..self }
    }

    /// Replays to this queue instead of the original queues.
    pub fn to(self, queue: impl Into<String>) -> Self {
        Replay { to: Some(queue.into()), ..self }
    }

    /// Replaces the payload of each job, which then carries its former state as an [`Edit`](crate::Edit).
    /// [`check_edit`](crate::check_edit) finds common mistakes. Default: jobs keep their payloads.
    pub fn payload(self, payload: Box<RawValue>) -> Self {
        Replay { payload: Some(payload), ..self }
    }

    /// Replaces the order key of each job, which also selects its shard. Skips dead letters without a key.
    /// Default: jobs keep their keys, even with a new [`payload`](Self::payload).
    pub fn order_key(self, key: impl Into<String>) -> Self {
        Replay { order_key: Some(key.into()), ..self }
    }

    /// Keeps the attempt and deferral counts, which are reset by default. Skips dead letters with the cause
    /// `exhausted`, because they have no attempts left.
    pub fn keep_attempts(self) -> Self {
        Replay { keep_attempts: true, ..self }
    }

    /// Gives each job a new id, for handlers that deduplicate by id. Default: jobs keep their ids.
    pub fn new_id(self) -> Self {
        Replay { new_id: true, ..self }
    }

    /// Reports what would be replayed without changing anything.
    pub fn dry_run(self) -> Self {
        Replay { dry_run: true, ..self }
    }

    /// Builds the job to publish for a dead letter.
    ///
    /// # Errors
    ///
    /// The reason why the dead letter must be skipped.
    fn build_job(&self, letter: &Letter) -> Result<Envelope, String> {
        let Some(dead) = &letter.envelope else { return Err("it is not a job".to_owned()) };
        if self.keep_attempts && letter.info.cause == "exhausted" {
            return Err("it has no attempts left: replay it without keeping its attempts".to_owned());
        }
        let mut job = if self.keep_attempts { dead.replayed_as_it_is() } else { dead.replayed() };
        job.queue = self.to.clone().unwrap_or_else(|| letter.info.queue.clone());
        job = edit::apply(letter, job, self.payload.as_deref(), self.order_key.as_deref())?;
        if self.new_id {
            job.job_id = Uuid::now_v7();
        }
        job.check().map_err(|error| error.to_string())?;
        Ok(job)
    }
}

/// Result of [`DeadLetters::replay`](crate::DeadLetters::replay).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplayReport {
    /// Number of jobs that were enqueued, or would be in a dry run.
    pub replayed: u64,
    /// Number of matching dead letters that can't be replayed. They stay on the queue.
    pub skipped: u64,
    /// Number of jobs that could not be published. Their dead letters stay on the queue.
    pub failed: u64,
    /// Number of jobs that were sent but not confirmed, because the connection broke or the replay was
    /// stopped. They may run, and their dead letters stay.
    pub unconfirmed: u64,
    /// Number of dead letters left on the queue.
    pub remaining: u64,
    /// Number of dead letters left unread because the replay was stopped or reached the scan limit.
    pub unseen: u64,
    /// Number of dead letters that were passed to [`only`](crate::DeadLetters::only) and have left the queue.
    /// It is 0 if the replay ended early, and in a dry run.
    pub gone: u64,
    /// First hundred dead letters that were skipped, failed or not confirmed, with their reasons.
    pub stayed: Vec<(Option<Uuid>, String)>,
}

impl ReplayReport {
    /// Records why a dead letter stays on the queue, up to [`MAX_REPORTED_REASONS`] entries.
    fn record_kept(&mut self, letter: &Letter, reason: String) {
        if self.stayed.len() < MAX_REPORTED_REASONS {
            self.stayed.push((letter.info.id, reason));
        }
    }
}

struct Replayer<'a> {
    source: &'a SourceQueue,
    replay: Replay,
    throttle: Throttle,
    /// Number of dead letters that this pass may still select.
    remaining_limit: u64,
    /// Bodies of the dead letters whose jobs were sent and not confirmed. Later passes skip them.
    unconfirmed: HashSet<Vec<u8>>,
    report: ReplayReport,
}

impl LetterProcessor for Replayer<'_> {
    /// Resets the report for the next pass, which counts the remaining dead letters again. Unconfirmed jobs
    /// stay counted.
    fn on_pass_start(&mut self) {
        let sent = self.report.replayed + self.report.unconfirmed;
        self.remaining_limit = self.replay.limit.unwrap_or(u64::MAX).saturating_sub(sent);
        (self.report.skipped, self.report.failed) = (0, 0);
        self.report.stayed.retain(|(_, reason)| reason == UNCONFIRMED_REASON);
    }

    fn batch_size(&self) -> usize {
        self.replay.rate.map_or(MAX_BATCH_SIZE, |rate| rate.batch(MAX_BATCH_SIZE))
    }

    fn next_batch_at(&self) -> Option<tokio::time::Instant> {
        self.throttle.next_allowed()
    }

    fn select(&mut self, letter: &Letter) -> Selection {
        if self.remaining_limit == 0 {
            return Selection::Stop;
        }
        if !self.replay.filter.matches(letter) || self.unconfirmed.contains(&letter.message.body) {
            return Selection::Keep;
        }
        if let Err(reason) = self.replay.build_job(letter) {
            self.report.skipped += 1;
            self.report.record_kept(letter, reason);
            return Selection::Keep;
        }
        self.remaining_limit -= 1;
        Selection::Take
    }

    async fn process(&mut self, letters: &[Letter]) -> Result<Vec<bool>> {
        self.throttle.wait(letters.len()).await;
        let job = |letter| Ok(Replayed::new(self.replay.build_job(letter)?, &self.source.name));
        let jobs: Result<Vec<Replayed>, String> = letters.iter().map(job).collect();
        let jobs = jobs.map_err(Error::backend)?;
        let backend = &self.source.backend;
        let publish = |jobs: Vec<Replayed>| async move { backend.replay(&jobs).await };
        let results = publish_with_retry(&self.source.progress, &jobs, publish).await;
        let mut removable = Vec::with_capacity(letters.len());
        for (letter, result) in letters.iter().zip(results) {
            removable.push(result.is_ok());
            match result {
                Ok(()) => self.report.replayed += 1,
                Err(PublishFailure { reason, may_arrive }) => {
                    self.report.failed += u64::from(!may_arrive);
                    self.report.unconfirmed += u64::from(may_arrive);
                    if may_arrive {
                        self.unconfirmed.insert(letter.message.body.clone());
                    }
                    self.report.record_kept(letter, reason);
                }
            }
        }
        Ok(removable)
    }
}

pub(super) async fn replay(source: &SourceQueue, replay: Replay) -> Result<ReplayReport> {
    let suffix = source.backend.dead_letter_queue("");
    if let Some(to) = replay.to.as_ref().filter(|to| to.ends_with(&suffix) || **to == source.name) {
        return Err(Error::backend(format!(
            "`{to}` is a dead-letter queue, so jobs on it never run: replay to a work queue"
        )));
    }
    if replay.dry_run {
        return dry_run(source, replay).await;
    }
    let throttle = Throttle::new(replay.rate);
    let (unconfirmed, report) = (HashSet::new(), ReplayReport::default());
    let mut replayer = Replayer { source, replay, throttle, remaining_limit: 0, unconfirmed, report };
    let Missed { unseen, gone } = sweep(source, &mut replayer, &mut History::default()).await?;
    let remaining = source.stable_count().await?;
    Ok(ReplayReport { unseen, gone, remaining, ..replayer.report })
}

/// Counts the dead letters that a replay would enqueue or skip.
async fn dry_run(source: &SourceQueue, replay: Replay) -> Result<ReplayReport> {
    let mut report = ReplayReport::default();
    let mut scan = source.scan(replay.filter.clone(), u64::MAX).await?;
    while report.replayed < replay.limit.unwrap_or(u64::MAX)
        && let Some(letter) = scan.next_letter().await?
    {
        match replay.build_job(&letter) {
            Ok(_) => report.replayed += 1,
            Err(reason) => {
                report.skipped += 1;
                report.record_kept(&letter, reason);
            }
        }
    }
    if report.replayed < replay.limit.unwrap_or(u64::MAX) {
        report.unseen = scan.unseen();
    }
    scan.end().await;
    report.remaining = source.stable_count().await?;
    Ok(report)
}

#[cfg(test)]
mod tests {
    use queuey_core::{
        Backend, MemoryBackend, QueueConfig,
        operate::{Death, Message},
    };

    use super::*;
    use crate::DeadLetters;

    fn letter(cause: &str) -> Letter {
        let mut dead = Envelope::raw("mails.send", "old", Default::default());
        (dead.attempt, dead.deferrals, dead.redeliveries, dead.replays) = (5, 2, 1, 1);
        Letter::from_message(Message::new(dead.to_bytes()).with_death(Death::new("mails", cause, "why")))
    }

    #[test]
    fn a_replay_resets_the_counters_of_a_job() {
        let dead = letter("exhausted");
        let job = Replay::default().build_job(&dead).unwrap();
        assert_eq!((job.attempt, job.deferrals, job.redeliveries, job.replays), (1, 0, 0, 2));
        assert_eq!(
            (Some(job.job_id), &*job.queue),
            (dead.info.id, "mails"),
            "the queue it was consumed from"
        );
        let elsewhere = Replay::default().to("other").new_id().build_job(&dead).unwrap();
        assert!(Some(elsewhere.job_id) != dead.info.id && elsewhere.queue == "other");
    }

    #[tokio::test]
    async fn only_sent_jobs_count_towards_the_limit_of_the_next_pass() {
        let backend = std::sync::Arc::new(MemoryBackend::new());
        backend.declare(&[QueueConfig::new("mails")]).await.unwrap();
        let source = &DeadLetters::open(&backend, "mails").await.unwrap().source;
        let replay = Replay::default().limit(2);
        let (throttle, report) = (Throttle::new(None), ReplayReport::default());
        let mut replayer =
            Replayer { source, replay, throttle, remaining_limit: 0, unconfirmed: HashSet::new(), report };
        let dead = letter("fatal");
        for _ in 0..2 {
            replayer.on_pass_start();
            let judged = [(); 3].map(|()| replayer.select(&dead));
            assert_eq!(judged, [Selection::Take, Selection::Take, Selection::Stop]);
        }
        replayer.report.replayed = 1;
        replayer.on_pass_start();
        assert_eq!([(); 2].map(|()| replayer.select(&dead)), [Selection::Take, Selection::Stop]);
        // A connection broke, and the next pass begins with this letter again.
        let in_doubt = letter("fatal");
        replayer.unconfirmed.insert(in_doubt.message.body.clone());
        replayer.report = ReplayReport { unconfirmed: 1, ..ReplayReport::default() };
        replayer.on_pass_start();
        let judged = [&in_doubt, &dead, &dead].map(|letter| replayer.select(letter));
        assert_eq!(judged, [Selection::Keep, Selection::Take, Selection::Stop]);
        assert_eq!(replayer.report.unconfirmed, 1);
    }

    #[test]
    fn attempts_are_kept_unless_they_are_all_used_up() {
        let job = Replay::default().keep_attempts().build_job(&letter("fatal")).unwrap();
        assert_eq!((job.attempt, job.deferrals, job.replays), (5, 2, 2));
        assert!(
            Replay::default()
                .keep_attempts()
                .build_job(&letter("exhausted"))
                .unwrap_err()
                .contains("no attempts left")
        );
        let foreign = Letter::from_message(Message::new("no job"));
        assert_eq!(Replay::default().build_job(&foreign).unwrap_err(), "it is not a job");
    }
}
