//! The cancel log: a stream with the cancellations of a queue set.
//!
//! - **Leases replace replies.** A worker starts a job only within a lease after it has read the log to its
//!   end. A cancellation returns later than that after its confirm. The caller therefore needs no list of
//!   workers, and a frozen worker can't delay the call.
//! - **Packs speed up the start.** Workers copy the log's small messages into large messages of a second
//!   stream. A new worker reads the packs, and then the rest of the log.

pub(crate) mod record;
pub(crate) mod set;
pub(crate) mod transport;
pub(crate) mod reading;
