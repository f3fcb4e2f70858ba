//! Passes the notes on redelivered runs and on the worker's stop to the listener, which publishes them.

use std::time::Duration;

use tokio::{
    sync::{Mutex, mpsc, oneshot},
    time::timeout,
};

use crate::{
    clock,
    control::{JobReport, Request, RunNote},
    observe::{JobOutcome, Subject},
};

/// Redelivery count from which a run is noted and logged. One killed worker redelivers its jobs once.
pub(crate) const MIN_NOTED_REDELIVERIES: u32 = 2;

/// Maximum time that a job waits for the confirm of its note.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum time that a stop waits for the confirm of its note.
const STOP_TIMEOUT: Duration = Duration::from_millis(500);

/// Maximum number of unpublished notes. Further ones are dropped.
const MAX_PENDING: usize = 1_024;

/// A note, and a guard whose drop shows that its publish has ended.
type Pending = (Request, oneshot::Sender<()>);

/// The notes that have yet to be published.
pub(crate) struct RunNotes {
    sender: mpsc::Sender<Pending>,
    receiver: Mutex<mpsc::Receiver<Pending>>,
}

impl RunNotes {
    pub(crate) fn new() -> Self {
        let (sender, receiver) = mpsc::channel(MAX_PENDING);
        RunNotes { sender, receiver: Mutex::new(receiver) }
    }

    /// Notes that a job is about to run, and waits until the note would survive a crash.
    pub(crate) async fn note_start(&self, job: Subject<'_>, redeliveries: u32) {
        let _ = timeout(CONFIRM_TIMEOUT, self.send(job, redeliveries, None)).await;
    }

    pub(crate) fn note_end(&self, job: Subject<'_>, redeliveries: u32, outcome: JobOutcome) {
        self.send(job, redeliveries, Some(outcome));
    }

    /// Notes that the worker has drained, and waits a moment for the confirm.
    pub(crate) async fn note_stop(&self, worker_id: &str) {
        let _ = timeout(STOP_TIMEOUT, self.push(Request::Stopped(worker_id.to_owned()))).await;
    }

    /// Waits for the next note. Cancel safe.
    pub(super) async fn next(&self) -> Option<Pending> {
        self.receiver.lock().await.recv().await
    }

    /// Drops all notes, because each would keep the listener waiting for a broker that takes none.
    pub(super) async fn clear(&self) {
        let mut receiver = self.receiver.lock().await;
        while receiver.try_recv().is_ok() {}
    }

    fn send(&self, job: Subject<'_>, redeliveries: u32, end: Option<JobOutcome>) -> oneshot::Receiver<()> {
        let note = RunNote {
            id: job.job_id,
            job_type: JobReport::shorten(job.job_type),
            queue: job.queue.to_owned(),
            redeliveries,
            at_ms: clock::now_ms(),
            has_ended: end.is_some(),
            is_removed: matches!(end, Some(JobOutcome::Cancelled | JobOutcome::Dead(_))),
        };
        self.push(Request::Run(note))
    }

    fn push(&self, note: Request) -> oneshot::Receiver<()> {
        let (guard, published) = oneshot::channel();
        let _ = self.sender.try_send((note, guard));
        published
    }
}
