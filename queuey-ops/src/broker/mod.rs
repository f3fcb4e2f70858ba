//! Reads the queues and policies of a broker, and recognizes those of queuey.

pub(crate) mod version;
pub(crate) mod management;
pub(crate) mod queue_role;
pub(crate) mod policy_scope;
pub(crate) mod policies;
pub(crate) mod expiry;
pub(crate) mod failover;
pub(crate) mod level_policy;
pub(crate) mod shards;
pub(crate) mod intakes;
pub(crate) mod scan_memory;
pub(crate) mod stuck_levels;
