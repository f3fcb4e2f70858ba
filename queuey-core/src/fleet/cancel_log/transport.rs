//! Names and times of a cancel log, and the interface that backends implement for it.

use std::time::Duration;

use queuey_syntax::auxiliary::Auxiliary;

use crate::{BoxFuture, Result};

/// Time for which a cancellation is remembered: 400 days, which exceeds the longest delay on a broker.
pub const CANCEL_RETENTION: Duration = Duration::from_secs(400 * 86_400);

/// Time for which a worker trusts its last read of the log. It must be equal in all versions.
pub(crate) const LEASE: Duration = Duration::from_millis(250);

/// Longest lease of a worker that has announced its slow link. It must be equal in all versions.
pub(crate) const SLOW_LEASE: Duration = Duration::from_secs(1);

/// Time for which the announcement of a slow link lasts.
pub(crate) const ANNOUNCEMENT_TIME: Duration = Duration::from_secs(5 * 60);

/// Returns the name of the queue that exists while a worker has a slow link.
pub(crate) fn slow_link_name(control_log: &str) -> String {
    Auxiliary::SlowLink.name(control_log)
}

/// Returns the names of the cancel log and of its stream of packs.
pub fn cancel_stream_names(control_log: &str) -> [String; 2] {
    [Auxiliary::CancelLog, Auxiliary::CancelPacks].map(|stream| stream.name(control_log))
}

/// Append-only streams that keep each message for at least [`CANCEL_RETENTION`].
pub trait CancelStreams: Send + Sync {
    /// Declares a stream. `AccessRefused`, `InvalidQueue` and `QueueMismatch` count as permanent errors.
    fn declare<'a>(&'a self, stream: &'a str) -> BoxFuture<'a, Result<()>>;

    /// Appends a message and waits for its confirm. Fails with `NoQueue` if the stream is missing.
    fn append<'a>(&'a self, stream: &'a str, body: Vec<u8>) -> BoxFuture<'a, Result<()>>;

    /// Subscribes from `offset`, or from the oldest message if that is later.
    fn subscribe<'a>(&'a self, stream: &'a str, offset: u64) -> BoxFuture<'a, Result<Box<dyn StreamReader>>>;

    /// Makes a queue exist for at least `time`, so that an [`append`](Self::append) to it no longer fails with
    /// `NoQueue`. The queue may drop its messages.
    fn announce<'a>(&'a self, queue: &'a str, time: Duration) -> BoxFuture<'a, Result<()>>;

    /// Fails with `NoQueue` only if the queue of an [announcement](Self::announce) is missing. The default tries an append.
    fn probe<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<()>> {
        self.append(queue, Vec::new())
    }
}

/// A subscription to one of the [`CancelStreams`].
pub trait StreamReader: Send {
    /// Waits until a message has arrived or the subscription is lost. The future is cancel safe.
    fn readable(&mut self) -> BoxFuture<'_, ()>;

    /// Moves some messages with their offsets to `messages`. Returns `true` if that completes the messages
    /// which were confirmed before this call. Fails if the subscription is lost.
    fn read<'a>(&'a mut self, messages: &'a mut Vec<(u64, Vec<u8>)>) -> BoxFuture<'a, Result<bool>>;
}
