//! Counts a permit from the call of its handler.
//!
//! A busy host or a layer can delay that call. If the period began with the permit, a late call would be less than a
//! period ahead of the permit's next use.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use parking_lot::Mutex;
use tokio::{sync::mpsc, time::Instant};
use uuid::Uuid;

use super::{message::Message, share::Share};
use crate::BoxFuture;

/// Guard on permits whose handlers have yet to be called. Its drop begins their period.
pub(crate) enum CallGuard {
    /// The permits of one request. Their jobs share the guard. The leader gets them back unless one of those starts.
    Request { id: Uuid, messages: mpsc::Sender<Message>, is_used: AtomicBool },
    /// One start of a share, with the result of [`Share::postpone_start`].
    Share { share: Arc<Mutex<Share>>, postponed_to: Instant },
}

impl CallGuard {
    pub(crate) fn mark_used(&self) {
        if let CallGuard::Request { is_used, .. } = self {
            is_used.store(true, Relaxed);
        }
    }

    /// Keeps the guard until just before the first poll of `handler`. A later drop would let a handler that blocks
    /// its thread lower the rate.
    pub(crate) fn keep_for_call<T: 'static>(
        self: Arc<Self>,
        handler: BoxFuture<'static, T>,
    ) -> BoxFuture<'static, T> {
        Box::pin(async move {
            drop(self);
            handler.await
        })
    }
}

impl Drop for CallGuard {
    fn drop(&mut self) {
        match self {
            // The lease covers a missing report, so a burst of reports leaves room for requests.
            CallGuard::Request { id, messages, is_used } => {
                if messages.capacity() > messages.max_capacity() / 4 {
                    let _ = messages.try_send(Message::Report { id: *id, used: *is_used.get_mut() });
                }
            }
            CallGuard::Share { share, postponed_to } => {
                share.lock().move_start(*postponed_to, Instant::now());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_permit_is_reported_at_the_call_and_not_after_a_handler_that_blocks() {
        let (messages, mut reports) = mpsc::channel(8);
        let (sent, id) = (messages.clone(), Uuid::now_v7());
        let handler = Box::pin(async move { reports.try_recv().is_ok() });
        let call = Arc::new(CallGuard::Request { id, messages, is_used: true.into() }).keep_for_call(handler);
        assert_eq!(sent.capacity(), 8, "reported before the call");
        assert!(call.await, "reported only after the handler's first poll");
    }
}
