//! Keeps the expected return of an empty message from lapin, which logs a warning for each return. No I/O.

use std::{
    collections::HashSet,
    sync::{Arc, OnceLock, Weak},
};

use lapin::{BasicProperties, protocol::basic::parse_properties, types::ShortString};
use parking_lot::Mutex;
use uuid::Uuid;

use crate::amqp::message::{Message, job_id};

/// The returns that the users of one connection expect.
#[derive(Default)]
pub(crate) struct ExpectedReturns {
    expected: Mutex<Vec<Weak<ExpectedReturn>>>,
    /// The channels whose next content header belongs to a hidden return.
    headers: Mutex<HashSet<u16>>,
}

/// A return that stays hidden from lapin while this value exists.
pub(super) struct ExpectedReturn {
    channel: u16,
    key: ShortString,
    id: Uuid,
    /// The properties with which the broker has returned the message. It does so before the confirm.
    pub(super) properties: OnceLock<BasicProperties>,
}

impl ExpectedReturns {
    /// Expects the return of a message with an id and without a body, on a channel that publishes only such messages.
    pub(super) fn expect(&self, channel: u16, message: &Message) -> Arc<ExpectedReturn> {
        let new = Arc::new(ExpectedReturn {
            channel,
            key: message.key.clone(),
            id: message.id,
            properties: OnceLock::new(),
        });
        let mut expected = self.expected.lock();
        expected.retain(|other| other.strong_count() > 0);
        expected.push(Arc::downgrade(&new));
        new
    }

    /// Returns `true` if a `basic.return` is expected. Its `payload` ends with the empty exchange and the routing key.
    pub(super) fn take_return(&self, channel: u16, payload: &[u8]) -> bool {
        let matches = |one: &ExpectedReturn| {
            let key = one.key.as_str().as_bytes();
            one.channel == channel
                && payload.strip_suffix(key).is_some_and(|rest| rest.ends_with(&[0, key.len() as u8]))
        };
        self.find(matches).is_some() && self.headers.lock().insert(channel)
    }

    /// Returns `true` if a content header on this channel belongs to an expected return.
    pub(super) fn take_header(&self, channel: u16, properties: &[u8]) -> bool {
        if !self.headers.lock().remove(&channel) {
            return false;
        }
        if let Ok((_, properties)) = parse_properties(properties)
            && let Some(expected) = self.find(|one| one.id == job_id(&properties))
        {
            let _ = expected.properties.set(properties);
        }
        true
    }

    fn find(&self, matches: impl Fn(&ExpectedReturn) -> bool) -> Option<Arc<ExpectedReturn>> {
        self.expected.lock().iter().filter_map(Weak::upgrade).find(|one| matches(one))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_expected_return_is_hidden_and_only_its_own_publisher_sees_it() {
        let returns = ExpectedReturns::default();
        let message = |id| Message::with_id("record", Uuid::from_u128(id), Vec::new()).unwrap();
        let expected = [1, 2].map(|id| returns.expect(3, &message(id)));
        let properties = [&[0, 0x80, 36], Uuid::from_u128(2).to_string().as_bytes()].concat();
        assert!(!returns.take_return(4, b"\0\x06record") && !returns.take_return(3, b"\0\x08a.record"));
        assert!(!returns.take_header(3, &properties));
        assert!(returns.take_return(3, b"\0\x06record"));
        assert_eq!([4, 3, 3].map(|channel| returns.take_header(channel, &properties)), [false, true, false]);
        assert_eq!(expected.map(|one| one.properties.get().is_some()), [false, true]);
        assert!(!returns.take_return(3, b"\0\x06record"));
    }
}
