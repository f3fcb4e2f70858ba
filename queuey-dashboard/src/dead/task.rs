//! Carries out one replay, deletion or export.

use std::{collections::HashMap, time::Duration};

use queuey_core::{Error, Rate, Result, backend::format_error_chain};
use queuey_ops::{DeadLetters, Fingerprint, Replay};
use serde_json::value::RawValue;
use tokio::sync::mpsc;

use super::{readers::Reader, selection::Selection};
use crate::{format::counted, hidden::Hidden};

/// Time limit for a client to accept a line of an export, which locks the queue meanwhile.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// An action, and the dead letters that it may touch.
pub(crate) struct Task {
    pub(crate) action: Action,
    pub(crate) selection: Selection,
    pub(crate) limit: u64,
    /// The confirmed dead letters. `None` for any dead letter that matches the filter.
    pub(crate) only: Option<Vec<Fingerprint>>,
}

pub(crate) enum Action {
    Replay { rate: Option<Rate>, payload: Option<Box<RawValue>>, order_key: Option<String> },
    Delete,
    Export(Lines),
}

/// A channel that receives each line of an export, and then `None` if the export is complete.
type Lines = mpsc::Sender<Option<Vec<u8>>>;

/// The dead letters that a task has left out.
#[derive(Default)]
struct Missed {
    problem: Option<String>,
    gone: u64,
    unseen: u64,
}

impl Task {
    /// Waits for the queue and runs the task. Calls `finish` with the number of the dead letters that were already
    /// gone and the reasons why any were left out, before the next reader starts.
    pub(super) async fn run(mut self, reader: &Reader, finish: impl FnOnce(u64, Vec<String>)) {
        let is_slow = matches!(self.action, Action::Replay { rate: Some(_), .. });
        let _slow = if is_slow { reader.lock_for_slow_replay().await } else { None };
        let Some(guard) = reader.lock().await else {
            return finish(0, vec!["stopped before the start".to_owned()]);
        };
        let mut guard = Some(guard);
        let work = async {
            // A filter must never see hidden values. A slow replay makes way only if it has fingerprints.
            let needs_scan = !reader.hidden.is_empty() || is_slow && self.only.is_none();
            let earlier = if needs_scan { self.bind(reader).await? } else { Missed::default() };
            guard.take_if(|_| is_slow);
            let letters = self
                .only
                .as_ref()
                .map_or_else(|| reader.letters.clone(), |only| reader.letters.only(only.iter().copied()));
            let is_untouched = || letters.progress().seen() == 0 && letters.progress().done() == 0;
            let act = || self.act(&letters, &reader.hidden, earlier.unseen == 0);
            let Missed { problem, gone, unseen } = reader.retry(act, is_untouched).await?;
            Ok(Missed { problem, gone: gone + earlier.gone, unseen: unseen.max(earlier.unseen) })
        };
        let missed: Result<Missed> = work.await;
        match missed {
            Ok(missed) => finish(missed.gone, missed.describe(reader.letters.progress().is_stopped())),
            Err(error) => finish(0, vec![format_error_chain(&error)]),
        }
        reader.settle().await;
    }

    /// Replaces the filter and the fingerprints that a user knows with the true fingerprints of their matches.
    async fn bind(&mut self, reader: &Reader) -> Result<Missed> {
        let filter = std::mem::take(&mut self.selection.filter);
        let (mut wanted, mut found, mut left) = (self.only.take().map(count_each), Vec::new(), self.limit);
        let mut scan = reader.scan_aside().await?;
        let mut is_satisfied = left == 0;
        while !is_satisfied
            && !reader.letters.progress().is_stopped()
            && let Some(letter) = scan.next_letter().await?
        {
            tokio::task::coop::consume_budget().await;
            let (fingerprint, shown) = (Fingerprint::of(&letter), reader.hidden.apply(letter));
            if wanted.as_mut().is_none_or(|wanted| take(wanted, shown.fingerprint))
                && filter.matches(&shown.letter)
            {
                let is_edit = matches!(
                    self.action,
                    Action::Replay { payload: Some(_), .. } | Action::Replay { order_key: Some(_), .. }
                );
                if shown.is_hidden && is_edit {
                    scan.end().await;
                    return Err(Error::backend("the payload has hidden parts, so it can't be edited"));
                }
                found.push(fingerprint);
                // A replay skips messages that aren't jobs, and doesn't count them towards its limit.
                left -= u64::from(
                    shown.letter.envelope.is_some() || !matches!(self.action, Action::Replay { .. }),
                );
            }
            is_satisfied = left == 0 || wanted.as_ref().is_some_and(HashMap::is_empty);
        }
        let unseen = if is_satisfied { 0 } else { scan.unseen() };
        scan.end().await;
        reader.settle().await;
        self.only = Some(found);
        let gone = wanted.filter(|_| !is_satisfied && unseen == 0).map_or(0, |wanted| wanted.values().sum());
        Ok(Missed { problem: None, gone, unseen })
    }

    /// Runs the action. `is_whole` is `false` if `letters` may lack some matches.
    async fn act(&self, letters: &DeadLetters, hidden: &Hidden, is_whole: bool) -> Result<Missed> {
        let filter = self.selection.filter.clone();
        match &self.action {
            Action::Replay { rate, payload, order_key } => {
                let options = rate.iter().copied().fold(Replay::of(filter).limit(self.limit), Replay::rate);
                let options = order_key.iter().fold(options, Replay::order_key);
                replay(letters, payload.iter().cloned().fold(options, Replay::payload)).await
            }
            Action::Delete => {
                let report = letters.remove_at_most(filter, self.limit).await?;
                Ok(Missed { problem: None, gone: report.gone, unseen: report.unseen })
            }
            Action::Export(lines) => {
                let unseen = self.export(letters, hidden, lines).await?;
                if is_whole && unseen == 0 {
                    send(lines, None).await?;
                }
                let listed = self.only.as_ref().filter(|_| unseen == 0).map_or(0, |only| only.len() as u64);
                Ok(Missed {
                    problem: None,
                    gone: listed.min(self.limit).saturating_sub(letters.progress().done()),
                    unseen,
                })
            }
        }
    }

    /// Returns the number of unread dead letters that the export may lack.
    async fn export(&self, letters: &DeadLetters, hidden: &Hidden, lines: &Lines) -> Result<u64> {
        let (mut scan, mut sent) = (letters.scan(self.selection.filter.clone(), self.limit).await?, Ok(()));
        while sent.is_ok()
            && let Some(letter) = scan.next_letter().await?
        {
            sent = send(lines, Some(hidden.export_line(letter))).await;
        }
        let unseen = if letters.progress().done() == self.limit { 0 } else { scan.unseen() };
        scan.end().await;
        sent.map(|()| unseen)
    }
}

async fn send(lines: &Lines, line: Option<Vec<u8>>) -> Result<()> {
    let sent = lines.send_timeout(line, DOWNLOAD_TIMEOUT).await;
    sent.map_err(|_| Error::backend("the download was interrupted"))
}

impl Missed {
    fn describe(self, is_stopped: bool) -> Vec<String> {
        let Missed { problem, gone, unseen } = self;
        let verb = if gone == 1 { "was" } else { "were" };
        let gone = (gone > 0).then(|| format!("{} {verb} already gone", counted(gone, "dead letter")));
        let why = if is_stopped { "stopped" } else { "reached the scan limit" };
        let unseen = (unseen > 0).then(|| format!("{why} with {} unread", counted(unseen, "dead letter")));
        [problem, gone, unseen].into_iter().flatten().collect()
    }
}

fn count_each(fingerprints: Vec<Fingerprint>) -> HashMap<Fingerprint, u64> {
    let mut counts = HashMap::new();
    fingerprints.into_iter().for_each(|fingerprint| *counts.entry(fingerprint).or_default() += 1);
    counts
}

/// Removes one occurrence of a fingerprint. Returns `false` if there is none.
fn take(counts: &mut HashMap<Fingerprint, u64>, fingerprint: Fingerprint) -> bool {
    let Some(count) = counts.remove(&fingerprint) else { return false };
    counts.extend((count > 1).then_some((fingerprint, count - 1)));
    true
}

async fn replay(letters: &DeadLetters, options: Replay) -> Result<Missed> {
    let report = letters.replay(options).await?;
    let mut reasons: Vec<_> = report.stayed.iter().map(|(_, reason)| &**reason).collect();
    reasons.sort_unstable();
    reasons.dedup();
    let kept = report.skipped + report.failed + report.unconfirmed;
    let problem =
        (kept > 0).then(|| format!("kept {}: {}", counted(kept, "dead letter"), reasons.join("; ")));
    Ok(Missed { problem, gone: report.gone, unseen: report.unseen })
}
