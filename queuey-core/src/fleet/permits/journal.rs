//! The records that a leader leaves unacknowledged for the next leader.

use std::time::Duration;

use tokio::time::Instant;
use uuid::Uuid;

use super::{ledger::Now, message::Grant};

/// Maximum number of grants in a merged record.
pub(super) const MAX_RECORD_GRANTS: usize = 1_000;

/// Number of small records above which they are merged, because the prefetch bounds unacknowledged messages.
const MAX_SMALL_RECORDS: usize = 1_000;

/// Time after which a record is republished, well before the broker's acknowledgement timeout.
const MAX_RECORD_AGE: Duration = Duration::from_secs(5 * 60);

/// The unacknowledged records.
#[derive(Default)]
pub(super) struct Journal(Vec<Record>);

struct Record {
    tag: u64,
    request: Option<Uuid>,
    received_at: Instant,
    grants: Vec<Grant>,
}

impl Journal {
    pub(super) fn push(&mut self, tag: u64, request: Option<Uuid>, grants: Vec<Grant>, now: Instant) {
        self.0.push(Record { tag, request, received_at: now, grants });
    }

    /// Removes the record of a request, and returns its tag and grants. `None` if it has no record of its own.
    pub(super) fn remove(&mut self, request: Uuid) -> Option<(u64, Vec<Grant>)> {
        let record = self.0.remove(self.0.iter().rposition(|record| record.request == Some(request))?);
        Some((record.tag, record.grants))
    }

    /// Removes expired and old records, and small ones if there are too many. Returns the grants to
    /// republish, and the tags to acknowledge afterwards.
    pub(super) fn compact(&mut self, now: Now) -> (Vec<Grant>, Vec<u64>) {
        self.0.iter_mut().for_each(|record| record.grants.retain(|grant| grant.until_ms > now.ms));
        let is_small = |record: &Record| (1..MAX_RECORD_GRANTS / 2).contains(&record.grants.len());
        let merges = self.0.iter().filter(|record| is_small(record)).count() > MAX_SMALL_RECORDS;
        let removed = self.0.extract_if(.., |record| {
            record.grants.is_empty()
                || now.at - record.received_at >= MAX_RECORD_AGE
                || (merges && is_small(record))
        });
        let (grants, tags): (Vec<_>, _) = removed.map(|record| (record.grants, record.tag)).unzip();
        (grants.concat(), tags)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compacting_keeps_every_grant_that_still_counts() {
        let began = Instant::now();
        for (records, ms, republished, acked) in
            [(9, 1, 0, 0), (9, 300_000, 9, 9), (9, 900_000, 0, 9), (1_001, 1, 1_001, 1_001)]
        {
            let mut journal = Journal::default();
            for tag in 0..records {
                journal.push(
                    tag,
                    None,
                    vec![Grant { key: tag, count: 1, until_ms: 900_000, is_pause: false, note: None }],
                    began,
                );
            }
            let (grants, tags) = journal.compact(Now { at: began + Duration::from_millis(ms), ms });
            assert_eq!((grants.len(), tags.len()), (republished, acked));
        }
    }
}
