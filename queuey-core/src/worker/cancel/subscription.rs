//! One subscription to a cancel log and its packs: reads both, renews the lease, and writes packs.

use std::{convert::Infallible, time::Duration};

use futures_util::future::OptionFuture;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{debug, warn};
use uuid::Uuid;

use super::{
    pace::{Pace, Step},
    state::Cancellations,
    unpacked::Unpacked,
};
use crate::{
    Backend, Error, Result,
    cancel::{CancelStreams, StreamReader, cancel_stream_names},
    clock::scale_for_paused_clock,
    error::format_error_chain,
    fleet::cancel_log::{
        reading::{read_packs, subscribe_after},
        record::{CancelMessage, MAX_RECORDS},
        transport::{ANNOUNCEMENT_TIME, slow_link_name},
    },
};

/// Maximum time without a message while the confirmed end marker is still unread.
const MARKER_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval of the reads of an idle worker. They reveal a frozen node.
pub(super) const IDLE_READ_INTERVAL: Duration = Duration::from_secs(1);

const BLOCKED_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Longest random delay before writing packs. The first worker's packs make those of the others unnecessary.
const MAX_PACK_DELAY: Duration = Duration::from_secs(3);

/// Time limit for the confirm of a pack. The lease isn't renewed in that time.
const PACK_TIMEOUT: Duration = Duration::from_secs(1);

/// Number of unwritten packs from which a worker writes packs before it has reached the log's end.
const MAX_UNWRITTEN_PACKS: usize = 32;

/// Readers of both streams of a cancel log.
pub(super) struct Subscription<'a> {
    backend: &'a dyn Backend,
    streams: &'a dyn CancelStreams,
    control_log: &'a str,
    known: &'a Cancellations,
    log: Box<dyn StreamReader>,
    packs: Box<dyn StreamReader>,
    unpacked: Unpacked,
    /// Id of this worker's end marker. `None` once the marker is read, and if the broker blocked its publish.
    marker: Option<Uuid>,
    pace: Pace,
}

impl<'a> Subscription<'a> {
    /// Subscribes, and reads all existing cancellations.
    pub(super) async fn open(
        backend: &'a dyn Backend,
        streams: &'a dyn CancelStreams,
        control_log: &'a str,
        known: &'a Cancellations,
    ) -> Result<Self> {
        let [log_name, packs_name] = cancel_stream_names(control_log);
        known.expect_again();
        let mut packs = streams.subscribe(&packs_name, 0).await?;
        // A new subscription needs a moment for its first message. The first marker's confirm takes as long.
        let mut marker = append_marker(backend, streams, &log_name).await?;
        let last_pack = read_packs(&mut *packs, |records| known.extend(records)).await?;
        if last_pack.is_some() {
            // The last pack may end after the first marker.
            marker = append_marker(backend, streams, &log_name).await?;
        }
        let (log, first) = subscribe_after(streams, &log_name, last_pack).await?;
        let mut subscription = Self {
            backend,
            streams,
            control_log,
            known,
            log,
            packs,
            unpacked: Unpacked::default(),
            marker,
            pace: Pace::default(),
        };
        subscription.apply(first);
        subscription.read_to_end().await?;
        if marker.is_some() {
            restore(streams, known, &log_name).await?;
        }
        Ok(subscription)
    }

    /// Applies new cancellations and renews the lease until the subscription fails.
    pub(super) async fn follow(mut self) -> Result<Infallible> {
        let mut pack_at = None;
        loop {
            if self.unpacked.full_packs() > 0 {
                pack_at.get_or_insert_with(|| Instant::now() + MAX_PACK_DELAY.mul_f64(fastrand::f64()));
            }
            // The rare events come first. A new pack renews the lease too.
            tokio::select! {
                biased;
                () = self.packs.readable() => self.skip_packed().await?,
                Some(()) = OptionFuture::from(pack_at.map(sleep_until)) => {
                    self.skip_packed().await?;
                    if !self.write_pack().await {
                        pack_at = None;
                    }
                }
                () = self.known.lease.renewal_wanted() => self.read_to_end().await?,
                () = self.log.readable() => self.read_to_end().await?,
                () = sleep(scale_for_paused_clock(IDLE_READ_INTERVAL)) => self.read_to_end().await?,
            }
        }
    }

    /// Reads past any marker to the end of the log, and renews the lease.
    async fn read_to_end(&mut self) -> Result<()> {
        loop {
            if self.marker.is_some() {
                let arrived = timeout(MARKER_TIMEOUT, self.log.readable()).await;
                arrived.map_err(|_| Error::backend("the stream does not deliver its latest messages"))?;
            }
            let began = Instant::now();
            let mut messages = Vec::new();
            let is_at_end = self.log.read(&mut messages).await?;
            let step = self.pace.on_read(began, Instant::now());
            self.apply(messages);
            if !is_at_end && self.unpacked.full_packs() >= MAX_UNWRITTEN_PACKS {
                self.write_pack().await;
            }
            match step {
                Step::Trust(lease) if is_at_end && self.marker.is_none() => {
                    self.known.lease.renew_for(began, lease);
                    return Ok(());
                }
                Step::Prove if self.marker.is_none() => {
                    let [log, _] = cancel_stream_names(self.control_log);
                    self.marker = append_marker(self.backend, self.streams, &log).await?;
                }
                Step::Announce => self.announce().await,
                Step::Trust(_) | Step::Prove => {}
            }
        }
    }

    async fn announce(&mut self) {
        let queue = slow_link_name(self.control_log);
        match self.streams.announce(&queue, ANNOUNCEMENT_TIME).await {
            Ok(()) => self.pace.on_announced(Instant::now()),
            Err(error) => {
                let error = format_error_chain(&error);
                warn!(
                    queue,
                    error, "cannot announce the slow link; a job may start shortly after its cancellation"
                );
            }
        }
    }

    fn apply(&mut self, messages: Vec<(u64, Vec<u8>)>) {
        for (offset, body) in messages {
            let Some(message) = CancelMessage::from_bytes(&body) else { continue };
            self.known.extend(&message.records);
            if self.marker == Some(message.id) {
                self.marker = None;
            }
            self.unpacked.push(CancelMessage { offset, ..message });
        }
    }

    /// Forgets the log messages that new packs contain.
    async fn skip_packed(&mut self) -> Result<()> {
        if let Some(pack) = read_packs(&mut *self.packs, |records| self.known.extend(records)).await? {
            // The writer of the pack may be ahead of this worker.
            self.read_to_end().await?;
            self.unpacked.remove_through(pack.id);
        }
        Ok(())
    }

    /// Appends one pack. Returns `false` if too few messages are left, or if the publish fails.
    async fn write_pack(&mut self) -> bool {
        let Some(pack) = self.unpacked.next_pack() else { return false };
        let [_, stream] = cancel_stream_names(self.control_log);
        let is_written = self.backend.health().await.blocked.is_none()
            && matches!(
                timeout(PACK_TIMEOUT, self.streams.append(&stream, pack.to_bytes())).await,
                Ok(Ok(()))
            );
        if is_written {
            self.unpacked.remove_through(pack.id);
        } else {
            debug!(stream, "cannot publish a pack of cancellations; retrying later");
        }
        is_written
    }
}

/// Writes all known cancellations to the log if it has lost them.
async fn restore(streams: &dyn CancelStreams, known: &Cancellations, log: &str) -> Result<()> {
    let records = known.lost_records();
    if !records.is_empty() {
        warn!(log, count = records.len(), "the cancel log has lost cancellations; writing them back");
    }
    for records in records.chunks(MAX_RECORDS) {
        streams.append(log, CancelMessage::new(records.to_vec()).to_bytes()).await?;
    }
    Ok(())
}

/// Appends an end marker and returns its id. A replica that has just restarted may otherwise seem complete.
///
/// Returns `None` if the broker blocks publishers, because workers must still start and empty the queues.
async fn append_marker(
    backend: &dyn Backend,
    streams: &dyn CancelStreams,
    log: &str,
) -> Result<Option<Uuid>> {
    let marker = CancelMessage::new(Vec::new());
    let blocked = async {
        while backend.health().await.blocked.is_none() {
            sleep(BLOCKED_POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        () = blocked => Ok(None),
        appended = streams.append(log, marker.to_bytes()) => appended.map(|()| Some(marker.id)),
    }
}
