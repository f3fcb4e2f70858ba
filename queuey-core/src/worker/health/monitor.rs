//! Collects the facts from which a worker's health is evaluated.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::{
    backend::Health,
    cancellation::Cancellation,
    clock,
    health::{
        BackendProbe, HealthFacts, Phase, QueueFacts, RunCounts, SlotUsage, WorkerFacts, WorkerHealth,
        evaluate,
    },
    worker::{
        health::liveness::{HealthHistory, Liveness, QueueHealthHistory, RunStage},
        pause::state::Pauses,
        settings::{Settings, read_counters},
        stats::{Counts, Stats},
    },
};

/// Liveness of a worker, and the other state that a health check reads.
pub(crate) struct HealthMonitor {
    pub(crate) liveness: Liveness,
    pub(super) settings: Arc<Settings>,
    pauses: Arc<Pauses>,
    shutdown: Arc<Cancellation>,
}

impl HealthMonitor {
    pub(crate) fn new(
        probe: BackendProbe,
        settings: Arc<Settings>,
        pauses: Arc<Pauses>,
        shutdown: Arc<Cancellation>,
    ) -> Self {
        HealthMonitor { liveness: Liveness::new(probe), settings, pauses, shutdown }
    }

    /// Evaluates the worker's health and updates the history. Durations count from the first check that saw a
    /// condition, so a running worker calls this regularly.
    pub(crate) fn check(&self) -> WorkerHealth {
        let now = Instant::now();
        let backend = self.liveness.backend.snapshot(now);
        // Lock before reading the counters, so that the snapshots in the history are never newer than
        // `stats`.
        let mut history = self.liveness.history();
        let stats = read_counters(&self.settings.queues);
        let is_full = stats.in_flight >= self.settings.concurrency as u64;
        let slots_full = history.slots_full.track(is_full.then_some(()), now);
        let worker = WorkerFacts {
            phase: self.phase(now),
            panicked: self.liveness.last_panic(now),
            slots: SlotUsage {
                total: self.settings.concurrency,
                full_for: slots_full.map(|(since, ())| since),
            },
            queues: self.queue_facts(&mut history, &stats, backend.health.as_ref(), now),
        };
        drop(history);
        let facts =
            HealthFacts { worker: Some(worker), connection: backend.connection, blocked: backend.blocked };
        evaluate(&facts, clock::now())
    }

    fn phase(&self, now: Instant) -> Phase {
        match self.liveness.stage(now) {
            (RunStage::Starting, since) => Phase::Starting(since),
            (RunStage::Working, _) => {
                let is_stopping = self.shutdown.is_cancelled();
                // An idle main loop wakes less often if tokio's clock is paused.
                let heartbeat_age = self
                    .liveness
                    .heartbeat_age(now)
                    .saturating_sub(clock::scale_for_paused_clock(Duration::ZERO));
                Phase::Working { heartbeat_age, is_stopping }
            }
            (RunStage::Draining, since) => Phase::Draining(since, self.settings.shutdown_timeout),
            (RunStage::Ended(end), since) => Phase::Ended(since, end),
        }
    }

    fn queue_facts(
        &self,
        history: &mut HealthHistory,
        stats: &Stats,
        health: Option<&Health>,
        now: Instant,
    ) -> Vec<QueueFacts> {
        let runs = |counts: &Counts| RunCounts {
            succeeded: counts.succeeded + counts.discarded,
            failed: counts.retried + counts.dead_total(),
        };
        let totals: Vec<RunCounts> =
            self.settings.queues.iter().map(|queue| runs(&stats.queues[queue.name])).collect();
        let recent = history.outcomes.recent(&totals, now);
        // Consumers are expected only in the `Working` stage.
        let health = health.filter(|_| self.liveness.stage(now).0 == RunStage::Working);
        history.queues.resize_with(self.settings.queues.len(), QueueHealthHistory::default);
        let queues = self.settings.queues.iter().zip(recent).zip(&mut history.queues);
        let facts = queues.zip(self.pauses.current()).map(|(((queue, recent), history), pause)| {
            // A paused queue is expected to have no consumer.
            let facts = history.facts(queue.name, recent, health.filter(|_| pause.is_none()), now);
            QueueFacts { paused: pause.map(|pause| pause.told(clock::now_ms())), ..facts }
        });
        facts.collect()
    }
}

impl QueueHealthHistory {
    /// Updates the history of a queue and returns its facts. If `health` is `None`, the tracked problems are
    /// cleared.
    fn facts(
        &mut self,
        name: &'static str,
        recent: RunCounts,
        health: Option<&Health>,
        now: Instant,
    ) -> QueueFacts {
        let why = |all: &[(String, String)]| {
            all.iter().find(|(queue, _)| queue == name).map(|(_, why)| why.clone())
        };
        let has_no_consumer = |health: &&Health| !health.consuming.iter().any(|queue| queue == name);
        let no_consumer = self.no_consumer.track(health.filter(has_no_consumer), now);
        QueueFacts {
            name,
            suspended: self.suspended.track(health.and_then(|health| why(&health.suspended)), now),
            no_consumer: no_consumer.map(|(since, _)| since),
            settle_blocked: self.settle_blocked.track(health.and_then(|health| why(&health.held_up)), now),
            recent,
            paused: None,
        }
    }
}
