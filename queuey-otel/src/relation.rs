//! How a run is tied to the enqueue that its job comes from.

use std::time::Duration;

use queuey_core::Envelope;

/// A run that starts within this time belongs to what asked for it.
const MAX_CHILD_AGE: Duration = Duration::from_secs(60);

/// How the span of a run is tied to the one in which its job was enqueued.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub enum Relation {
    /// The first attempt of a job without a delay, if it starts within 60 s, is a child. Everything else is a trace of its own with
    /// a link: a child that comes hours later is lost to what samples whole traces, and a link to something a second old is no trace
    /// to a person.
    #[default]
    Auto,
    /// Every run is a child, however late.
    Parent,
    /// Every run is a trace of its own, with a link.
    Link,
}

impl Relation {
    /// Whether the run of this job is a child, if it starts now.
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
    fn only_what_starts_at_once_is_a_child_by_itself() {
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
