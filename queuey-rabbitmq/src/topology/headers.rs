//! Names of the message headers that queuey writes or reads.

/// The attempt that comes next.
pub const HEADER_ATTEMPT: &str = "x-attempt";
/// How often the job has deferred itself.
pub const HEADER_DEFERRALS: &str = "x-deferrals";
/// When a held job is to come back, in milliseconds since the Unix epoch.
pub const HEADER_AVAILABLE_AT_MS: &str = "x-available-at-ms";
/// Why a job became a dead letter, for people.
pub const HEADER_DEATH_REASON: &str = "x-death-reason";
/// Why a job became a dead letter, for programs: `fatal`, `exhausted`, `malformed`…
pub const HEADER_DEATH_CAUSE: &str = "x-death-cause";
/// What was wrong with a message that is no envelope.
pub const HEADER_DEATH_DETAIL: &str = "x-death-detail";
/// The queue a dead letter was consumed from.
pub const HEADER_ORIGINAL_QUEUE: &str = "x-original-queue";
/// The attempt a dead letter had come to.
pub const HEADER_ATTEMPTS: &str = "x-attempts";
/// When a job became a dead letter.
pub const HEADER_DEAD_AT: &str = "x-dead-at";
/// When a dead letter was made a job again.
pub const HEADER_REPLAYED_AT: &str = "x-replayed-at";
/// The dead-letter queue that a replayed job comes from.
pub const HEADER_REPLAYED_FROM: &str = "x-replayed-from";
/// How often a quorum queue has handed a message out before; the broker writes it.
pub const HEADER_DELIVERY_COUNT: &str = "x-delivery-count";
/// How often a quorum queue has handed a message out before, for whatever reason; the broker writes it from RabbitMQ 4.3 on.
pub(crate) const HEADER_ACQUIRED_COUNT: &str = "x-acquired-count";
/// A random number by which a process recognizes a message that it has settled. A copy that counts a redelivery has the number of its
/// original.
pub(crate) const HEADER_NONCE: &str = "x-nonce";
/// Where in a trace the job was enqueued, for those who look at messages: workers read it in the body.
pub const HEADER_TRACEPARENT: &str = "traceparent";
/// What the systems of that trace have added for themselves.
pub const HEADER_TRACESTATE: &str = "tracestate";
/// The schedule that a job was fired by.
pub const HEADER_SCHEDULE: &str = "x-schedule";
/// What it was fired for, in milliseconds since the Unix epoch.
pub const HEADER_TICK: &str = "x-tick";
/// The number of that firing among all that was told of the schedule.
pub const HEADER_GENERATION: &str = "x-gen";
