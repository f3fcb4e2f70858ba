//! What spans say of jobs. Nothing of a payload is among it.

use opentelemetry::KeyValue;
use queuey_core::{Envelope, propagator::Starting};

/// What every span says: where, and what is done there.
pub(crate) fn messaging(
    system: &'static str,
    queue: &str,
    operation: &'static str,
    kind: &'static str,
) -> Vec<KeyValue> {
    let mut attributes = Vec::with_capacity(12);
    attributes.extend([
        KeyValue::new("messaging.system", system),
        KeyValue::new("messaging.destination.name", queue.to_owned()),
        KeyValue::new("messaging.operation.name", operation),
        KeyValue::new("messaging.operation.type", kind),
    ]);
    attributes
}

/// Of an enqueue. What is the same for all of several jobs is said of them together.
pub(crate) fn for_enqueue(system: &'static str, first: &Envelope, jobs: usize) -> Vec<KeyValue> {
    let mut attributes = messaging(system, &first.queue, "enqueue", "send");
    attributes.push(KeyValue::new("queuey.job.type", first.job_type.clone()));
    attributes.push(KeyValue::new("queuey.priority", i64::from(first.priority)));
    if jobs == 1 {
        push_ids(first, &mut attributes);
    } else {
        let count = i64::try_from(jobs).unwrap_or(i64::MAX);
        attributes.push(KeyValue::new("messaging.batch.message_count", count));
    }
    attributes
}

/// Of a run.
pub(crate) fn for_run(system: &'static str, starting: &Starting<'_>) -> Vec<KeyValue> {
    let Starting { job, envelope, max_attempts, redeliveries, .. } = *starting;
    let mut attributes = messaging(system, job.queue, "process", "process");
    push_ids(envelope, &mut attributes);
    attributes.push(KeyValue::new("queuey.job.type", job.job_type.to_owned()));
    let counters = [
        ("queuey.attempt", job.attempt),
        ("queuey.max_attempts", max_attempts),
        ("queuey.deferrals", envelope.deferrals),
        ("queuey.redeliveries", redeliveries),
        ("queuey.priority", envelope.priority.into()),
    ];
    attributes.extend(counters.map(|(name, value)| KeyValue::new(name, i64::from(value))));
    attributes
}

/// Which job it is, and what that is tied to.
fn push_ids(envelope: &Envelope, attributes: &mut Vec<KeyValue>) {
    attributes.push(KeyValue::new("messaging.message.id", envelope.job_id.to_string()));
    if let Some(id) = &envelope.correlation_id {
        attributes.push(KeyValue::new("messaging.message.conversation_id", id.clone()));
    }
}
