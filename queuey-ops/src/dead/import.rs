//! Publishes the lines of an export as jobs or dead letters.

use std::{
    collections::{BTreeSet, HashSet},
    io::{self, BufRead, BufReader, ErrorKind},
    time::SystemTime,
};

use queuey_core::{
    __private::mark_imported,
    Error, Rate, Result,
    operate::{Message, Operate, Replayed},
};
use uuid::Uuid;

use super::{PublishFailure, publish_with_retry, sweep::MAX_BATCH_SIZE};
use crate::{
    Letter, OperationProgress,
    dead::{encoding, export_record, rate::Throttle},
};

/// Header with the name of the queue that a dead letter was consumed from.
const ORIGINAL_QUEUE_HEADER: &str = "x-original-queue";

/// The header in which the broker lists the queues that it dropped a message from, the latest first.
const DEATH_HEADER: &str = "x-death";

const DEFAULT_MAX_MESSAGE_BYTES: usize = 16 << 20;

/// Maximum size of a line. No broker accepts a larger message.
const MAX_LINE_BYTES: u64 = 512 << 20;

/// Options for [`import()`].
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct Import {
    to_dead: bool,
    rate: Option<Rate>,
    from_line: u64,
    to: Option<String>,
    is_edited: bool,
    is_dry_run: bool,
    progress: OperationProgress,
}

impl Import {
    /// Imports the lines as jobs, with their attempts reset as in a replay. This is the default.
    pub fn as_jobs() -> Self {
        Self::default()
    }

    /// Imports the lines into their dead-letter queues.
    pub fn to_dead() -> Self {
        Import { to_dead: true, ..Self::default() }
    }

    /// Limits the publish rate. Default: unlimited.
    pub fn rate(self, rate: Rate) -> Self {
        Import { rate: Some(rate), ..self }
    }

    /// Starts at this line. The first line is 1. Jobs of earlier lines count as imported.
    pub fn from_line(self, line: u64) -> Self {
        Import { from_line: line, ..self }
    }

    /// Imports everything to this queue instead of the original queues, as after a queue was renamed.
    pub fn to(self, queue: impl Into<String>) -> Self {
        Import { to: Some(queue.into()), ..self }
    }

    /// Accepts edited lines that contain large numbers.
    ///
    /// By default the import refuses such a line, because the editing program may have rounded the numbers.
    /// If rounding is the only change, the import always accepts the line and restores its numbers.
    pub fn edited(self) -> Self {
        Import { is_edited: true, ..self }
    }

    /// Reads and checks all lines without publishing anything.
    pub fn dry_run(self) -> Self {
        Import { is_dry_run: true, ..self }
    }

    /// Reports progress to `progress`, and lets [`OperationProgress::stop`] end the import early.
    pub fn progress(self, progress: &OperationProgress) -> Self {
        Import { progress: progress.clone(), ..self }
    }

    /// Assigns the dead letter to the queue `self.to`, if set. Also updates the headers, because a later
    /// replay takes the queue name from the headers.
    fn redirect(&self, letter: &mut Letter) {
        let Some(to) = &self.to else { return };
        letter.info.queue.clone_from(to);
        if let Some(death) = &mut letter.message.death {
            death.queue.clone_from(to);
        }
        if let Some(header) = letter.message.headers.get_mut(ORIGINAL_QUEUE_HEADER) {
            *header = to.as_str().into();
        } else if let Some(queue) = letter
            .message
            .headers
            .get_mut(DEATH_HEADER)
            .and_then(|deaths| deaths.get_mut(0)?.get_mut("queue"))
        {
            // The broker dead-lettered this message, so only `x-death` names its queue.
            *queue = to.as_str().into();
        }
    }
}

/// Key for detecting duplicate lines: queue, job id and time of dead-lettering. The time is set only when
/// importing into dead-letter queues, because one job may have been dead-lettered several times.
type DedupKey = (String, Uuid, Option<SystemTime>);

/// Checks the lines of an import and finds repeated ones.
struct LineValidator<'a, B: ?Sized> {
    backend: &'a B,
    options: &'a Import,
    /// Queues that are known to exist.
    existing_queues: BTreeSet<String>,
    seen: HashSet<DedupKey>,
}

impl<B: Operate + ?Sized> LineValidator<'_, B> {
    /// Returns the dead letter of a line, or `None` if an earlier line has the same dead letter.
    ///
    /// # Errors
    ///
    /// The reason why the line can't be imported. The import then stops before it publishes later lines.
    async fn read(&mut self, text: &str) -> Result<Option<Letter>, String> {
        let mut letter = export_record::read(text, self.options.is_edited)?;
        self.options.redirect(&mut letter);
        let queue = if self.options.to_dead {
            self.backend.dead_letter_queue(&letter.info.queue)
        } else {
            let job = build_job(self.backend, &letter).map_err(|error| error.to_string())?;
            job.envelope.check().map_err(|error| error.to_string())?;
            job.envelope.queue
        };
        if !self.existing_queues.contains(&queue) {
            if let Err(error @ Error::NoQueue(_)) = self.backend.level(&queue).await {
                return Err(error.to_string());
            }
            self.existing_queues.insert(queue);
        }
        Ok(self.insert_if_new(&letter).then_some(letter))
    }

    /// Records a line before `from_line` as already imported, so that later duplicates are skipped too.
    fn skip(&mut self, text: &str) {
        if let Ok(mut letter) = export_record::read(text, true) {
            self.options.redirect(&mut letter);
            self.insert_if_new(&letter);
        }
    }

    /// Returns `true` if no earlier line has the same dead letter. A message without an id is always new.
    fn insert_if_new(&mut self, letter: &Letter) -> bool {
        let died = letter.info.dead_at.filter(|_| self.options.to_dead);
        letter.info.id.is_none_or(|id| self.seen.insert((letter.info.queue.clone(), id, died)))
    }
}

/// Result of [`import()`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ImportReport {
    /// Number of dead letters that were imported, or would be in a dry run.
    pub imported: u64,
    /// Number of lines that were skipped because an earlier line has the same dead letter.
    pub repeated: u64,
    /// Line number up to which the import is complete. Resume at the next line.
    pub last_line: u64,
    /// Number of lines after `last_line` that were imported and would be duplicated by resuming. Nonzero only
    /// if publishing failed for part of a batch.
    pub behind: u64,
    /// Number of dead letters that were sent but not confirmed when the import was stopped. They may have
    /// arrived, and are then imported twice if the import continues after `last_line`.
    pub unconfirmed: u64,
    /// Number of the first line that failed, and the reason. `None` if no line failed.
    pub stopped: Option<(u64, String)>,
    /// `true` if the failed line is truncated and a complete line follows, as after an export that was killed
    /// and rerun. The line can be skipped, because the second export wrote that dead letter again or left it
    /// on the broker.
    pub is_cut_off: bool,
    /// Number of the first line whose message exceeds 16 MiB, the default limit of RabbitMQ 4. Only a publish shows the
    /// broker's own limit.
    pub large_line: Option<u64>,
}

/// Publishes each line of an export to its queue, and stops at the first line that fails.
///
/// The export may be UTF-8, or UTF-16 with a byte-order mark.
///
/// The report contains that failure and always counts the messages that the broker confirmed.
///
/// The calling task reads, because `reader` may be borrowed. To import a file beside other tasks, run this future with
/// `Handle::block_on` in `spawn_blocking`.
pub async fn import(
    backend: &(impl Operate + ?Sized),
    reader: impl BufRead + Send,
    options: Import,
) -> ImportReport {
    let batch_size = options.rate.map_or(MAX_BATCH_SIZE, |rate| rate.batch(MAX_BATCH_SIZE));
    let (mut throttle, mut batch) = (Throttle::new(options.rate.filter(|_| !options.is_dry_run)), Vec::new());
    let mut lines =
        LineValidator { backend, options: &options, existing_queues: BTreeSet::new(), seen: HashSet::new() };
    let mut report =
        ImportReport { last_line: options.from_line.saturating_sub(1), ..ImportReport::default() };
    let (mut failure, mut last, mut is_cut_off) = (None, report.last_line, false);
    let mut texts = (1..).zip(lines_of(reader));
    while let Some((number, text)) = texts.next() {
        let text = match text {
            Ok(text) => text,
            // Invalid UTF-8 is harmless in a skipped line.
            Err(error) if error.kind() == ErrorKind::InvalidData && number < options.from_line => continue,
            Err(error) => {
                failure = Some((number, format!("it can't be read: {error}")));
                break;
            }
        };
        if number < options.from_line {
            lines.skip(&text);
            continue;
        }
        if !text.trim().is_empty() {
            match lines.read(&text).await {
                Ok(Some(letter)) => {
                    if letter.info.size > DEFAULT_MAX_MESSAGE_BYTES {
                        report.large_line.get_or_insert(number);
                    }
                    batch.push((number, letter));
                }
                Ok(None) => report.repeated += 1,
                Err(reason) => {
                    let (reason, is_skippable) =
                        diagnose_truncation(reason, &mut texts.by_ref().map(|(_, text)| text));
                    (failure, is_cut_off) = (Some((number, reason)), is_skippable);
                    break;
                }
            }
        }
        last = number;
        if batch.len() == batch_size {
            tokio::select! {
                () = throttle.wait(batch.len()) => {}
                () = options.progress.stopped() => return report,
            }
            publish_batch(backend, &options, &mut batch, &mut report).await;
            if report.stopped.is_some() || options.progress.is_stopped() {
                return report;
            }
        }
    }
    if !batch.is_empty() {
        tokio::select! {
            () = throttle.wait(batch.len()) => {}
            () = options.progress.stopped() => return report,
        }
    }
    publish_batch(backend, &options, &mut batch, &mut report).await;
    if report.stopped.is_none() {
        report.is_cut_off = is_cut_off;
        (report.last_line, report.stopped) = (last, failure);
    }
    report
}

fn lines_of(export: impl BufRead) -> impl Iterator<Item = io::Result<String>> {
    let lines = encoding::lines(BufReader::new(encoding::as_utf8(export)), MAX_LINE_BYTES);
    // Joined files have a byte-order mark in the middle.
    lines.map(|line| Ok(line?.trim_start_matches('\u{feff}').to_owned()))
}

/// Adds advice to `reason` if the line is truncated. Also returns `true` if the line can be skipped, which
/// requires a truncated line followed by a complete one.
fn diagnose_truncation(
    reason: String,
    later_lines: &mut dyn Iterator<Item = io::Result<String>>,
) -> (String, bool) {
    if reason != export_record::TRUNCATED_REASON {
        return (reason, false);
    }
    let next = later_lines.map_while(Result::ok).find(|text| !text.trim().is_empty());
    match next.is_some_and(|text| export_record::read(&text, true).is_ok()) {
        true => (format!("{reason}, probably because an export was killed"), true),
        false => (
            format!(
                "{reason}, and no complete line follows: the file is incomplete, so compare it with the original"
            ),
            false,
        ),
    }
}

/// Empties `batch`, publishes it unless this is a dry run, and records the results in `report`.
async fn publish_batch(
    backend: &(impl Operate + ?Sized),
    options: &Import,
    batch: &mut Vec<(u64, Letter)>,
    report: &mut ImportReport,
) {
    let batch = std::mem::take(batch);
    let results = match options.to_dead {
        _ if options.is_dry_run => batch.iter().map(|_| Ok(())).collect(),
        true => publish_dead_letters(backend, &options.progress, &batch).await,
        false => publish_jobs(backend, &options.progress, &batch).await,
    };
    for ((number, _), result) in batch.iter().zip(results) {
        match result {
            Ok(()) => {
                report.imported += 1;
                report.behind += u64::from(report.stopped.is_some());
                options.progress.record_seen();
                options.progress.record_done(1);
            }
            Err(PublishFailure { reason, may_arrive }) => {
                report.unconfirmed += u64::from(may_arrive);
                report.stopped.get_or_insert((*number, reason));
            }
        }
        if report.stopped.is_none() {
            report.last_line = *number;
        }
    }
}

/// Publishes dead letters in order, batching consecutive lines of the same queue. Returns one result per
/// line.
async fn publish_dead_letters(
    backend: &(impl Operate + ?Sized),
    progress: &OperationProgress,
    batch: &[(u64, Letter)],
) -> Vec<Result<(), PublishFailure>> {
    let mut results = Vec::with_capacity(batch.len());
    for chunk in batch.chunk_by(|(_, one), (_, other)| one.info.queue == other.info.queue) {
        let queue = &backend.dead_letter_queue(&chunk[0].1.info.queue);
        let messages: Vec<_> = chunk.iter().map(|(_, letter)| letter.message.clone()).collect();
        let put = |messages: Vec<Message>| async move { backend.put(queue, &messages).await };
        results.extend(publish_with_retry(progress, &messages, put).await);
    }
    results
}

async fn publish_jobs(
    backend: &(impl Operate + ?Sized),
    progress: &OperationProgress,
    batch: &[(u64, Letter)],
) -> Vec<Result<(), PublishFailure>> {
    let publish = |jobs: Vec<Replayed>| async move { backend.replay(&jobs).await };
    let jobs: Result<Vec<_>> = batch.iter().map(|(_, letter)| build_job(backend, letter)).collect();
    match jobs {
        Ok(jobs) => publish_with_retry(progress, &jobs, publish).await,
        Err(error) => vec![Err(error.into()); batch.len()],
    }
}

/// Builds the job for a dead letter, with its attempts reset. Fails if the message is not a job.
fn build_job(backend: &(impl Operate + ?Sized), letter: &Letter) -> Result<Replayed> {
    let not_a_job = || Error::backend("it is not a job, so it can only be imported as a dead letter");
    let dead = letter.envelope.as_ref().ok_or_else(not_a_job)?;
    let mut job = dead.replayed();
    mark_imported(&mut job);
    job.queue.clone_from(&letter.info.queue);
    Ok(Replayed::new(job, backend.dead_letter_queue(&letter.info.queue)))
}

#[cfg(test)]
mod tests {
    use queuey_core::{Backend, Envelope, MemoryBackend, QueueConfig, operate::Death};

    use super::*;

    /// Returns an export of jobs with these payloads, one job a line.
    fn exported(payloads: &[&str]) -> Vec<String> {
        let line = |payload: &&str| {
            let payload = serde_json::value::RawValue::from_string((*payload).to_owned()).unwrap();
            let dead = Envelope::raw("mails.send", "mails", payload);
            let letter = Letter::from_message(
                Message::new(dead.to_bytes()).with_death(Death::new("mails", "fatal", "why")),
            );
            String::from_utf8(export_record::write(&letter)).unwrap()
        };
        payloads.iter().map(line).collect()
    }

    async fn backend() -> MemoryBackend {
        let backend = MemoryBackend::new();
        backend.declare(&[QueueConfig::new("mails")]).await.unwrap();
        backend
    }

    #[tokio::test]
    async fn a_job_that_is_in_an_import_twice_is_imported_once() {
        let lines = exported(&["1", "2", "3"]);
        let file = [&lines[..], &lines[1..]].concat().concat();
        for (options, imported, repeated) in [
            (Import::as_jobs().dry_run(), 3, 2),
            (Import::as_jobs(), 3, 2),
            (Import::to_dead(), 3, 2),
            (Import::as_jobs().from_line(3), 1, 2),
            (Import::as_jobs().from_line(4), 0, 2),
        ] {
            let (backend, is_dry_run) = (backend().await, options.is_dry_run);
            let before = options.to_dead;
            let report = import(&backend, file.as_bytes(), options).await;
            assert_eq!((report.imported, report.repeated), (imported, repeated), "{report:?}");
            assert_eq!((report.last_line, &report.stopped), (5, &None), "{report:?}");
            let queue = if before { "mails.dead" } else { "mails" };
            let there = backend.level(queue).await.unwrap().ready;
            assert_eq!(there, if is_dry_run { 0 } else { imported });
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_partial_batch_waits_for_the_rate_limit() {
        // At this rate, a batch has two jobs.
        for (payloads, waits) in [(&["1", "2"][..], false), (&["1", "2", "3"], true)] {
            let (file, start) = (exported(payloads).concat(), tokio::time::Instant::now());
            let options = Import::as_jobs().rate("20/s".parse().unwrap());
            let report = import(&backend().await, file.as_bytes(), options).await;
            assert_eq!((report.imported, start.elapsed().as_millis() >= 100), (payloads.len() as u64, waits));
        }
    }

    #[tokio::test]
    async fn dead_letters_of_a_queue_that_was_renamed_go_to_another_one() {
        let backend = backend().await;
        backend.declare(&[QueueConfig::new("post")]).await.unwrap();
        let file = exported(&["1"]).concat();
        for (options, queue) in [(Import::as_jobs(), "post"), (Import::to_dead(), "post.dead")] {
            let report = import(&backend, file.as_bytes(), options.to("post")).await;
            assert_eq!((report.imported, backend.level(queue).await.unwrap().ready), (1, 1), "{report:?}");
        }
    }

    #[test]
    fn a_dead_letter_that_the_broker_dropped_goes_to_another_queue_as_well() {
        let death = |queue: &str| serde_json::json!({ "queue": queue, "reason": "expired" });
        let mut message = Message::new("x").with_death(Death::new("mails", "expired", "why"));
        message
            .headers
            .insert(DEATH_HEADER.to_owned(), serde_json::json!([death("mails"), death("mails.deferred.5")]));
        let mut letter = Letter::from_message(message);
        Import::to_dead().to("post").redirect(&mut letter);
        let deaths = serde_json::json!([death("post"), death("mails.deferred.5")]);
        assert_eq!((&*letter.info.queue, &letter.message.headers[DEATH_HEADER]), ("post", &deaths));
    }

    #[tokio::test]
    async fn a_truncated_line_is_skippable_only_if_a_complete_line_follows() {
        let lines = exported(&["1", "2", "3"]);
        let cut = &lines[1][..lines[1].len() / 2];
        for (behind, can_be_left_out) in [
            (format!("\n{}", lines[2]), true),
            (format!("\n\n{}", lines[2]), true),
            (String::new(), false),
            ("\n}\n".to_owned(), false),
        ] {
            let file = format!("{}{cut}{behind}", lines[0]);
            let report = import(&backend().await, file.as_bytes(), Import::as_jobs()).await;
            let (line, reason) = report.stopped.unwrap();
            assert_eq!((report.imported, line, report.is_cut_off), (1, 2, can_be_left_out), "{behind}");
            assert_eq!(reason.contains("compare it with the original"), !can_be_left_out, "{reason}");
        }
    }

    #[tokio::test]
    async fn import_accepts_bom_crlf_and_utf_16_and_names_unsupported_formats() {
        let text = exported(&["1", "2"]).concat();
        let marked = format!("\u{feff}{text}");
        for same in [marked.clone(), text.replace('\n', "\r\n"), text.trim_end().to_owned()] {
            let report = import(&backend().await, same.as_bytes(), Import::as_jobs()).await;
            assert_eq!((report.imported, &report.stopped), (2, &None), "{same}");
        }
        // Two files that were joined.
        let other = format!("{marked}\u{feff}{}", exported(&["3"])[0]);
        assert_eq!(import(&backend().await, other.as_bytes(), Import::as_jobs()).await.imported, 3);
        // `>` of Windows PowerShell writes this.
        let utf_16 = Vec::from_iter(marked.replace('\n', "\r\n").encode_utf16().flat_map(u16::to_le_bytes));
        let report = import(&backend().await, &utf_16[..], Import::as_jobs()).await;
        assert_eq!((report.imported, report.stopped), (2, None));
        let array = format!("[{}]", text.trim_end().replace('\n', ","));
        let pretty = text.replacen('{', "{\n", 1);
        for (bytes, name) in [
            (&b"\x1f\x8b\x08\0"[..], "UTF-8"),
            (array.as_bytes(), "jq -c '.[]'"),
            (pretty.as_bytes(), "jq -c"),
        ] {
            for options in [Import::as_jobs(), Import::as_jobs().dry_run(), Import::to_dead()] {
                let report = import(&backend().await, bytes, options).await;
                let (line, reason) = report.stopped.unwrap();
                assert!(report.imported == 0 && line == 1 && reason.contains(name), "{reason}");
            }
        }
    }
}
