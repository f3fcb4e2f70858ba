//! Reads the lengths of the work queues, and asks their workers.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures_util::future::try_join_all;
use queuey_core::{
    Error, Pause, QueueConfig, Result,
    backend::now_ms,
    control::{ControlState, WorkerReport, control_names},
    operate::{Level, Operate},
};
use tokio::time::timeout;

use crate::{Fleet, QueueActivity, QueueWorkers, broker::management::QueueSeen, find_intakes, find_shards};

/// Time limit for the reports of all workers.
const REPORT_TIMEOUT: Duration = Duration::from_secs(6);

#[derive(Default)]
pub(super) struct Survey {
    pub(super) queues: BTreeMap<String, SurveyedQueue>,
    pub(super) reports: Vec<WorkerReport>,
    /// The reasons for which queues or reports are missing.
    pub(super) gaps: Vec<String>,
}

#[derive(Default)]
pub(super) struct SurveyedQueue {
    /// `true` if jobs are ready, and the queue has neither a consumer nor a known worker.
    pub(super) is_unserved: bool,
    /// `true` if such a queue has the marker of a pause, whose workers send no reports.
    pub(super) has_marker: bool,
    pub(super) log: Log,
    pub(super) workers: QueueWorkers,
    pub(super) activity: QueueActivity,
    /// The pause for all workers.
    pub(super) pause: Option<Pause>,
    pub(super) paused_since_ms: Option<u64>,
}

/// The state of a queue's control log.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Log {
    #[default]
    Missing,
    Unread,
    Read,
}

pub(super) struct Sources<'a> {
    pub(super) backend: &'a dyn Operate,
    pub(super) known: &'a [QueueConfig],
    pub(super) listed: Option<&'a [QueueSeen]>,
}

/// The replies on all control logs.
#[derive(Default)]
struct Replies {
    reports: Vec<WorkerReport>,
    states: Vec<ControlState>,
}

impl Sources<'_> {
    /// Surveys the known and the listed queues, and those that their workers name.
    pub(super) async fn survey(&self) -> Survey {
        let mut survey = Survey::default();
        if let Err(error) = self.fill(&mut survey).await {
            survey.gaps.push(error.to_string());
        }
        survey
    }

    async fn fill(&self, survey: &mut Survey) -> Result<()> {
        let suffix = self.backend.dead_letter_queue("");
        let owners = self.listed.into_iter().flatten().filter_map(|queue| queue.name.strip_suffix(&suffix));
        let names = BTreeSet::from_iter(owners.chain(self.known.iter().map(|queue| &*queue.name)));
        let mut before = BTreeMap::new();
        for name in &names {
            match self.level(name).await {
                // The queue may belong to another application.
                Err(error @ Error::AccessRefused { .. }) => survey.gaps.push(error.to_string()),
                level => before.extend(level?.map(|level| ((*name).to_owned(), level))),
            }
        }
        let logs = self.existing_logs(&names).await?;
        let replies = self.ask(&logs).await.map_err(|why| survey.gaps.push(why));
        let existing = if replies.is_ok() { Log::Read } else { Log::Unread };
        let replies = replies.unwrap_or_default();
        survey.reports.clone_from(&replies.reports);
        for name in replies.reports.iter().flat_map(|worker| worker.queues.keys()) {
            before.entry(name.clone()).or_default();
        }
        for (name, level) in before {
            let has_log = control_names(&name).iter().any(|log| logs.contains(log));
            let log = if has_log { existing } else { Log::Missing };
            let queue = self.queue(&name, level, log, &replies).await?;
            survey.queues.insert(name, queue);
        }
        Ok(())
    }

    async fn existing_logs(&self, queues: &BTreeSet<&str>) -> Result<Vec<String>> {
        let mut logs = Vec::new();
        for log in BTreeSet::from_iter(queues.iter().flat_map(|name| control_names(name))) {
            let exists = match self.listed {
                Some(listed) => listed.iter().any(|queue| queue.name == log),
                None => self.level(&log).await?.is_some(),
            };
            logs.extend(exists.then_some(log));
        }
        Ok(logs)
    }

    /// Returns the replies, or the reason why there are none.
    async fn ask(&self, logs: &[String]) -> Result<Replies, String> {
        if !logs.is_empty() && self.backend.health().await.blocked.is_some() {
            return Err("the workers can't answer while the broker blocks publishers".to_owned());
        }
        let ask = async |log: &String| {
            let mut fleet = Fleet::join_borrowed(self.backend, log, "doctor").await?;
            Ok::<_, Error>((fleet.workers().await?, fleet.state().clone()))
        };
        let replies = timeout(REPORT_TIMEOUT, try_join_all(logs.iter().map(ask))).await;
        let replies =
            replies.map_err(|_| "the workers did not answer in time")?.map_err(|error| error.to_string())?;
        let (reports, states): (Vec<_>, Vec<_>) = replies.into_iter().unzip();
        Ok(Replies { reports: reports.concat(), states })
    }

    /// Combines the replies with the level that a queue had `before` the request.
    async fn queue(&self, name: &str, before: Level, log: Log, replies: &Replies) -> Result<SurveyedQueue> {
        let mut workers = QueueWorkers::of(name, &replies.reports, before.consumers);
        if workers.silent > 0 {
            // A worker that has stopped meanwhile sends no report either.
            let after = self.level(name).await?.unwrap_or_default();
            workers = QueueWorkers::of(name, &replies.reports, before.consumers.min(after.consumers));
        }
        let is_paused =
            |state: &&ControlState| state.paused.get(name).is_some_and(|pause| pause.lasts(now_ms()));
        let state = replies.states.iter().find(is_paused);
        let is_unserved = before.consumers + workers.answered == 0
            && (before.ready > 0 || self.has_jobs_in_parts(name).await?);
        Ok(SurveyedQueue {
            is_unserved,
            has_marker: is_unserved && self.backend.is_marked(name).await.unwrap_or(false),
            log,
            workers,
            activity: QueueActivity::of(name, &replies.reports, now_ms()),
            pause: state.map(|state| state.paused[name].clone()),
            paused_since_ms: state.and_then(|state| state.paused_since_ms(name)),
        })
    }

    /// Returns `true` if a shard or an intake queue has ready messages and no consumer.
    async fn has_jobs_in_parts(&self, name: &str) -> Result<bool> {
        let listed = self.listed.unwrap_or_default();
        for part in find_shards(name, self.known, listed, &[]).union(&find_intakes(name, self.known, listed))
        {
            if self.level(part).await?.is_some_and(|level| level.ready > 0 && level.consumers == 0) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns `None` if the queue is missing.
    async fn level(&self, queue: &str) -> Result<Option<Level>> {
        match self.backend.level(queue).await {
            Err(Error::NoQueue(_)) => Ok(None),
            level => level.map(Some),
        }
    }
}
