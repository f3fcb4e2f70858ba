//! Finds the control logs, and asks their workers.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures_util::{StreamExt, future::join_all, stream::SelectAll};
use queuey_core::{
    __private::FormerNames,
    Error,
    backend::format_error_chain,
    cancel::CancelledJobs,
    control::{Answers, ControlState, JobQuery, RunNote, WorkerReport, control_names},
};
use queuey_syntax::auxiliary::Auxiliary;
use tokio::time::timeout;

use super::sources::{Sources, find};
use crate::{
    Fleet, JobSearch, QueueSeen, QueueWorkers,
    fleet::{REPLY_IDLE_TIMEOUT, renames::read_record},
};

/// Further time for the workers whose consumers the broker counts, and whose reports are missing.
const LATE_REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// The control logs to ask.
#[derive(Debug, Clone, Copy, Default)]
pub enum LogChoice<'a> {
    /// Those that the surveyed queues may use.
    #[default]
    OfQueues,
    Named(&'a str),
    Skipped,
}

/// The replies on all control logs.
#[derive(Debug, Default)]
pub struct Logs {
    /// The reports, sorted by log, host and process.
    pub reports: Vec<WorkerReport>,
    /// The control log of each worker, by its id.
    pub of_workers: BTreeMap<String, String>,
    /// The state of each log that was read.
    pub read: BTreeMap<String, ControlState>,
    /// The jobs that may be killing their workers, for each log that was read.
    pub crash_suspects: BTreeMap<String, Vec<RunNote>>,
    /// The ids of the latest workers that have noted their stop.
    pub stopped: BTreeSet<String>,
    /// The other logs, each with the reason.
    pub unread: BTreeMap<String, String>,
    /// The log that a queue has kept from before a rename, by the queue.
    pub recorded: BTreeMap<String, String>,
}

/// The control log of one queue.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Log {
    #[default]
    Missing,
    /// The queue's workers may be on a log that could not be read.
    Unread,
    Read(String),
}

/// The questions of one survey, whose replies may still arrive.
pub(super) struct Inquiry<'a> {
    sources: Sources<'a>,
    questions: BTreeMap<String, Question>,
    unread: BTreeMap<String, String>,
    recorded: BTreeMap<String, String>,
}

struct Question {
    fleet: Fleet,
    replies: SelectAll<Answers>,
    reports: Vec<WorkerReport>,
}

impl Logs {
    /// Returns the log of a queue's workers, or otherwise the likeliest log that exists.
    pub fn of(&self, queue: &str) -> Log {
        if let Some(worker) = self.reports.iter().find(|worker| worker.queues.contains_key(queue)) {
            return Log::Read(self.of_workers[&worker.id].clone());
        }
        let candidates = possible_logs(&self.recorded, queue);
        if candidates.iter().any(|log| self.unread.contains_key(log)) {
            return Log::Unread;
        }
        candidates.into_iter().find(|log| self.read.contains_key(log)).map_or(Log::Missing, Log::Read)
    }
}

impl Sources<'_> {
    /// Asks the workers on `logs` for jobs. A log that fails becomes a gap.
    pub async fn ask_for_jobs(&self, logs: &[String], query: &JobQuery) -> JobSearch {
        let requests = Vec::from_iter(logs.iter().map(|log| self.ask(self.jobs_on(log, query))));
        let mut search = JobSearch::default();
        for (log, reply) in logs.iter().zip(join_all(requests).await) {
            match reply {
                Ok(reply) => search.merge(reply),
                Err(why) => search.gaps.push(format!("the workers of `{log}` were not asked: {why}")),
            }
        }
        search
    }

    async fn jobs_on(&self, log: &str, query: &JobQuery) -> queuey_core::Result<JobSearch> {
        let mut fleet = self.take_fleet(log).await?;
        let mut search = fleet.jobs(query).await?;
        self.session.keep_fleet(log, fleet);
        // Otherwise the workers have named the cancelled ids.
        if search.workers.is_empty() && !query.ids.is_empty() {
            let cancelled = match CancelledJobs::read(&*self.backend.cancel_streams(), log).await {
                Err(Error::NoQueue(_)) => CancelledJobs::default(),
                cancelled => cancelled?,
            };
            search
                .cancelled
                .extend(query.ids.iter().filter_map(|id| Some((*id, cancelled.cancelled_at(*id)?))));
        }
        Ok(search)
    }
}

impl<'a> Inquiry<'a> {
    /// Asks the workers of `queues` for their reports. With `is_whole_host`, also asks those of all other listed logs.
    pub(super) async fn begin(
        sources: Sources<'a>,
        queues: &BTreeSet<String>,
        listed: Option<&[QueueSeen]>,
        is_whole_host: bool,
        choice: LogChoice<'_>,
    ) -> Self {
        let mut inquiry = Inquiry {
            sources,
            questions: BTreeMap::new(),
            unread: BTreeMap::new(),
            recorded: BTreeMap::new(),
        };
        let mut logs = BTreeSet::new();
        match choice {
            LogChoice::OfQueues => {
                logs = inquiry.find_logs(queues, listed.unwrap_or_default()).await;
                if is_whole_host {
                    logs.extend(listed_logs(listed.unwrap_or_default()));
                }
            }
            LogChoice::Named(log) => _ = logs.insert(log.to_owned()),
            LogChoice::Skipped => {}
        }
        sources.session.retain_fleets(&logs);
        let requests = Vec::from_iter(logs.iter().map(|log| sources.ask(Question::ask(sources, log))));
        let replies = join_all(requests).await;
        for (log, reply) in logs.into_iter().zip(replies) {
            match reply {
                Ok(question) => _ = inquiry.questions.insert(log, question),
                Err(why) => _ = inquiry.unread.insert(log, why),
            }
        }
        inquiry
    }

    /// Repeats the question on the logs of the `unreported` queues, and waits until reports account for their consumers.
    pub(super) async fn ask_again(&mut self, unreported: &BTreeMap<String, u64>, logs: &Logs) {
        let mut requests = Vec::new();
        for (log, question) in &mut self.questions {
            let mut consumers = unreported.clone();
            consumers.retain(|queue, _| matches!(logs.of(queue), Log::Read(own) if own == *log));
            if !consumers.is_empty() {
                requests.push(timeout(LATE_REPLY_TIMEOUT, question.await_reports(consumers)));
            }
        }
        join_all(requests).await;
    }

    /// Returns the replies so far.
    pub(super) fn logs(&mut self) -> Logs {
        let mut logs =
            Logs { unread: self.unread.clone(), recorded: self.recorded.clone(), ..Logs::default() };
        for (log, question) in &mut self.questions {
            logs.stopped.extend(question.fleet.stopped_workers().map(str::to_owned));
            let mut reports = question.reports.clone();
            reports.sort_by_cached_key(|worker| (worker.host.clone(), worker.pid, worker.id.clone()));
            logs.of_workers.extend(reports.iter().map(|worker| (worker.id.clone(), log.clone())));
            logs.reports.extend(reports);
            logs.crash_suspects.insert(log.clone(), question.fleet.crash_suspects());
            logs.read.insert(log.clone(), question.fleet.state().clone());
        }
        logs
    }

    /// Keeps the subscriptions for the next survey.
    pub(super) fn end(self) {
        for (log, question) in self.questions {
            self.sources.session.keep_fleet(&log, question.fleet);
        }
    }

    /// Returns the existing logs that `queues` may use. The broker is asked only about the queues that `listed` lacks.
    async fn find_logs(&mut self, queues: &BTreeSet<String>, listed: &[QueueSeen]) -> BTreeSet<String> {
        let mut logs = BTreeSet::new();
        let mut probed = BTreeSet::new();
        for queue in queues {
            let is_listed = find(listed, queue).is_some();
            let mut has_log = false;
            if !is_listed || find(listed, &FormerNames::stream(queue)).is_some() {
                // Without the record, a queue with consumers and no reports shows as silent.
                let record = self.sources.ask(read_record(self.sources.backend, queue)).await;
                self.recorded.extend(record.ok().and_then(|record| Some((queue.clone(), record.log?))));
            }
            for log in possible_logs(&self.recorded, queue) {
                if find(listed, &log).is_some() {
                    logs.insert(log.clone());
                } else if !is_listed && probed.insert(log.clone()) {
                    match self.sources.level(&log).await {
                        Ok(Some(_)) => _ = logs.insert(log.clone()),
                        Err(error) if !has_log => {
                            self.unread.insert(log.clone(), format_error_chain(&error));
                        }
                        // A user needs no permission on the less likely names.
                        Ok(None) | Err(_) => {}
                    }
                }
                has_log |= logs.contains(&log);
            }
        }
        logs
    }
}

impl Question {
    async fn ask(sources: Sources<'_>, log: &str) -> queuey_core::Result<Self> {
        let mut fleet = sources.take_fleet(log).await?;
        let replies = SelectAll::from_iter([fleet.request_reports().await?]);
        let mut question = Question { fleet, replies, reports: Vec::new() };
        while timeout(REPLY_IDLE_TIMEOUT, question.receive()).await == Ok(true) {}
        Ok(question)
    }

    /// Asks again, and reads the replies to both questions until they account for the `consumers` of each queue.
    async fn await_reports(&mut self, consumers: BTreeMap<String, u64>) {
        self.replies.extend(self.fleet.request_reports().await.ok());
        let has_silent = |reports: &[WorkerReport]| {
            consumers.iter().any(|(queue, count)| QueueWorkers::of(queue, reports, *count).silent > 0)
        };
        while has_silent(&self.reports) && self.receive().await {}
    }

    /// Reads one reply, which replaces an earlier report of its worker. Returns `false` if no reply can follow.
    async fn receive(&mut self) -> bool {
        let Some(reply) = self.replies.next().await else { return false };
        if let Some(report) = WorkerReport::from_bytes(&reply) {
            self.reports.retain(|earlier| earlier.id != report.id);
            self.reports.push(report);
        }
        true
    }
}

fn possible_logs(recorded: &BTreeMap<String, String>, queue: &str) -> Vec<String> {
    recorded.get(queue).cloned().into_iter().chain(control_names(queue)).collect()
}

/// Returns the names of all control logs of a virtual host.
pub fn listed_logs(listed: &[QueueSeen]) -> BTreeSet<String> {
    let is_log = |queue: &&QueueSeen| queue.is_stream() && Auxiliary::ControlLog.owner(&queue.name).is_some();
    listed.iter().filter(is_log).map(|queue| queue.name.clone()).collect()
}
