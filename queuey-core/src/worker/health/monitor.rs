//! Collects what is known of a worker, for a probe.

use std::time::Duration;

use tokio::time::Instant;

use crate::{
    backend::Health,
    clock,
    health::{Facts, Phase, QueueFacts, Recent, Slots, WorkerFacts, WorkerHealth, judge},
    worker::{
        health::liveness::{Memory, QueueMemory, Stage},
        shared::Plan,
        stats::{Counts, Stats},
    },
};

impl Plan {
    /// How the worker stands. Since when, it knows as well as it was asked often; a run asks itself.
    pub(crate) fn health(&self) -> WorkerHealth {
        let now = Instant::now();
        let look = self.vitals.backend.look(now);
        // Before the numbers are read: what is remembered of them must be older.
        let mut memory = self.vitals.memory();
        let stats = self.stats();
        let is_full = stats.in_flight >= self.concurrency as u64;
        let full = memory.full.of(is_full.then_some(()), now);
        let worker = WorkerFacts {
            phase: self.phase(now),
            panicked: self.vitals.last_panic(now),
            slots: Slots { all: self.concurrency, taken: full.map(|(since, ())| since) },
            queues: self.queue_facts(&mut memory, &stats, look.health.as_ref(), now),
        };
        drop(memory);
        let facts = Facts { worker: Some(worker), connection: look.connection, blocked: look.blocked };
        judge(&facts, clock::now())
    }

    fn phase(&self, now: Instant) -> Phase {
        match self.vitals.stage(now) {
            (Stage::Starting, since) => Phase::Starting(since),
            (Stage::Working, _) => {
                let stops = self.shutdown.is_cancelled();
                // An idle dispatcher runs its loop less often if tokio's clock is paused.
                let came_round = self.vitals.last_round(now).saturating_sub(clock::stretched(Duration::ZERO));
                Phase::Working { came_round, stops }
            }
            (Stage::Draining, since) => Phase::Draining(since, self.shutdown_timeout),
            (Stage::Ended(end), since) => Phase::Ended(since, end),
        }
    }

    fn queue_facts(
        &self,
        memory: &mut Memory,
        stats: &Stats,
        health: Option<&Health>,
        now: Instant,
    ) -> Vec<QueueFacts> {
        let runs = |counts: &Counts| Recent {
            succeeded: counts.succeeded + counts.discarded,
            failed: counts.retried + counts.dead_total(),
        };
        let so_far: Vec<Recent> = self.queues.iter().map(|queue| runs(&stats.queues[queue.name])).collect();
        let recent = memory.tallies.recent(&so_far, now);
        // Before and after that it is not to consume anything.
        let health = health.filter(|_| self.vitals.stage(now).0 == Stage::Working);
        memory.queues.resize_with(self.queues.len(), QueueMemory::default);
        let queues = self.queues.iter().zip(recent).zip(&mut memory.queues);
        let facts = queues.zip(self.pauses.all()).map(|(((queue, recent), memory), pause)| {
            // A paused queue has no consumer, and is to have none.
            let facts = memory.facts(queue.name, recent, health.filter(|_| pause.is_none()), now);
            QueueFacts { paused: pause.map(|pause| pause.told(clock::now_ms())), ..facts }
        });
        facts.collect()
    }
}

impl QueueMemory {
    fn facts(
        &mut self,
        name: &'static str,
        recent: Recent,
        health: Option<&Health>,
        now: Instant,
    ) -> QueueFacts {
        let why = |all: &[(String, String)]| {
            all.iter().find(|(queue, _)| queue == name).map(|(_, why)| why.clone())
        };
        let has_none = |health: &&Health| !health.consuming.iter().any(|queue| queue == name);
        let unconsumed = self.unconsumed.of(health.filter(has_none), now);
        QueueFacts {
            name,
            suspended: self.suspended.of(health.and_then(|health| why(&health.suspended)), now),
            unconsumed: unconsumed.map(|(since, _)| since),
            held_up: self.held_up.of(health.and_then(|health| why(&health.held_up)), now),
            recent,
            paused: None,
        }
    }
}
