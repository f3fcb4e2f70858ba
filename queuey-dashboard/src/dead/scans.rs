//! Scans dead letters in the background, so that a page can show the first of them at once.
//!
//! A scan locks its queue and can count as a delivery. An open page therefore keeps its result, even a
//! failure, until the user asks again or changes the queue.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

use parking_lot::Mutex;
use queuey_core::backend::{format_error_chain, now_ms};
use queuey_ops::{Fingerprint, Progress};
use serde::Serialize;
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

use super::{
    readers::{Reader, Readers},
    selection::Selection,
    snapshots::Snapshots,
    summary::{Counts, Entry, Group, Summary},
};
use crate::{
    broker::Broker,
    failure::{Failure, Result},
    params::Params,
};

/// Number of dead letters on a page.
pub(crate) const PAGE_SIZE: u64 = 25;

/// Number of dead letters that a scan keeps. Later pages need another scan.
const WINDOW_SIZE: u64 = 4 * PAGE_SIZE;

/// Maximum number of scans, running or finished.
const MAX_SCANS: usize = 32;

/// Time for which a request waits for its scan before it returns a partial result.
const RESULT_TIMEOUT: Duration = Duration::from_millis(400);

/// Default for the maximum age of a result.
const MAX_AGE_MS: u64 = 30_000;

/// Time without a request after which a scan stops in favour of another reader.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3);

/// Recent scans and their matches.
#[derive(Default)]
pub(crate) struct Scans {
    /// The most recently requested last.
    recent: Mutex<Vec<Arc<Scan>>>,
    pub(crate) snapshots: Arc<Snapshots>,
}

/// A request for one page of dead letters.
#[derive(Debug)]
pub(crate) struct PageRequest {
    /// The queue and the filter.
    pub(crate) params: Params,
    pub(crate) page: u64,
    /// Results up to this time are too old.
    newer_than: u64,
}

/// The view of a scan.
#[derive(Debug, Serialize)]
pub(crate) struct Listing {
    /// End of the scan. `None` while it runs, in which case the counts are partial.
    pub(crate) finished_ms: Option<u64>,
    pub(crate) error: Option<String>,
    pub(crate) total: u64,
    pub(crate) scanned: u64,
    pub(crate) matched: u64,
    /// Name of the matches, for a replay or deletion. `None` until the scan has succeeded.
    pub(crate) snapshot: Option<String>,
    pub(crate) groups: Vec<Group>,
    pub(crate) types: Counts,
    pub(crate) fields: BTreeMap<String, Counts>,
    /// The keys of `fields`, and `type` for `types`, whose counts may be too low.
    pub(crate) lower_bounds: Vec<String>,
    pub(crate) dead_letters: Vec<Entry>,
    /// Parameters for an operation on the matches.
    #[serde(skip)]
    pub(crate) fixed: Params,
}

struct Scan {
    params: Params,
    /// Number of matches before the kept dead letters.
    skip: u64,
    selection: Selection,
    progress: Progress,
    requested_at: Mutex<Instant>,
    found: Mutex<(Summary, Vec<Entry>)>,
    snapshot: OnceLock<String>,
    /// Time and error of the end. `None` while the scan runs.
    end: watch::Sender<Option<(u64, Option<String>)>>,
}

impl PageRequest {
    pub(crate) fn parse(mut params: Params) -> Result<Self> {
        let page = params.take::<u32>("page")?.unwrap_or(1).max(1).into();
        let newer_than = params.take("newer_than")?.unwrap_or_else(|| now_ms().saturating_sub(MAX_AGE_MS));
        Ok(PageRequest { params, page, newer_than })
    }

    /// Returns the number of matches on earlier pages.
    pub(crate) fn offset(&self) -> u64 {
        (self.page - 1) * PAGE_SIZE
    }

    fn window_start(&self) -> u64 {
        self.offset() / WINDOW_SIZE * WINDOW_SIZE
    }
}

impl Scans {
    /// Returns the state of the request's scan, and starts the scan if necessary.
    pub(crate) async fn list(
        &self,
        broker: &Broker,
        readers: &Readers,
        request: &PageRequest,
    ) -> Result<Listing> {
        let selection = Selection::parse(request.params.clone())?;
        let recent = reuse(&mut self.recent.lock(), request);
        let scan = match recent {
            Some(scan) => scan,
            None => self.start(readers.open(broker, &selection.queue).await?, selection, request)?,
        };
        let _ = timeout(RESULT_TIMEOUT, scan.end.subscribe().wait_for(Option::is_some)).await;
        Ok(scan.listing(request.offset()))
    }

    /// Discards the finished scans of a queue that has changed.
    pub(super) fn forget(&self, queue: &str) {
        self.recent.lock().retain(|scan| scan.selection.queue != queue || scan.finished_ms().is_none());
    }

    fn start(&self, reader: Reader, selection: Selection, request: &PageRequest) -> Result<Arc<Scan>> {
        let mut scans = self.recent.lock();
        if let Some(scan) = reuse(&mut scans, request) {
            return Ok(scan);
        }
        if scans.len() >= MAX_SCANS {
            let oldest = scans.iter().position(|scan| scan.finished_ms().is_some());
            let busy = || Failure::unavailable("too many scans are running; try again later");
            scans.remove(oldest.ok_or_else(busy)?);
        }
        let scan = Arc::new(Scan {
            params: request.params.clone(),
            skip: request.window_start(),
            selection,
            progress: reader.letters.progress().clone(),
            requested_at: Mutex::new(Instant::now()),
            found: Mutex::default(),
            snapshot: OnceLock::new(),
            end: watch::Sender::new(None),
        });
        scans.push(scan.clone());
        let (running, snapshots) = (scan.clone(), self.snapshots.clone());
        tokio::spawn(async move { reader.exclusively(running.run(&reader, &snapshots)).await });
        Ok(scan)
    }
}

/// Returns the request's scan and marks it as requested. Removes the scan instead if it is stopped or too old.
fn reuse(scans: &mut Vec<Arc<Scan>>, request: &PageRequest) -> Option<Arc<Scan>> {
    let index =
        scans.iter().position(|scan| scan.params == request.params && scan.skip == request.window_start())?;
    let scan = scans.remove(index);
    if scan.progress.is_stopped() || scan.finished_ms().is_some_and(|at| at <= request.newer_than) {
        return None;
    }
    *scan.requested_at.lock() = Instant::now();
    scans.push(scan.clone());
    Some(scan)
}

impl Scan {
    async fn run(&self, reader: &Reader, snapshots: &Snapshots) {
        let stop_when_idle = async {
            while !reader.is_contended() || self.requested_at.lock().elapsed() < IDLE_TIMEOUT {
                tokio::time::sleep(IDLE_TIMEOUT / 10).await;
            }
            self.progress.stop();
            std::future::pending().await
        };
        let result = tokio::select! {
            result = self.read(reader) => result,
            never = stop_when_idle => never,
        };
        self.found.lock().0.shrink();
        let result = result.map(|matches| self.snapshot.get_or_init(|| snapshots.add(matches)));
        self.end.send_replace(Some((now_ms(), result.err().map(|error| format_error_chain(&error)))));
    }

    /// Returns the fingerprints of the matches.
    async fn read(&self, reader: &Reader) -> queuey_core::Result<Vec<Fingerprint>> {
        let mut matches = Vec::new();
        let mut scan = reader.letters.scan(self.selection.filter.clone(), u64::MAX).await?;
        while let Some(letter) = scan.next_letter().await? {
            // Prefetched messages are always ready, so the loop would otherwise block its thread.
            tokio::task::coop::consume_budget().await;
            matches.push(Fingerprint::of(&letter));
            let (summary, entries) = &mut *self.found.lock();
            if (self.skip..self.skip + WINDOW_SIZE).contains(&summary.matched) {
                entries.push(Entry::new(&letter));
            }
            summary.add(&letter);
        }
        scan.end().await;
        Ok(matches)
    }

    fn finished_ms(&self) -> Option<u64> {
        self.end.borrow().as_ref().map(|(at, _)| *at)
    }

    fn listing(&self, offset: u64) -> Listing {
        let (finished_ms, error) = self.end.borrow().clone().unzip();
        let (summary, entries) = &*self.found.lock();
        let page = entries.iter().skip((offset - self.skip) as usize).take(PAGE_SIZE as usize);
        Listing {
            finished_ms,
            error: error.flatten(),
            total: self.progress.all(),
            scanned: self.progress.seen(),
            matched: summary.matched,
            snapshot: self.snapshot.get().cloned(),
            groups: summary.groups(),
            types: summary.types(),
            fields: summary.repeating_fields(),
            lower_bounds: summary.lower_bounds(),
            dead_letters: page.cloned().collect(),
            fixed: self.selection.fixed.clone(),
        }
    }
}
