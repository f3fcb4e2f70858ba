//! One round over all places of a queue's jobs. A job ends in the database first and leaves the broker last, so that a later
//! round finds whatever a failed one has left.

use std::{collections::HashMap, fmt, slice, time::Duration};

use queuey_core::{
    Envelope, Error, Result,
    backend::format_error_chain,
    control::WorkerReport,
    operate::{ConfirmedLevels, Level, Message, Operate, Reading},
    outbox::RowFilter,
    store::UNTIL_STARTED_METADATA,
};
use tokio::time::{Instant, sleep, timeout};

use super::{
    outcome::{Halt, Round},
    request::{Callback, Choice, Clear},
};
use crate::{
    Gap, Letter,
    dead::MAX_BATCH_SIZE,
    delayed::{Places, needs_database},
    describe_database_error, existing_shards,
    handle::target::Target,
    max_unacknowledged,
    queue::ReadLimit,
    survey::Parts,
};

/// Time in which a worker must empty an intake queue or a source once, so that its steady traffic is no gap.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(3);
const SETTLE_INTERVAL: Duration = Duration::from_millis(50);

/// Maximum number of jobs that a pass over ready jobs leaves. The broker keeps them in memory meanwhile.
const MAX_KEPT: u64 = 100_000;

/// Number of jobs that any pass can leave. A pass that ends earlier has only missed jobs that have expired.
const MIN_SCAN_SIZE: u64 = 10_000;

/// Time limit for the next message. A shard delivers none if a worker has taken it.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Remover<'a> {
    backend: &'a dyn Operate,
    target: &'a Target,
    options: &'a Clear,
    choice: &'a Choice,
    read_limit: ReadLimit,
    /// Number of the messages that the last pass has left on purpose, by queue. Each read may count as their delivery.
    kept: HashMap<String, u64>,
    round: Round,
    pub(super) removed: u64,
    /// Number of the removed jobs that had a key until their start.
    pub(super) until_started: u64,
}

/// The kind of a queue on the broker.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Ready {
        max_kept: u64,
    },
    /// All its messages must be read before one is removed.
    Delayed,
}

impl<'a> Remover<'a> {
    pub(super) async fn new(
        backend: &'a dyn Operate,
        target: &'a Target,
        options: &'a Clear,
        choice: &'a Choice,
    ) -> Self {
        let read_limit = ReadLimit::of(target.management.as_ref(), target.name()).await;
        let read_limit = read_limit.at_most(target.config.redelivery_limit);
        Remover {
            backend,
            target,
            options,
            choice,
            read_limit,
            kept: HashMap::new(),
            round: Round::default(),
            removed: 0,
            until_started: 0,
        }
    }

    /// Visits the places in the order in which jobs pass them. The rows also come first because each freed place would
    /// release a held job.
    pub(super) async fn run_round(&mut self) -> Result<Round> {
        self.round = Round::default();
        self.remove_rows().await?;
        let places = self.places().await;
        self.remove_delayed(&places).await?;
        self.remove_ready(&places, self.target.name()).await?;
        for shard in existing_shards(self.backend, self.target.name(), Default::default()).await? {
            if shard.level.consumers > 0 {
                self.round.busy_shards.push(shard.name);
            } else {
                self.remove_ready(&places, &shard.name).await?;
            }
        }
        // A stop may have kept a delay queue from being read.
        self.is_halted();
        Ok(std::mem::take(&mut self.round))
    }

    pub(super) fn queue(&self) -> &'a str {
        self.target.name()
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.options.progress.is_stopped()
    }

    /// Names the waiting jobs that no round can reach. Only the `workers` know the sources of the queue.
    pub(super) async fn find_unreachable(&self, workers: &[WorkerReport]) -> Vec<Gap> {
        let places = self.places().await;
        let mut gaps = places.unreachable().await;
        let config = &self.target.config;
        let parts = Parts::find(self.queue(), slice::from_ref(config), places.listed(), workers);
        for name in config.drains.iter().chain(&parts.intakes).chain(&parts.sources) {
            match settled_level(&*places.levels, name).await {
                Ok(Level { ready: 0, .. }) | Err(Error::NoQueue(_)) => {}
                Ok(Level { ready, .. }) if config.drains.as_ref() == Some(name) => {
                    gaps.push(Gap::new(format!("the former queue `{name}` is left out (jobs: {ready})")));
                }
                Ok(Level { ready, .. }) => gaps.push(Gap::new(format!(
                    "the messages in `{name}` are left out until a worker has made them jobs (messages: {ready})"
                ))),
                // A source belongs to another service.
                Err(error @ Error::AccessRefused { .. }) if parts.sources.contains(name) => {
                    gaps.push(Gap { misses_jobs: false, ..Gap::of_queue(name, &error) });
                }
                Err(error) => gaps.push(Gap::of_queue(name, &error)),
            }
        }
        gaps
    }

    async fn remove_rows(&mut self) -> Result<()> {
        let Some(tables) = &self.target.tables else { return Ok(()) };
        let mut filter = RowFilter::default();
        filter.queue = Some(self.target.name().to_owned());
        self.options.progress.start_pass(0);
        while !self.is_halted() {
            let rows = tables.rows(&filter).await.map_err(|error| database_error(&error))?;
            let Some(last) = rows.last() else { break };
            filter.after = Some(last.row);
            let mut chosen = Vec::new();
            for row in rows {
                self.options.progress.record_seen();
                let Some(job) = row.envelope.filter(|job| job.queue == self.target.name()) else { continue };
                if self.choice.removes(&Letter::from_message(Message::new(job.to_bytes()))) {
                    chosen.push((job, Some(row.row)));
                }
            }
            for batch in chosen.chunks(MAX_BATCH_SIZE) {
                if !self.announce(batch.iter().map(|(job, _)| job)).await {
                    return Ok(());
                }
                let ended = self.withdraw(batch).await?;
                self.count(ended.into_iter().filter(|has_ended| *has_ended).count());
            }
        }
        Ok(())
    }

    async fn remove_delayed(&mut self, places: &Places<'_>) -> Result<()> {
        for name in places.names() {
            if self.is_halted() {
                break;
            }
            let opening = async {
                let Some(level) = places.level_unless_empty(&name).await? else { return Ok(None) };
                // The messages of a lost scan have yet to return. The memory backend keeps delayed jobs in their own queue.
                if level.consumers > 0 && name != self.target.name() {
                    self.round.unconfirmed.push(name.clone());
                }
                places.open(&name, &self.options.progress).await
            };
            match opening.await {
                Ok(Some(reading)) => self.pass(reading, &name, Source::Delayed).await?,
                Ok(None) => {}
                Err(Error::Unavailable { .. }) => self.round.unconfirmed.push(name),
                Err(error) => self.round.gaps.push(Gap::of_queue(&name, &error)),
            }
        }
        Ok(())
    }

    async fn remove_ready(&mut self, places: &Places<'_>, name: &str) -> Result<()> {
        let Level { ready, consumers, .. } = match places.levels.level(name).await {
            Err(Error::Unavailable { .. }) => {
                self.round.unconfirmed.push(name.to_owned());
                return Ok(());
            }
            level => level?,
        };
        if name == self.queue() {
            self.round.has_consumers = consumers > 0;
        } else if consumers > 0 {
            self.round.busy_shards.push(name.to_owned());
            return Ok(());
        }
        // A consumer may be that of a lost scan, whose messages have yet to return.
        let has_no_news = self.kept.get(name).map_or(ready + consumers == 0, |kept| ready == *kept);
        if self.is_halted() || has_no_news {
            return Ok(());
        }
        let within_memory = max_unacknowledged(self.target.management.as_ref(), ready.min(MAX_KEPT)).await;
        let reading = self.backend.read(name).await?;
        self.pass(reading, name, Source::Ready { max_kept: within_memory.unwrap_or(MAX_KEPT) }).await
    }

    async fn pass(&mut self, mut reading: Box<dyn Reading>, name: &str, source: Source) -> Result<()> {
        self.options.progress.start_pass(reading.ready());
        self.kept.remove(name);
        let result = self.read(&mut *reading, name, source).await;
        reading.end().await;
        if let (Source::Ready { .. }, kept) = (source, result?) {
            self.kept.insert(name.to_owned(), kept);
        }
        Ok(())
    }

    /// Removes the chosen jobs of a pass, and returns the number of the other messages.
    async fn read(&mut self, reading: &mut dyn Reading, name: &str, source: Source) -> Result<u64> {
        let mut batch = Vec::new();
        let mut ended = Vec::new();
        let mut kept = 0;
        let mut unread = reading.ready();
        while !self.is_halted() || source == Source::Delayed {
            let late = |_| Error::backend(format!("`{name}` delivers none of its jobs"));
            let Some(mut read) = timeout(READ_TIMEOUT, reading.next()).await.map_err(late)?? else { break };
            unread = unread.saturating_sub(1);
            self.options.progress.record_seen();
            // Each delay level that the job has left counts as a death.
            read.message.death = None;
            let letter = Letter::from_message(read.message);
            if let Some(job) = self.choose(letter, name, source, kept) {
                batch.push((read.number, job));
            } else {
                kept += 1;
            }
            if batch.len() == MAX_BATCH_SIZE {
                ended.extend(self.withdraw_messages(std::mem::take(&mut batch)).await?);
                if source != Source::Delayed {
                    self.acknowledge(reading, &std::mem::take(&mut ended)).await?;
                }
            }
        }
        ended.extend(self.withdraw_messages(batch).await?);
        self.acknowledge(reading, &ended).await?;
        // A scan has room for fewer large jobs.
        if source != Source::Delayed && kept >= MIN_SCAN_SIZE && unread > 0 {
            self.round.halt.get_or_insert_with(|| too_many_kept(name, kept));
        }
        Ok(kept)
    }

    /// Returns `None` for a message that stays, and halts the clear if it must not read on.
    fn choose(&mut self, letter: Letter, name: &str, source: Source, kept: u64) -> Option<Envelope> {
        if self.is_halted() {
            return None;
        }
        if self.choice.removes(&letter) {
            let job = letter.envelope?;
            if needs_database(&job) && self.target.tables.is_none() {
                self.round.halt = Some(Halt::NoDatabase);
                return None;
            }
            return Some(job);
        }
        if let Source::Ready { max_kept } = source {
            let warning = self.read_limit.warning(name, &letter).map(Halt::Harm);
            self.round.halt = warning.or_else(|| (kept >= max_kept).then(|| too_many_kept(name, kept)));
        }
        None
    }

    /// Ends the jobs of numbered messages in the database, and returns the numbers of those that may leave the broker.
    async fn withdraw_messages(&mut self, batch: Vec<(u64, Envelope)>) -> Result<Vec<u64>> {
        if !self.announce(batch.iter().map(|(_, job)| job)).await {
            return Ok(Vec::new());
        }
        let (stored, plain): (Vec<_>, Vec<_>) = batch.into_iter().partition(|(_, job)| needs_database(job));
        let (numbers, jobs): (Vec<_>, Vec<_>) =
            stored.into_iter().map(|(number, job)| (number, (job, None))).unzip();
        let ended = numbers.into_iter().zip(self.withdraw(&jobs).await?).filter(|(_, has_ended)| *has_ended);
        Ok(ended.map(|(number, _)| number).chain(plain.into_iter().map(|(number, _)| number)).collect())
    }

    /// Passes a batch to the application's callback. Returns `false`, and halts the clear, if the batch must stay.
    async fn announce(&mut self, jobs: impl ExactSizeIterator<Item = &Envelope>) -> bool {
        let Some(Callback(callback)) = self.options.callback.as_ref().filter(|_| jobs.len() > 0) else {
            return true;
        };
        let Err(error) = callback(jobs.cloned().collect()).await else { return true };
        self.round.halt = Some(Halt::Harm(format!(
            "stopped, because `before_remove` has failed: {}",
            format_error_chain(&*error)
        )));
        false
    }

    /// Ends jobs in the database. Returns `false` for each job that stays.
    async fn withdraw(&mut self, jobs: &[(Envelope, Option<i64>)]) -> Result<Vec<bool>> {
        let Some(tables) = self.target.tables.as_ref().filter(|_| !jobs.is_empty()) else {
            return Ok(Vec::new());
        };
        let ended = tables.withdraw(jobs).await.map_err(|error| database_error(&error))?;
        for ((job, _), has_ended) in jobs.iter().zip(&ended) {
            self.until_started += u64::from(*has_ended && job.metadata.contains_key(UNTIL_STARTED_METADATA));
        }
        self.round.locked += ended.iter().filter(|has_ended| !**has_ended).count() as u64;
        Ok(ended)
    }

    async fn acknowledge(&mut self, reading: &mut dyn Reading, numbers: &[u64]) -> Result<()> {
        for batch in numbers.chunks(MAX_BATCH_SIZE) {
            reading.remove(batch).await?;
            self.count(batch.len());
        }
        Ok(())
    }

    fn count(&mut self, jobs: usize) {
        self.removed += jobs as u64;
        self.options.progress.record_done(jobs);
    }

    /// Returns `true` if no further job may be chosen. Records a stop as the reason.
    fn is_halted(&mut self) -> bool {
        if self.is_stopped() {
            self.round.halt.get_or_insert(Halt::Stopped);
        }
        self.round.halt.is_some()
    }

    async fn places(&self) -> Places<'a> {
        Places::find(
            self.backend,
            self.target.management.as_ref(),
            self.target.name(),
            self.options.reads_any_size,
        )
        .await
    }
}

/// Counts a queue, and waits a moment while its consumers take its messages.
async fn settled_level(levels: &dyn ConfirmedLevels, queue: &str) -> Result<Level> {
    let deadline = Instant::now() + SETTLE_TIMEOUT;
    loop {
        match levels.level(queue).await? {
            Level { ready: 1.., consumers: 1.., .. } if Instant::now() < deadline => {
                sleep(SETTLE_INTERVAL).await;
            }
            level => return Ok(level),
        }
    }
}

fn too_many_kept(queue: &str, kept: u64) -> Halt {
    Halt::Harm(format!("stopped after skipping {kept} jobs of `{queue}`"))
}

fn database_error(error: &dyn fmt::Display) -> Error {
    Error::backend(describe_database_error(error))
}

#[cfg(test)]
mod tests {
    use queuey_core::BoxFuture;

    use super::*;

    /// A queue that has a message until some time.
    struct Emptying {
        empty_at: Instant,
        consumers: u64,
    }

    impl ConfirmedLevels for Emptying {
        fn level<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<Level>> {
            Box::pin(async { Ok(Level::new((Instant::now() < self.empty_at).into(), self.consumers)) })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_messages_that_no_consumer_takes_soon_are_left() {
        for (seconds, consumers, left) in [(1, 1, 0), (1, 0, 1), (10, 1, 1)] {
            let queue = Emptying { empty_at: Instant::now() + Duration::from_secs(seconds), consumers };
            assert_eq!(
                settled_level(&queue, "intake").await.unwrap().ready,
                left,
                "{seconds} s, {consumers}"
            );
        }
    }
}
