//! Span attributes. They never include payload data.

use opentelemetry::KeyValue;
use queuey_core::{Envelope, propagator::Starting};

/// Returns the `messaging.*` attributes that every span has.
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

/// Returns the attributes of an enqueue span. A batch gets a message count instead of job IDs.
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

/// Returns the attributes of the span of one attempt.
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

/// Appends the job ID and, if set, the correlation ID.
fn push_ids(envelope: &Envelope, attributes: &mut Vec<KeyValue>) {
    attributes.push(KeyValue::new("messaging.message.id", envelope.job_id.to_string()));
    if let Some(id) = &envelope.correlation_id {
        attributes.push(KeyValue::new("messaging.message.conversation_id", id.clone()));
    }
}
