//! Finds the delay queues of a queue, and the delayed jobs that no scan can reach.

use std::time::Duration;

use queuey_core::{
    Error, Result,
    backend::format_error_chain,
    operate::{ConfirmedLevels, Level, Operate, Reading},
};
use queuey_syntax::auxiliary::Auxiliary;
use tokio::time::timeout;

use crate::{
    Fleet, Management, ManagementError, OperationProgress, QueueSeen, QueueWorkers,
    broker::{
        failover::Host, level_policy, management::Policy, policy_scope::PolicyScope,
        scan_memory::ensure_free_memory, shards::listed_or_recorded, stuck_levels::find_stuck_levels,
    },
    delayed_in_place, is_quorum,
    topology::delay_queues_of,
};

/// Time after which a slow pass returns its messages, because jobs that become due wait for its end.
pub(super) const MAX_PASS_TIME: Duration = Duration::from_secs(10);

/// Pause between two passes, in which a waiting reader takes its turn.
pub(super) const PASS_PAUSE: Duration = Duration::from_millis(300);

const REPORT_TIMEOUT: Duration = Duration::from_secs(6);

/// Delayed jobs that a scan or a run has left out.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Gap {
    /// A sentence that names the jobs, with their number if that is known.
    pub text: String,
    /// True if jobs are probably missing. False for a place that the queue may not use at all.
    pub misses_jobs: bool,
}

/// The broker's places for the delayed jobs of one queue.
pub(crate) struct Places<'a> {
    backend: &'a dyn Operate,
    pub(crate) levels: Box<dyn ConfirmedLevels + 'a>,
    management: Option<&'a Management>,
    queue: &'a str,
    listed: Result<Vec<QueueSeen>, ManagementError>,
    policies: Vec<Policy>,
    reads_any_size: bool,
}

impl Gap {
    pub(crate) fn new(text: String) -> Self {
        Gap { text, misses_jobs: true }
    }

    pub(crate) fn of_queue(name: &str, error: &Error) -> Self {
        Gap::new(format!("jobs in `{name}` are left out: {}", format_error_chain(error)))
    }
}

impl<'a> Places<'a> {
    pub(crate) async fn find(
        backend: &'a dyn Operate,
        management: Option<&'a Management>,
        queue: &'a str,
        reads_any_size: bool,
    ) -> Self {
        let listed = async { management.ok_or(ManagementError::NotAsked)?.queues().await }.await;
        let management = if listed.is_ok() { management } else { None };
        let policies = async { management?.policies().await.ok() }.await.unwrap_or_default();
        Places {
            backend,
            levels: backend.confirmed_levels(),
            management,
            queue,
            listed,
            policies,
            reads_any_size,
        }
    }

    /// Returns the delay queues in the order in which jobs pass them, so that a scan misses no job that moves on.
    pub(crate) fn names(&self) -> Vec<String> {
        match &self.listed {
            Ok(listed) => delay_queues_of(listed, self.queue),
            Err(_) => self.backend.delay_queues(self.queue),
        }
    }

    /// Returns all queues of the virtual host, or none without the management API.
    pub(crate) fn listed(&self) -> &[QueueSeen] {
        self.listed.as_deref().unwrap_or_default()
    }

    /// Returns the level of a delay queue, or `None` if that is missing or confirmed to be empty.
    pub(crate) async fn level_unless_empty(&self, name: &str) -> Result<Option<Level>> {
        match self.levels.level(name).await {
            Err(Error::NoQueue(_)) => Ok(None),
            // The memory backend keeps delayed jobs in their own queue.
            level => Ok(Some(level?).filter(|level| name == self.queue || *level != Level::default())),
        }
    }

    /// Fails if the management API has not listed the queues, so that hold queues may be missed.
    pub(super) fn ensure_listed(&self) -> Result<()> {
        self.listed.as_ref().map(drop).map_err(|error| Error::backend(error.to_string()))
    }

    /// Returns `true` if each read of the delay queue takes its jobs one delivery closer to an early release.
    pub(super) async fn counts_reads(&self, name: &str) -> bool {
        let Some(api) = self.management else { return false };
        let is_level =
            matches!(Auxiliary::parse(name), Some((_, Auxiliary::Level(_) | Auxiliary::KeyedLevel)));
        let is_ample =
            self.delivery_limit(name).is_some_and(|limit| !(0..level_policy::AMPLE_LIMIT).contains(&limit));
        is_level
            && !is_ample
            && api.overview().await.is_ok_and(|it| level_policy::is_needed(it.rabbitmq_version.as_deref()))
    }

    /// Starts a pass over a delay queue. Returns `None` if that is empty or missing, and after a stop.
    pub(crate) async fn open(
        &self,
        name: &str,
        progress: &OperationProgress,
    ) -> Result<Option<Box<dyn Reading>>> {
        self.open_with_limit(name, self.delivery_limit(name), progress).await
    }

    /// Starts a pass that is to take all messages. It returns none, so no delivery limit is in its reach.
    pub(super) async fn open_to_empty(
        &self,
        name: &str,
        progress: &OperationProgress,
    ) -> Result<Option<Box<dyn Reading>>> {
        self.open_with_limit(name, Some(i64::MAX), progress).await
    }

    async fn open_with_limit(
        &self,
        name: &str,
        delivery_limit: Option<i64>,
        progress: &OperationProgress,
    ) -> Result<Option<Box<dyn Reading>>> {
        let opening = async {
            if self.level_unless_empty(name).await?.is_none() {
                return Ok(None);
            }
            let reading = match self.backend.read_delayed(name, delivery_limit).await {
                Ok(reading) => reading,
                Err(error) => return Err(self.advise_policy(name).await.map_or(error, Error::backend)),
            };
            // Only this count has the messages that another reader has just returned.
            let ready = reading.ready();
            if !self.reads_any_size
                && self.backend.broker_name().is_some()
                && let Err(error) = ensure_free_memory(self.management, name, ready).await
            {
                reading.end().await;
                return Err(error);
            }
            Ok(Some(reading))
        };
        // A pass takes no message before its first read.
        let opened = tokio::select! {
            biased;
            () = progress.stopped() => Ok(None),
            opened = opening => opened,
        };
        match opened {
            Err(Error::NoQueue(_)) => Ok(None),
            opened => opened,
        }
    }

    /// Names the delayed jobs that wait outside the delay queues, or in unknown ones.
    pub(crate) async fn unreachable(&self) -> Vec<Gap> {
        let mut gaps = Vec::new();
        match &self.listed {
            Ok(listed) => {
                if let Some(jobs @ 1..) = delayed_in_place(listed, self.queue) {
                    gaps.push(Gap::new(format!(
                        "jobs that wait inside the queue are out of reach until they are due (jobs: {jobs})"
                    )));
                }
                if let Some(api) = self.management {
                    for stuck in find_stuck_levels(api, listed, |queue| queue == self.queue).await {
                        let text = format!(
                            "due jobs that the broker doesn't forward are out of reach (jobs: {}); run `queuey doctor`",
                            stuck.jobs
                        );
                        gaps.push(Gap { text, misses_jobs: false });
                    }
                }
            }
            Err(_) if self.backend.broker_name().is_none() => {}
            Err(error) => gaps.push(Gap {
                text: format!("hold queues are left out without the management API: {error}"),
                misses_jobs: !is_quorum(self.backend, None, self.queue).await.unwrap_or(false),
            }),
        }
        let shards = listed_or_recorded(self.backend, self.queue, self.listed.as_deref().ok()).await;
        if shards.is_ok_and(|shards| !shards.is_empty()) {
            let text = "retries and deferrals of ordered jobs wait in their workers, and are out of reach";
            match timeout(REPORT_TIMEOUT, self.count_in_workers()).await {
                Ok(Some(0)) => {}
                Ok(Some(jobs)) => gaps.push(Gap::new(format!("{text} (jobs: {jobs})"))),
                _ => gaps.push(Gap { text: text.to_owned(), misses_jobs: false }),
            }
        }
        gaps
    }

    /// Returns the command for a level that can't be read without another policy.
    pub(super) async fn advise_policy(&self, name: &str) -> Option<String> {
        let api = self.management?;
        if !level_policy::is_needed(api.overview().await.ok()?.rabbitmq_version.as_deref()) {
            return None;
        }
        // A user who may not read the policies would get a command that hides them.
        let policies = api.policies().await.ok()?;
        level_policy::advice(
            &Host { name: api.vhost(), queues: self.listed.as_deref().ok()?, policies: &policies },
            name,
        )
        .map(|problem| problem.to_string())
    }

    async fn count_in_workers(&self) -> Option<u64> {
        let log = Fleet::log_of(self.backend, self.queue).await.ok()??;
        let reports = Fleet::join_borrowed(self.backend, &log, "a scan").await.ok()?.workers().await.ok()?;
        let workers = QueueWorkers::of(self.queue, &reports, 0);
        (workers.answered > 0).then_some(workers.delayed)
    }

    /// Returns the lowest limit that a policy sets. A negative value stands for no limit.
    fn delivery_limit(&self, name: &str) -> Option<i64> {
        let applying = PolicyScope::new(&self.policies, self.listed.as_deref().ok()?).applying(name);
        let limits = applying.iter().filter_map(|policy| policy.definition.get("delivery-limit")?.as_i64());
        limits.min_by_key(|limit| (*limit < 0, *limit))
    }
}
