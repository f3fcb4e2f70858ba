//! A one-time signal, such as a shutdown, that is cheap to check several times per job.

use std::{
    future::Future,
    sync::atomic::{AtomicBool, Ordering::SeqCst},
};

use tokio_util::sync::CancellationToken;

/// A [`CancellationToken`] whose `is_cancelled` takes no lock.
#[derive(Debug, Default)]
pub(crate) struct Signal {
    token: CancellationToken,
    is_cancelled: AtomicBool,
}

impl Signal {
    pub(crate) fn cancel(&self) {
        self.is_cancelled.store(true, SeqCst);
        self.token.cancel();
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(SeqCst)
    }

    pub(crate) fn cancelled(&self) -> impl Future<Output = ()> + Send + 'static + use<> {
        self.token.clone().cancelled_owned()
    }
}
