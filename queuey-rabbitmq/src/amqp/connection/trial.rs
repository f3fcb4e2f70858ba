//! Runs the [trials](crate::amqp::channel_limit) that show whether a node has free channels.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use futures_util::future::join_all;
use queuey_core::BoxFuture;
use tokio::time::{sleep, timeout};

use super::{Dialler, peer::Peer};
use crate::{amqp::channel_limit::Trials, error::is_refused_channel};

/// Time limit for connecting, and then for opening the channels.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);

/// Pause after a trial. The broker counts a closed channel for a moment longer.
const RELEASE_PAUSE: Duration = Duration::from_millis(50);

/// Trials on the node of one connection.
pub(super) struct NodeTrials {
    pub(super) dialler: Dialler,
    pub(super) peer: Peer,
}

impl Trials for NodeTrials {
    fn has_jobs(&self) -> bool {
        self.dialler.open.all().iter().any(|live| live.in_flight.load(Relaxed) > 0)
    }

    fn run(&self, channels: usize) -> BoxFuture<'static, Option<lapin::Error>> {
        let dialler = self.dialler.named("channel trial");
        let peer = self.peer.clone();
        Box::pin(async move {
            let live = timeout(STEP_TIMEOUT, dialler.dial_peer(&peer)).await.ok()?.ok()?;
            let opening = join_all((0..channels).map(|_| live.channels.open_without_trial()));
            let opened = timeout(STEP_TIMEOUT, opening).await.unwrap_or_default();
            live.close().await;
            sleep(RELEASE_PAUSE).await;
            opened.into_iter().filter_map(Result::err).find(is_refused_channel)
        })
    }
}
