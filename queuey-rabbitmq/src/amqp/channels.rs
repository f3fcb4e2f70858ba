//! Where the channels of a connection come from, and how they end: each before its connection.
//!
//! The client library remembers the number of each channel that the broker has closed, and gives the old refusal to whoever
//! gets that number again. There are 2047 of them, and they come round. So each is used once: a connection tells when few
//! are left, and is replaced.
//!
//! It closes a channel that is dropped. Where the connection is closed at the same time, it takes that for an error of the
//! connection, and says so at ERROR. So they are closed here, whoever is the last to hold them.

use std::{
    ops::Deref,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU16, Ordering::SeqCst},
    },
};

use futures_util::future::join_all;
use lapin::{Connection, ErrorKind, options::BasicQosOptions};
use tokio::{runtime::Handle, sync::OnceCell};
use tokio_util::sync::CancellationToken;

/// How many channels a connection has at least, where there are so many, for the time in which it is replaced.
const RESERVED_CHANNELS: u16 = 64;

/// A connection, and the channels on it.
pub(crate) struct Channels {
    pub(crate) connection: Connection,
    /// How many were opened so far.
    opened: AtomicU16,
    /// Fires when the connection should be replaced. There are still some then, for the time that this takes.
    pub(crate) running_low: CancellationToken,
    /// Those that are not closed.
    open: Mutex<Vec<Arc<OpenChannel>>>,
    /// Channels that the next declares reuse.
    spare: Mutex<Vec<Channel>>,
}

/// A channel. It is closed when the last clone is gone, or before its connection is.
#[derive(Clone)]
pub(crate) struct Channel(Arc<CloseOnDrop>);

/// Closes the channel when nobody holds it any more.
struct CloseOnDrop(Arc<OpenChannel>);

/// A channel until it is closed.
struct OpenChannel {
    channel: lapin::Channel,
    closed: OnceCell<()>,
}

impl Channels {
    pub(crate) fn new(connection: Connection) -> Self {
        Channels {
            connection,
            opened: AtomicU16::new(0),
            running_low: CancellationToken::new(),
            open: Mutex::default(),
            spare: Mutex::default(),
        }
    }

    /// Takes a spare channel for the declares of one queue. `None` if there is none.
    pub(crate) fn take_spare(&self) -> Option<Channel> {
        self.spare.lock().unwrap_or_else(PoisonError::into_inner).pop()
    }

    /// Keeps a channel for the declares of the next queue. All declares on it must be answered: the answer to one that was given up may
    /// close the channel.
    pub(crate) fn keep_spare(&self, channel: Option<Channel>) {
        let usable = channel.filter(|channel| channel.status().connected());
        self.spare.lock().unwrap_or_else(PoisonError::into_inner).extend(usable);
    }

    /// Closes the spare channels.
    pub(crate) fn close_spare(&self) {
        let spare = std::mem::take(&mut *self.spare.lock().unwrap_or_else(PoisonError::into_inner));
        drop(spare);
    }

    /// Returns how many declares may run at the same time, each on a channel of its own: at most `limit`, and at most a
    /// quarter of the channels that are left. The other channels are needed afterwards.
    pub(crate) fn declare_concurrency(&self, limit: usize) -> usize {
        let left = self.channel_max().saturating_sub(self.opened.load(SeqCst));
        usize::from(left / 4).clamp(1, limit)
    }

    /// Returns the maximum number of channels on the connection.
    pub(crate) fn channel_max(&self) -> u16 {
        self.connection.configuration().channel_max()
    }

    /// Whether so few are left that whoever needs one waits for the next connection.
    pub(crate) fn are_exhausted(&self) -> bool {
        let max = self.channel_max();
        self.opened.load(SeqCst) >= max - reserve(max) / 4
    }

    /// Whether the broker allows hardly any.
    pub(crate) fn has_low_limit(&self) -> bool {
        self.channel_max() < RESERVED_CHANNELS
    }

    /// Opens a channel whose number was never used before.
    ///
    /// # Errors
    ///
    /// When the connection broke, or has none left.
    pub(crate) async fn open(&self) -> lapin::Result<Channel> {
        let max = self.channel_max();
        let opened = self.opened.fetch_update(SeqCst, SeqCst, |opened| (opened < max).then_some(opened + 1));
        if is_running_low(opened.map_or(max, |before| before + 1), max) {
            self.running_low.cancel();
        }
        match opened {
            Ok(_) => Ok(self.track(self.connection.create_channel().await?)),
            Err(_) => Err(ErrorKind::ChannelsLimitReached.into()),
        }
    }

    fn track(&self, channel: lapin::Channel) -> Channel {
        let new = Arc::new(OpenChannel { channel, closed: OnceCell::new() });
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        open.retain(|open| open.is_alive());
        open.push(new.clone());
        Channel(Arc::new(CloseOnDrop(new)))
    }

    /// Closes all of them, and then the connection.
    ///
    /// # Errors
    ///
    /// Where the broker could not be told.
    pub(crate) async fn close(&self) -> lapin::Result<()> {
        let open = std::mem::take(&mut *self.open.lock().unwrap_or_else(PoisonError::into_inner));
        join_all(open.iter().map(|open| open.close())).await;
        self.connection.close(200, "closed by the application".into()).await
    }
}

/// Whether a connection is to be replaced once so many of its channels were opened.
fn is_running_low(opened: u16, max: u16) -> bool {
    opened >= max - reserve(max)
}

/// How many channels are kept for the time in which a connection is replaced.
fn reserve(max: u16) -> u16 {
    (max / 8).max(RESERVED_CHANNELS).min(max / 2)
}

impl Channel {
    /// Whether both are the same.
    pub(crate) fn ptr_eq(&self, other: &Channel) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Closes it for all who hold it.
    pub(crate) async fn close(&self) {
        self.0.0.close().await;
    }
}

impl Deref for Channel {
    type Target = lapin::Channel;

    fn deref(&self) -> &lapin::Channel {
        &self.0.0.channel
    }
}

impl OpenChannel {
    fn is_alive(&self) -> bool {
        let status = self.channel.status();
        status.connected() || status.closing()
    }

    /// Whoever comes second waits for the first.
    async fn close(&self) {
        let close = || async {
            // It may be gone already.
            let _ = self.channel.close(200, "done".into()).await;
        };
        self.closed.get_or_init(close).await;
    }
}

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        if self.0.is_alive()
            && let Ok(runtime) = Handle::try_current()
        {
            let open = self.0.clone();
            runtime.spawn(async move {
                // What was asked last may be unanswered, and be answered by closing the channel. The client library takes two closes
                // that cross for an error of the connection, so the answer is waited for: to this one, and with it to all before.
                if open.channel.basic_qos(0, BasicQosOptions::default()).await.is_ok() {
                    open.close().await;
                }
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn some_are_left_when_a_connection_is_to_be_replaced() {
        assert!(!is_running_low(1791, 2047) && is_running_low(1792, 2047));
        assert!(
            !is_running_low(63, 128)
                && is_running_low(64, 128)
                && !is_running_low(3, 8)
                && is_running_low(4, 8)
        );
        assert!(is_running_low(u16::MAX, u16::MAX) && is_running_low(1, 1));
    }
}
