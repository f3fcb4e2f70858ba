//! Turns the messages of a permit queue into the leader's operations. Pure: time and randomness are arguments.

use std::{collections::HashMap, time::Duration};

use tokio::time::Instant;
use uuid::Uuid;

use super::{
    journal::{Journal, MAX_RECORD_GRANTS},
    ledger::{Ledger, Now},
    message::{Decision, Grant, LEASE, Message, Reply, Request, encode},
    transport::Outgoing,
};
use crate::clock;

/// Time that a new leader waits for further records. After an orderly close, RabbitMQ may deliver newer
/// messages ahead of the requeued messages.
const TAKEOVER_DELAY: Duration = Duration::from_millis(50);

/// Range of the random part of a wait, for each waiting worker. Each worker thus has the same chance of the
/// next permit, and the number of requests is independent of the number of workers.
const JITTER_PER_WORKER: Duration = Duration::from_millis(10);

/// Maximum wait between a worker's requests, because permits may be returned unused.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// State of one subscription. It stays empty until the broker makes the subscription the active consumer.
pub(crate) struct Leader {
    term: Uuid,
    /// Time from which this leader grants permits. `None` until its first own record arrives, which follows
    /// the records of all former leaders.
    ready_at: Option<Instant>,
    ledger: Ledger,
    journal: Journal,
    /// Time by which each waiting worker's next request is expected, by reply address.
    waiting: HashMap<String, Instant>,
    random: fastrand::Rng,
}

impl Leader {
    pub(crate) fn new(term: Uuid, random: fastrand::Rng, now: Instant) -> Self {
        let (ledger, journal) = (Ledger::new(now), Journal::default());
        Leader { term, ready_at: None, ledger, journal, waiting: HashMap::new(), random }
    }

    /// Handles a message of the permit queue. An unknown message is only acknowledged.
    pub(crate) fn on_delivery(&mut self, tag: u64, reply_to: String, body: &[u8], now: Now) -> Vec<Outgoing> {
        let mut operations = Vec::new();
        match serde_json::from_slice(body) {
            Ok(Message::Request(request)) => operations = self.on_request(&request, reply_to, now),
            Ok(Message::Report { id, used }) => self.ledger.end_lease(id, used, now.at),
            Ok(Message::Record { term, grants }) => {
                if term == self.term {
                    self.ready_at.get_or_insert(now.at + TAKEOVER_DELAY);
                } else {
                    self.ledger.load(&grants, now);
                }
                self.journal.push(tag, grants, now.at);
                return operations;
            }
            Err(_) => {}
        }
        operations.push(Outgoing::Ack(tag));
        operations
    }

    /// Forgets expired state, and replaces records.
    pub(crate) fn sweep(&mut self, now: Now) -> Vec<Outgoing> {
        self.ledger.sweep(now.at);
        self.waiting.retain(|_, until| *until > now.at);
        let (grants, tags) = self.journal.compact(now);
        let records = grants.chunks(MAX_RECORD_GRANTS).map(|grants| self.record(grants.to_vec()));
        records.chain(tags.into_iter().map(Outgoing::Ack)).collect()
    }

    fn on_request(&mut self, request: &Request, reply_to: String, now: Now) -> Vec<Outgoing> {
        let (decisions, record, wait) = if self.ready_at.is_some_and(|at| at <= now.at) {
            let (decisions, grants) = self.ledger.decide(request, now);
            let record = (!grants.is_empty()).then(|| self.record(grants));
            (decisions, record, self.ledger.queue_wait(request.rate, now.at))
        } else {
            (vec![Decision::Wait; request.jobs.len()], Some(self.record(Vec::new())), TAKEOVER_DELAY)
        };
        let wait_ms =
            if wait.is_zero() { 0 } else { self.jittered_ms(wait.min(MAX_WAIT), &reply_to, now.at) };
        let reply = Outgoing::Reply(reply_to, encode(&Reply { id: request.id, decisions, wait_ms }));
        // The record goes first, so that the next leader knows every permit that a worker has received.
        record.into_iter().chain([reply]).collect()
    }

    /// Registers a waiting worker, and returns its wait with a random addition.
    fn jittered_ms(&mut self, wait: Duration, worker: &str, now: Instant) -> u64 {
        let range = JITTER_PER_WORKER.mul_f64(self.waiting.len().max(1) as f64);
        self.waiting.insert(worker.to_owned(), now + wait + range + LEASE);
        clock::millis(wait + range.mul_f64(self.random.f64())) + 1
    }

    fn record(&self, grants: Vec<Grant>) -> Outgoing {
        Outgoing::Record(encode(&Message::Record { term: self.term, grants }))
    }
}
