//! Names, arguments and message headers of the queues that queuey uses on the broker.
//!
//! All routing uses the default exchange, except for delay levels. All settings are queue arguments, so an
//! operator sees them in the list of queues.
//!
//! - `q` is the work queue.
//! - `q.dead` stores its dead letters, unless its settings name an existing queue.
//! - `q.delay.{level}` is a permanent exchange and quorum queue that delay jobs by 2^level seconds.
//! - `q.deferred.{ms}` is the hold queue for one delay, which a classic queue uses with [`Holds::AsQueue`](crate::Holds).
//!   Its messages move to `q` after that time. The broker deletes it when it has been unused for twice as long.
//! - `q.delay.000` is the last level for jobs with a key, and leads to their shards.
//! - `q.cron` exists if `q` has schedules. It stores their last firings, which the leading worker holds
//!   unacknowledged.
//! - `q.rate-permits` exists if workers share a rate on `q`. It carries their requests to the leading worker.
//! - `q.shard-counts` exists if `q` has had shards. It stores their numbers.
//! - `prefix.control` is the stream of control messages for all workers.
//! - `prefix.control.cancel` and `prefix.control.packs` are the streams of cancellations.
//!
//! Tools can use the functions of this module to compute the same names as the backend.

mod names;
pub(crate) mod headers;
mod arguments;
mod dead_route;
mod differences;
mod queue_declare;
mod shard_routes;
mod levels;
mod registry;
mod declare;
mod compare;
mod delay_permissions;
mod startup;
mod intakes;
mod renewed;

pub use arguments::{
    ARG_CONSUMER_TIMEOUT, ARG_DEAD_LETTER_EXCHANGE, ARG_DEAD_LETTER_ROUTING_KEY, ARG_DEAD_LETTER_STRATEGY,
    ARG_DELIVERY_LIMIT, ARG_EXPIRES, ARG_MAX_LENGTH_BYTES, ARG_MAX_PRIORITY, ARG_MESSAGE_TTL, ARG_OVERFLOW,
    ARG_QUEUE_TYPE, ARG_SEGMENT_BYTES, ARG_SINGLE_ACTIVE_CONSUMER,
};
pub use headers::{
    HEADER_ATTEMPT, HEADER_ATTEMPTS, HEADER_AVAILABLE_AT_MS, HEADER_COUNTERS, HEADER_DEAD_AT,
    HEADER_DEATH_CAUSE, HEADER_DEATH_DETAIL, HEADER_DEATH_REASON, HEADER_DEFERRALS, HEADER_DELIVERY_COUNT,
    HEADER_EXCHANGE, HEADER_GENERATION, HEADER_NOT_BEFORE_MS, HEADER_ORIGINAL_MESSAGE_ID,
    HEADER_ORIGINAL_QUEUE, HEADER_REPLAYED_AT, HEADER_REPLAYED_FROM, HEADER_ROUTING_KEY, HEADER_SCHEDULE,
    HEADER_TICK, HEADER_TRACEPARENT, HEADER_TRACESTATE,
};
pub use names::{
    MAX_DEFERRAL_MS, MAX_TTL_MS, dead_queue_name, deferred_queue_name, deferred_ttl_ms, delay_level_name,
    keyed_level_name, pause_marker_name, schedule_queue_name,
};

pub(crate) use arguments::{
    DEFAULT_ACK_TIMEOUT, MAX_COUNT_MESSAGES, PERMIT_QUEUE_EXPIRY, QueueSpec, announcement_spec,
    cancel_stream_spec, consumer_timeout, control_log_spec, hold_queue_spec, job_consumer_arguments,
    permit_consumer_arguments, permit_queue_spec, schedule_consumer_arguments, shard_consumer_arguments,
    shard_counts_spec,
};
pub(crate) use dead_route::DeadRoute;
pub(crate) use intakes::{declare_exchange, declare_intake, is_fanout};
pub(crate) use levels::{
    LEVEL_COUNT, LevelRoute, Levels, MAX_LEVEL_DELAY, declare_level_exchange, has_levels,
};
pub(crate) use names::{is_delay_level, unbound_shards_exchange_name};
pub(crate) use queue_declare::{DeclareError, WITHOUT_QUORUM_QUEUES, declare_either, declare_queue};
pub(crate) use registry::{Suspension, Topology};
pub(crate) use renewed::{
    LevelBinding, Queues, Renewed, level_bindings, renewed_companions, renewed_while_paused,
};
pub(crate) use shard_routes::{ShardRoute, switch_shard_routes};
pub(crate) use startup::StartupDeclare;
