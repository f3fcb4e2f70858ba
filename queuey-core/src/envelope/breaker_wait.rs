//! The wait of a job that a breaker has turned away.

use serde::{Deserialize, Serialize};

use super::{Envelope, attempt_errors::MAX_JOB_BYTES};

const FIELD: &str = "breaker_wait";

#[derive(Serialize, Deserialize)]
pub(crate) struct BreakerWait {
    /// The job's attempt, deferrals and replays. An earlier version keeps this field when it changes those.
    counters: [u32; 3],
    /// Time since which the attempt has waited, in milliseconds since the Unix epoch.
    pub(crate) since_ms: u64,
    /// True for the breaker of the job's own key.
    pub(crate) is_of_key: bool,
}

impl Envelope {
    /// Returns `None` unless a breaker was the last to postpone this attempt.
    pub(crate) fn breaker_wait(&self) -> Option<BreakerWait> {
        self.field(FIELD).filter(|wait: &BreakerWait| wait.counters == self.wait_counters())
    }

    pub(crate) fn record_breaker_wait(&mut self, since_ms: u64, is_of_key: bool) {
        if self.estimated_size() < MAX_JOB_BYTES {
            self.set_field(FIELD, BreakerWait { counters: self.wait_counters(), since_ms, is_of_key });
        }
    }

    pub(crate) fn forget_breaker_wait(&mut self) {
        self.unknown.retain(|(name, _)| name != FIELD);
    }

    fn wait_counters(&self) -> [u32; 3] {
        [self.attempt, self.deferrals, self.replays]
    }
}

#[cfg(test)]
mod tests {
    use serde_json::value::RawValue;

    use super::*;

    #[test]
    fn a_wait_ends_with_a_retry_a_deferral_or_a_replay() {
        let mut job = Envelope::raw("export", "exports", RawValue::NULL.to_owned());
        job.record_breaker_wait(7, false);
        let text = String::from_utf8(job.to_bytes()).unwrap();
        assert!(
            text.ends_with(r#""breaker_wait":{"counters":[1,0,0],"since_ms":7,"is_of_key":false}}"#),
            "{text}"
        );
        let copies = [job.redelivered(), job.next_attempt(), job.deferred(0), job.replayed()];
        assert_eq!(
            copies.map(|copy| copy.breaker_wait().map(|wait| wait.since_ms)),
            [Some(7), None, None, None]
        );
    }
}
