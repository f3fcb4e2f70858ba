//! A run while it lasts: its heartbeat file is touched, and its end is noted however it comes.

use std::{
    fs::OpenOptions,
    io,
    path::{Path, PathBuf},
    sync::{Arc, mpsc},
    thread,
    time::{Duration, SystemTime},
};

use tokio::{
    task::{JoinSet, spawn_blocking},
    time::{Sleep, sleep},
};
use tracing::error;

use crate::{
    clock,
    health::ExitReason,
    worker::health::{liveness::RunStage, monitor::HealthMonitor},
};

/// How often an idle dispatcher comes round, and how often the heartbeat file is touched.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);

/// How often a run has a look at itself: a probe is to be right to the second.
const HEALTH_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Held by a run.
pub(crate) struct RunGuard {
    monitor: Arc<HealthMonitor>,
    /// They end with it. In tasks of their own, for starting and draining are life, too.
    _tasks: JoinSet<()>,
    /// Kind of end that the drop records, unless the thread panics.
    end: ExitReason,
}

impl RunGuard {
    pub(crate) fn begin(monitor: &Arc<HealthMonitor>) -> Self {
        let mut tasks = JoinSet::new();
        tasks.spawn(poll_health(monitor.clone()));
        if monitor.settings.heartbeat_file.is_some() {
            tasks.spawn(touch_while_live(monitor.clone()));
        }
        RunGuard { monitor: monitor.clone(), _tasks: tasks, end: ExitReason::Dropped }
    }

    /// Records that the run has reached its regular end.
    pub(crate) fn mark_finished(&mut self) {
        self.end = ExitReason::Finished;
    }
}

impl Drop for RunGuard {
    /// The heartbeat file stays: whoever reads it looks at its age anyway, for a crash removes nothing. Without it a process
    /// that still has something to put in order would be taken for dead at once, and one that took its place under the same
    /// path would lose its own.
    fn drop(&mut self) {
        let end = if std::thread::panicking() { ExitReason::Panicked } else { self.end };
        self.monitor.liveness.set_stage(RunStage::Ended(end));
        self.monitor.liveness.ended.cancel();
    }
}

/// Waits for the next heartbeat: the dispatcher then runs its loop even if it is idle, and the heartbeat file is
/// touched.
pub(crate) fn next_heartbeat() -> Sleep {
    sleep(clock::scale_for_paused_clock(HEARTBEAT_INTERVAL))
}

/// Keeps it known since when things are as they are, however seldom somebody asks.
async fn poll_health(monitor: Arc<HealthMonitor>) {
    loop {
        monitor.liveness.record_runtime_progress();
        monitor.check();
        sleep(clock::scale_for_paused_clock(HEALTH_POLL_INTERVAL)).await;
    }
}

/// Touches the file for as long as the worker is live.
async fn touch_while_live(monitor: Arc<HealthMonitor>) {
    let mut is_logged = false;
    loop {
        if !monitor.check().live {
            next_heartbeat().await;
            continue;
        }
        let task_monitor = monitor.clone();
        // A disk may hang.
        let touched =
            spawn_blocking(move || task_monitor.settings.heartbeat_file.as_deref().map_or(Ok(()), touch));
        if let Ok(Err(error)) = touched.await
            && !std::mem::replace(&mut is_logged, true)
        {
            let file = monitor.settings.heartbeat_file.as_deref().unwrap_or(Path::new("")).display();
            error!(%file, %error, "the heartbeat file can't be touched: what looks at it will take this worker for dead");
        }
        next_heartbeat().await;
    }
}

/// Creates the file, or sets its modification time to now. The content stays.
pub(crate) fn touch(file: &Path) -> io::Result<()> {
    let file = OpenOptions::new().create(true).write(true).truncate(false).open(file)?;
    file.set_modified(SystemTime::now())
}

/// Touches the file. Returns an error of kind `TimedOut` if the file system takes longer than `timeout`, as a network mount may.
pub(crate) fn touch_with_timeout(timeout: Duration, file: PathBuf) -> io::Result<()> {
    let (done, touched) = mpsc::channel();
    // A runtime that ends waits for its blocking tasks, and not for this thread.
    thread::Builder::new().spawn(move || done.send(touch(&file)))?;
    let late = || io::Error::new(io::ErrorKind::TimedOut, format!("no answer within {timeout:?}"));
    touched.recv_timeout(timeout).unwrap_or_else(|_| Err(late()))
}

#[cfg(all(test, unix))]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_file_system_that_hangs_is_an_error() {
        // Opening a pipe waits for its reader.
        let pipe = std::env::temp_dir().join(format!("queuey-pipe-{}", std::process::id()));
        assert!(Command::new("mkfifo").arg(&pipe).status().expect("there is `mkfifo`").success());
        let error =
            touch_with_timeout(Duration::from_millis(50), pipe.clone()).expect_err("the pipe has no reader");
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        std::fs::remove_file(pipe).expect("it is there");
    }
}
