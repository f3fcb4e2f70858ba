//! Runs replays, deletions and exports in background tasks, which outlive their requests, and logs their results.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use parking_lot::Mutex;
use queuey_core::backend::now_ms;
use queuey_ops::OperationProgress;
use serde::Serialize;
use tokio::sync::watch;

use super::{
    readers::Readers,
    scans::Scans,
    task::{Action, Task},
};
use crate::{
    audit::{Change, Operator},
    broker::Broker,
    failure::{Failure, Result},
    format::{count, counted, truncate},
    hidden::Hidden,
};

/// Maximum number of operations, running or finished.
const MAX_OPERATIONS: usize = 32;

/// Maximum length of the filter in the view of an operation.
const MAX_FILTER_CHARS: usize = 300;

/// Problem of an operation that ended within a batch.
const INTERRUPTED: &str = "a shutdown interrupted it, so its last batch may be partly done";

/// The readers, scans and operations of all dead-letter queues.
pub(crate) struct Operations {
    pub(crate) readers: Readers,
    pub(crate) scans: Scans,
    /// Oldest first.
    recent: Mutex<Vec<Arc<Record>>>,
    is_shutting_down: AtomicBool,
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
    /// Name of the author.
    pub(crate) by: String,
    /// The filter in words. Empty if there is none.
    pub(crate) filter: String,
    /// Maximum number of dead letters to process: the number that the user confirmed.
    pub(crate) limit: u64,
    pub(crate) done: u64,
    /// Number of the confirmed dead letters that someone else had removed.
    #[serde(skip)]
    gone: u64,
    /// `None` while the operation runs.
    pub(crate) finished_ms: Option<u64>,
    pub(crate) problems: Vec<String>,
}

struct Record {
    progress: OperationProgress,
    view: watch::Sender<Operation>,
    /// `None` once the operation is finished and logged.
    change: Mutex<Option<Change>>,
}

/// Guard that finishes an operation whose task is dropped, which happens when the runtime shuts down.
struct Running(Arc<Record>);

impl Operations {
    pub(crate) fn new(hidden: Arc<Hidden>) -> Self {
        Operations {
            readers: Readers::new(hidden),
            scans: Scans::default(),
            recent: Mutex::default(),
            is_shutting_down: AtomicBool::new(false),
        }
    }

    pub(crate) async fn start(
        self: &Arc<Self>,
        broker: &Broker,
        author: &Operator,
        task: Task,
    ) -> Result<Operation> {
        let reader = self.readers.open(broker, &task.selection.queue).await?;
        let running = Running(self.register(author, &task, reader.letters.progress())?);
        let (started, operations) = (running.0.current(), self.clone());
        tokio::spawn(async move {
            task.run(&reader, move |gone, problems| operations.finish(&running, gone, problems)).await;
        });
        Ok(started)
    }

    fn register(&self, author: &Operator, task: &Task, progress: &OperationProgress) -> Result<Arc<Record>> {
        let mut recent = self.recent.lock();
        let id = recent.last().map_or(1, |record| record.view.borrow().id + 1);
        if recent.len() >= MAX_OPERATIONS {
            let ended =
                recent.iter().enumerate().filter(|(_, record)| record.view.borrow().finished_ms.is_some());
            let oldest =
                ended.min_by_key(|(_, record)| record.current().is_unfinished()).map(|(index, _)| index);
            let busy = || Failure::unavailable("too many operations are running; try again later");
            recent.remove(oldest.ok_or_else(busy)?);
        }
        let ((kind, action), filter) = (classify(&task.action), task.selection.describe());
        let change = Change::new(author, action, &describe_subject(task, &filter));
        let view = watch::Sender::new(Operation {
            id,
            kind,
            queue: task.selection.queue.clone(),
            by: author.name().to_owned(),
            filter: truncate(&filter, MAX_FILTER_CHARS),
            limit: task.limit,
            done: 0,
            gone: 0,
            finished_ms: None,
            problems: Vec::new(),
        });
        let record = Arc::new(Record { progress: progress.clone(), view, change: Mutex::new(Some(change)) });
        recent.push(record.clone());
        Ok(record)
    }

    fn finish(&self, Running(record): &Running, gone: u64, mut problems: Vec<String>) {
        let Operation { kind, queue, done, limit, .. } = record.current();
        if kind != Kind::Export {
            self.scans.forget(&queue);
        }
        if done < limit && self.is_shutting_down.load(Relaxed) {
            problems.push("the dashboard was shut down".to_owned());
        }
        record.view.send_modify(|view| view.gone = gone);
        record.finish(problems);
    }

    /// Returns the recent operations, newest first.
    pub(crate) fn list(&self) -> Vec<Operation> {
        self.recent.lock().iter().rev().map(|record| record.current()).collect()
    }

    /// Stops an operation after its current batch, and returns its view.
    pub(crate) fn stop(&self, id: u64) -> Result<Operation> {
        let recent = self.recent.lock();
        let found = recent.iter().find(|record| record.view.borrow().id == id);
        let record = found.ok_or_else(|| Failure::not_found(format!("there is no operation {id}")))?;
        record.progress.stop();
        Ok(record.current())
    }

    /// Stops all operations, and waits for their current batches.
    pub(crate) async fn stop_all(&self) {
        self.is_shutting_down.store(true, Relaxed);
        let recent = self.recent.lock().clone();
        recent.iter().for_each(|record| record.progress.stop());
        for record in recent {
            let _ = record.view.subscribe().wait_for(|view| view.finished_ms.is_some()).await;
        }
    }

    /// Logs the operations that still run, because the process may exit without dropping their tasks.
    pub(crate) fn abandon_all(&self) {
        for record in &*self.recent.lock() {
            record.progress.stop();
            record.finish(vec![INTERRUPTED.to_owned()]);
        }
    }
}

/// Returns the kind of an action, and its name in the log.
fn classify(action: &Action) -> (Kind, &'static str) {
    match action {
        Action::Replay { payload: None, order_key: None, .. } => (Kind::Replay, "replay"),
        Action::Replay { .. } => (Kind::Replay, "edit and replay"),
        Action::Delete => (Kind::Delete, "delete"),
        Action::Export(_) => (Kind::Export, "export"),
    }
}

fn describe_subject(task: &Task, filter: &str) -> String {
    let listed = task.only.as_ref().map(|only| format!("; {} confirmed", count(only.len() as u64)));
    let separator = if filter.is_empty() { "" } else { "; " };
    format!("queue: {}{}{separator}{filter}", task.selection.queue, listed.unwrap_or_default())
}

impl Operation {
    /// Returns `true` for a replay or a deletion that has ended before its last dead letter.
    pub(crate) fn is_unfinished(&self) -> bool {
        self.kind != Kind::Export
            && self.finished_ms.is_some()
            && self.done + self.gone < self.limit
            && !self.problems.is_empty()
    }
}

impl Record {
    fn current(&self) -> Operation {
        // The count is read last, so that a finished operation has its final count.
        let view = self.view.borrow().clone();
        Operation { done: self.progress.done(), ..view }
    }

    /// Logs the result and ends the operation. Only the first call has an effect.
    fn finish(&self, problems: Vec<String>) {
        let Some(change) = self.change.lock().take() else { return };
        let Operation { kind, done, limit, .. } = self.current();
        let verb = match kind {
            Kind::Replay => "replayed",
            Kind::Delete => "deleted",
            Kind::Export => "exported",
        };
        let amount = format!("{verb} {} of {}", count(done), counted(limit, "dead letter"));
        change.end(Some(if problems.is_empty() {
            Ok(amount)
        } else {
            Err(format!("{amount}; {}", problems.join("; ")))
        }));
        self.view.send_modify(|view| (view.finished_ms, view.problems) = (Some(now_ms()), problems));
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.finish(vec![INTERRUPTED.to_owned()]);
    }
}
