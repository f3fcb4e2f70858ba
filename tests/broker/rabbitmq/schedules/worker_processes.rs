//! Fixtures: a queue with a schedule, its worker processes, and counts of the scheduled runs.

use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader},
    process::{Child, Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
};

use futures_util::future::join_all;
use queuey::Envelope;
use queuey_broker_tests::{Admin, eventually, unique};
use queuey_rabbitmq::topology;

/// The kinds of queue that can have schedules.
pub(crate) const KINDS: [&str; 2] = ["classic", "quorum"];

/// Runs a test for all queue kinds concurrently, because it mostly waits for scheduled runs.
pub(crate) async fn for_each_kind(test: impl AsyncFn(&'static str)) {
    join_all(KINDS.map(|kind| test(kind))).await;
}

/// Returns true if a run was created so late that it was the oldest of the 100 runs that `Missed::All` catches up
/// on. The leader may then have dropped earlier runs, as it does on a machine that is slower than the schedule.
/// All times are in milliseconds.
pub(crate) fn is_at_catch_up_limit(due: u64, created: u64, every: u64) -> bool {
    created >= due + 99 * every
}

/// A worker process that can become the schedule leader. Killed on drop.
pub(crate) struct Keeper {
    child: Child,
    leads: Arc<AtomicBool>,
}

impl Keeper {
    pub(crate) fn leads(&self) -> bool {
        self.leads.load(SeqCst)
    }

    pub(crate) fn is_alive(&mut self) -> bool {
        self.child.try_wait().unwrap().is_none()
    }

    pub(crate) fn signal(&self, signal: &str) {
        let sent = Command::new("kill").args([signal, &self.child.id().to_string()]).status();
        assert!(sent.unwrap().success());
    }
}

impl Drop for Keeper {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub(crate) struct Scene {
    pub(crate) url: String,
    pub(crate) queue: String,
    kind: &'static str,
    /// Interval of the schedule in milliseconds.
    every: u64,
    pub(crate) admin: Admin,
}

/// Numbers of distinct, missing and duplicate scheduled runs.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Fired {
    pub(crate) ticks: usize,
    /// Excludes the runs that were dropped at the [limit](is_at_catch_up_limit) of the catch-up.
    pub(crate) missing: usize,
    pub(crate) doubles: usize,
}

impl Scene {
    pub(crate) fn new(url: &str, name: &str, kind: &'static str, every: u64) -> Self {
        let queue = unique("recurring", &format!("{name}-{kind}"));
        Scene { url: url.to_owned(), queue, kind, every, admin: Admin::new(url) }
    }

    /// Starts a worker process that aborts at `point`; see `programs/schedule_worker.rs`.
    pub(crate) fn start(&self, point: &str) -> Keeper {
        let every = self.every.to_string();
        let mut program = Command::new(env!("CARGO_BIN_EXE_schedule-worker"));
        program.args([&self.url, &self.queue, self.kind, &every, point]).stdout(Stdio::piped());
        let mut child = program.stderr(Stdio::null()).spawn().expect("it starts");
        let (lines, leads) =
            (BufReader::new(child.stdout.take().unwrap()).lines(), Arc::<AtomicBool>::default());
        let told = leads.clone();
        std::thread::spawn(move || {
            for line in lines.map_while(Result::ok) {
                told.store(line == "leads true", SeqCst);
            }
        });
        Keeper { child, leads }
    }

    pub(crate) async fn until_fired(&self, ticks: u32) {
        eventually("ticks are fired", async || self.admin.ready(&self.queue).await >= ticks).await;
    }

    /// Counts the scheduled runs and deletes the queues. First waits until all consumers are gone, because a
    /// killed worker may still hold an unacknowledged job.
    pub(crate) async fn end(self) -> Fired {
        eventually("nobody consumes", async || {
            self.admin.queue(&self.queue).await.is_some_and(|queue| queue.consumers == 0)
        })
        .await;
        let messages = self.admin.take_all(&self.queue).await;
        self.admin.delete_all(&self.queue, &[]).await;
        self.admin.delete(&topology::schedule_queue_name(&self.queue)).await;
        let jobs = messages.iter().map(|message| Envelope::from_bytes(&message.body).unwrap());
        let created: BTreeMap<u64, u64> =
            jobs.map(|job| (job.due_at_ms.unwrap(), job.enqueued_at_ms)).collect();
        let mut missing = 0;
        for (previous, (&due, &created)) in created.keys().zip(created.iter().skip(1)) {
            let skipped = (due - previous) / self.every - 1;
            if skipped > 0 && !is_at_catch_up_limit(due, created, self.every) {
                println!("{skipped} missing before the run of {due}, which was created at {created}");
                missing += skipped as usize;
            }
        }
        Fired { ticks: created.len(), missing, doubles: messages.len() - created.len() }
    }
}
