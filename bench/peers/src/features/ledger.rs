//! The jobs of one turn, and the record of their runs.

use std::{
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicU32, AtomicU64, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use futures_util::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::rows::Feature;

/// Number of keys among which the jobs of a turn are divided.
pub(super) const KEYS: u64 = 1_000;

/// Delay of a retry, and length of a key's pause.
pub(super) const PAUSE: Duration = Duration::from_secs(1);

const JOBS_PER_CALL: u64 = 1_000;

/// Number of tasks that make calls for single jobs.
const CALLERS: usize = 32;

/// Time that a new worker gets to subscribe, before the clock starts.
const START_TIME: Duration = Duration::from_millis(300);

const TIME_LIMIT: Duration = Duration::from_secs(300);

/// Size of the JSON of a [`Payload`] without its text.
const FRAME_BYTES: usize = 36;

/// The number of jobs and the size of each payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Load {
    pub(super) jobs: u64,
    pub(super) bytes: usize,
}

#[derive(Debug, Clone, Serialize, Deserialize, riverqueue::JobArgs)]
#[river(kind = "bench_feature")]
pub(super) struct Payload {
    pub(super) number: u64,
    pub(super) key: u64,
    pub(super) text: String,
}

/// The result that a handler must give one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Succeed,
    /// The job must run once more: as a retry, as the next job of its chain, or after its signal or pause.
    Again,
    Die,
}

pub(super) struct Ledger {
    pub(super) feature: Feature,
    pub(super) load: Load,
    pub(super) slots: usize,
    /// Letters and digits at random, from which each payload takes a part. PostgreSQL would compress a repeated letter.
    text: String,
    runs: Vec<AtomicU32>,
    started: AtomicU64,
    ended: AtomicU64,
}

impl Ledger {
    pub(super) fn new(feature: Feature, load: Load, slots: usize) -> Arc<Self> {
        let mut random = fastrand::Rng::with_seed(1);
        let text = (0..load.bytes + KEYS as usize).map(|_| random.alphanumeric()).collect();
        let runs = (0..load.jobs).map(|_| AtomicU32::new(0)).collect();
        Arc::new(Ledger { feature, load, slots, text, runs, started: 0.into(), ended: 0.into() })
    }

    pub(super) fn payload(&self, number: u64) -> Payload {
        let key = number % KEYS;
        let text = self.text[key as usize..][..self.load.bytes.saturating_sub(FRAME_BYTES)].to_owned();
        Payload { number, key, text }
    }

    /// Records a run.
    pub(super) fn run(&self, number: u64) -> Verdict {
        let run = self.runs[number as usize].fetch_add(1, SeqCst) + 1;
        let needed = self.needed_runs(number);
        self.started.fetch_add((run == 1).into(), SeqCst);
        self.ended.fetch_add((run == needed).into(), SeqCst);
        match self.feature {
            _ if run < needed => Verdict::Again,
            Feature::Die | Feature::Scan | Feature::Replay | Feature::Delete => Verdict::Die,
            _ => Verdict::Succeed,
        }
    }

    fn needed_runs(&self, number: u64) -> u32 {
        match self.feature {
            Feature::Retry | Feature::Chain | Feature::Signal => 2,
            Feature::PauseKey if number < KEYS.min(self.load.jobs / 10) => 2,
            _ => 1,
        }
    }

    /// Makes one call after the other, each for a thousand jobs.
    pub(super) async fn in_bulk<F: Future<Output = Result<()>>>(
        &self,
        call: impl Fn(Vec<Payload>) -> F,
    ) -> Result<()> {
        for first in (0..self.load.jobs).step_by(JOBS_PER_CALL as usize) {
            call(self.payloads(first..self.load.jobs.min(first + JOBS_PER_CALL)).collect()).await?;
        }
        Ok(())
    }

    /// Makes a call for each job, several at a time.
    pub(super) async fn singly<F: Future<Output = Result<()>>>(
        &self,
        call: impl Fn(Payload) -> F,
    ) -> Result<()> {
        let payloads = stream::iter(self.payloads(0..self.load.jobs));
        payloads.map(Ok).try_for_each_concurrent(CALLERS, call).await
    }

    pub(super) fn payloads(&self, numbers: Range<u64>) -> impl Iterator<Item = Payload> {
        numbers.map(|number| self.payload(number))
    }

    pub(super) async fn until_started(&self) -> Result<()> {
        until(async || Ok(self.started.load(SeqCst) == self.load.jobs)).await
    }

    /// Returns the time from the start of `enqueue` to the last run, without the wait that the feature asks for.
    pub(super) async fn time_to_end(&self, enqueue: impl Future<Output = Result<()>>) -> Result<Duration> {
        sleep(START_TIME).await;
        let time = timed(async {
            enqueue.await?;
            until(async || Ok(self.ended.load(SeqCst) == self.load.jobs)).await
        });
        let time = time.await?;
        ensure!(time >= self.feature.wait(), "the jobs have run early");
        Ok(time - self.feature.wait())
    }

    /// Fails if a job has run more often than it had to.
    pub(super) fn check(&self) -> Result<()> {
        let runs = (0..).zip(&self.runs);
        let repeated = runs.filter(|(number, runs)| runs.load(SeqCst) > self.needed_runs(*number)).count();
        ensure!(repeated == 0, "{repeated} jobs have run too often");
        Ok(())
    }
}

pub(super) async fn timed(work: impl Future<Output = Result<()>>) -> Result<Duration> {
    let began = Instant::now();
    work.await.map(|()| began.elapsed())
}

pub(super) async fn until(mut condition: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    let began = Instant::now();
    while !condition().await? {
        ensure!(began.elapsed() < TIME_LIMIT, "the turn didn't end");
        sleep(Duration::from_millis(5)).await;
    }
    Ok(())
}
