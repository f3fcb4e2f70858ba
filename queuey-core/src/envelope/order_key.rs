//! The key of a job on an ordered queue, and the shard that follows from the key.
//!
//! The field is stored with the unknown fields, so that other jobs pay nothing for it.

use std::num::NonZeroU16;

use queuey_syntax::queue::shard_name;
use serde::{Deserialize, Serialize};

use super::Envelope;

const FIELD: &str = "order_key";

#[derive(Serialize, Deserialize)]
struct OrderKey {
    key: String,
    shards: NonZeroU16,
}

impl Envelope {
    /// Returns the job's [key](crate::Job::order_key), or `None` if the job has no key.
    pub fn order_key(&self) -> Option<String> {
        Some(self.read_order_key()?.key)
    }

    /// Returns the name of the shard that a backend publishes this job to, unless the job is delayed. `None`
    /// if the job has no key and goes to its queue.
    pub fn shard(&self) -> Option<String> {
        let OrderKey { key, shards } = self.read_order_key()?;
        Some(shard_name(&self.queue, shards.get(), shard_index(&key, shards)))
    }

    /// Returns the number of shards that the job was enqueued for, or `None` if the job has no key.
    pub(crate) fn shard_count(&self) -> Option<u16> {
        Some(self.read_order_key()?.shards.get())
    }

    pub(crate) fn set_order_key(&mut self, key: String, shards: u16) {
        match NonZeroU16::new(shards) {
            Some(shards) => self.set_field(FIELD, OrderKey { key, shards }),
            None => self.unknown.retain(|(name, _)| name != FIELD),
        }
    }

    /// Returns the job's key. A job without a key gets its id as the key, and so waits for no other job.
    pub(crate) fn order_key_or_id(&self) -> String {
        self.order_key().unwrap_or_else(|| self.job_id.to_string())
    }

    fn read_order_key(&self) -> Option<OrderKey> {
        self.field(FIELD)
    }
}

/// Hashes a key with 32-bit FNV-1a, and folds the halves. The result is part of the message format.
fn shard_index(key: &str, shards: NonZeroU16) -> u16 {
    let hash =
        key.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    ((hash >> 16) as u16 ^ hash as u16) % shards
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_field_and_the_shard_of_a_key_never_change() {
        let mut envelope = Envelope::raw("job", "q", Box::default());
        assert_eq!(envelope.shard(), None);
        envelope.set_order_key("foobar".to_owned(), 256);
        let body = envelope.to_bytes();
        assert!(body.ends_with(br#","order_key":{"key":"foobar","shards":256}}"#));
        // FNV-1a of the key is 0xbf9cf968.
        assert_eq!(Envelope::from_bytes(&body).unwrap().shard().unwrap(), "q.s256.244");
    }
}
