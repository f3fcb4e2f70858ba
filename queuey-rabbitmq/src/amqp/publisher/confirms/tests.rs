//! Checks the tracker against a model of the broker and lapin, with events in any order that they allow.

use std::collections::{HashMap, HashSet, VecDeque};

use proptest::prelude::*;

use super::*;

/// An event in the broker or in lapin.
#[derive(Debug, Clone, Copy)]
enum Event {
    /// The next return arrives, if one is due.
    Return,
    /// A pending confirm resolves, after the returns that must precede it. Its waker is called later, but
    /// before the next confirm resolves.
    Confirm(prop::sample::Index),
    Wake,
}

/// One test round: publish, apply `before`, then poll the woken confirms while applying `during`.
#[derive(Debug, Clone)]
struct Round {
    /// One entry per message: true if its queue is missing.
    missing: Vec<bool>,
    before: Vec<Event>,
    during: Vec<Vec<Event>>,
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let event = prop_oneof![
        1 => Just(Event::Return),
        3 => any::<prop::sample::Index>().prop_map(Event::Confirm),
        1 => Just(Event::Wake),
    ];
    prop::collection::vec(event, 0..3)
}

fn round() -> impl Strategy<Value = Round> {
    let missing = prop::collection::vec(any::<bool>(), 0..5);
    let during = prop::collection::vec(events(), 0..8);
    (missing, events(), during).prop_map(|(missing, before, during)| Round { missing, before, during })
}

/// Model of the broker and lapin. A return is attached to whichever confirm resolves next.
#[derive(Default)]
struct World {
    missing: Vec<bool>,
    unconfirmed: Vec<usize>,
    /// Messages that are to be returned, in the order of their publishes.
    to_return: VecDeque<usize>,
    waiting: VecDeque<usize>,
    resolved: HashMap<usize, Option<usize>>,
    /// The last resolved confirm, until its waker is called.
    to_wake: Option<usize>,
    wake_set: Vec<usize>,
}

impl World {
    fn publish(&mut self, missing: bool) -> usize {
        let number = self.missing.len();
        self.missing.push(missing);
        self.unconfirmed.push(number);
        if missing {
            self.to_return.push_back(number);
        }
        // Each confirm is polled once right after its publish.
        self.wake_set.push(number);
        number
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Return => self.send_return(),
            Event::Confirm(which) if !self.unconfirmed.is_empty() => {
                self.confirm_at(which.index(self.unconfirmed.len()));
            }
            Event::Confirm(_) => {}
            Event::Wake => self.wake_set.extend(self.to_wake.take()),
        }
    }

    fn send_return(&mut self) {
        self.waiting.extend(self.to_return.pop_front());
    }

    fn confirm_at(&mut self, index: usize) {
        self.happen(Event::Wake);
        let number = self.unconfirmed.remove(index);
        while self.to_return.contains(&number) {
            self.send_return();
        }
        self.resolved.insert(number, self.waiting.pop_front());
        self.to_wake = Some(number);
    }

    fn record_poll(&mut self, number: usize) -> ConfirmPoll<usize> {
        match self.resolved.remove(&number) {
            Some(returned) => ConfirmPoll::Confirmed { acked: true, returned },
            None => ConfirmPoll::Pending,
        }
    }
}

/// The reported outcomes, by message number.
#[derive(Default)]
struct Told(HashMap<usize, PublishOutcome>);

impl Told {
    fn report_outcome(&mut self, number: usize, outcome: PublishOutcome) {
        assert_eq!(self.0.insert(number, outcome), None, "{number} was told twice");
    }
}

/// Polls woken confirms until none is left, then reports the outcomes.
fn poll_confirms(
    world: &mut World,
    matching: &mut ConfirmTracker<usize>,
    reported: &mut Told,
    during: Vec<Vec<Event>>,
) {
    let mut during = during.into_iter();
    loop {
        let wake_set = std::mem::take(&mut world.wake_set);
        if wake_set.is_empty() {
            break;
        }
        for number in wake_set {
            during.next().into_iter().flatten().for_each(|event| world.happen(event));
            if let Some(index) =
                (0..world.missing.len()).find(|index| matching.pending_mut(*index) == Some(&mut { number }))
            {
                matching.record_poll(index, world.record_poll(number), |number, returned| number == returned);
            }
        }
    }
    matching.report_outcomes(|number, outcome| reported.report_outcome(*number, outcome), |_, _| ());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(5_000))]

    #[test]
    fn a_returned_message_is_never_reported_as_arrived(
        rounds in prop::collection::vec(round(), 1..8),
        dies in any::<bool>(),
    ) {
        let (mut world, mut matching, mut reported) = (World::default(), ConfirmTracker::new(), Told::default());
        for Round { missing, before, during } in rounds {
            for missing in missing {
                matching.push(world.publish(missing));
            }
            before.into_iter().for_each(|event| world.happen(event));
            poll_confirms(&mut world, &mut matching, &mut reported, during);
        }
        while !dies && !world.unconfirmed.is_empty() {
            world.confirm_at(0);
        }
        world.happen(Event::Wake);
        poll_confirms(&mut world, &mut matching, &mut reported, Vec::new());
        prop_assert!(dies || matching.pending() == 0);
        let left: HashSet<_> = matching.finish(|number, outcome| reported.report_outcome(*number, outcome)).collect();
        prop_assert_eq!(reported.0.len(), world.missing.len());
        prop_assert!(dies || left.is_empty(), "kept for ever: {:?}", left);
        for (number, missing) in world.missing.iter().enumerate() {
            match reported.0[&number] {
                PublishOutcome::Arrived => prop_assert!(!missing, "{number} was returned"),
                PublishOutcome::Returned => prop_assert!(missing, "{number} was not returned"),
                PublishOutcome::Unknown => prop_assert!(dies, "{number} is known"),
                PublishOutcome::Refused => prop_assert!(false, "{number} was not refused"),
            }
        }
    }
}

/// Records poll results by slot, and returns the newly reported outcomes.
fn reported(
    matching: &mut ConfirmTracker<usize>,
    shows: Vec<(usize, ConfirmPoll<usize>)>,
) -> Vec<(usize, PublishOutcome)> {
    for (index, polled) in shows {
        matching.record_poll(index, polled, |number, returned| number == returned);
    }
    let mut reported = Vec::new();
    matching.report_outcomes(|number, outcome| reported.push((*number, outcome)), |_, _| ());
    reported
}

fn three() -> ConfirmTracker<usize> {
    let mut matching = ConfirmTracker::new();
    (0..3).for_each(|number| assert_eq!(matching.push(number), number));
    matching
}

const ACKED: ConfirmPoll<usize> = ConfirmPoll::Confirmed { acked: true, returned: None };
const NACKED: ConfirmPoll<usize> = ConfirmPoll::Confirmed { acked: false, returned: None };

#[test]
fn a_slow_confirm_does_not_delay_other_outcomes() {
    let mut matching = three();
    let all = reported(&mut matching, vec![(0, ACKED), (2, NACKED)]);
    assert_eq!(all, [(0, PublishOutcome::Arrived), (2, PublishOutcome::Refused)]);
    assert_eq!(reported(&mut matching, vec![(1, ACKED)]), [(1, PublishOutcome::Arrived)]);
    assert_eq!(matching.finish(|_, _| ()).count(), 0);
}

#[test]
fn an_unconfirmed_return_keeps_other_acks_in_doubt() {
    let mut matching = three();
    let carrying = ConfirmPoll::Confirmed { acked: true, returned: Some(1) };
    assert_eq!(reported(&mut matching, vec![(0, carrying)]), [(1, PublishOutcome::Returned)]);
    assert_eq!(reported(&mut matching, vec![]), []);
    assert_eq!(reported(&mut matching, vec![(1, ACKED)]), [(0, PublishOutcome::Arrived)]);
    assert_eq!(reported(&mut matching, vec![(2, ConfirmPoll::Lost)]), []);
    let mut reported = Vec::new();
    assert_eq!(matching.finish(|number, outcome| reported.push((*number, outcome))).collect::<Vec<_>>(), [2]);
    assert_eq!(reported, [(2, PublishOutcome::Unknown)]);
}

#[test]
fn reusing_a_slot_keeps_the_publish_order() {
    let mut matching = three();
    reported(&mut matching, vec![(0, ACKED)]);
    assert_eq!(matching.push(3), 0);
    assert_eq!(matching.finish(|_, _| ()).collect::<Vec<_>>(), [1, 2, 3]);
}
