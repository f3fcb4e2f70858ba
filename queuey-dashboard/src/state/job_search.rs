//! Searches the workers, the dead letters and the database for one job.

use std::sync::{Arc, atomic::Ordering::Relaxed};

use queuey_core::{
    backend::now_ms,
    control::{JobQuery, JobReport},
    outbox::{FinishedJob, StoredRow},
};
use queuey_ops::{
    JobSearch, StoredStatus, parse_job_id,
    survey::{FoundJob, JobPlaces},
};
use tokio::time::Instant;
use uuid::Uuid;

use super::Shared;
use crate::{
    dead::{lookup::Lookup, scans::MAX_AGE_MS},
    failure::{Failure, Result},
    jobs::{self, JobView, Search},
    params::Params,
};

impl Shared {
    /// Says where the job with the parameter `id` is, and adds its stored status. The id may be a group's.
    pub(crate) async fn job(self: &Arc<Self>, mut params: Params) -> Result<JobView> {
        let id = parse_job_id(&params.require::<String>("id")?).map_err(Failure::invalid)?;
        let newer_than = params.take("newer_than")?.unwrap_or_else(|| now_ms().saturating_sub(MAX_AGE_MS));
        let mut places = Places::new(self, id, newer_than);
        let mut found = FoundJob::search(id, &mut places).await?;
        if found.row.is_some() {
            found.whereabouts.payload = jobs::hide_payload(found.whereabouts.payload.take(), &self.hidden);
        }
        let mut queue_pause = None;
        let mut follow_ups = Vec::new();
        if found.stored.as_group().is_some() {
            follow_ups = self.outbox()?.follow_ups(id).await?;
        } else if !found.lacks_broker {
            if let Some(listed) = self.delayed.find(id) {
                found.add_delayed(listed);
            }
            if let Ok(overview) = self.overview().await {
                let stored = found.stored.job.as_ref().map(|status| &*status.queue);
                let queue = found.whereabouts.queue.as_deref().or(stored);
                queue_pause = queue.and_then(|queue| overview.describe_pause(queue));
                found.whereabouts.log = found.whereabouts.log.take().or_else(|| overview.log_of(queue));
            }
        }
        let Places { is_searching, workers_read_ms, dead_read_ms, .. } = places;
        let view = JobView::new(found, is_searching, &self.hidden);
        Ok(JobView { follow_ups, queue_pause, workers_read_ms, dead_read_ms, ..view })
    }

    /// Returns the queues whose dead-letter queue has messages or a reader. The overview's counts may lag.
    async fn queues_with_dead_letters(self: &Arc<Self>) -> Result<Vec<String>> {
        let mut names = Vec::new();
        for queue in &self.overview().await?.queues {
            let level =
                self.broker.sources().level(&self.broker.backend.dead_letter_queue(&queue.name)).await?;
            names.extend(level.filter(|level| level.ready + level.consumers > 0).map(|_| queue.name.clone()));
        }
        Ok(names)
    }

    async fn advance(&self, lookup: &mut Lookup, id: Uuid) -> Result<()> {
        let began = Instant::now();
        while let Some(request) = lookup.next_request(id, began) {
            match self.dead_letters(&request?).await {
                Ok(listing) if listing.finished_ms.is_none() => {}
                Ok(listing) => {
                    let limit =
                        (listing.scanned < listing.total).then(|| "the scan reached its limit".to_owned());
                    lookup.finish_queue(listing.dead_letters.last(), listing.error.or(limit));
                }
                Err(failure) => lookup.finish_queue(None, Some(failure.message)),
            }
        }
        Ok(())
    }
}

/// The places of one job. Each answer is shared between the requests for that id.
struct Places<'a> {
    shared: &'a Arc<Shared>,
    id: Uuid,
    search: Arc<Search>,
    /// A search of the dead letters that began by this time is repeated.
    newer_than: u64,
    /// `true` if the search of the dead letters needs another request.
    is_searching: bool,
    workers_read_ms: Option<u64>,
    dead_read_ms: Option<u64>,
}

impl<'a> Places<'a> {
    fn new(shared: &'a Arc<Shared>, id: Uuid, newer_than: u64) -> Self {
        let search = shared.searches.of(id);
        Places {
            shared,
            id,
            search,
            newer_than,
            is_searching: false,
            workers_read_ms: None,
            dead_read_ms: None,
        }
    }
}

impl JobPlaces for Places<'_> {
    type Failure = Failure;

    fn describe(failure: &Failure) -> &str {
        &failure.message
    }

    async fn status(&mut self) -> Result<StoredStatus, String> {
        let Some(outbox) = &self.shared.outbox else { return Ok(StoredStatus::default()) };
        outbox.status(self.id).await.map_err(|failure| failure.message)
    }

    async fn ask_workers(&mut self) -> Result<JobSearch> {
        let shared = self.shared.clone();
        let query = JobQuery::of(&[self.id], &[]).with_payloads();
        let replies = self.search.replies.get(async move { shared.ask_workers(&query).await }).await?;
        self.workers_read_ms = Some(replies.read_ms);
        Ok(JobSearch::clone(&replies))
    }

    async fn dead_letter(&mut self, replies: &mut JobSearch) -> Result<Option<JobReport>> {
        let settled_ms = replies.sightings.iter().filter_map(|seen| seen.job.since_ms).max();
        let newer_than = self.shared.dead.scans.changed_ms.load(Relaxed).max(self.newer_than);
        let mut kept = self.search.lookup.lock().await;
        let lookup = match kept.take().filter(|lookup| !lookup.is_outdated(settled_ms, newer_than)) {
            Some(lookup) => kept.insert(lookup),
            None => kept.insert(Lookup::new(self.shared.queues_with_dead_letters().await?, settled_ms)),
        };
        self.shared.advance(lookup, self.id).await?;
        self.is_searching = lookup.is_running();
        self.dead_read_ms = Some(lookup.started_ms);
        replies.gaps.extend(lookup.gaps.iter().cloned());
        if lookup.found.is_none() && !self.shared.overview().await?.is_complete {
            replies
                .gaps
                .push("Only the dead letters of the queues on the page Queues were searched.".to_owned());
        }
        Ok(lookup.found.clone())
    }

    async fn outbox_row(&mut self, stored: &StoredStatus) -> Result<Option<StoredRow>, String> {
        // The search reads all rows, and the page of a tracked job refreshes itself.
        let Some(outbox) = self.shared.outbox.clone().filter(|_| stored.job.is_none()) else {
            return Ok(None);
        };
        let id = self.id;
        let row = self.search.row.get(async move { outbox.find_row(id).await }).await;
        row.map(|row| Option::clone(&row)).map_err(|failure| failure.message)
    }

    async fn mark(&mut self) -> Result<Option<FinishedJob>, String> {
        let Some(outbox) = self.shared.outbox.clone() else { return Ok(None) };
        let id = self.id;
        let mark = self.search.mark.get(async move { outbox.find_mark(id).await }).await;
        mark.map(|mark| Option::clone(&mark)).map_err(|failure| failure.message)
    }
}
