//! Checks the scheduler against a simple model that lists the waiting and in-flight messages.

use std::collections::HashSet;

use uuid::Uuid;

use super::*;
use proptest::prelude::*;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Sent {
    number: usize,
    /// Number of the publish call that the message belongs to.
    call: usize,
    queue: ShortString,
    footprint: Footprint,
    isolation: Isolation,
}

impl Publishable for Sent {
    fn queue(&self) -> &ShortString {
        &self.queue
    }
    fn footprint(&self) -> Footprint {
        self.footprint
    }
    fn isolation(&self) -> Isolation {
        self.isolation
    }
}

#[derive(Debug, Clone)]
enum Event {
    /// A call with messages of these sizes for one queue.
    Asks {
        queue: usize,
        bytes: Vec<usize>,
    },
    Confirms {
        which: usize,
    },
    /// A channel gets no confirm for a second.
    ConfirmsLate {
        which: usize,
    },
    /// A channel closes, and its in-flight messages get this isolation.
    Dies {
        which: usize,
        isolation: Isolation,
    },
    IsGivenUp {
        which: usize,
    },
    Passes {
        ms: u64,
    },
}

fn event() -> impl Strategy<Value = Event> {
    use Isolation::{Channel, Connection, None};
    let bytes = prop_oneof![9 => 0..2_000_usize, 1 => 60_000..90_000_usize];
    let isolation = prop_oneof![3 => Just(None), 1 => Just(Channel), 1 => Just(Connection)];
    prop_oneof![
        6 => (0..4_usize, prop::collection::vec(bytes, 1..4))
            .prop_map(|(queue, bytes)| Event::Asks { queue, bytes }),
        1 => (0..4_usize, 150..500_usize)
            .prop_map(|(queue, many)| Event::Asks { queue, bytes: vec![100; many] }),
        8 => any::<usize>().prop_map(|which| Event::Confirms { which }),
        1 => any::<usize>().prop_map(|which| Event::ConfirmsLate { which }),
        1 => (any::<usize>(), isolation).prop_map(|(which, isolation)| Event::Dies { which, isolation }),
        1 => any::<usize>().prop_map(|which| Event::IsGivenUp { which }),
        1 => (0..3_000_u64).prop_map(|ms| Event::Passes { ms }),
    ]
}

/// An in-flight message with its channel and publish time.
type UnderWay = (usize, Sent, Instant);

struct Model {
    scheduler: ChannelScheduler<Sent>,
    now: Instant,
    open: HashSet<usize>,
    /// Messages that are requested but not yet published.
    waiting: Vec<Sent>,
    under_way: Vec<UnderWay>,
    /// Number of messages requested before each queue got its lane.
    lanes: HashMap<ShortString, usize>,
    /// Calls with a republished message. Their order isn't guaranteed.
    in_doubt: HashSet<usize>,
    future: usize,
    calls: usize,
    done: usize,
}

impl Model {
    fn new(channels: usize) -> Self {
        let now = Instant::now();
        Model {
            scheduler: ChannelScheduler::new(channels, now),
            now,
            open: HashSet::new(),
            waiting: Vec::new(),
            under_way: Vec::new(),
            lanes: HashMap::new(),
            in_doubt: HashSet::new(),
            future: 0,
            calls: 0,
            done: 0,
        }
    }

    fn happen(&mut self, event: &Event) {
        match event {
            Event::Asks { queue, bytes } => self.ask(*queue, bytes),
            Event::Confirms { which } => self.confirm(*which),
            Event::ConfirmsLate { which } => self.be_late(*which),
            Event::Dies { which, isolation } => self.die(*which, *isolation),
            Event::IsGivenUp { which } => {
                if let Some(number) = pick(&self.waiting, *which).map(|sent| sent.number) {
                    self.scheduler.remove_waiting(|sent| sent.number == number);
                    self.waiting.retain(|sent| sent.number != number);
                    self.done += 1;
                }
            }
            Event::Passes { ms } => self.pass(Duration::from_millis(*ms)),
        }
        self.write();
    }

    fn pass(&mut self, time: Duration) {
        self.now += time;
        self.scheduler.tick(self.now, 30 * SECOND);
    }

    fn ask(&mut self, queue: usize, bytes: &[usize]) {
        let queue = ShortString::from(format!("q{queue}"));
        let mut all = VecDeque::new();
        for bytes in bytes {
            let footprint = Footprint { id: Uuid::now_v7(), bytes: *bytes, is_foreign: false };
            let (number, call) = (self.future, self.calls);
            all.push_back(Sent { number, call, queue: queue.clone(), footprint, isolation: Isolation::None });
            self.future += 1;
        }
        self.calls += 1;
        self.waiting.extend(all.iter().cloned());
        self.scheduler.push(if all.len() == 1 {
            Batch::One(all.remove(0).expect("one"))
        } else {
            Batch::Many(all)
        });
    }

    fn confirm(&mut self, which: usize) {
        if !self.under_way.is_empty() {
            let (index, sent, _) = self.under_way.remove(which % self.under_way.len());
            self.scheduler.on_confirm(index, &sent.footprint);
            self.done += 1;
        }
    }

    fn be_late(&mut self, which: usize) {
        let Some((index, ..)) = pick(&self.under_way, which).cloned() else { return };
        self.pass(SECOND);
        let queues =
            self.under_way.iter().filter(|(on, ..)| *on == index).map(|(_, sent, _)| sent.queue.clone());
        self.lanes.retain(|queue, _| self.scheduler.lanes.contains_key(queue));
        self.scheduler.on_late_confirms(index, &queues.collect(), self.now);
        let future = self.future;
        for queue in self.scheduler.lanes.keys() {
            self.lanes.entry(queue.clone()).or_insert(future);
        }
    }

    fn die(&mut self, which: usize, isolation: Isolation) {
        let Some((index, ..)) = pick(&self.under_way, which).cloned() else { return };
        let (mut in_doubt, others) = std::mem::take(&mut self.under_way)
            .into_iter()
            .partition::<Vec<UnderWay>, _>(|(on, ..)| *on == index);
        self.under_way = others;
        in_doubt.sort_by_key(|(_, sent, _)| sent.number);
        let to_republish: Vec<_> = in_doubt
            .into_iter()
            .map(|(_, sent, _)| Sent { isolation: sent.isolation.max(isolation), ..sent })
            .collect();
        self.in_doubt.extend(to_republish.iter().map(|sent| sent.call));
        self.waiting.extend(to_republish.iter().cloned());
        self.open.remove(&index);
        self.scheduler.on_channel_closed(index, to_republish);
    }

    fn write(&mut self) {
        self.lanes.retain(|queue, _| self.scheduler.lanes.contains_key(queue));
        self.scheduler.begin_round();
        let status = |open: &HashSet<usize>, index| {
            if open.contains(&index) { ChannelStatus::Open } else { ChannelStatus::Closed }
        };
        while let Some(step) = self.scheduler.next(self.now, |index| status(&self.open, index)) {
            match step {
                Step::Open(index) => assert!(self.open.insert(index), "it is open"),
                Step::Write(index, sent) => self.check_and_write(index, sent),
            }
        }
    }

    fn check_and_write(&mut self, index: usize, sent: Sent) {
        let place = self.waiting.iter().position(|waiting| *waiting == sent);
        self.waiting.remove(place.unwrap_or_else(|| panic!("{sent:?} was written twice, or given up")));
        let beside: Vec<_> = self.under_way.iter().filter(|(on, ..)| *on == index).collect();
        assert!(beside.len() < super::super::load::MAX_IN_FLIGHT_MESSAGES);
        let is_recent = |(_, _, since): &&UnderWay| self.now - *since < ATTRIBUTION_PERIOD;
        match sent.isolation {
            Isolation::None => {
                let suspect = |one: &&UnderWay| one.1.isolation != Isolation::None && is_recent(one);
                assert!(!beside.iter().any(suspect), "beside a suspect");
                // The messages of one call for one queue keep their order.
                let before = |other: &Sent| {
                    other.call == sent.call
                        && other.number < sent.number
                        && other.isolation == Isolation::None
                };
                let keeps_order = !self.in_doubt.contains(&sent.call);
                assert!(!keeps_order || !self.waiting.iter().any(before), "out of order: {sent:?}");
                let lanes = &self.scheduler.lanes;
                match lanes.get(&sent.queue) {
                    // Messages from before the lane existed may stay on their channel.
                    Some(lane) if sent.number >= self.lanes[&sent.queue] => {
                        assert_eq!(index, *lane, "beside its lane");
                    }
                    Some(_) => {}
                    None => assert!(!lanes.values().any(|lane| *lane == index), "in the lane of another"),
                }
            }
            Isolation::Channel => assert!(beside.is_empty(), "a suspect beside others"),
            Isolation::Connection => assert!(!self.under_way.iter().any(|one| is_recent(&one)), "not alone"),
        }
        let alone = |(_, other, _): &&UnderWay| other.isolation == Isolation::Connection;
        assert!(!self.under_way.iter().filter(is_recent).any(|one| alone(&one)), "beside one that is alone");
        self.under_way.push((index, sent, self.now));
    }

    /// Confirms messages and advances time until all messages are published and confirmed.
    fn finish(&mut self) {
        for _ in 0..100 + 3 * self.future {
            if self.waiting.is_empty() && self.under_way.is_empty() {
                return;
            }
            if self.under_way.is_empty() {
                self.pass(SECOND);
            }
            self.confirm(0);
            self.write();
        }
        panic!("these wait for ever: {:?}", self.waiting);
    }
}

fn pick<T>(from: &[T], which: usize) -> Option<&T> {
    (!from.is_empty()).then(|| &from[which % from.len()])
}

proptest! {
    #[test]
    fn messages_are_published_in_order_and_a_late_queue_delays_no_other(
        channels in 1..4_usize,
        events in prop::collection::vec(event(), 0..80),
    ) {
        let mut model = Model::new(channels);
        events.iter().for_each(|event| model.happen(event));
        model.finish();
        prop_assert_eq!(model.done, model.future);
        prop_assert!(model.scheduler.is_idle());
        for _ in 0..3 {
            model.pass(30 * SECOND);
        }
        prop_assert!(!model.scheduler.has_lanes(), "a lane is left");
        prop_assert_eq!(model.scheduler.channels.iter().filter(|one| one.role == Role::Ordinary).count(), channels);
    }
}

#[test]
fn the_channels_take_turns_and_a_lone_caller_stays_on_one() {
    let mut model = Model::new(2);
    for _ in 0..64 {
        model.happen(&Event::Asks { queue: 0, bytes: vec![10] });
    }
    let on = |index: usize| model.under_way.iter().filter(|(on, ..)| *on == index).count();
    assert_eq!((on(1), on(2)), (32, 32));
    let mut model = Model::new(2);
    for _ in 0..10 {
        model.happen(&Event::Asks { queue: 0, bytes: vec![10] });
        assert_eq!(model.under_way[0].0, 1);
        model.happen(&Event::Confirms { which: 0 });
    }
}

#[test]
fn a_batch_keeps_its_order_when_its_lane_is_closed() {
    let mut model = Model::new(1);
    model.happen(&Event::Asks { queue: 0, bytes: vec![10; 500] });
    model.happen(&Event::ConfirmsLate { which: 0 });
    assert!(model.scheduler.has_lanes());
    model.pass(30 * SECOND);
    assert!(model.scheduler.lanes.is_empty());
    model.happen(&Event::Asks { queue: 0, bytes: vec![10; 3] });
    model.finish();
}
