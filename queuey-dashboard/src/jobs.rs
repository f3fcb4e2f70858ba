//! The views of the running jobs, and of one job that a user searches for.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use queuey_core::{
    control::{JobStage, Minute},
    outbox::{FinishedJob, FollowUpStatus, StoredRow},
    status::{GroupStatus, Status},
};
use queuey_ops::{JobSearch, Sighting, Whereabouts, survey::FoundJob};
use serde::Serialize;
use serde_json::value::RawValue;
use uuid::Uuid;

use crate::{
    cache::Cache,
    dead::lookup::Lookup,
    hidden::Hidden,
    outbox::{Limit, Wait},
};

/// Maximum number of jobs on the page of running jobs.
const MAX_RUNNING: usize = 200;

/// Maximum number of ids whose searches are shared between requests.
const MAX_SEARCHES: usize = 32;

/// Time for which a search of the outbox is reused. It reads all rows.
const ROW_MAX_AGE: Duration = Duration::from_secs(5);

/// Time for which a search of the marks is reused. It reads those of all finished jobs.
const MARK_MAX_AGE: Duration = Duration::from_secs(300);

pub(crate) const JOBS_MAX_AGE: Duration = Duration::from_secs(2);

#[derive(Debug, Serialize)]
pub(crate) struct Activity {
    /// The running jobs, the longest run first.
    pub(crate) running: Vec<Sighting>,
    /// The minutes of the last hour that had runs, by queue.
    pub(crate) history: BTreeMap<String, Vec<Minute>>,
    /// Sentences about the jobs that the view lacks.
    pub(crate) missing: Vec<String>,
    #[serde(skip)]
    pub(crate) has_workers: bool,
}

#[derive(Debug, Serialize)]
pub(crate) struct JobView {
    #[serde(flatten)]
    pub(crate) job: Whereabouts,
    /// `true` while dead letters are being read for the id.
    pub(crate) is_searching: bool,
    /// Sentences about the places that the search has missed.
    pub(crate) missing: Vec<String>,
    /// The stored status of a tracked job. Its answer is JSON text.
    pub(crate) status: Option<Status<String>>,
    /// The job's group, or the group with the id.
    pub(crate) group: Option<GroupStatus>,
    /// The key for which the job is held.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) held_by: Option<Limit>,
    /// The waits and the signals of the job.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) waits: Vec<Wait>,
    /// The follow-ups of the group with the id.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) follow_ups: Vec<FollowUpStatus>,
    /// The pause of the job's queue in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) queue_pause: Option<String>,
    /// The time of the workers' replies. `None` if none was asked.
    pub(crate) workers_read_ms: Option<u64>,
    /// The start of the search of the dead letters. `None` if the job needed none.
    pub(crate) dead_read_ms: Option<u64>,
    /// `true` if `status` is a better answer than the search of the broker.
    #[serde(skip)]
    pub(crate) is_superseded: bool,
}

/// The searches for the latest ids.
#[derive(Default)]
pub(crate) struct Searches(Mutex<VecDeque<(Uuid, Arc<Search>)>>);

/// The state that all requests for one id share.
pub(crate) struct Search {
    pub(crate) replies: Arc<Cache<JobSearch>>,
    /// The job's row in the outbox.
    pub(crate) row: Arc<Cache<Option<StoredRow>>>,
    pub(crate) mark: Arc<Cache<Option<FinishedJob>>>,
    /// `None` until the dead letters are needed.
    pub(crate) lookup: tokio::sync::Mutex<Option<Lookup>>,
}

impl Activity {
    pub(crate) fn new(search: JobSearch) -> Self {
        let JobSearch { workers, sightings: mut running, history, gaps: mut missing, .. } = search;
        running.sort_by_key(|seen| (seen.job.since_ms.map(|ms| ms / 1_000), seen.job.id));
        if running.len() > MAX_RUNNING {
            missing.push(format!("only the {MAX_RUNNING} longest of {} runs are listed", running.len()));
            running.truncate(MAX_RUNNING);
        }
        let history = history.into_iter().map(|(queue, minutes)| (queue, minutes.into_values().collect()));
        Activity { running, history: history.collect(), missing, has_workers: !workers.is_empty() }
    }
}

impl JobView {
    /// Creates the view, without the hidden parts of the status.
    pub(crate) fn new(found: FoundJob, is_searching: bool, hidden: &Hidden) -> Self {
        let summary = found.summary();
        let is_superseded = found.is_superseded();
        let FoundJob { whereabouts: mut job, stored, gaps, .. } = found;
        job.summary = summary;
        JobView {
            job,
            is_searching,
            missing: gaps,
            held_by: stored.held_by.as_ref().map(|key| Limit::of(key, hidden)),
            waits: stored.waits.iter().map(|wait| Wait::of(wait, hidden)).collect(),
            status: stored.job.map(|status| hidden.status(status)),
            group: stored.group,
            follow_ups: Vec::new(),
            queue_pause: None,
            workers_read_ms: None,
            dead_read_ms: None,
            is_superseded,
        }
    }
}

impl Searches {
    /// Returns the search for an id. A new search replaces the oldest one.
    pub(crate) fn of(&self, id: Uuid) -> Arc<Search> {
        let mut searches = self.0.lock();
        if let Some((_, search)) = searches.iter().find(|(own, _)| *own == id) {
            return search.clone();
        }
        let search = Arc::new(Search {
            replies: Cache::new(JOBS_MAX_AGE),
            row: Cache::new(ROW_MAX_AGE),
            mark: Cache::new(MARK_MAX_AGE),
            lookup: Default::default(),
        });
        searches.push_front((id, search.clone()));
        searches.truncate(MAX_SEARCHES);
        search
    }
}

/// Removes the hidden values from the workers' replies, and the texts that may have them: keys, and the errors of parsers.
pub(crate) fn hide(search: &mut JobSearch, hidden: &Hidden) {
    for Sighting { job, .. } in &mut search.sightings {
        job.key = None;
        job.payload = hide_payload(job.payload.take(), hidden);
        if job.stage == JobStage::Settled {
            job.detail.clear();
        }
    }
}

pub(crate) fn hide_payload(payload: Option<String>, hidden: &Hidden) -> Option<String> {
    Some(hidden.payload(&RawValue::from_string(payload?).ok()?).into_owned())
}
