//! The search for one job: which places are read, in which order, and whose answer counts.

use queuey_core::{
    backend::now_ms,
    control::{JobReport, JobStage},
    outbox::{FinishedJob, StoredRow},
};
use uuid::Uuid;

use crate::{JobSearch, Place, StoredStatus, Whereabouts, describe_group, describe_status};

/// A tool's access to the places of one job. Without a database, its places are empty. The text of an error is the reason
/// for the user.
#[allow(
    async_fn_in_trait,
    reason = "each tool names its own type, so it sees whether the futures are `Send`"
)]
pub trait JobPlaces {
    /// A failure that ends the search of the broker.
    type Failure;

    fn describe(failure: &Self::Failure) -> &str;

    async fn status(&mut self) -> Result<StoredStatus, String>;

    async fn ask_workers(&mut self) -> Result<JobSearch, Self::Failure>;

    /// Returns the job's last dead letter, and adds the queues that it could not read to the gaps of `replies`.
    async fn dead_letter(&mut self, replies: &mut JobSearch) -> Result<Option<JobReport>, Self::Failure>;

    async fn outbox_row(&mut self, stored: &StoredStatus) -> Result<Option<StoredRow>, String>;

    async fn mark(&mut self) -> Result<Option<FinishedJob>, String>;
}

/// The result of a search.
#[derive(Debug)]
pub struct FoundJob {
    pub whereabouts: Whereabouts,
    pub stored: StoredStatus,
    /// The row of a job that is in the outbox.
    pub row: Option<StoredRow>,
    /// Sentences about the places that the search has missed.
    pub gaps: Vec<String>,
    /// `true` if the broker has failed, so that only the stored status is known.
    pub lacks_broker: bool,
}

impl FoundJob {
    /// Reads the stored status, the workers, the dead letters, the outbox and the marks of finished jobs, as far as needed.
    /// The id may be a group's. The delayed jobs come last, with [`add_delayed`](Self::add_delayed).
    ///
    /// # Errors
    ///
    /// The failure of the broker, unless the job has a stored status.
    pub async fn search<P: JobPlaces>(id: Uuid, places: &mut P) -> Result<Self, P::Failure> {
        let mut found = FoundJob {
            whereabouts: Whereabouts::unknown(id),
            stored: StoredStatus::default(),
            row: None,
            gaps: Vec::new(),
            lacks_broker: false,
        };
        let mut unread = None;
        match places.status().await {
            Ok(stored) => found.stored = stored,
            Err(why) => {
                unread = Some(format!("the stored status was not read, nor the rest of the database: {why}"));
            }
        }
        if found.stored.as_group().is_some() {
            return Ok(found);
        }
        if let Err(failure) = found.search_places(id, places, unread.is_none()).await {
            if found.stored.job.is_none() {
                return Err(failure);
            }
            found.gaps.push(format!("the broker was not searched: {}", P::describe(&failure)));
            found.lacks_broker = true;
        }
        found.gaps.extend(unread);
        Ok(found)
    }

    /// Reads all places but the status. Each read of a database that has just failed would wait for its own time limit.
    async fn search_places<P: JobPlaces>(
        &mut self,
        id: Uuid,
        places: &mut P,
        database_answers: bool,
    ) -> Result<(), P::Failure> {
        let mut replies = places.ask_workers().await?;
        let needs_search = !self.stored.has_succeeded() && !self.stored.is_asleep();
        let is_in_worker =
            replies.sightings.iter().any(|seen| seen.job.id == id && seen.job.stage < JobStage::Settled);
        let mut dead = None;
        // Reading dead letters can take minutes.
        if needs_search && !is_in_worker {
            dead = places.dead_letter(&mut replies).await?;
        }
        if database_answers
            && needs_search
            && replies.whereabouts(id, dead.as_ref(), now_ms()).place() == Place::Unknown
        {
            match places.outbox_row(&self.stored).await {
                Ok(row) => self.row = row,
                Err(why) => replies.gaps.push(format!("the outbox was not searched: {why}")),
            }
        }
        self.whereabouts = match &self.row {
            Some(row) => Whereabouts::in_outbox(id, row),
            None => replies.whereabouts(id, dead.as_ref(), now_ms()),
        };
        // A worker knows only that the job has left it.
        if let Some(job) = &self.stored.job
            && self.stored.is_asleep()
            && matches!(self.whereabouts.place(), Place::OnBroker | Place::Unknown)
        {
            self.whereabouts = self.whereabouts.asleep(job);
        }
        self.gaps = replies.gaps;
        if database_answers && self.is_unknown() {
            match places.mark().await {
                Ok(Some(mark)) => self.whereabouts = Whereabouts::finished(id, mark),
                Ok(None) => {}
                Err(why) => self.gaps.push(format!("the marks of finished jobs were not searched: {why}")),
            }
        }
        Ok(())
    }

    /// Returns `true` if no place has a trace of the id.
    pub fn is_unknown(&self) -> bool {
        self.whereabouts.place() == Place::Unknown && self.stored.job.is_none() && self.stored.group.is_none()
    }

    /// Adds what a scan of the delayed jobs has seen of the job. Every other trace is a better answer.
    pub fn add_delayed(&mut self, delayed: Whereabouts) {
        if self.is_unknown() {
            self.whereabouts = delayed;
        } else if self.whereabouts.payload.is_none() {
            self.whereabouts.payload = delayed.payload;
        }
    }

    /// Returns `true` if the stored status is a better answer than the other places.
    pub fn is_superseded(&self) -> bool {
        self.stored.supersedes(&self.whereabouts)
    }

    /// Returns the best answer in words, to follow "the job" or "the group".
    pub fn summary(&self) -> String {
        match (self.stored.as_group(), &self.stored.job) {
            (Some(group), _) => describe_group(group),
            (None, Some(job)) if self.is_superseded() => {
                self.stored.describe_key_pause(now_ms()).unwrap_or_else(|| describe_status(job, now_ms()))
            }
            _ => self.whereabouts.summary.clone(),
        }
    }
}
