//! Keeps the expected return of an empty message from lapin, which logs a warning for each return. No I/O.

use std::{
    collections::HashSet,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
};

use parking_lot::Mutex;

/// The returns that the users of one connection expect.
#[derive(Default)]
pub(crate) struct ExpectedReturns {
    expected: Mutex<Vec<Weak<ExpectedReturn>>>,
    /// The channels whose next content header belongs to a hidden return.
    headers: Mutex<HashSet<u16>>,
}

/// A return that stays hidden from lapin while this value exists.
pub(crate) struct ExpectedReturn {
    channel: u16,
    key: String,
    has_arrived: AtomicBool,
}

impl ExpectedReturn {
    /// Returns `true` if the broker has returned the message. It does so before the confirm.
    pub(crate) fn has_arrived(&self) -> bool {
        self.has_arrived.load(SeqCst)
    }
}

impl ExpectedReturns {
    /// Expects the return of a message with this routing key, and without a body.
    pub(crate) fn expect(&self, channel: u16, key: &str) -> Arc<ExpectedReturn> {
        let new = Arc::new(ExpectedReturn { channel, key: key.to_owned(), has_arrived: false.into() });
        let mut expected = self.expected.lock();
        expected.retain(|other| other.strong_count() > 0);
        expected.push(Arc::downgrade(&new));
        new
    }

    /// Returns `true` if a `basic.return` is expected. Its `payload` ends with the routing key.
    pub(super) fn take_return(&self, channel: u16, payload: &[u8]) -> bool {
        let matches =
            |one: &Arc<ExpectedReturn>| one.channel == channel && payload.ends_with(one.key.as_bytes());
        let Some(expected) = self.expected.lock().iter().filter_map(Weak::upgrade).find(matches) else {
            return false;
        };
        expected.has_arrived.store(true, SeqCst);
        self.headers.lock().insert(channel);
        true
    }

    /// Returns `true` if a content header on this channel belongs to an expected return.
    pub(super) fn take_header(&self, channel: u16) -> bool {
        self.headers.lock().remove(&channel)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_expected_return_and_its_header_are_hidden() {
        let returns = ExpectedReturns::default();
        let expected = returns.expect(3, "record");
        assert!(!returns.take_return(4, b"record") && !returns.take_return(3, b"mails"));
        assert!(!expected.has_arrived() && !returns.take_header(3));
        assert!(returns.take_return(3, b"record") && expected.has_arrived());
        drop(expected);
        assert_eq!([4, 3, 3].map(|channel| returns.take_header(channel)), [false, true, false]);
        assert!(!returns.take_return(3, b"record"));
    }
}
