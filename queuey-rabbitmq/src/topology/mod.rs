//! What exists on the broker and why.
//!
//! All but waits in levels goes over the default exchange, and everything that matters is in the arguments of queues, so that an
//! operator sees it all in one list:
//!
//! - `q`, the work queue;
//! - `q.dead`, its dead letters;
//! - `q.deferred.{ms}`, a hold queue for every distinct delay: what is put there comes back to `q` after that time. It
//!   deletes itself when it was not used for twice as long;
//! - `q.cron`, where it has schedules: their last firings, in the hands of the worker that fires them;
//! - `prefix.control`, where workers are told something together: a stream;
//! - for a quorum queue, and with [`Holds::Replicated`](crate::Holds), `q.delay.{level}` instead: an exchange and a quorum queue
//!   for each power of two of a delay in seconds. They stay.
//!
//! The functions here are for operators who look for those queues; the backend uses the same ones.

mod names;
pub(crate) mod headers;
mod arguments;
mod differences;
mod queue_declare;
mod levels;
mod registry;
mod declare;
mod compare;
mod delay_permissions;
mod startup;

pub use arguments::{
    ARG_CONSUMER_TIMEOUT, ARG_DEAD_LETTER_EXCHANGE, ARG_DEAD_LETTER_ROUTING_KEY, ARG_DEAD_LETTER_STRATEGY,
    ARG_DELIVERY_LIMIT, ARG_EXPIRES, ARG_MAX_LENGTH_BYTES, ARG_MAX_PRIORITY, ARG_MESSAGE_TTL, ARG_OVERFLOW,
    ARG_QUEUE_TYPE, ARG_SEGMENT_BYTES, ARG_SINGLE_ACTIVE_CONSUMER,
};
pub use headers::{
    HEADER_ATTEMPT, HEADER_ATTEMPTS, HEADER_AVAILABLE_AT_MS, HEADER_DEAD_AT, HEADER_DEATH_CAUSE,
    HEADER_DEATH_DETAIL, HEADER_DEATH_REASON, HEADER_DEFERRALS, HEADER_DELIVERY_COUNT, HEADER_GENERATION,
    HEADER_ORIGINAL_QUEUE, HEADER_REPLAYED_AT, HEADER_REPLAYED_FROM, HEADER_SCHEDULE, HEADER_TICK,
    HEADER_TRACEPARENT, HEADER_TRACESTATE,
};
pub use names::{
    MAX_DEFERRAL_MS, MAX_TTL_MS, dead_queue_name, deferred_queue_name, deferred_ttl_ms, delay_level_name,
    pause_marker_name, schedule_queue_name,
};

pub(crate) use arguments::{
    DEFAULT_ACK_TIMEOUT, QueueSpec, consumer_timeout, hold_queue_spec, job_consumer_arguments,
    schedule_consumer_arguments,
};
pub(crate) use levels::{
    LEVEL_COUNT, LevelRoute, Levels, MAX_LEVEL_DELAY, can_fall_back_to_hold_queues, has_levels,
    warn_of_missing_levels,
};
pub(crate) use names::is_delay_level;
pub(crate) use queue_declare::{DeclareError, declare_queue};
pub(crate) use registry::{Suspension, Topology};
pub(crate) use startup::StartupDeclare;
