//! Counts the jobs of a queue and of its parts on the broker.

use std::collections::BTreeSet;

use queuey_core::{Error, Result, backend::now_ms, control::WorkerReport, operate::Level};
use serde::Serialize;
use tokio::time::{Instant, timeout_at};

use super::{
    parts::Parts,
    sources::{REQUEST_TIMEOUT, Sources, find},
};
use crate::{Activity, ManagementError, QueueSeen, Rates, held_for, time::epoch_ms};

/// The broker's figures for one queue, or their sum.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Figures {
    pub ready: Option<u64>,
    pub in_flight: Option<u64>,
    pub delayed: Option<u64>,
    pub consumers: Option<u64>,
    /// Time since the enqueue of the first job in the queue, or of an older job that waits in a worker for its key.
    pub oldest_ms: Option<u64>,
    /// Rates of the last ten minutes, oldest first. Empty if they are unknown.
    pub in_per_s: Vec<f64>,
    pub out_per_s: Vec<f64>,
    #[serde(skip)]
    pub rates: Rates,
}

/// The figures of a queue and of its existing parts, each with its name.
#[derive(Debug, Default)]
pub(super) struct Counts {
    /// `None` if the broker has only a part of the queue, or only its dead letters.
    pub(super) own: Option<Figures>,
    pub(super) shards: Vec<(String, Figures)>,
    pub(super) intakes: Vec<(String, Figures)>,
    pub(super) sources: Vec<(String, Figures)>,
    pub(super) dead: Option<u64>,
    /// The lowest count of the queue's own consumers during the survey.
    pub(super) lasting_consumers: u64,
}

pub(super) struct Counter<'a> {
    sources: Sources<'a>,
    listed: Option<&'a [QueueSeen]>,
    reports: &'a [WorkerReport],
    has_rates: bool,
    /// End of the requests for rates in a tool that polls. They take long if there are many queues.
    deadline: Instant,
}

impl<'a> Counter<'a> {
    pub(super) async fn new(
        sources: Sources<'a>,
        listed: Option<&'a [QueueSeen]>,
        reports: &'a [WorkerReport],
        wants_rates: bool,
    ) -> Self {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        let mut counter = Counter { sources, listed, reports, has_rates: false, deadline };
        if wants_rates
            && listed.is_some()
            && let Some(api) = sources.management
        {
            counter.has_rates = counter.until_deadline(api.has_rates()).await == Some(true);
        }
        counter
    }

    /// Fails with [`Error::NoQueue`] if the broker has neither the queue, nor a shard, nor its dead-letter queue.
    pub(super) async fn count(&self, name: &str) -> Result<Counts> {
        let own = self.figures(name, self.has_rates).await?;
        let mut parts = Parts::find(name, self.sources.known, self.listed.unwrap_or_default(), self.reports);
        if self.listed.is_none() && own.is_some() {
            parts.shards.extend(self.sources.recorded_shards(name).await?);
        }
        let mut counts = Counts {
            lasting_consumers: own.as_ref().and_then(|own| own.consumers).unwrap_or(0),
            own,
            shards: self.existing(parts.shards, self.has_rates).await?,
            dead: self.dead(name).await,
            ..Counts::default()
        };
        if counts.own.is_none() && counts.shards.is_empty() && counts.dead.is_none() {
            return Err(Error::NoQueue(name.to_owned()));
        }
        // The rates of these parts belong to no sum, so only a tool that lists the parts gets them.
        let has_rates = self.has_rates && self.sources.session.is_polling;
        counts.intakes = self.existing(parts.intakes, has_rates).await?;
        for source in parts.sources {
            match self.figures(&source, has_rates).await {
                // A source belongs to another service.
                Ok(None) | Err(Error::AccessRefused { .. }) => {}
                figures => counts.sources.extend(figures?.map(|figures| (source, figures))),
            }
        }
        Ok(counts)
    }

    async fn existing(&self, names: BTreeSet<String>, has_rates: bool) -> Result<Vec<(String, Figures)>> {
        let mut existing = Vec::new();
        for name in names {
            existing.extend(self.figures(&name, has_rates).await?.map(|figures| (name, figures)));
        }
        Ok(existing)
    }

    /// Returns `None` for a missing queue.
    async fn figures(&self, name: &str, has_rates: bool) -> Result<Option<Figures>> {
        if self.is_unlisted(name) {
            return Ok(None);
        }
        let seen = self.seen(name);
        let (activity, rates) = match self.sources.management {
            Some(api) if has_rates && seen.is_some() => {
                self.until_deadline(api.activity_and_rates(name)).await.unwrap_or_default()
            }
            _ => (Activity::default(), Rates::default()),
        };
        let level = match seen.and_then(|seen| seen.messages_ready).zip(activity.consumers) {
            Some((ready, consumers)) if self.sources.session.is_polling => Some(Level::new(ready, consumers)),
            _ => self.level(name).await?,
        };
        Ok(level.map(|level| Figures {
            ready: Some(level.ready),
            consumers: Some(level.consumers),
            in_flight: seen.and_then(|seen| seen.messages_unacknowledged),
            delayed: self.listed.and_then(|listed| held_for(listed, name)),
            oldest_ms: activity.head_enqueued_at.map(|at| now_ms().saturating_sub(epoch_ms(at))),
            in_per_s: activity.incoming,
            out_per_s: activity.outgoing,
            rates,
        }))
    }

    /// Counts dead letters. Only the management API counts those that a scan has taken.
    async fn dead(&self, queue: &str) -> Option<u64> {
        let name = self.sources.backend.dead_letter_queue(queue);
        let total = self.seen(&name).and_then(|seen| seen.messages);
        if self.is_unlisted(&name) || self.sources.session.is_polling && total.is_some() {
            return total;
        }
        match self.level(&name).await.ok()?? {
            Level { ready, consumers: 0, .. } => Some(ready),
            Level { ready, .. } => Some(total?.max(ready)),
        }
    }

    /// Counts over AMQP, where a queue without a leader seems empty. Only the management API tells the two apart.
    async fn level(&self, name: &str) -> Result<Option<Level>> {
        let level = self.sources.level(name).await?;
        if level == Some(Level::default()) && self.seen(name).is_some_and(QueueSeen::is_out_of_service) {
            return Err(Error::Unavailable { queue: name.to_owned(), why: "it has no leader".to_owned() });
        }
        Ok(level)
    }

    async fn until_deadline<T>(
        &self,
        request: impl Future<Output = Result<T, ManagementError>>,
    ) -> Option<T> {
        if !self.sources.session.is_polling {
            return request.await.ok();
        }
        if Instant::now() >= self.deadline {
            return None;
        }
        timeout_at(self.deadline, request).await.ok()?.ok()
    }

    fn seen(&self, name: &str) -> Option<&QueueSeen> {
        find(self.listed?, name)
    }

    /// Returns `true` if a tool that polls has a list, and the list lacks the queue.
    fn is_unlisted(&self, name: &str) -> bool {
        self.sources.session.is_polling && self.listed.is_some() && self.seen(name).is_none()
    }
}

impl Counts {
    /// Returns the sum over the queue and its parts.
    pub(super) fn total(&self) -> Figures {
        let shards = self.shards.iter().map(|(_, figures)| figures);
        let mut total = sum(shards.clone().chain(&self.own));
        // All jobs of an ordered queue pass through its shards, and some through the queue itself before that.
        let has_consumer = |figures: &Figures| figures.consumers > Some(0);
        let is_ordered = shards.clone().any(has_consumer) || !self.own.iter().any(has_consumer);
        if is_ordered && !self.shards.is_empty() {
            let Figures { in_per_s, out_per_s, rates, .. } = sum(shards);
            total = Figures { in_per_s, out_per_s, rates, ..total };
        }
        // The rates of these parts would count each message twice, and their consumers stay during a pause.
        for (_, part) in self.intakes.iter().chain(&self.sources) {
            total.ready = add(total.ready, part.ready);
            total.in_flight = add(total.in_flight, part.in_flight);
        }
        total
    }
}

fn sum<'a>(all: impl Iterator<Item = &'a Figures>) -> Figures {
    let add_series =
        |one: &[f64], other: &[f64]| one.iter().zip(other).map(|(one, other)| one + other).collect();
    // The broker has no rate for an idle queue.
    let add_rates = |one: Option<f64>, other| one.into_iter().chain(other).reduce(|sum, rate| sum + rate);
    let plus = |one: Figures, other: Figures| Figures {
        ready: add(one.ready, other.ready),
        in_flight: add(one.in_flight, other.in_flight),
        delayed: add(one.delayed, other.delayed),
        consumers: one.consumers.max(other.consumers),
        oldest_ms: one.oldest_ms.max(other.oldest_ms),
        in_per_s: add_series(&one.in_per_s, &other.in_per_s),
        out_per_s: add_series(&one.out_per_s, &other.out_per_s),
        rates: Rates {
            incoming: add_rates(one.rates.incoming, other.rates.incoming),
            outgoing: add_rates(one.rates.outgoing, other.rates.outgoing),
        },
    };
    all.cloned().reduce(plus).unwrap_or_default()
}

fn add(one: Option<u64>, other: Option<u64>) -> Option<u64> {
    Some(one? + other?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_message_counts_once_in_the_ready_jobs_and_in_the_rates() {
        let part = |ready, consumers, rate| {
            let figures = Figures { ready: Some(ready), consumers: Some(consumers), ..Figures::default() };
            (String::new(), Figures { in_per_s: vec![rate], ..figures })
        };
        let total = |shard_consumers, shard_rate| {
            let counts = Counts {
                own: Some(part(1, 1, 3.0).1),
                shards: vec![part(2, shard_consumers, shard_rate)],
                intakes: vec![part(4, 1, 3.0)],
                sources: vec![part(8, 1, 3.0)],
                ..Counts::default()
            };
            let total = counts.total();
            (total.ready, total.in_per_s)
        };
        assert_eq!(total(1, 5.0), (Some(15), vec![5.0]));
        assert_eq!(total(0, 0.0), (Some(15), vec![3.0]), "the queue is no longer ordered");
    }
}
