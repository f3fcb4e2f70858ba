//! Order per key: a layer between the shards of a queue and the rest of the worker.
//!
//! The [`sequencer`] holds all deliveries of the worker's shards, and passes on one job per key. A requeue or
//! a copy would change a job's position, so the job stays unacknowledged until its final settlement. Its
//! [`delivery`] turns the other settlements into changes of the shard's [`state`].
//!
//! To the rest of the worker, the layer behaves like a classic queue with priorities: it flags redeliveries,
//! and their copies come first. The broker's count can't identify a poison job, because each handover raises
//! the count of all prefetched jobs.
//!
//! Each [`shard`] is taken over and handed over by itself. Its jobs start only under the lease of their
//! [`session`], and only while no worker consumes the shards of other [`counts`]. Its [`width`] grows while the
//! followers of a few keys fill it, and a [`Spill`](crate::backend::spill::Spill) bounds their memory.

mod lanes;
mod width;
mod state;
mod delivery;
mod counts;
mod shard;
mod session;
mod balance;
mod ack_timeout;
mod sizing;
mod silence;
mod report;
mod inspect;
pub(crate) mod sequencer;
pub(crate) mod forward;

pub(crate) use delivery::{accept_from_shard, has_followed_its_key, received_from_shard_at, shard_of};
