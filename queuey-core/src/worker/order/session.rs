//! One subscription to the shards of a queue, and the choice between its former and its current shards.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};
use tracing::info;

use super::{delivery::ShardJob, lanes::Keyed, state::ShardState};
use crate::{
    Delivery, Error, QueueConfig, Result,
    backend::{RetryPause, ShardConsumer, ShardTransport},
    clock,
    worker::settings::ConsumedQueue,
};

/// Interval at which a worker checks whether the other workers have left the former shards.
const OLD_CONSUMERS_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Interval at which a worker on the current shards checks the former shards for late jobs.
const LATE_JOBS_POLL_INTERVAL: Duration = Duration::from_secs(30);

/// Pauses between handovers for balance. They grow, because a shard comes back if no other worker takes it.
const BALANCE_PAUSE: RetryPause = RetryPause::new(Duration::from_millis(500), Duration::from_secs(600));

/// A subscription with the counts of each shard.
pub(super) struct Session {
    pub(super) consumer: Box<dyn ShardConsumer>,
    pub(super) shards: Vec<ShardUsage>,
    transport: Arc<dyn ShardTransport>,
    /// True if the shards are those of `drains_shards`.
    is_old: bool,
    old_checked_at: Instant,
    /// Number of workers at the last count.
    workers: usize,
    balance_pause: RetryPause,
    next_balance: Instant,
}

/// State and job counts of one shard.
pub(super) struct ShardUsage {
    pub(super) state: Arc<ShardState>,
    pub(super) unsettled: usize,
    /// Number of jobs that the sequencer has passed to the worker.
    pub(super) active: usize,
    /// True once the shard has delivered a job to this consumer.
    is_owned: bool,
}

impl Session {
    /// Subscribes to the former shards if they have ready jobs, otherwise to the current shards. Waits while
    /// empty former shards have consumers, because those may have unacknowledged jobs.
    pub(super) async fn open(transport: Arc<dyn ShardTransport>, queue: &ConsumedQueue) -> Result<Self> {
        let mut has_logged = false;
        loop {
            let (ready, consumers) = old_level(&*transport, &queue.config).await?;
            if ready > 0 || consumers == 0 {
                return Self::subscribe(transport, queue, ready > 0).await;
            }
            if !std::mem::replace(&mut has_logged, true) {
                info!(queue = queue.name, "waiting until all workers have left the former shards");
            }
            sleep(clock::scale_for_paused_clock(OLD_CONSUMERS_POLL_INTERVAL)).await;
        }
    }

    async fn subscribe(
        transport: Arc<dyn ShardTransport>,
        queue: &ConsumedQueue,
        is_old: bool,
    ) -> Result<Self> {
        let config = if is_old { old_config(&queue.config) } else { queue.config.clone() };
        let consumer = transport.subscribe_shards(&config).await?;
        let shards = config.shard_names().into_iter().enumerate().map(|(index, name)| {
            let state = Arc::new(ShardState::new(index, name, transport.clone()));
            ShardUsage { state, unsettled: 0, active: 0, is_owned: false }
        });
        Ok(Session {
            consumer,
            shards: shards.collect(),
            transport,
            is_old,
            old_checked_at: Instant::now(),
            workers: 0,
            balance_pause: BALANCE_PAUSE,
            next_balance: Instant::now(),
        })
    }

    /// Counts a delivery, and applies its saved state. Fails if the state can't be loaded.
    pub(super) async fn receive(
        &mut self,
        index: usize,
        delivery: Box<dyn Delivery>,
    ) -> Result<Keyed<ShardJob>> {
        let shard = &mut self.shards[index];
        // The broker doesn't announce a takeover, but unfinished jobs of the previous consumer come first.
        if shard.unsettled == 0 && delivery.redelivered() {
            shard.state.load(&self.consumer.load_state(index).await?);
        }
        shard.unsettled += 1;
        shard.is_owned = true;
        Ok(ShardJob::receive(delivery, shard.state.clone()))
    }

    /// Returns the counts of a shard, or `None` if `state` belongs to an earlier session.
    pub(super) fn usage(&mut self, state: &Arc<ShardState>) -> Option<&mut ShardUsage> {
        self.shards.get_mut(state.index).filter(|shard| Arc::ptr_eq(&shard.state, state))
    }

    /// Returns `true` if waiting jobs fill the prefetch of a shard.
    pub(super) fn is_blocked(&self, prefetch: usize) -> bool {
        self.shards.iter().any(|shard| shard.active == 0 && shard.unsettled >= prefetch)
    }

    /// Returns a random choice of the shards by which this worker exceeds an even share.
    pub(super) async fn surplus(&mut self) -> Vec<usize> {
        let mut owned: Vec<usize> =
            (0..self.shards.len()).filter(|index| self.shards[*index].is_owned).collect();
        if self.is_old || owned.len() < 2 {
            return Vec::new();
        }
        let Some(workers @ 1..) = self.consumer.count_workers().await else { return Vec::new() };
        let (share, now) = (self.shards.len().div_ceil(workers), Instant::now());
        if std::mem::replace(&mut self.workers, workers) != workers {
            (self.balance_pause, self.next_balance) = (BALANCE_PAUSE, now);
        }
        if owned.len() <= share || now < self.next_balance {
            return Vec::new();
        }
        self.next_balance = now + self.balance_pause.next_pause();
        fastrand::shuffle(&mut owned);
        owned.split_off(share)
    }

    /// Saves the state of a shard without active jobs, and passes the shard to its next consumer.
    pub(super) async fn release(&mut self, index: usize) -> Result<()> {
        let shard = &mut self.shards[index];
        shard.state.save().await;
        shard.state.clear();
        (shard.unsettled, shard.is_owned) = (0, false);
        self.consumer.resubscribe(index).await
    }

    /// Returns `true` if the worker is done with the former shards, or must return to them for late jobs.
    pub(super) async fn must_switch(&mut self, config: &QueueConfig) -> bool {
        let is_due = match self.is_old {
            true => self.shards.iter().all(|shard| shard.unsettled == 0),
            false => self.old_checked_at.elapsed() >= LATE_JOBS_POLL_INTERVAL,
        };
        if !is_due {
            return false;
        }
        self.old_checked_at = Instant::now();
        let level = old_level(&*self.transport, config).await;
        level.is_ok_and(|(ready, _)| self.is_old == (ready == 0))
    }
}

/// Returns the configuration with the former shards. It has no shards if `drains_shards` is unset.
fn old_config(config: &QueueConfig) -> QueueConfig {
    QueueConfig { shards: config.drains_shards, drains_shards: None, ..config.clone() }
}

/// Returns the numbers of ready jobs and of consumers of all former shards that exist.
async fn old_level(transport: &dyn ShardTransport, config: &QueueConfig) -> Result<(u64, u64)> {
    let mut total = (0, 0);
    for shard in old_config(config).shard_names() {
        match transport.shard_level(&shard).await {
            Ok((ready, consumers)) => total = (total.0 + ready, total.1 + consumers),
            Err(Error::NoQueue(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(total)
}
