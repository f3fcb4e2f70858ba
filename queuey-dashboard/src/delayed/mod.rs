//! The scans of delayed jobs, and the runs that release or remove their matches.
//!
//! Only a request with `read_after` starts a scan. A run takes exactly the jobs that a scan has counted.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
};

use parking_lot::Mutex;
use queuey_core::backend::now_ms;
use queuey_ops::{
    DelayKind, DelayedGroup, DelayedJobs, DelayedMatches, OperationProgress, RemovalMeans, Ticket,
    Whereabouts,
};
use serde::Serialize;
use uuid::Uuid;

use crate::{
    audit::Operator,
    failure::{Failure, Result},
    hidden::Hidden,
    params::Params,
    shown::ShownState,
};

mod query;
mod entry;
mod run;

pub(crate) use entry::Entry;
use entry::to_entry;
pub(crate) use query::{PageStart, Query};
use run::Choice;
pub(crate) use run::{Effect, Run, RunRequest};

const MAX_SCANS: usize = 16;

/// Maximum number of jobs that a scan lists.
const MAX_LISTED: usize = 100;

/// Time for which the result of a run is shown.
const RESULT_TTL_MS: u64 = 300_000;

pub(crate) struct Delayed {
    hidden: Arc<Hidden>,
    /// The latest scan of each filter, by its start in milliseconds since the Unix epoch.
    scans: Mutex<BTreeMap<u64, Scan>>,
    /// The latest run of each queue.
    runs: Mutex<BTreeMap<String, Run>>,
    /// Lets one scan read at a time.
    turn: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct Scan {
    params: Params,
    from: Option<PageStart>,
    /// `None` while the scan runs.
    finished_ms: Option<u64>,
    /// Number of the matches that were dropped, because they have become due since.
    became_due: u64,
    /// `true` if the scan has probably missed jobs.
    is_partial: bool,
    progress: OperationProgress,
    /// `None` while the scan runs.
    matches: Option<DelayedMatches<Entry>>,
    /// The cancelled jobs that would match.
    cancelled: Vec<Ticket>,
    advice: Option<String>,
    missing: Vec<String>,
}

#[derive(Serialize)]
pub(crate) struct DelayedView {
    pub(crate) scan: Option<ScanView>,
    pub(crate) run: Option<Run>,
    /// The queue and the filter.
    #[serde(skip)]
    pub(crate) params: Params,
}

#[derive(Serialize)]
pub(crate) struct ScanView {
    pub(crate) id: u64,
    /// `None` while the scan runs.
    pub(crate) matched: Option<u64>,
    /// `true` if further jobs probably match.
    pub(crate) is_lower_bound: bool,
    /// Number of further matches, which have become due since the scan.
    pub(crate) became_due: u64,
    /// Number of the matches on earlier pages.
    pub(crate) skipped: u64,
    /// The value of `from` for the next page. `None` at the end.
    pub(crate) next: Option<PageStart>,
    /// Number of further matches, which are cancelled.
    pub(crate) cancelled: u64,
    pub(crate) groups: Vec<DelayedGroup>,
    /// The probable reason for an empty result.
    #[serde(skip)]
    pub(crate) advice: Option<String>,
    /// The jobs that are due first.
    pub(crate) jobs: Vec<Entry>,
    /// Sentences about the jobs that the scan has left out.
    pub(crate) missing: Vec<String>,
    #[serde(skip)]
    pub(crate) counts: BTreeMap<DelayKind, u64>,
    #[serde(skip)]
    pub(crate) progress: OperationProgress,
}

impl Delayed {
    pub(crate) fn new(hidden: Arc<Hidden>) -> Arc<Self> {
        Arc::new(Delayed {
            hidden,
            scans: Mutex::default(),
            runs: Mutex::default(),
            turn: Default::default(),
        })
    }

    pub(crate) fn view(self: &Arc<Self>, query: &Query, jobs: DelayedJobs) -> Result<DelayedView> {
        self.start_scan_if_asked(query, jobs)?;
        let run = self.runs.lock().get(query.params.get("queue")).cloned();
        let run = run.filter(|run| run.finished_ms.is_none_or(|at| now_ms() < at + RESULT_TTL_MS));
        let mut scans = self.scans.lock();
        let is_recent = |scan: &Scan| scan.finished_ms.is_none_or(|at| at > query.newer_than);
        let scan = scans.iter_mut().find(|(_, scan)| scan.answers(query) && is_recent(scan));
        let scan = scan.map(|(id, scan)| scan.view(*id));
        Ok(DelayedView { scan, run: run.map(Run::with_progress), params: query.params.clone() })
    }

    /// Describes a job as the latest scan has listed it, if any has.
    pub(crate) fn find(&self, id: Uuid) -> Option<Whereabouts> {
        self.scans.lock().iter().rev().find_map(|(read_ms, scan)| {
            let (_, entry) = scan.matches.as_ref()?.first().find(|(_, entry)| entry.id == id)?;
            Some(entry.whereabouts(scan.params.get("queue"), *read_ms))
        })
    }

    /// Starts a run in the background, which logs its own result. Only a removal has `means`.
    pub(crate) fn start_run(
        self: &Arc<Self>,
        request: RunRequest,
        jobs: DelayedJobs,
        means: Option<&RemovalMeans>,
        by: &Operator,
    ) -> Result<Run> {
        let mut runs = self.runs.lock();
        if runs.get(&request.queue).is_some_and(|run| run.finished_ms.is_none()) {
            return Err(Failure::invalid("another run of this queue has yet to end"));
        }
        let (tickets, params) = self.take_tickets(&request, means)?;
        let change = request.to_change(by, &params);
        let run = Run {
            started_ms: now_ms(),
            by: by.name().to_owned(),
            selected: tickets.len() as u64,
            effect: request.effect,
            released: 0,
            removed: 0,
            params,
            finished_ms: None,
            problems: Vec::new(),
            progress: jobs.progress().clone(),
        };
        runs.insert(request.queue.clone(), run.clone());
        let delayed = self.clone();
        tokio::spawn(async move {
            let (result, problems) = request.carry_out(&jobs, &tickets).await;
            change.end(Some(if problems.is_empty() {
                Ok(result)
            } else {
                Err(format!("{result}; {}", problems.join("; ")))
            }));
            if let Some(run) = delayed.runs.lock().get_mut(&request.queue) {
                run.finished_ms = Some(now_ms());
                run.problems = problems;
            }
        });
        Ok(run)
    }

    pub(crate) fn stop_run(&self, queue: &str, shown: &ShownState) -> Result<()> {
        let runs = self.runs.lock();
        let run = runs.get(queue).ok_or_else(|| Failure::not_found("this queue has no run"))?;
        shown
            .ensure(&run.started_ms, || format!("that run has ended, and {} has started another", run.by))?;
        run.progress.stop();
        Ok(())
    }

    /// Stops all scans and runs, and waits until they have returned their jobs.
    pub(crate) async fn stop_all(&self) {
        self.scans.lock().values().for_each(|scan| scan.progress.stop());
        self.runs.lock().values().for_each(|run| run.progress.stop());
        let _turn = self.turn.lock().await;
        while self.runs.lock().values().any(|run| run.finished_ms.is_none()) {
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    }

    fn start_scan_if_asked(self: &Arc<Self>, query: &Query, jobs: DelayedJobs) -> Result<()> {
        let Some(too_old) = query.read_after else { return Ok(()) };
        let mut scans = self.scans.lock();
        let id = scans.keys().next_back().map_or(0, |newest| newest + 1).max(now_ms());
        if too_old > id {
            return Err(Failure::invalid("`read_after` is in the future"));
        }
        scans.retain(|id, scan| !scan.answers(query) || *id > too_old || scan.matches.is_none());
        if scans.values().any(|scan| scan.answers(query)) {
            return Ok(());
        }
        if scans.len() == MAX_SCANS {
            let oldest = scans.iter().find(|(_, scan)| scan.matches.is_some()).map(|(id, _)| *id);
            scans.remove(
                &oldest.ok_or_else(|| Failure::unavailable("too many scans are waiting; try again later"))?,
            );
        }
        let progress = jobs.progress().clone();
        scans
            .insert(id, Scan { params: query.params.clone(), from: query.from, progress, ..Scan::default() });
        tokio::spawn(self.clone().scan(id, jobs, query.clone()));
        Ok(())
    }

    async fn scan(self: Arc<Self>, id: u64, jobs: DelayedJobs, query: Query) {
        let _turn = self.turn.lock().await;
        let mut matches = DelayedMatches::new(MAX_LISTED).after(query.from.map(|from| from.0));
        let mut cancelled = Vec::new();
        let scanning = jobs.scan(|mut job| {
            // A filter must never see hidden values.
            job.letter = self.hidden.apply(job.letter).letter;
            if query.matches(&job) {
                if job.is_cancelled {
                    cancelled.push(job.ticket);
                    matches.scopes.extend(job.scope);
                } else {
                    matches.add(&job, to_entry);
                }
            }
        });
        let gaps = scanning.await;
        if let Some(scan) = self.scans.lock().get_mut(&id) {
            if matches.total() == 0 && cancelled.is_empty() {
                scan.advice = query.filter.advice();
            }
            scan.finished_ms = Some(now_ms());
            scan.is_partial = gaps.iter().any(|gap| gap.misses_jobs);
            scan.matches = Some(matches);
            scan.cancelled = cancelled;
            scan.missing = gaps.into_iter().map(|gap| gap.text).collect();
        }
    }

    /// Removes the confirmed jobs from all scans. Returns their tickets, and the filter of their own scan.
    fn take_tickets(
        &self,
        request: &RunRequest,
        means: Option<&RemovalMeans>,
    ) -> Result<(Vec<Ticket>, Params)> {
        let outdated = || Failure::not_found("this list is outdated; read the jobs again");
        let mut scans = self.scans.lock();
        let scan = scans.get_mut(&request.scan).filter(|scan| scan.params.get("queue") == request.queue);
        let Some(Scan { params, matches: Some(matches), cancelled, .. }) = scan else {
            return Err(outdated());
        };
        let tickets = match request.choice {
            Choice::Kind(_) | Choice::Cancelled if matches.scopes.len() > 1 => {
                return Err(Failure::invalid(
                    "the jobs belong to several scopes; give the dashboard a scope",
                ));
            }
            Choice::Kind(wanted) => matches.tickets(wanted),
            Choice::Job(id) => {
                let listed = matches.first().filter(|(_, entry)| entry.id == id);
                let mut tickets = Vec::from_iter(listed.map(|(ticket, _)| *ticket));
                if tickets.len() > 1 && request.effect == Effect::Remove {
                    return Err(Failure::invalid(
                        "several listed jobs have this id; narrow the filter to one of them",
                    ));
                }
                tickets.truncate(1);
                tickets
            }
            Choice::Cancelled => cancelled.clone(),
        };
        let params = params.clone();
        let is_taken = |ticket: &&Ticket| means.is_none_or(|means| means.suffice_for(**ticket));
        let taken: HashSet<&Ticket> = tickets.iter().filter(is_taken).collect();
        if taken.is_empty()
            && let Some(refusal) = means.and_then(|means| means.refusals(&tickets).pop())
        {
            return Err(Failure::invalid(refusal.text));
        }
        for scan in scans.values_mut() {
            scan.cancelled.retain(|ticket| !taken.contains(ticket));
            if let Some(matches) = &mut scan.matches {
                matches.take(|_, ticket| taken.contains(&ticket));
            }
        }
        if tickets.is_empty() { Err(outdated()) } else { Ok((tickets, params)) }
    }
}

impl Scan {
    fn answers(&self, query: &Query) -> bool {
        self.params == query.params && self.from == query.from
    }

    /// Drops the jobs that have become due since the scan's start at `id`, and returns the view of the others.
    fn view(&mut self, id: u64) -> ScanView {
        self.became_due += self.matches.as_mut().map_or(0, |matches| matches.remove_due(id..=now_ms()));
        let matches = self.matches.as_ref();
        ScanView {
            id,
            matched: matches.map(DelayedMatches::total),
            is_lower_bound: self.is_partial,
            became_due: self.became_due,
            skipped: matches.map_or(0, DelayedMatches::skipped),
            next: matches.and_then(DelayedMatches::next_page).map(PageStart),
            jobs: matches
                .into_iter()
                .flat_map(DelayedMatches::first)
                .map(|(_, entry)| entry.clone())
                .collect(),
            cancelled: self.cancelled.len() as u64,
            groups: matches.map(DelayedMatches::groups).unwrap_or_default(),
            advice: self.advice.clone(),
            missing: self.missing.clone(),
            counts: matches.map(DelayedMatches::counts).unwrap_or_default(),
            progress: self.progress.clone(),
        }
    }
}
