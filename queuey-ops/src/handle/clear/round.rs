//! One round over all places of a queue's jobs. A job ends in the database first and leaves the broker last, so that a later
//! round finds whatever a failed one has left.

use std::{collections::HashMap, fmt, time::Duration};

use queuey_core::{
    Envelope, Error, Result,
    operate::{Level, Message, Operate, Reading},
    outbox::RowFilter,
};
use tokio::time::timeout;

use super::request::{Choice, Clear};
use crate::{
    Gap, Letter,
    dead::MAX_BATCH_SIZE,
    delayed::{Places, needs_database},
    describe_database_error, existing_shards, find_intakes,
    handle::target::Target,
    max_unacknowledged,
    queue::{ReadLimit, count_ready},
};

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
}

/// The jobs that a round has left.
#[derive(Default)]
pub(super) struct Round {
    /// The reason why no further round may follow.
    pub(super) halt: Option<Halt>,
    /// Number of the jobs whose row or key was locked.
    pub(super) locked: u64,
    /// The shards that workers have yet to hand over.
    pub(super) busy_shards: Vec<String>,
    pub(super) gaps: Vec<Gap>,
}

pub(super) enum Halt {
    Stopped,
    NoDatabase,
    WorkersRun,
    JobsKeepArriving,
    /// Reading on would harm the jobs that stay.
    Harm(String),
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
        }
    }

    /// Visits the places in the order in which jobs pass them. The rows also come first because each freed place would
    /// release a held job.
    pub(super) async fn run_round(&mut self) -> Result<Round> {
        self.round = Round::default();
        self.remove_rows().await?;
        self.remove_delayed().await?;
        self.remove_ready(self.target.name()).await?;
        for shard in existing_shards(self.backend, self.target.name(), Default::default()).await? {
            if shard.level.consumers > 0 {
                self.round.busy_shards.push(shard.name);
            } else {
                self.remove_ready(&shard.name).await?;
            }
        }
        // A stop may have kept a delay queue from being read.
        self.is_halted();
        Ok(std::mem::take(&mut self.round))
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.options.progress.is_stopped()
    }

    /// Names the waiting jobs that no round can reach.
    pub(super) async fn find_unreachable(&self) -> Vec<Gap> {
        let mut gaps = self.places().await.unreachable().await;
        if let Some(former) = &self.target.config.drains
            && let Ok(jobs @ 1..) = count_ready(self.backend, former).await
        {
            gaps.push(Gap::new(format!("the former queue `{former}` is left out (jobs: {jobs})")));
        }
        let listed = async { self.target.management.as_ref()?.queues().await.ok() }.await.unwrap_or_default();
        for intake in find_intakes(self.target.name(), std::slice::from_ref(&self.target.config), &listed) {
            if let Ok(Level { ready: events @ 1.., consumers: 0, .. }) = self.backend.level(&intake).await {
                gaps.push(Gap::new(format!(
                    "the events in `{intake}` are left out until a worker has made them jobs (events: {events})"
                )));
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
                let ended = self.withdraw(batch).await?;
                self.count(ended.into_iter().filter(|has_ended| *has_ended).count());
            }
        }
        Ok(())
    }

    async fn remove_delayed(&mut self) -> Result<()> {
        let places = self.places().await;
        for name in places.names() {
            if self.is_halted() {
                break;
            }
            match places.open(&name, &self.options.progress).await {
                Ok(Some(reading)) => self.pass(reading, &name, Source::Delayed).await?,
                Ok(None) => {}
                Err(error) => self.round.gaps.push(Gap::of_queue(&name, &error)),
            }
        }
        Ok(())
    }

    async fn remove_ready(&mut self, name: &str) -> Result<()> {
        let Level { ready, consumers, .. } = self.backend.level(name).await?;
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
        let (stored, plain): (Vec<_>, Vec<_>) = batch.into_iter().partition(|(_, job)| needs_database(job));
        let (numbers, jobs): (Vec<_>, Vec<_>) =
            stored.into_iter().map(|(number, job)| (number, (job, None))).unzip();
        let ended = numbers.into_iter().zip(self.withdraw(&jobs).await?).filter(|(_, has_ended)| *has_ended);
        Ok(ended.map(|(number, _)| number).chain(plain.into_iter().map(|(number, _)| number)).collect())
    }

    /// Ends jobs in the database. Returns `false` for each job that stays.
    async fn withdraw(&mut self, jobs: &[(Envelope, Option<i64>)]) -> Result<Vec<bool>> {
        let Some(tables) = self.target.tables.as_ref().filter(|_| !jobs.is_empty()) else {
            return Ok(Vec::new());
        };
        let ended = tables.withdraw(jobs).await.map_err(|error| database_error(&error))?;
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

impl Round {
    /// Returns `true` if a later round may reach jobs that this one has left.
    pub(super) fn has_waiting_jobs(&self) -> bool {
        self.locked > 0 || !self.busy_shards.is_empty()
    }

    pub(super) fn into_gaps(self) -> Vec<Gap> {
        let mut texts = Vec::from_iter(self.halt.map(|halt| halt.to_string()));
        if let jobs @ 1.. = self.locked {
            texts.push(format!(
                "an open transaction has locked some jobs; repeat the clear after its end (jobs: {jobs})"
            ));
        }
        for shard in self.busy_shards {
            texts
                .push(format!("a running job keeps `{shard}` in its worker; repeat the clear after its end"));
        }
        texts.into_iter().map(Gap::new).chain(self.gaps).collect()
    }
}

impl fmt::Display for Halt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Halt::Stopped => "the clear was stopped",
            Halt::NoDatabase => {
                "jobs with a status, a unique key or a group need their database: take the handle from the store, or pass \
                 `--database` to the command"
            }
            Halt::WorkersRun => "the queue was resumed during the clear, or a worker that ignores the control log has started",
            Halt::JobsKeepArriving => "jobs from before the cut-off keep arriving, probably from chains or from a producer whose clock is behind",
            Halt::Harm(why) => why,
        })
    }
}

fn too_many_kept(queue: &str, kept: u64) -> Halt {
    Halt::Harm(format!("stopped after skipping {kept} jobs of `{queue}`"))
}

fn database_error(error: &dyn fmt::Display) -> Error {
    Error::backend(describe_database_error(error))
}
