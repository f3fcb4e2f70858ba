//! The processes and servers of a test, and their faults.

use std::{
    collections::HashSet,
    mem::take,
    time::{Duration, Instant},
};

use queuey::prelude::*;
use queuey_broker_tests::{Admin, Node, Proxy, eventually, is_long, shared_broker};
use tokio::{task::spawn_blocking, time::sleep};
use uuid::Uuid;

use super::{
    ledger::{Entry, Ledger},
    observer::Observer,
    program::{BETWEEN_SAVES, LEASE, RETRY_DELAY, Role, STEPS},
    twin::Twin,
};
use crate::{
    DB,
    jobs::{MOMENT, Work, rabbit},
    process::Process,
    test_database::{Db, Store},
};

/// Longest wait in which no job ends.
const STALL_TIMEOUT: Duration = Duration::from_secs(100);

/// A fault, with the step at which a run waits for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Kill(&'static str),
    /// SIGSTOP, during which the broker gives the worker's jobs to the other worker.
    Freeze,
    /// Kills the server. For SQLite, it kills both workers.
    Database(&'static str),
    /// Kills the node in the long form, and only its connections in the short form.
    Broker(&'static str),
}

/// The records of a finished test.
pub(super) struct Records {
    pub(super) entries: Vec<Entry>,
    pub(super) dead_letters: HashSet<Uuid>,
}

/// One steady worker, beside which each fault starts another worker with the relay.
pub(super) struct Fleet<'a> {
    /// True for the long form, which runs only on PostgreSQL.
    pub(super) is_long: bool,
    store: &'a Store<DB>,
    steady: Option<Process>,
    /// The connections of the steady worker, and those of the other worker.
    proxies: [Proxy; 2],
    node: Option<Node>,
    broker: String,
    ledger: Ledger,
    observer: Observer,
    started: Instant,
}

impl<'a> Fleet<'a> {
    pub(super) async fn start(store: &'a Store<DB>) -> Self {
        let (is_long, started) = (is_long() && DB::KIND == "postgres", Instant::now());
        let node = if is_long { Some(Node::start().await) } else { None };
        let broker = node.as_ref().map_or_else(shared_broker, |node| node.url().to_owned());
        rabbit(&broker).await.close().await.unwrap();
        let proxies = [Proxy::start(&broker).await, Proxy::start(&broker).await];
        let (ledger, observer) = (Ledger::create(), Observer::default());
        let mut fleet =
            Fleet { is_long, store, steady: None, proxies, node, broker, ledger, observer, started };
        fleet.steady = Some(fleet.role(0).start());
        fleet.wait_for_consumers(1).await;
        if let Some(node) = &fleet.node {
            node.flush().await;
        }
        fleet
    }

    /// Returns the faults in a random order.
    pub(super) fn faults(&self) -> Vec<Fault> {
        let (kills, freezes, outages) = if self.is_long { (2, 4, 3) } else { (1, 1, 1) };
        let mut faults = [STEPS.map(Fault::Kill).repeat(kills), vec![Fault::Freeze; freezes]].concat();
        for outage in [Fault::Database, Fault::Broker] {
            faults.extend(fastrand::choose_multiple(STEPS, outages).into_iter().map(outage));
        }
        fastrand::shuffle(&mut faults);
        faults
    }

    /// Starts the second worker, applies the fault during a batch of new jobs, and then kills that worker.
    pub(super) async fn strike(&mut self, fault: Fault, batch: usize) {
        let step = match fault {
            Fault::Kill(step) | Fault::Database(step) | Fault::Broker(step) => step,
            Fault::Freeze => BETWEEN_SAVES,
        };
        let free_runs = fastrand::usize(..=batch / 8);
        let role = Role { step: step.to_owned(), has_relay: true, free_runs, ..self.role(1) };
        self.ledger.update();
        let (from, mut process) = (self.ledger.entries.len(), role.start());
        // The steady worker may take all jobs.
        self.until("a run pauses", |fleet| fleet.paused(from).is_some() || fleet.open() == 0).await;
        println!("{fault:?} after {:.1?}, with {} open jobs", self.started.elapsed(), self.open());
        match (fault, &self.node, self.store.server.clone()) {
            (Fault::Kill(_), ..) => return,
            (Fault::Freeze, ..) => self.freeze(&mut process, from).await,
            (Fault::Database(_), _, Some(server)) => spawn_blocking(move || server.crash()).await.unwrap(),
            (Fault::Database(_), _, None) => {
                drop((process, self.steady.take()));
                self.wait_for_consumers(0).await;
                self.steady = Some(self.role(0).start());
                // The next fault may cut the connection, which would end a worker that is still starting.
                self.wait_for_consumers(1).await;
                return;
            }
            (Fault::Broker(_), None, _) => self.proxies.iter().for_each(Proxy::cut),
            (Fault::Broker(_), Some(node), _) => {
                node.kill9().await;
                process.resume();
                node.restart().await;
            }
        }
        process.resume();
        self.until("the workers continue", |fleet| fleet.open() <= batch / 2).await;
    }

    /// Runs all remaining jobs and duplicates, and deletes the queues.
    pub(super) async fn drain(mut self) -> Records {
        let (admin, store) = (Admin::new(&self.broker), self.store);
        // A retry and the copy of a superseded run both wait for a second, even if another copy has ended their job.
        let hold_queue = format!("{}.deferred.{}", Work.name(), RETRY_DELAY.as_millis());
        let is_empty = || async {
            store.count("queuey_outbox").await == 0
                && admin.ready(&hold_queue).await == 0
                && admin.ready(Work.name()).await == 0
        };
        for round in 1.. {
            let process = Role { has_relay: true, ..self.role(1) }.start();
            self.until("all jobs end", |fleet| fleet.open() == 0).await;
            eventually("no duplicate or follow-up waits", is_empty).await;
            sleep(MOMENT * 10 * round).await;
            // Unacknowledged jobs become visible only without a consumer.
            drop((process, self.steady.take()));
            self.wait_for_consumers(0).await;
            if is_empty().await {
                break;
            }
            assert!(round < 30, "some jobs are never settled");
        }
        self.observer.update(&store.pool).await.unwrap();
        self.ledger.update();
        println!("drained after {:.1?}, with {} readings", self.started.elapsed(), self.observer.readings);
        let dead_letters = admin.take_dead_letters(Work.name()).await.into_keys().collect();
        admin.delete_all(Work.name(), &[RETRY_DELAY]).await;
        admin.delete_all(Twin.name(), &[]).await;
        Records { entries: take(&mut self.ledger.entries), dead_letters }
    }

    /// Freezes a worker between two saves of a run. That run continues after another run has taken its job over.
    async fn freeze(&mut self, process: &mut Process, from: usize) {
        let Some((index, job, run)) = self.paused(from) else { return };
        let is_taken_over = |fleet: &Self| {
            let is_start = |entry: &Entry| matches!(entry, Entry::Started { job: id, .. } if *id == job);
            fleet.ledger.entries[index..].iter().any(is_start) || fleet.observer.rows[&job].is_final()
        };
        process.signal("-STOP");
        // The broker does the same after missed heartbeats, but takes minutes.
        self.proxies[1].cut_at_broker();
        // The frozen worker may have a lock that the takeover needs.
        let (frozen, limit) = (Instant::now(), LEASE * if self.is_long { 14 } else { 2 });
        self.until("the freeze ends", |fleet| {
            frozen.elapsed() > if is_taken_over(fleet) { LEASE } else { limit }
        })
        .await;
        process.signal("-CONT");
        self.until("another run takes over", is_taken_over).await;
        process.resume();
        let is_return = |entry: &Entry| matches!(entry, Entry::Returned { run: id, .. } if *id == run);
        self.until("the old run returns", |fleet| fleet.ledger.entries[index..].iter().any(is_return)).await;
        self.proxies[1].cut();
    }

    /// Reads the ledger and the tables until the condition holds.
    async fn until(&mut self, what: &str, condition: impl Fn(&Self) -> bool) {
        let mut changed = (Instant::now(), self.open());
        loop {
            let started = Instant::now();
            // The tables then have each job that the ledger names.
            self.ledger.update();
            let read = self.observer.update(&self.store.pool).await;
            if read.is_ok() && condition(self) {
                return;
            }
            if self.open() != changed.1 {
                changed = (Instant::now(), self.open());
            }
            let open = || Vec::from_iter(self.observer.open().take(5));
            assert!(changed.0.elapsed() < STALL_TIMEOUT, "never came true: {what}; {read:?}, {:?}", open());
            // The readings take a fifth of the time at most.
            sleep((started.elapsed() * 4).clamp(MOMENT, MOMENT * 100)).await;
        }
    }

    async fn wait_for_consumers(&self, count: u32) {
        let admin = Admin::new(&self.broker);
        let has_count = || async { admin.queue(Work.name()).await.unwrap().consumers == count };
        eventually("the consumers have come or gone", has_count).await;
    }

    /// Finds the first pause from an index of the ledger on, and returns its index, its job and its run.
    fn paused(&self, from: usize) -> Option<(usize, Uuid, u64)> {
        (from..).zip(&self.ledger.entries[from..]).find_map(|(index, entry)| match *entry {
            Entry::Paused { job, run } => Some((index, job, run)),
            _ => None,
        })
    }

    fn open(&self) -> usize {
        self.observer.open().count()
    }

    fn role(&self, proxy: usize) -> Role {
        Role {
            database: self.store.url.clone(),
            broker: self.proxies[proxy].url().to_owned(),
            ledger: self.ledger.path.clone(),
            // A broker crash can lose a delayed retry of a classic queue.
            delays_retries: self.node.is_none(),
            ..Role::default()
        }
    }
}
