//! The scans of delayed jobs, and the runs of their matches.
//!
//! Only a request with `read_after` starts a scan. A run takes exactly the jobs that a scan has counted.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use queuey_core::{AttemptError, Rate, backend::now_ms};
use queuey_ops::{DelayKind, DelayedJob, DelayedJobs, DelayedMatches, Filter, OperationProgress, Ticket};
use serde::Serialize;
use uuid::Uuid;

use crate::{
    audit::{Change, Operator},
    dead::selection::Selection,
    failure::{Failure, Result},
    format::truncate,
    hidden::Hidden,
    params::Params,
    payload::indent,
};

const MAX_SCANS: usize = 16;

/// Maximum number of jobs that a scan lists.
const MAX_LISTED: usize = 100;

const MAX_PAYLOAD_CHARS: usize = 20_000;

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

/// A queue, and a filter on its delayed jobs.
pub(crate) struct Query {
    pub(crate) params: Params,
    /// The id of the newest scan that is too old. `None` accepts that there is no scan.
    read_after: Option<u64>,
    filter: Filter,
    kind: Option<DelayKind>,
}

/// The jobs of a scan that an operator has confirmed.
pub(crate) struct RunRequest {
    pub(crate) queue: String,
    scan: u64,
    kind: Option<DelayKind>,
    id: Option<Uuid>,
    rate: Option<Rate>,
}

struct Scan {
    params: Params,
    progress: OperationProgress,
    /// `None` while the scan runs.
    matches: Option<DelayedMatches<Entry>>,
    missing: Vec<String>,
}

#[derive(Serialize)]
pub(crate) struct DelayedView {
    pub(crate) scan: Option<ScanView>,
    pub(crate) run: Option<Run>,
}

#[derive(Serialize)]
pub(crate) struct ScanView {
    pub(crate) id: u64,
    /// `None` while the scan runs.
    pub(crate) matched: Option<u64>,
    /// The jobs that are due first.
    pub(crate) jobs: Vec<Entry>,
    /// Sentences about the jobs that the scan has left out.
    pub(crate) missing: Vec<String>,
    #[serde(skip)]
    pub(crate) counts: BTreeMap<DelayKind, u64>,
    #[serde(skip)]
    pub(crate) progress: OperationProgress,
}

#[derive(Clone, Serialize)]
pub(crate) struct Entry {
    pub(crate) id: Uuid,
    #[serde(rename = "type")]
    pub(crate) job_type: String,
    pub(crate) kind: &'static str,
    pub(crate) attempt: u32,
    pub(crate) due_ms: Option<u64>,
    pub(crate) reason: String,
    pub(crate) errors: Vec<AttemptError>,
    pub(crate) payload: String,
}

#[derive(Clone, Serialize)]
pub(crate) struct Run {
    pub(crate) by: String,
    pub(crate) selected: u64,
    pub(crate) released: u64,
    pub(crate) finished_ms: Option<u64>,
    pub(crate) problems: Vec<String>,
    #[serde(skip)]
    progress: OperationProgress,
}

impl Query {
    pub(crate) fn parse(mut params: Params, hidden: &Hidden) -> Result<Self> {
        params.take::<String>("newer_than")?;
        let read_after = params.take("read_after")?;
        let mut rest = params.clone();
        let kind = rest.take("kind")?;
        let tag: Option<String> = rest.take("tag")?;
        if tag.is_some() && !hidden.is_empty() {
            return Err(Failure::invalid(
                "tags often come from payloads, so they are hidden and can't be searched",
            ));
        }
        let filter =
            tag.iter().map(|tag| tag.trim()).fold(Selection::parse(rest, hidden)?.filter, Filter::tag);
        params.0.sort();
        Ok(Query { params, read_after, filter, kind })
    }
}

impl RunRequest {
    pub(crate) fn parse(form: &str) -> Result<Self> {
        let request = Params::read(form, |params| {
            Ok(RunRequest {
                queue: params.require("queue")?,
                scan: params.require("scan")?,
                kind: params.take("kind")?,
                id: params.take("id")?,
                rate: params.take("rate")?,
            })
        })?;
        if request.kind.is_some() == request.id.is_some() {
            return Err(Failure::invalid("a run needs either a `kind` or an `id`"));
        }
        Ok(request)
    }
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
        let scans = self.scans.lock();
        let scan = scans.iter().find(|(_, scan)| scan.params == query.params).map(|(id, scan)| ScanView {
            id: *id,
            matched: scan.matches.as_ref().map(DelayedMatches::total),
            jobs: scan
                .matches
                .iter()
                .flat_map(DelayedMatches::first)
                .map(|(_, entry)| entry.clone())
                .collect(),
            missing: scan.missing.clone(),
            counts: scan.matches.as_ref().map(DelayedMatches::counts).unwrap_or_default(),
            progress: scan.progress.clone(),
        });
        Ok(DelayedView { scan, run: run.map(|run| Run { released: run.progress.done(), ..run }) })
    }

    /// Starts a run in the background, which logs its own result.
    pub(crate) fn start_run(
        self: &Arc<Self>,
        request: RunRequest,
        jobs: DelayedJobs,
        by: &Operator,
    ) -> Result<Run> {
        let mut runs = self.runs.lock();
        if runs.get(&request.queue).is_some_and(|run| run.finished_ms.is_none()) {
            return Err(Failure::invalid("another run of this queue has yet to end"));
        }
        let (tickets, subject) = self.take_tickets(&request)?;
        let run = Run {
            by: by.name().to_owned(),
            selected: tickets.len() as u64,
            released: 0,
            finished_ms: None,
            problems: Vec::new(),
            progress: jobs.progress().clone(),
        };
        runs.insert(request.queue.clone(), run.clone());
        let change = Change::new(by, "delayed run", &subject);
        let delayed = self.clone();
        tokio::spawn(async move {
            let report = jobs.run(&tickets, request.rate).await;
            let problems = Vec::from_iter(report.gaps.into_iter().map(|gap| gap.text));
            let result = format!("{} of {} released", report.released, tickets.len());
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

    pub(crate) fn stop_run(&self, queue: &str) -> Result<()> {
        let runs = self.runs.lock();
        runs.get(queue)
            .map(|run| run.progress.stop())
            .ok_or_else(|| Failure::not_found("this queue has no run"))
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
        scans.retain(|id, scan| scan.params != query.params || *id > too_old || scan.matches.is_none());
        if scans.values().any(|scan| scan.params == query.params) {
            return Ok(());
        }
        if scans.len() == MAX_SCANS {
            let oldest = scans.iter().find(|(_, scan)| scan.matches.is_some()).map(|(id, _)| *id);
            scans.remove(
                &oldest.ok_or_else(|| Failure::unavailable("too many scans are waiting; try again later"))?,
            );
        }
        let progress = jobs.progress().clone();
        scans.insert(id, Scan { params: query.params.clone(), progress, matches: None, missing: Vec::new() });
        tokio::spawn(self.clone().scan(id, jobs, query.filter.clone(), query.kind));
        Ok(())
    }

    async fn scan(self: Arc<Self>, id: u64, jobs: DelayedJobs, filter: Filter, kind: Option<DelayKind>) {
        let _turn = self.turn.lock().await;
        let mut matches = DelayedMatches::new(MAX_LISTED);
        let scanning = jobs.scan(|mut job| {
            // A filter must never see hidden values.
            job.letter = self.hidden.apply(job.letter).letter;
            if kind.is_none_or(|kind| kind == job.kind) && filter.matches(&job.letter) {
                matches.add(&job, to_entry);
            }
        });
        let gaps = scanning.await;
        if let Some(scan) = self.scans.lock().get_mut(&id) {
            scan.matches = Some(matches);
            scan.missing = gaps.into_iter().map(|gap| gap.text).collect();
        }
    }

    /// Removes the confirmed jobs from their scan. Returns their tickets, and their description for the log.
    fn take_tickets(&self, request: &RunRequest) -> Result<(Vec<Ticket>, String)> {
        let outdated = || Failure::not_found("this list is outdated; read the jobs again");
        let mut scans = self.scans.lock();
        let scan = scans.get_mut(&request.scan).filter(|scan| scan.params.get("queue") == request.queue);
        let Some(Scan { params, matches: Some(matches), .. }) = scan else { return Err(outdated()) };
        if request.kind.is_some() && matches.scopes.len() > 1 {
            return Err(Failure::invalid("the jobs belong to several scopes; give the dashboard a scope"));
        }
        let own = matches.first().find(|(_, entry)| Some(entry.id) == request.id).map(|(ticket, _)| *ticket);
        let tickets = matches.take(|kind, ticket| Some(kind) == request.kind || Some(ticket) == own);
        let mut subject = Vec::from_iter(params.0.iter().map(|(name, value)| format!("{name}: {value}")));
        subject.extend(request.kind.map(|kind| format!("all {}", kind.noun(0))));
        subject.extend(request.id.map(|id| format!("job {id}")));
        if tickets.is_empty() { Err(outdated()) } else { Ok((tickets, subject.join("; "))) }
    }
}

fn to_entry(job: &DelayedJob) -> Entry {
    let info = &job.letter.info;
    let envelope = job.letter.envelope.as_ref();
    Entry {
        id: info.id.unwrap_or_default(),
        job_type: info.job_type.clone().unwrap_or_default(),
        kind: job.kind.as_str(),
        attempt: info.attempts.unwrap_or(1),
        due_ms: job.due_ms,
        reason: info.reason.clone(),
        errors: envelope.map(queuey_core::Envelope::attempt_errors).unwrap_or_default(),
        payload: envelope
            .map(|job| truncate(&indent(job.payload.get()), MAX_PAYLOAD_CHARS))
            .unwrap_or_default(),
    }
}
