//! Scans dead letters in the background, so that a page can show the first of them at once.
//!
//! A scan locks its queue and can count as a delivery. An open page therefore keeps its result, even a
//! failure, until the user asks again or changes the queue.

use std::{
    collections::{BTreeMap, HashMap, HashSet, VecDeque},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use queuey_core::backend::{format_error_chain, now_ms};
use queuey_ops::{Filter, Fingerprint, OperationProgress};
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
    hidden::Shown,
    params::Params,
};

/// Value of the parameter `order` that lists the newest dead letters first.
pub(crate) const NEWEST: &str = "newest";

/// Number of dead letters on a page.
pub(crate) const PAGE_SIZE: u64 = 25;

/// Number of dead letters that a scan keeps. Later pages need another scan.
const WINDOW_SIZE: u64 = 4 * PAGE_SIZE;

/// Maximum number of finished scans, of the unfinished scans of one queue, and of queues with such scans.
const MAX_SCANS: usize = 32;

/// Time for which a request waits for its scan before it returns a partial result.
const RESULT_TIMEOUT: Duration = Duration::from_millis(400);

/// Default for the maximum age of a result.
pub(crate) const MAX_AGE_MS: u64 = 30_000;

/// Time without a request after which a running or waiting scan stops in favour of another reader.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3);

/// Recent scans and their matches.
#[derive(Default)]
pub(crate) struct Scans {
    /// The most recently requested last.
    recent: Mutex<Vec<Arc<Scan>>>,
    pub(crate) snapshots: Arc<Snapshots>,
    /// End of the latest change of any dead letters, in milliseconds since the Unix epoch.
    pub(crate) changed_ms: AtomicU64,
}

/// A request for one page of dead letters.
#[derive(Debug)]
pub(crate) struct PageRequest {
    /// The queue, the filter, and `order` if the newest dead letters come first.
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
    progress: OperationProgress,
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
        match params.take::<String>("order")?.as_deref() {
            None | Some("oldest") => {}
            Some(NEWEST) => params = params.with("order", NEWEST),
            Some(_) => return Err(Failure::invalid("the value of `order` must be `oldest` or `newest`")),
        }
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
        selection: Selection,
        request: &PageRequest,
    ) -> Result<Listing> {
        let recent = reuse(&mut self.recent.lock(), request);
        let scan = match recent {
            Some(scan) => scan,
            None => self.start(readers.open(broker, &selection.queue).await?, selection, request)?,
        };
        let _ = timeout(RESULT_TIMEOUT, scan.end.subscribe().wait_for(Option::is_some)).await;
        Ok(scan.listing(request.offset()))
    }

    /// Returns a dead letter that a recent scan has listed.
    pub(crate) fn entry(&self, fingerprint: &str) -> Option<Entry> {
        let find = |scan: &Arc<Scan>| {
            scan.found.lock().1.iter().find(|entry| entry.fingerprint == fingerprint).cloned()
        };
        self.recent.lock().iter().find_map(find)
    }

    /// Discards the finished scans of a queue that has changed.
    pub(super) fn forget(&self, queue: &str) {
        self.changed_ms.store(now_ms(), Relaxed);
        self.recent.lock().retain(|scan| scan.selection.queue != queue || scan.finished_ms().is_none());
    }

    fn start(&self, reader: Reader, selection: Selection, request: &PageRequest) -> Result<Arc<Scan>> {
        let mut scans = self.recent.lock();
        if let Some(scan) = reuse(&mut scans, request) {
            return Ok(scan);
        }
        make_room(&mut scans, &selection.queue)?;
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
        tokio::spawn(async move { running.run(&reader, &snapshots).await });
        Ok(scan)
    }
}

/// Discards the oldest finished scans. Fails if a new scan of `queue` would exceed a limit.
fn make_room(scans: &mut Vec<Arc<Scan>>, queue: &str) -> Result<()> {
    scans.retain(|scan| !scan.progress.is_stopped());
    let unfinished = scans.iter().filter(|scan| scan.finished_ms().is_none());
    let (own, others): (Vec<_>, Vec<_>) =
        unfinished.map(|scan| &scan.selection.queue).partition(|own| *own == queue);
    let mut excess = (scans.len() - own.len() - others.len() + 1).saturating_sub(MAX_SCANS);
    if own.len() >= MAX_SCANS || HashSet::<_>::from_iter(others).len() >= MAX_SCANS {
        return Err(Failure::unavailable("too many scans are running; try again later"));
    }
    scans.retain(|scan| {
        let is_discarded = excess > 0 && scan.finished_ms().is_some();
        excess -= usize::from(is_discarded);
        !is_discarded
    });
    Ok(())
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
            let is_wanted =
                || self.finished_ms().is_some() || self.requested_at.lock().elapsed() < IDLE_TIMEOUT;
            while !reader.is_contended() || is_wanted() {
                tokio::time::sleep(IDLE_TIMEOUT / 10).await;
            }
            self.progress.stop();
            std::future::pending::<std::convert::Infallible>().await
        };
        let work = async {
            let Some(_guard) = reader.lock().await else {
                return self.finish(Some("the scan was dropped, because nobody asked for it".to_owned()));
            };
            let result = self.read(reader).await;
            let result = result.map(|matches| self.snapshot.get_or_init(|| snapshots.add(matches)));
            self.finish(result.err().map(|error| format_error_chain(&error)));
            reader.settle().await;
        };
        tokio::select! {
            () = work => {}
            never = stop_when_idle => match never {},
        }
    }

    fn finish(&self, error: Option<String>) {
        self.found.lock().0.shrink();
        self.end.send_replace(Some((now_ms(), error)));
    }

    /// Returns the fingerprints of the matches.
    async fn read(&self, reader: &Reader) -> queuey_core::Result<Vec<Fingerprint>> {
        let (mut matches, mut newest) = (Vec::new(), VecDeque::new());
        let is_newest_first = self.params.get("order") == NEWEST;
        self.visit_matches(reader, |shown| {
            matches.push(shown.fingerprint);
            let (summary, entries) = &mut *self.found.lock();
            let is_in_window = (self.skip..self.skip + WINDOW_SIZE).contains(&summary.matched);
            summary.add(&shown.letter);
            if is_newest_first {
                newest.push_front(shown);
                newest.truncate(WINDOW_SIZE as usize);
            } else if is_in_window {
                entries.push(Entry::new(&shown, &reader.hidden));
            }
        })
        .await?;
        if is_newest_first {
            let entries = match self.skip {
                0 => newest.iter().map(|shown| Entry::new(shown, &reader.hidden)).collect(),
                _ => self.read_window_from_end(reader, &matches).await?,
            };
            self.found.lock().1 = entries;
        }
        Ok(matches)
    }

    /// Reads the queue again, because only the complete first pass tells which matches are in the window.
    async fn read_window_from_end(
        &self,
        reader: &Reader,
        matches: &[Fingerprint],
    ) -> queuey_core::Result<Vec<Entry>> {
        let window = matches.iter().rev().skip(self.skip as usize).take(WINDOW_SIZE as usize);
        let mut entries: HashMap<_, _> = window.clone().map(|fingerprint| (*fingerprint, None)).collect();
        reader.settle().await;
        self.visit_matches(reader, |shown| {
            if let Some(entry) = entries.get_mut(&shown.fingerprint) {
                *entry = Some(Entry::new(&shown, &reader.hidden));
            }
        })
        .await?;
        Ok(window.filter_map(|fingerprint| entries.get(fingerprint)?.clone()).collect())
    }

    async fn visit_matches(&self, reader: &Reader, mut visit: impl FnMut(Shown)) -> queuey_core::Result<()> {
        // The filter must never see hidden values.
        let (all, filter) = (&Filter::new(), &self.selection.filter);
        let (before, after) = if reader.hidden.is_empty() { (filter, all) } else { (all, filter) };
        let mut scan = reader.scan(before).await?;
        while let Some(letter) = scan.next_letter().await? {
            // Prefetched messages are always ready, so the loop would otherwise block its thread.
            tokio::task::coop::consume_budget().await;
            let shown = reader.hidden.apply(letter);
            if after.matches(&shown.letter) {
                visit(shown);
            }
        }
        scan.end().await;
        Ok(())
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
