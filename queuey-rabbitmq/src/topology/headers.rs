//! Names of the message headers that queuey writes or reads.

/// Number of the job's next attempt.
pub const HEADER_ATTEMPT: &str = "x-attempt";
/// Number of times that the job has deferred itself.
pub const HEADER_DEFERRALS: &str = "x-deferrals";
/// Due time of a delayed job, in milliseconds since the Unix epoch.
pub const HEADER_AVAILABLE_AT_MS: &str = "x-available-at-ms";
/// Due time of a job that may reach a worker earlier, in milliseconds since the Unix epoch. Workers enforce it.
pub const HEADER_NOT_BEFORE_MS: &str = "x-not-before-ms";
/// Counters of a job that a worker of 0.1.1 or earlier has retried in place. They override the envelope.
pub const HEADER_COUNTERS: &str = "x-counters";
/// Human-readable reason for a dead letter.
pub const HEADER_DEATH_REASON: &str = "x-death-reason";
/// Machine-readable cause of a dead letter, such as `fatal`, `exhausted` or `malformed`.
pub const HEADER_DEATH_CAUSE: &str = "x-death-cause";
/// Decoding error of a malformed message.
pub const HEADER_DEATH_DETAIL: &str = "x-death-detail";
/// The queue a dead letter was consumed from.
pub const HEADER_ORIGINAL_QUEUE: &str = "x-original-queue";
/// The `message-id` that a malformed message had. Its dead letter has a unique one.
pub const HEADER_ORIGINAL_MESSAGE_ID: &str = "x-original-message-id";
/// The exchange that a malformed message was published to.
pub const HEADER_EXCHANGE: &str = "x-exchange";
/// The routing key that a malformed message was published with.
pub const HEADER_ROUTING_KEY: &str = "x-routing-key";
/// Number of the last attempt of a dead letter.
pub const HEADER_ATTEMPTS: &str = "x-attempts";
/// Time at which the job was dead-lettered, in seconds since the Unix epoch.
pub const HEADER_DEAD_AT: &str = "x-dead-at";
/// Time at which the dead letter was replayed, in seconds since the Unix epoch.
pub const HEADER_REPLAYED_AT: &str = "x-replayed-at";
/// The dead-letter queue that a replayed job comes from.
pub const HEADER_REPLAYED_FROM: &str = "x-replayed-from";
/// Number of earlier deliveries from a quorum queue. The broker writes it.
pub const HEADER_DELIVERY_COUNT: &str = "x-delivery-count";
/// Number of earlier deliveries from a quorum queue, however they ended. RabbitMQ 4.3 and later write it.
pub(crate) const HEADER_ACQUIRED_COUNT: &str = "x-acquired-count";
/// Random number for detecting the redelivery of a message that this process has already settled. A job that
/// is republished to raise its redelivery count keeps the number.
pub(crate) const HEADER_NONCE: &str = "x-nonce";
/// W3C trace context of the enqueue, for tools that inspect messages. Workers read it from the body.
pub const HEADER_TRACEPARENT: &str = "traceparent";
/// Vendor-specific data of the W3C trace context.
pub const HEADER_TRACESTATE: &str = "tracestate";
/// Name of the schedule that enqueued the job.
pub const HEADER_SCHEDULE: &str = "x-schedule";
/// Due time of the scheduled run, in milliseconds since the Unix epoch.
pub const HEADER_TICK: &str = "x-tick";
/// Version of the record of a schedule's latest run. The highest version is the current one.
pub const HEADER_GENERATION: &str = "x-gen";
