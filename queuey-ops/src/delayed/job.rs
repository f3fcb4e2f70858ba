//! A delayed job, and the matches of a scan. No I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    str::FromStr,
    time::UNIX_EPOCH,
};

use queuey_core::{
    Envelope,
    operate::{DUE_HEADER, Message},
    outbox::StoredRow,
};

use crate::{Fingerprint, Letter};

/// The cause of a delay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum DelayKind {
    /// An attempt has failed.
    Retry,
    /// The handler has deferred the job, or a worker has, for example because of a rate.
    Deferral,
    /// The job was enqueued for a later time.
    Scheduled,
}

/// A job that is due later.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct DelayedJob {
    /// The job, in the form that a [`Filter`](crate::Filter) matches. Its reason is the last error of a retry, or the reason
    /// of a deferral.
    pub letter: Letter,
    /// The cause of the delay.
    pub kind: DelayKind,
    /// Due time in milliseconds since the Unix epoch. `None` if an earlier version has stored none.
    pub due_ms: Option<u64>,
    /// Name of the delay queue, or `outbox`.
    pub place: String,
    /// The scope of a job in the outbox.
    pub scope: Option<String>,
    /// The handle for [`DelayedJobs::run`](crate::DelayedJobs::run).
    pub ticket: Ticket,
}

/// Identifies one delay of one job. The job's next retry has another ticket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ticket(pub(super) Source);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Broker(Fingerprint),
    Row(i64),
}

/// The tickets of the jobs that a scan has selected, and a summary `T` of those that are due first.
#[derive(Debug, Clone)]
pub struct DelayedMatches<T> {
    tickets: Vec<(Option<u64>, DelayKind, Ticket)>,
    first: BTreeMap<(Option<u64>, usize), (Ticket, T)>,
    max_first: usize,
    /// The scopes of the jobs in the outbox.
    pub scopes: BTreeSet<String>,
}

impl DelayKind {
    /// All kinds.
    pub const ALL: &[Self] = &[Self::Retry, Self::Deferral, Self::Scheduled];

    /// Returns `retry`, `deferral` or `scheduled`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Retry => "retry",
            Self::Deferral => "deferral",
            Self::Scheduled => "scheduled",
        }
    }

    /// Returns the noun that follows this number, such as `retries`.
    pub const fn noun(self, count: u64) -> &'static str {
        match (self, count) {
            (Self::Scheduled, 1) => "scheduled job",
            (Self::Scheduled, _) => "scheduled jobs",
            (_, 1) => self.as_str(),
            (Self::Retry, _) => "retries",
            (Self::Deferral, _) => "deferrals",
        }
    }

    /// Returns the kind with its reason. A job that shows no trace of a worker counts as scheduled.
    fn of(job: &Envelope) -> (Self, String) {
        if job.unhandled_since_ms.is_some() {
            (Self::Deferral, "it waits for a worker with its handler".to_owned())
        } else if let Some(reason) = job.deferral_reason() {
            (Self::Deferral, reason)
        } else if job.attempt > 1 {
            (Self::Retry, job.attempt_errors().pop().map(|error| error.message).unwrap_or_default())
        } else if job.deferrals > 0 {
            (Self::Deferral, String::new())
        } else {
            (Self::Scheduled, String::new())
        }
    }
}

impl FromStr for DelayKind {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let kind = Self::ALL.iter().find(|kind| kind.as_str() == text);
        kind.copied().ok_or("write `retry`, `deferral` or `scheduled`")
    }
}

impl DelayedJob {
    /// Returns `None` for a message that is not a job.
    pub(super) fn of_message(mut message: Message, place: &str) -> Option<Self> {
        // Each level that the job has left counts as a death.
        message.death = None;
        let due_ms = message.headers.get(DUE_HEADER).and_then(serde_json::Value::as_u64);
        let mut letter = Letter::from_message(message);
        let ticket = Ticket(Source::Broker(Fingerprint::of(&letter)));
        let (kind, reason) = DelayKind::of(letter.envelope.as_ref()?);
        letter.info.reason = reason;
        Some(DelayedJob { letter, kind, due_ms, place: place.to_owned(), scope: None, ticket })
    }

    /// Returns `None` unless the row is a job of `queue`. A row with an error only waits for its relay's next try.
    pub(super) fn of_row(row: StoredRow, queue: &str) -> Option<Self> {
        let job = row.envelope.filter(|job| job.queue == queue && row.error.is_none())?;
        Some(DelayedJob {
            due_ms: row.due?.duration_since(UNIX_EPOCH).ok()?.as_millis().try_into().ok(),
            scope: Some(row.scope),
            ticket: Ticket(Source::Row(row.row)),
            ..Self::of_message(Message::new(job.to_bytes()), "outbox")?
        })
    }
}

impl<T> DelayedMatches<T> {
    /// Creates an empty set that keeps up to `max_first` summaries.
    pub fn new(max_first: usize) -> Self {
        DelayedMatches { tickets: Vec::new(), first: BTreeMap::new(), max_first, scopes: BTreeSet::new() }
    }

    /// Adds a job, and summarizes it if it is among the first.
    pub fn add(&mut self, job: &DelayedJob, summarize: impl FnOnce(&DelayedJob) -> T) {
        let position = (job.due_ms, self.tickets.len());
        self.tickets.push((job.due_ms, job.kind, job.ticket));
        self.scopes.extend(job.scope.clone());
        if self.first.len() == self.max_first && self.first.keys().next_back() > Some(&position) {
            self.first.pop_last();
        }
        if self.first.len() < self.max_first {
            self.first.insert(position, (job.ticket, summarize(job)));
        }
    }

    /// Returns the jobs that are due first, in that order.
    pub fn first(&self) -> impl Iterator<Item = &(Ticket, T)> {
        self.first.values()
    }

    /// Returns the number of all jobs.
    pub fn total(&self) -> u64 {
        self.tickets.len() as u64
    }

    /// Counts the jobs of each kind that has any.
    pub fn counts(&self) -> BTreeMap<DelayKind, u64> {
        let mut counts = BTreeMap::new();
        for (_, kind, _) in &self.tickets {
            *counts.entry(*kind).or_default() += 1;
        }
        counts
    }

    /// Keeps only the `limit` tickets that are due first.
    pub fn truncate(&mut self, limit: usize) {
        self.tickets.sort_by_key(|(due_ms, ..)| *due_ms);
        self.tickets.truncate(limit);
    }

    /// Removes the wanted jobs, and returns their tickets.
    pub fn take(&mut self, is_wanted: impl Fn(DelayKind, Ticket) -> bool) -> Vec<Ticket> {
        let taken = self.tickets.extract_if(.., |(_, kind, ticket)| is_wanted(*kind, *ticket));
        let taken = Vec::from_iter(taken.map(|(.., ticket)| ticket));
        self.first.retain(|_, (ticket, _)| !taken.contains(ticket));
        taken
    }
}
