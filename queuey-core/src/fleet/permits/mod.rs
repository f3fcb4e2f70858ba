//! Rate limits that all workers share, and the interface that a backend implements for them.
//!
//! All workers of a limited queue `q` subscribe to its *permit queue*, `q.rate-permits`. The broker delivers
//! to one subscriber at a time, which is the leader.
//!
//! 1. A worker takes slots for its next jobs, and requests their permits.
//! 2. The leader replies at once. Each job starts, returns to the backlog, or is deferred.
//! 3. The worker calls the handlers, and then reports the starts. A permit is free again one period after this
//!    report, so the limit holds with any latency. A permit lasts only a second, which covers a missing report.
//!
//! Those steps idle each permit for a round trip. A busy worker that is far from the leader therefore renews a
//! *share* instead: a number of permits that it may use once in each period.
//!
//! Before each reply, the leader publishes a record of its permits to the permit queue. The leader leaves
//! records unacknowledged while they count, so the broker redelivers them to the next leader.

pub(crate) mod message;
mod transport;
mod deferred;
mod window;
pub(crate) mod share;
pub(crate) mod guard;
mod shares;
pub(crate) mod pauses;
pub(crate) mod ledger;
mod journal;
pub(crate) mod leader;

pub use transport::{Incoming, Outgoing, PERMIT_QUEUE_SUFFIX, PermitLink, PermitTransport, Subscription};
