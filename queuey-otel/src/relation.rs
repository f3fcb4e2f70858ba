//! The choice between a child span and a span link.

use std::time::Duration;

use queuey_core::Envelope;

/// Maximum job age at which `Relation::Auto` creates a child span.
const MAX_CHILD_AGE: Duration = Duration::from_secs(60);

/// The relation between the span of an attempt and the span that enqueued the job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub enum Relation {
    /// A child span for the first attempt of an undelayed job that starts within 60 s. Otherwise a new trace
    /// with a link.
    ///
    /// One trace is easier to read than two linked traces, but tail sampling loses children that arrive late.
    #[default]
    Auto,
    /// Every attempt is a child span, however late it starts.
    Parent,
    /// Every attempt starts a new trace with a link to the enqueue span.
    Link,
}

impl Relation {
    /// Returns `true` if an attempt that starts now gets a child span, and `false` if it gets a link.
    pub(crate) fn is_child(self, envelope: &Envelope) -> bool {
        let is_first = envelope.attempt == 1 && envelope.deferrals == 0 && envelope.due_at_ms.is_none();
        match self {
            Relation::Auto => is_first && envelope.age() <= MAX_CHILD_AGE,
            Relation::Parent => true,
            Relation::Link => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn auto_makes_only_prompt_first_attempts_children() {
        let fresh = Envelope::raw("job", "q", Default::default());
        let with = |change: fn(&mut Envelope)| {
            let mut envelope = fresh.clone();
            change(&mut envelope);
            envelope
        };
        let table = [
            (fresh.clone(), true),
            (fresh.redelivered(), true),
            (fresh.next_attempt(), false),
            (fresh.deferred(10), false),
            (with(|job| job.due_at_ms = Some(job.enqueued_at_ms)), false),
            (with(|job| job.enqueued_at_ms -= 50_000), true),
            (with(|job| job.enqueued_at_ms -= 61_000), false),
        ];
        for (envelope, expected) in table {
            assert_eq!(Relation::Auto.is_child(&envelope), expected, "{envelope:?}");
            assert!(Relation::Parent.is_child(&envelope) && !Relation::Link.is_child(&envelope));
        }
    }
}
