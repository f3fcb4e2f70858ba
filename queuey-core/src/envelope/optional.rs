//! The envelope fields of optional features. They are stored with the unknown fields, so that other jobs pay
//! nothing for them.

use serde::{Serialize, de::DeserializeOwned};
use serde_json::value::to_raw_value;

use super::Envelope;

const OWN_PRIORITY: &str = "own_priority";

impl Envelope {
    /// Returns the priority with which the job was enqueued, also after a deferral has changed `priority`.
    pub(crate) fn own_priority(&self) -> u8 {
        self.field(OWN_PRIORITY).unwrap_or(self.priority)
    }

    /// Stores the priority of the enqueue, if `priority` differs from it.
    pub(crate) fn remember_priority(&mut self, own: u8) {
        if self.own_priority() != own {
            self.set_field(OWN_PRIORITY, own);
        }
    }

    /// Returns the value of a field, or `None` if it is missing or invalid.
    #[inline]
    pub(super) fn field<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        let (_, value) = self.unknown.iter().find(|(key, _)| key == name)?;
        serde_json::from_str(value.get()).ok()
    }

    pub(super) fn set_field(&mut self, name: &str, value: impl Serialize) {
        let value =
            to_raw_value(&value).unwrap_or_else(|error| unreachable!("a field is always JSON: {error}"));
        self.unknown.retain(|(key, _)| key != name);
        self.unknown.push((name.to_owned(), value));
    }
}
