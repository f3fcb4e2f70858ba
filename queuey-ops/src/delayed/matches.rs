//! The matches of a scan, and their summary. No I/O.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashSet},
    ops::RangeInclusive,
};

use serde::Serialize;
use uuid::Uuid;

use super::job::{DelayedJob, Ticket};
use crate::{DelayKind, reason_group};

/// Number of groups from which the further reasons of a job type share one group.
const MAX_GROUPS: usize = 200;

/// The due time and the id of a job, by which the jobs are listed.
pub type DueOrder = (Option<u64>, Uuid);

/// The tickets of the jobs that a scan has selected, and a summary `T` of those that are due first.
#[derive(Debug, Clone)]
pub struct DelayedMatches<T> {
    jobs: Vec<Match>,
    first: BTreeMap<(DueOrder, usize), (Ticket, T)>,
    /// The last job of the previous page. `None` for the first page.
    after: Option<DueOrder>,
    max_first: usize,
    /// The number of each group, by its kind, job type and reason.
    groups: BTreeMap<(DelayKind, String, Option<String>), usize>,
    /// The scopes of the jobs in the outbox.
    pub scopes: BTreeSet<String>,
}

/// The delayed jobs with the same kind and type, and a similar reason. Times are milliseconds since the Unix epoch.
#[derive(Debug, Clone, Default, Serialize)]
#[non_exhaustive]
pub struct DelayedGroup {
    /// See [`DelayKind::as_str`].
    pub kind: &'static str,
    /// Name of the job type.
    #[serde(rename = "type")]
    pub job_type: String,
    /// The pattern for [`Filter::reason_like`](crate::Filter::reason_like). `None` for no reason, and for various ones.
    pub like: Option<String>,
    /// Number of jobs.
    pub jobs: u64,
    /// Time of the earliest failed attempt. `None` if no job has failed.
    pub first_failed_ms: Option<u64>,
    /// The earliest due time, if any is known.
    pub next_due_ms: Option<u64>,
}

#[derive(Debug, Clone)]
struct Match {
    ticket: Ticket,
    kind: DelayKind,
    group: usize,
    order: DueOrder,
    first_failed_ms: Option<u64>,
}

impl<T> DelayedMatches<T> {
    /// Creates an empty set that keeps up to `max_first` summaries.
    pub fn new(max_first: usize) -> Self {
        DelayedMatches {
            jobs: Vec::new(),
            first: BTreeMap::new(),
            after: None,
            max_first,
            groups: BTreeMap::new(),
            scopes: BTreeSet::new(),
        }
    }

    /// Keeps the summaries of the jobs after this one instead. All jobs still count.
    #[must_use]
    pub fn after(self, after: Option<DueOrder>) -> Self {
        DelayedMatches { after, ..self }
    }

    /// Adds a job, and summarizes it if it is among the first.
    pub fn add(&mut self, job: &DelayedJob, summarize: impl FnOnce(&DelayedJob) -> T) {
        let order = (job.due_ms, job.letter.info.id.unwrap_or_default());
        let position = (order, self.jobs.len());
        let group = self.group_of(job);
        let first_failed_ms =
            job.letter.envelope.as_ref().and_then(|job| Some(job.attempt_errors().first()?.at_ms));
        self.jobs.push(Match { ticket: job.ticket, kind: job.kind, group, order, first_failed_ms });
        self.scopes.extend(job.scope.clone());
        if Some(order) <= self.after {
            return;
        }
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

    /// Returns the number of the jobs on earlier pages.
    pub fn skipped(&self) -> u64 {
        self.jobs.iter().filter(|job| Some(job.order) <= self.after).count() as u64
    }

    /// Returns the value of [`after`](Self::after) for the next page. `None` if no job follows the summarized ones.
    pub fn next_page(&self) -> Option<DueOrder> {
        let last = self.first.keys().next_back().map(|(order, _)| *order).or(self.after);
        self.jobs.iter().any(|job| Some(job.order) > last).then(|| last.unwrap_or_default())
    }

    /// Returns the number of all jobs.
    pub fn total(&self) -> u64 {
        self.jobs.len() as u64
    }

    /// Counts the jobs of each kind that has any.
    pub fn counts(&self) -> BTreeMap<DelayKind, u64> {
        let mut counts = BTreeMap::new();
        for job in &self.jobs {
            *counts.entry(job.kind).or_default() += 1;
        }
        counts
    }

    /// Returns the groups that have jobs: the retries first, and of each kind the largest first.
    pub fn groups(&self) -> Vec<DelayedGroup> {
        let earlier = |one: Option<u64>, other| one.into_iter().chain(other).min();
        let mut sums = vec![DelayedGroup::default(); self.groups.len()];
        for job in &self.jobs {
            let sum = &mut sums[job.group];
            sum.jobs += 1;
            sum.first_failed_ms = earlier(sum.first_failed_ms, job.first_failed_ms);
            sum.next_due_ms = earlier(sum.next_due_ms, job.order.0);
        }
        let mut groups = Vec::from_iter(self.groups.iter().filter(|(_, number)| sums[**number].jobs > 0));
        groups.sort_by_key(|((kind, ..), number)| (*kind, Reverse(sums[**number].jobs)));
        let named = groups.into_iter().map(|((kind, job_type, like), number)| DelayedGroup {
            kind: kind.as_str(),
            job_type: job_type.clone(),
            like: like.clone(),
            ..sums[*number]
        });
        named.collect()
    }

    /// Returns the tickets of one kind.
    pub fn tickets(&self, kind: DelayKind) -> Vec<Ticket> {
        self.jobs.iter().filter(|job| job.kind == kind).map(|job| job.ticket).collect()
    }

    /// Keeps only the `limit` tickets that are due first.
    pub fn truncate(&mut self, limit: usize) {
        self.jobs.sort_by_key(|job| job.order);
        self.jobs.truncate(limit);
    }

    /// Removes the wanted jobs, and returns their tickets.
    pub fn take(&mut self, is_wanted: impl Fn(DelayKind, Ticket) -> bool) -> Vec<Ticket> {
        self.take_matching(|job| is_wanted(job.kind, job.ticket))
    }

    /// Removes the jobs that were due in this time, and returns their number.
    pub fn remove_due(&mut self, time_ms: RangeInclusive<u64>) -> u64 {
        self.take_matching(|job| job.order.0.is_some_and(|due_ms| time_ms.contains(&due_ms))).len() as u64
    }

    fn take_matching(&mut self, is_wanted: impl Fn(&Match) -> bool) -> Vec<Ticket> {
        let taken = Vec::from_iter(self.jobs.extract_if(.., |job| is_wanted(job)).map(|job| job.ticket));
        let all = HashSet::<_>::from_iter(&taken);
        self.first.retain(|_, (ticket, _)| !all.contains(ticket));
        taken
    }

    fn group_of(&mut self, job: &DelayedJob) -> usize {
        let info = &job.letter.info;
        let like = (!info.reason.is_empty()).then(|| reason_group(&info.reason));
        let mut key = (job.kind, info.job_type.clone().unwrap_or_default(), like);
        let next = self.groups.len();
        if next >= MAX_GROUPS && !self.groups.contains_key(&key) {
            key.2 = None;
        }
        *self.groups.entry(key).or_insert(next)
    }
}
