//! The binary messages of a cancel log and of its packs. All numbers are big-endian.

use std::time::Duration;

use uuid::{Builder, Uuid};

pub(crate) use crate::envelope::tags::Cancellation as Record;

/// Longest remaining delay of a job that can be cancelled. The rest of the retention allows for a backlog.
pub(crate) const MAX_CANCEL_DELAY: Duration = Duration::from_secs(390 * 86_400);

/// Maximum number of records in a message of the log.
pub(crate) const MAX_RECORDS: usize = 2_048;

const MAGIC: &[u8] = b"qyc1";
const RECORD_BYTES: usize = 24;

/// A message of the log, or a pack.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct CancelMessage {
    /// Unique id. A pack has the id of its last log message, which reveals a log that was recreated.
    pub(crate) id: Uuid,
    /// Offset of a pack's last log message. The log itself stores zero.
    pub(crate) offset: u64,
    pub(crate) records: Vec<Record>,
}

impl CancelMessage {
    pub(crate) fn new(records: Vec<Record>) -> Self {
        CancelMessage { id: Uuid::now_v7(), offset: 0, records }
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut body = MAGIC.to_vec();
        let records = self.records.iter().map(|record| (record.key, record.at_ms));
        for (id, number) in [(self.id, self.offset)].into_iter().chain(records) {
            body.extend_from_slice(id.as_bytes());
            body.extend_from_slice(&number.to_be_bytes());
        }
        body
    }

    /// Parses a message. Returns `None` for invalid input, which any client of the broker could publish.
    pub(crate) fn from_bytes(body: &[u8]) -> Option<Self> {
        let mut pairs = body.strip_prefix(MAGIC)?.chunks(RECORD_BYTES).map(|pair| {
            let (id, number) = pair.split_first_chunk()?;
            Some((Uuid::from_bytes(*id), u64::from_be_bytes(number.try_into().ok()?)))
        });
        let (id, offset) = pairs.next()??;
        let records = pairs.map(|pair| pair.map(|(key, at_ms)| Record { key, at_ms }));
        Some(CancelMessage { id, offset, records: records.collect::<Option<_>>()? })
    }
}

/// Returns a job id that contains the due time, so that [`is_due_too_late`] needs only the id.
pub(crate) fn id_with_due_time(due_at_ms: u64) -> Uuid {
    let [_, _, _, _, _, _, random @ ..] = Uuid::now_v7().into_bytes();
    Builder::from_unix_timestamp_millis(due_at_ms, &random).into_uuid()
}

/// Returns `true` if the id shows that its job would outlast a cancellation.
pub(crate) fn is_due_too_late(id: Uuid, now_ms: u64) -> bool {
    id.get_version_num() == 7 && (id.as_u128() >> 80) > u128::from(now_ms) + MAX_CANCEL_DELAY.as_millis()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_fixed_and_a_truncated_record_is_invalid() {
        let records = vec![Record { key: Uuid::from_bytes([b'k'; 16]), at_ms: 258 }];
        let message = CancelMessage { id: Uuid::from_bytes([b'i'; 16]), offset: 7, records };
        let body = b"qyc1iiiiiiiiiiiiiiii\0\0\0\0\0\0\0\x07kkkkkkkkkkkkkkkk\0\0\0\0\0\0\x01\x02";
        assert_eq!(message.to_bytes(), body);
        assert_eq!(CancelMessage::from_bytes(body), Some(message));
        for length in 0..body.len() {
            assert_eq!(CancelMessage::from_bytes(&body[..length]).is_some(), length == 28);
        }
        assert_eq!(
            crate::envelope::tags::key_of_tag("a").to_string(),
            "334d458d-cafd-5cae-9251-35975d82346c"
        );
    }

    #[test]
    fn a_distant_job_can_be_cancelled_once_it_is_near() {
        let id = id_with_due_time(MAX_CANCEL_DELAY.as_millis() as u64 + 5);
        assert!(is_due_too_late(id, 4) && !is_due_too_late(id, 5) && !is_due_too_late(Uuid::max(), 0));
    }
}
