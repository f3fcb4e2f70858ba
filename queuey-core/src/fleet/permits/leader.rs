//! Turns the messages of a permit queue into the leader's operations. Pure: time and randomness are arguments.

use std::{
    collections::{HashMap, VecDeque},
    time::Duration,
};

use tokio::time::Instant;
use uuid::Uuid;

use super::{
    journal::{Journal, MAX_RECORD_GRANTS},
    ledger::{Ledger, Now},
    message::{Decision, Grant, LEASE, Message, Reply, Request, encode},
    pauses::PauseBook,
    transport::Outgoing,
};
use crate::clock;

/// Time that a new leader waits for further records. After an orderly close, RabbitMQ may deliver newer
/// messages ahead of the requeued messages.
const TAKEOVER_DELAY: Duration = Duration::from_millis(50);

/// Time for which a queue's rate waits after a subscription has ended. The records may have ended with it, so
/// their leases and one period of a second must pass.
const REJOIN_DELAY: Duration = LEASE.saturating_add(Duration::from_secs(1));

/// Range of the random part of a wait, for each waiting worker. Each worker thus has the same chance of the
/// next permit, and the number of requests is independent of the number of workers.
const JITTER_PER_WORKER: Duration = Duration::from_millis(10);

/// Maximum wait between a worker's requests, because permits may be returned unused.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// Delay from which a leader lets the requests of other workers time out.
const MAX_DELAY: Duration = Duration::from_millis(500);

/// Number of such delays, and the time for them, after which a leader resigns.
const MAX_DELAYS: (usize, Duration) = (3, Duration::from_secs(10));

/// Number of its own requests that a leader recognizes.
const MAX_OWN_REQUESTS: usize = 64;

/// State of one subscription. It stays empty until the broker makes the subscription the active consumer.
pub(crate) struct Leader {
    term: Uuid,
    /// Time from which this leader grants permits. `None` until its first own record arrives, which follows
    /// the records of all former leaders.
    ready_at: Option<Instant>,
    /// Time before which the queue's own rate allows no start.
    closed_until: Instant,
    ledger: Ledger,
    journal: Journal,
    /// Time by which each waiting worker's next request is expected, by reply address.
    waiting: HashMap<String, Instant>,
    random: fastrand::Rng,
    /// Own records that have yet to arrive, each with its request and the time of its publish. The flag is true
    /// if the permits were returned meanwhile.
    published: VecDeque<(Option<Uuid>, Instant, bool)>,
    /// Ends of the recent delays above [`MAX_DELAY`].
    delays: Vec<Instant>,
    /// True from a late record until a fast round trip. The cause may also be the broker, which no other leader would cure.
    doubts_link: bool,
    /// Time of the last request for permits, from any worker.
    pub(crate) busy_at: Instant,
    /// This worker's latest requests.
    own_requests: VecDeque<Uuid>,
    /// Time of another worker's last request.
    rival_at: Option<Instant>,
}

impl Leader {
    /// Creates the state of a subscription. `has_rejoined` is true if it replaces another of this worker.
    pub(crate) fn new(term: Uuid, random: fastrand::Rng, has_rejoined: bool, now: Instant) -> Self {
        Leader {
            term,
            ready_at: None,
            closed_until: if has_rejoined { now + REJOIN_DELAY } else { now },
            ledger: Ledger::new(now),
            journal: Journal::default(),
            waiting: HashMap::new(),
            random,
            published: VecDeque::new(),
            delays: Vec::new(),
            doubts_link: false,
            busy_at: now,
            own_requests: VecDeque::new(),
            rival_at: None,
        }
    }

    /// Returns the publish of a message of this worker.
    pub(crate) fn on_own_message(&mut self, message: &Message) -> Outgoing {
        if let Message::Request(request) = message {
            self.own_requests.truncate(MAX_OWN_REQUESTS - 1);
            self.own_requests.push_front(request.id);
        }
        Outgoing::Request(encode(message))
    }

    /// Handles a message of the permit queue. An unknown message is only acknowledged.
    pub(crate) fn on_delivery(&mut self, tag: u64, reply_to: String, body: &[u8], now: Now) -> Vec<Outgoing> {
        let mut operations = Vec::new();
        match serde_json::from_slice(body) {
            Ok(Message::Request(request)) => operations = self.on_request(&request, reply_to, now),
            Ok(Message::Report { id, used: true }) => _ = self.ledger.end_lease(id, true, now.at),
            Ok(Message::Report { id, used: false }) => operations.extend(self.on_unused(id, now)),
            Ok(Message::Record { term, grants, request }) => {
                if term != self.term {
                    self.ledger.load(&grants, now);
                } else if self.on_own_record(request, now.at) {
                    return vec![Outgoing::Ack(tag)];
                }
                self.journal.push(tag, request, grants, now.at);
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
        self.ledger.pauses.sweep(now.ms);
        self.waiting.retain(|_, until| *until > now.at);
        let (grants, tags) = self.journal.compact(now);
        let records =
            grants.chunks(MAX_RECORD_GRANTS).map(|grants| self.record(grants.to_vec(), None, now.at));
        records.chain(tags.into_iter().map(Outgoing::Ack)).collect()
    }

    pub(crate) fn pauses(&mut self) -> &mut PauseBook {
        &mut self.ledger.pauses
    }

    /// Notes a delay of this worker, from its link or from a handler that blocks its runtime.
    pub(crate) fn on_delay(&mut self, delay: Duration, now: Instant) {
        self.delays.retain(|at| now - *at < MAX_DELAYS.1);
        if delay > MAX_DELAY && self.delays.last().is_none_or(|at| now - *at >= MAX_DELAY) {
            self.delays.push(now);
        }
    }

    /// Returns `true` if this worker's link may be slow, and another worker could take over.
    pub(crate) fn needs_round_trip(&self, now: Instant) -> bool {
        self.doubts_link && self.rival_at.is_some_and(|at| now - at < MAX_DELAYS.1)
    }

    /// Notes a round trip of this worker's link. A slow one needs another.
    pub(crate) fn on_round_trip(&mut self, round_trip: Duration, now: Instant) {
        self.on_delay(round_trip, now);
        self.doubts_link = round_trip > MAX_DELAY;
    }

    /// Returns the time of the oldest own record that has yet to arrive, if any.
    pub(crate) fn awaits_record_since(&self) -> Option<Instant> {
        self.published.front().map(|(_, at, _)| *at)
    }

    /// Returns `true` if this worker is too slow to lead, and another worker could take over.
    pub(crate) fn should_resign(&self) -> bool {
        let is_recent = |(last, rival_at): (&Instant, Instant)| *last - rival_at < MAX_DELAYS.1;
        self.delays.len() >= MAX_DELAYS.0 && self.delays.last().zip(self.rival_at).is_some_and(is_recent)
    }

    fn on_request(&mut self, request: &Request, reply_to: String, now: Now) -> Vec<Outgoing> {
        let mut reply =
            Reply { id: request.id, decisions: Vec::new(), wait_ms: 0, share: Some(0), paused: Vec::new() };
        let keys = request.jobs.iter().flatten().map(|job| job.key);
        reply.paused.extend(keys.filter(|key| self.ledger.pauses.is_paused(*key, now.ms)));
        let is_ready = self.ready_at.is_some_and(|at| at <= now.at);
        // Earlier requests may be from this worker's former subscription.
        if is_ready && !self.own_requests.contains(&request.id) {
            self.rival_at = Some(now.at);
        }
        if request.rate.is_some() || !request.jobs.is_empty() {
            self.busy_at = now.at;
        }
        let closed_for = request.rate.map_or(Duration::ZERO, |_| self.closed_until - now.at);
        let (grants, wait) = match request.share.zip(request.rate) {
            _ if !is_ready || !closed_for.is_zero() => {
                reply.decisions = vec![Decision::Wait; request.jobs.len()];
                (Vec::new(), TAKEOVER_DELAY.max(closed_for))
            }
            Some((share, rate)) => {
                let (size, grants) = self.ledger.share(&reply_to, share, rate, now);
                reply.share = Some(size);
                (grants, Duration::ZERO)
            }
            None => {
                let grants;
                (reply.decisions, grants) = self.ledger.decide(request, now);
                (grants, self.ledger.queue_wait(request.rate, now.at))
            }
        };
        if !wait.is_zero() {
            reply.wait_ms = self.jittered_ms(wait.min(MAX_WAIT), &reply_to, now.at);
        }
        let record = (!is_ready || !grants.is_empty()).then(|| self.record(grants, Some(request.id), now.at));
        // The record goes first, so that the next leader knows every permit that a worker has received.
        record.into_iter().chain([Outgoing::Reply(reply_to, encode(&reply))]).collect()
    }

    /// Frees the permits of a request, however late its report is. Returns the ack of their record, if any.
    fn on_unused(&mut self, request: Uuid, now: Now) -> Option<Outgoing> {
        let was_leased = self.ledger.end_lease(request, false, now.at);
        for (id, _, is_returned) in &mut self.published {
            *is_returned |= was_leased && *id == Some(request);
        }
        let (tag, grants) = self.journal.remove(request)?;
        if !was_leased {
            self.ledger.give_back(&grants, now);
        }
        Some(Outgoing::Ack(tag))
    }

    /// Notes the arrival of an own record. Returns `true` if its permits were returned.
    fn on_own_record(&mut self, request: Option<Uuid>, now: Instant) -> bool {
        self.ready_at.get_or_insert(now + TAKEOVER_DELAY);
        let Some(position) = self.published.iter().position(|(id, ..)| *id == request) else { return false };
        // The broker has dropped the records before this one.
        let Some((_, at, is_returned)) = self.published.drain(..=position).next_back() else { return false };
        self.doubts_link |= now - at > MAX_DELAY;
        is_returned
    }

    /// Registers a waiting worker, and returns its wait with a random addition.
    fn jittered_ms(&mut self, wait: Duration, worker: &str, now: Instant) -> u64 {
        let range = JITTER_PER_WORKER.mul_f64(self.waiting.len().max(1) as f64);
        self.waiting.insert(worker.to_owned(), now + wait + range + LEASE);
        clock::millis(wait + range.mul_f64(self.random.f64())) + 1
    }

    fn record(&mut self, grants: Vec<Grant>, request: Option<Uuid>, now: Instant) -> Outgoing {
        self.published.drain(..self.published.len().saturating_sub(MAX_RECORD_GRANTS));
        self.published.push_back((request, now, false));
        Outgoing::Record(encode(&Message::Record { term: self.term, grants, request }))
    }
}

/// Returns the publishes with which any worker pauses keys. Each leader keeps them like a former leader's records.
pub(crate) fn pause_records(pauses: &[Grant]) -> Vec<Outgoing> {
    let record =
        |grants: &[Grant]| Message::Record { term: Uuid::nil(), grants: grants.to_vec(), request: None };
    pauses.chunks(MAX_RECORD_GRANTS).map(|grants| Outgoing::Record(encode(&record(grants)))).collect()
}

#[cfg(test)]
mod tests {
    use super::{super::message::KeyLimit, *};

    /// A leader whose records arrive at once.
    struct Fixture {
        leader: Leader,
        began: Instant,
        /// Unacknowledged records by tag.
        records: HashMap<u64, Vec<u8>>,
        tag: u64,
    }

    impl Fixture {
        fn new() -> Self {
            let began = Instant::now();
            let leader = Leader::new(Uuid::now_v7(), fastrand::Rng::with_seed(0), false, began);
            let mut fixture = Fixture { leader, began, records: HashMap::new(), tag: 0 };
            fixture.ask(Uuid::nil(), "1/s", 0, 0);
            fixture
        }

        fn now(&self, ms: u64) -> Now {
            Now { at: self.began + Duration::from_millis(ms), ms }
        }

        fn deliver(&mut self, body: &[u8], ms: u64) -> Option<Reply> {
            self.tag += 1;
            let (now, mut reply) = (self.now(ms), None);
            for operation in self.leader.on_delivery(self.tag, String::new(), body, now) {
                match operation {
                    Outgoing::Record(record) => {
                        self.records.insert(self.tag + 1, record.clone());
                        self.deliver(&record, ms);
                    }
                    Outgoing::Ack(tag) => _ = self.records.remove(&tag),
                    Outgoing::Reply(_, body) => reply = serde_json::from_slice(&body).ok(),
                    Outgoing::Request(_) => {}
                }
            }
            reply
        }

        fn ask(&mut self, id: Uuid, rate: &str, priority: u8, ms: u64) -> Decision {
            let limit = KeyLimit { priority, ..KeyLimit::new("job", "key", rate.parse().unwrap()) };
            let request = Request { id, rate: None, jobs: vec![Some(limit)], share: None };
            self.deliver(&encode(&Message::Request(request)), ms).unwrap().decisions[0]
        }

        /// Asks for one job at 2/s, and reports its start.
        fn run(&mut self, priority: u8, ms: u64) -> Decision {
            let id = Uuid::now_v7();
            let decision = self.ask(id, "2/s", priority, ms);
            self.deliver(&encode(&Message::Report { id, used: true }), ms);
            decision
        }
    }

    #[test]
    fn a_late_report_returns_a_permit_also_for_the_next_leader() {
        let (mut fixture, id) = (Fixture::new(), Uuid::now_v7());
        let records = fixture.records.len();
        assert_eq!(fixture.ask(id, "1/h", 0, 100), Decision::Start);
        assert_ne!(fixture.ask(Uuid::now_v7(), "1/h", 0, 3_000), Decision::Start);
        fixture.deliver(&encode(&Message::Report { id, used: false }), 4_000);
        assert_eq!(fixture.records.len(), records);
        assert_eq!(fixture.ask(Uuid::now_v7(), "1/h", 0, 4_000), Decision::Start);
    }

    #[test]
    fn a_slow_leader_resigns_only_while_another_worker_makes_requests() {
        for (rival_ms, resigns) in [(100, false), (19_000, true)] {
            let (mut fixture, id) = (Fixture::new(), Uuid::now_v7());
            fixture.run(0, rival_ms);
            let own = Message::Request(Request { id, rate: None, jobs: Vec::new(), share: None });
            fixture.leader.on_own_message(&own);
            fixture.deliver(&encode(&own), 20_000);
            for ms in [20_000, 21_000, 22_000] {
                fixture.leader.on_delay(LEASE, fixture.now(ms).at);
            }
            assert_eq!(fixture.leader.should_resign(), resigns);
        }
    }

    #[test]
    fn a_backlog_delays_neither_an_urgent_job_nor_the_jobs_after_its_purge() {
        let mut fixture = Fixture::new();
        let last = (0..1_000).map(|_| fixture.run(0, 100)).last();
        assert!(matches!(last, Some(Decision::Defer(256..))), "{last:?}");
        assert_eq!(fixture.run(9, 100), Decision::Defer(1));
        let after_purge = [(); 3].map(|()| fixture.run(0, 10_000));
        assert_eq!(after_purge, [Decision::Start, Decision::Start, Decision::Defer(1)]);
    }
}
