//! The dead letters of a queue in the order they came: jobs, and messages that are none.

use std::{
    collections::VecDeque,
    time::{Duration, UNIX_EPOCH},
};

use super::body::Body;
use crate::{
    clock,
    envelope::Envelope,
    operate::{Death, Message, Read},
};

/// What is dead, the oldest first.
#[derive(Default)]
pub(super) struct DeadLetters {
    letters: VecDeque<Letter>,
    next_number: u64,
    /// Whether there is a pass: only one is allowed at a time.
    pub(super) is_read: bool,
}

pub(super) struct Letter {
    number: u64,
    body: Body,
    death: Death,
}

impl Letter {
    fn message(&self) -> Message {
        let body = match &self.body {
            Body::Job(envelope) => envelope.to_bytes(),
            Body::Foreign(foreign) => foreign.0.clone(),
        };
        Message::new(body).with_death(self.death.clone())
    }
}

impl DeadLetters {
    /// Adds one that has died now.
    pub(super) fn add(&mut self, queue: &str, body: Body, cause: &str, reason: String) {
        let (attempts, reason) = match &body {
            Body::Job(envelope) => (Some(envelope.attempt), reason),
            Body::Foreign(foreign) => (None, foreign.1.clone()),
        };
        let now = UNIX_EPOCH + Duration::from_secs(clock::now_ms() / 1_000);
        let death = Death::new(queue, cause, reason).with_attempts(attempts).with_time(Some(now));
        self.put(body, death);
    }

    /// Adds one as it was.
    pub(super) fn put(&mut self, body: Body, death: Death) {
        self.letters.push_back(Letter { number: self.next_number, body, death });
        self.next_number += 1;
    }

    pub(super) fn len(&self) -> usize {
        self.letters.len()
    }

    pub(super) fn clear(&mut self) -> usize {
        std::mem::take(&mut self.letters).len()
    }

    pub(super) fn jobs(&self) -> Vec<(Envelope, String)> {
        let job = |letter: &Letter| match &letter.body {
            Body::Job(envelope) => Some(((**envelope).clone(), letter.death.reason.clone())),
            Body::Foreign(_) => None,
        };
        self.letters.iter().filter_map(job).collect()
    }

    pub(super) fn malformed(&self) -> Vec<(Vec<u8>, String)> {
        let foreign = |letter: &Letter| match &letter.body {
            Body::Job(_) => None,
            Body::Foreign(foreign) => Some((**foreign).clone()),
        };
        self.letters.iter().filter_map(foreign).collect()
    }

    fn place(&self, number: u64) -> usize {
        self.letters.partition_point(|letter| letter.number < number)
    }

    /// The number that the next one to come will have.
    pub(super) fn next_number(&self) -> u64 {
        self.next_number
    }

    /// The first one with a number from `next` to before `end`.
    pub(super) fn read(&self, next: u64, end: u64) -> Option<Read> {
        let letter = self.letters.get(self.place(next)).filter(|letter| letter.number < end)?;
        Some(Read::new(letter.number, letter.message()))
    }

    pub(super) fn remove(&mut self, number: u64) {
        let place = self.place(number);
        if self.letters.get(place).is_some_and(|letter| letter.number == number) {
            self.letters.remove(place);
        }
    }
}
