//! Counts the delayed jobs on the broker that have the tags of `queuey cancel`.
//!
//! A cancellation can't wait for a long scan, and a scan must return its jobs in order. The scans therefore run as tasks,
//! which the command awaits at its end.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use queuey_core::Error;
use queuey_ops::{DelayedJob, DelayedJobs, OperationProgress};
use queuey_rabbitmq::RabbitMqBackend;
use tokio::{task::JoinHandle, time::timeout};

use crate::{Context, Result};

/// Time limit for the count, because the jobs keep running meanwhile.
const COUNT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct DelayedTags {
    /// `true` if the database has already counted the tracked jobs.
    pub(crate) skips_tracked: bool,
    /// The scan that runs. Its result is the reason why it has missed jobs, if it has.
    running: Option<(OperationProgress, JoinHandle<Option<String>>)>,
}

#[derive(Default)]
pub(crate) struct DelayedCounts {
    /// The number of uncancelled jobs with each tag.
    pub(crate) jobs: Vec<u64>,
    /// The reason why these numbers may be too low. `None` if they are complete.
    pub(crate) gap: Option<String>,
}

type Counters = Arc<[(String, AtomicU64)]>;

impl DelayedTags {
    pub(crate) async fn count(
        &mut self,
        tags: &[String],
        queues: &[String],
        backend: &Arc<RabbitMqBackend>,
        context: &Context,
    ) -> DelayedCounts {
        let counters: Counters = tags.iter().map(|tag| (tag.clone(), AtomicU64::new(0))).collect();
        let scanning = timeout(COUNT_TIMEOUT, self.scan(&counters, queues, backend, context)).await;
        let gap = match scanning {
            Ok(scanned) => scanned.unwrap_or_else(|failure| Some(failure.why)),
            Err(_) => Some("counting took too long".to_owned()),
        };
        self.running.iter().for_each(|(progress, _)| progress.stop());
        DelayedCounts { jobs: counters.iter().map(|(_, jobs)| jobs.load(Relaxed)).collect(), gap }
    }

    /// Waits until an unfinished scan has returned its jobs.
    pub(crate) async fn end(self, context: &Context) {
        if let Some((progress, task)) = self.running {
            progress.stop();
            let _ = context.with_progress(&progress, task).await;
        }
    }

    async fn scan(
        &mut self,
        counters: &Counters,
        queues: &[String],
        backend: &Arc<RabbitMqBackend>,
        context: &Context,
    ) -> Result<Option<String>> {
        let mut first_gap = None;
        for queue in queues {
            let jobs = match DelayedJobs::open(backend, queue).await {
                // A known queue may not be declared on this broker yet.
                Err(Error::NoQueue(_)) => continue,
                jobs => context.configure(jobs?)?,
            };
            let progress = jobs.progress().clone();
            let (_, task) = self
                .running
                .insert((progress, tokio::spawn(count_in(jobs, counters.clone(), self.skips_tracked))));
            let gap = task.await.unwrap_or_else(|error| Some(error.to_string()));
            self.running = None;
            first_gap = first_gap.or(gap);
        }
        Ok(first_gap)
    }
}

async fn count_in(jobs: DelayedJobs, counters: Counters, skips_tracked: bool) -> Option<String> {
    let count = |job: DelayedJob| {
        let Some(envelope) = &job.letter.envelope else { return };
        if job.is_cancelled || skips_tracked && envelope.is_tracked() {
            return;
        }
        for (tag, jobs) in counters.iter() {
            jobs.fetch_add(envelope.tags().any(|own| own == tag).into(), Relaxed);
        }
    };
    jobs.scan(count).await.into_iter().find(|gap| gap.misses_jobs).map(|gap| gap.text)
}
