//! Replays, deletes and exports dead letters in background tasks, which outlive their requests.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use queuey_core::{
    Error,
    backend::{format_error_chain, now_ms},
};
use queuey_ops::{DeadLetters, Filter, Fingerprint, Progress, Replay};
use serde::Serialize;
use tokio::sync::{mpsc, watch};

use super::{readers::Readers, scans::Scans};
use crate::{
    broker::Broker,
    failure::{Failure, Result},
    format::counted,
};

/// Maximum number of operations, running or finished.
const MAX_OPERATIONS: usize = 32;

/// Time limit for a client to accept a line of an export, which locks the queue meanwhile.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// The readers, scans and operations of all dead-letter queues.
#[derive(Default)]
pub(crate) struct Operations {
    pub(crate) readers: Readers,
    pub(crate) scans: Scans,
    /// Oldest first.
    recent: Mutex<Vec<(Progress, watch::Receiver<Operation>)>>,
}

pub(crate) enum Task {
    Replay(Replay),
    Delete(Filter),
    /// The channel receives each line, and then `None` if the export is complete.
    Export(Filter, mpsc::Sender<Option<Vec<u8>>>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Kind {
    Replay,
    Delete,
    Export,
}

/// The view of an operation.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Operation {
    pub(crate) id: u64,
    pub(crate) kind: Kind,
    pub(crate) queue: String,
    /// Maximum number of dead letters to process: the number that the user confirmed.
    pub(crate) limit: u64,
    pub(crate) done: u64,
    /// `None` while the operation runs.
    pub(crate) finished_ms: Option<u64>,
    pub(crate) problems: Vec<String>,
}

/// The dead letters that a task may touch.
pub(crate) struct Bounds {
    pub(crate) limit: u64,
    /// `None` for any dead letter that matches the task's filter.
    pub(crate) only: Option<Vec<Fingerprint>>,
}

impl Operations {
    /// Starts a task on dead letters of `queue`.
    pub(crate) async fn start(
        self: &Arc<Self>,
        broker: &Broker,
        queue: &str,
        task: Task,
        Bounds { limit, only }: Bounds,
    ) -> Result<Operation> {
        let reader = self.readers.open(broker, queue).await?;
        let (kind, operations) = (task.kind(), self.clone());
        let view = self.register(&reader.letters, kind, limit)?;
        let started = view.borrow().clone();
        tokio::spawn(async move {
            let work = async {
                let letters = only.map_or_else(|| reader.letters.clone(), |only| reader.letters.only(only));
                let result = task.run(&letters, limit).await;
                let problems = result.unwrap_or_else(|error| vec![format_error_chain(&error)]);
                if kind != Kind::Export {
                    operations.scans.forget(reader.letters.queue());
                }
                view.send_modify(|view| (view.finished_ms, view.problems) = (Some(now_ms()), problems));
            };
            reader.exclusively(work).await;
        });
        Ok(started)
    }

    fn register(&self, letters: &DeadLetters, kind: Kind, limit: u64) -> Result<watch::Sender<Operation>> {
        let mut recent = self.recent.lock();
        let id = recent.last().map_or(1, |(_, view)| view.borrow().id + 1);
        if recent.len() >= MAX_OPERATIONS {
            let oldest = recent.iter().position(|(_, view)| view.borrow().finished_ms.is_some());
            let busy = || Failure::unavailable("too many operations are running; try again later");
            recent.remove(oldest.ok_or_else(busy)?);
        }
        let queue = letters.queue().to_owned();
        let operation =
            Operation { id, kind, queue, limit, done: 0, finished_ms: None, problems: Vec::new() };
        let (sender, view) = watch::channel(operation);
        recent.push((letters.progress().clone(), view));
        Ok(sender)
    }

    /// Returns the recent operations, newest first.
    pub(crate) fn list(&self) -> Vec<Operation> {
        let current = |(progress, view): &(Progress, watch::Receiver<Operation>)| {
            // The count is read last, so that a finished operation has its final count.
            let view = view.borrow().clone();
            Operation { done: progress.done(), ..view }
        };
        self.recent.lock().iter().rev().map(current).collect()
    }

    /// Stops an operation after its current batch.
    pub(crate) fn stop(&self, id: u64) -> Result<()> {
        let recent = self.recent.lock();
        let found = recent.iter().find(|(_, view)| view.borrow().id == id);
        found
            .map(|(progress, _)| progress.stop())
            .ok_or_else(|| Failure::not_found(format!("there is no operation {id}")))
    }

    /// Stops all operations, and waits for their current batches.
    pub(crate) async fn stop_all(&self) {
        let recent = self.recent.lock().clone();
        recent.iter().for_each(|(progress, _)| progress.stop());
        for (_, mut view) in recent {
            let _ = view.wait_for(|view| view.finished_ms.is_some()).await;
        }
    }
}

impl Task {
    fn kind(&self) -> Kind {
        match self {
            Task::Replay(_) => Kind::Replay,
            Task::Delete(_) => Kind::Delete,
            Task::Export(..) => Kind::Export,
        }
    }

    /// Returns the reasons why dead letters were left out.
    async fn run(self, letters: &DeadLetters, limit: u64) -> queuey_core::Result<Vec<String>> {
        let (mut problems, unseen) = match self {
            Task::Replay(options) => replay(letters, options.limit(limit)).await?,
            Task::Delete(filter) => {
                let report = letters.remove_at_most(filter, limit).await?;
                (Vec::from_iter(describe_gone(report.gone)), report.unseen)
            }
            Task::Export(filter, lines) => (Vec::new(), export(letters, filter, limit, &lines).await?),
        };
        if unseen > 0 {
            let why = if letters.progress().is_stopped() { "stopped" } else { "reached the scan limit" };
            problems.push(format!("{why} with {} unread", counted(unseen, "dead letter")));
        }
        Ok(problems)
    }
}

/// Returns the problems of a replay, and the number of unread dead letters.
async fn replay(letters: &DeadLetters, options: Replay) -> queuey_core::Result<(Vec<String>, u64)> {
    let report = letters.replay(options).await?;
    let mut reasons: Vec<_> = report.stayed.iter().map(|(_, reason)| &**reason).collect();
    reasons.sort_unstable();
    reasons.dedup();
    let kept = report.skipped + report.failed + report.unconfirmed;
    let problem =
        (kept > 0).then(|| format!("kept {}: {}", counted(kept, "dead letter"), reasons.join("; ")));
    Ok((problem.into_iter().chain(describe_gone(report.gone)).collect(), report.unseen))
}

fn describe_gone(gone: u64) -> Option<String> {
    let verb = if gone == 1 { "was" } else { "were" };
    (gone > 0).then(|| format!("{} {verb} already gone", counted(gone, "dead letter")))
}

/// Returns the number of unread dead letters that the export may lack.
async fn export(
    letters: &DeadLetters,
    filter: Filter,
    limit: u64,
    lines: &mpsc::Sender<Option<Vec<u8>>>,
) -> queuey_core::Result<u64> {
    let (mut scan, mut is_open) = (letters.scan(filter, limit).await?, true);
    while is_open && let Some(letter) = scan.next_letter().await? {
        is_open = lines.send_timeout(Some(letter.to_export_line()), DOWNLOAD_TIMEOUT).await.is_ok();
    }
    let unseen = if letters.progress().done() == limit { 0 } else { scan.unseen() };
    scan.end().await;
    if is_open && unseen == 0 {
        is_open = lines.send_timeout(None, DOWNLOAD_TIMEOUT).await.is_ok();
    }
    if is_open { Ok(unseen) } else { Err(Error::backend("the download was interrupted")) }
}
