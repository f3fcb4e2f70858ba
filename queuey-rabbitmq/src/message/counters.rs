//! Counters of a job that a worker of 0.1.1 or earlier has retried in place: it returned the message to its queue with a due
//! time. The broker can't change a body, so a header overrides the envelope.

use queuey_core::{__private::set_raw_attempt_errors, Envelope};
use serde_json::value::RawValue;

/// Content of the header `x-counters`: the fields in this order, separated by spaces. Further fields are ignored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Counters {
    attempt: u32,
    deferrals: u32,
    priority: u8,
    redeliveries: u32,
    /// Zero if the job has not waited for a handler.
    unhandled_since_ms: u64,
    /// The broker's delivery count at the return. Only later redeliveries count against the job.
    pub(crate) delivery_count: u32,
    /// Time of the return, in milliseconds since the Unix epoch.
    returned_at_ms: u64,
    /// The errors of earlier attempts as a JSON array. `None` if the job has none.
    errors: Option<String>,
}

impl Counters {
    /// Parses the header. `None` if a field is missing or invalid.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut fields = text.splitn(8, ' ');
        Some(Counters {
            attempt: fields.next()?.parse().ok()?,
            deferrals: fields.next()?.parse().ok()?,
            priority: fields.next()?.parse().ok()?,
            redeliveries: fields.next()?.parse().ok()?,
            unhandled_since_ms: fields.next()?.parse().ok()?,
            delivery_count: fields.next()?.parse().ok()?,
            returned_at_ms: fields.next()?.parse().ok()?,
            errors: fields.next().and_then(|rest| {
                let errors: &RawValue = serde_json::Deserializer::from_str(rest).into_iter().next()?.ok()?;
                errors.get().starts_with('[').then(|| errors.get().to_owned())
            }),
        })
    }

    /// Overwrites the counters of `envelope`.
    pub(crate) fn apply_to(&self, envelope: &mut Envelope) {
        envelope.attempt = self.attempt;
        envelope.deferrals = self.deferrals;
        envelope.priority = self.priority;
        envelope.redeliveries = self.redeliveries;
        envelope.unhandled_since_ms = Some(self.unhandled_since_ms).filter(|ms| *ms > 0);
        if let Some(Ok(errors)) = self.errors.clone().map(RawValue::from_string) {
            set_raw_attempt_errors(envelope, errors);
        }
    }

    /// Derives a nonce from that of the message, so that each retry has its own nonce, as a copy would.
    pub(crate) fn derive_nonce(&self, nonce: i64) -> i64 {
        let runs = u64::from(self.attempt) + u64::from(self.deferrals);
        nonce.wrapping_add_unsigned(self.returned_at_ms << 20).wrapping_add_unsigned(runs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_keeps_its_format_and_allows_more_fields() {
        let mut envelope = Envelope::raw("job", "queue", Box::default());
        let counters = Counters::parse("1 2 3 4 5 6 7 more").expect("counters");
        assert_eq!((counters.delivery_count, counters.returned_at_ms), (6, 7));
        counters.apply_to(&mut envelope);
        let Envelope { attempt, deferrals, priority, redeliveries, unhandled_since_ms, .. } = envelope;
        assert_eq!((attempt, deferrals, priority, redeliveries, unhandled_since_ms), (1, 2, 3, 4, Some(5)));
        let with_errors = r#"1 2 3 4 5 6 7 [{"attempt":1,"at_ms":2,"message":"a b"}]"#;
        Counters::parse(&format!("{with_errors} more")).expect("counters").apply_to(&mut envelope);
        assert_eq!(envelope.attempt_errors()[0].message, "a b");
        for invalid in ["", "1 2 3 4 5 6", "1 2 300 4 5 6 7", "-1 2 3 4 5 6 7"] {
            assert_eq!(Counters::parse(invalid), None, "{invalid}");
        }
    }
}
