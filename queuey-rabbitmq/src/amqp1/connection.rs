//! Opens connections on demand, and runs the task that reads and writes each of them.

use std::{convert::Infallible, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use ramqp_core::{
    transport::{
        IoStream,
        frame::{FrameBody, FramedTransport},
    },
    types::performatives::{Close, Performative},
};
use tokio::{
    io::AsyncWriteExt,
    sync::{Mutex, mpsc},
    time::{MissedTickBehavior, interval, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{
    handshake::{MANAGEMENT, handshake, reason},
    management::{QueueFacts, queue_facts},
    session::Sessions,
};
use crate::{
    amqp::connection::{Dialler, LiveConnection},
    error::format_error_chain,
};

/// Step in which idle time is counted. Counting steps avoids a false timeout after the runtime was blocked.
const IDLE_STEP: Duration = Duration::from_millis(500);

/// Maximum number of concurrent questions about queues, each of which takes a session.
const MAX_CONCURRENT_QUESTIONS: usize = 16;

/// Time limit for closing a connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// A frame without a body, which serves as a heartbeat.
const EMPTY_FRAME: &[u8] = &[0, 0, 0, 8, 2, 0, 0, 0];

/// Opens the AMQP 1.0 connections of one purpose.
pub(crate) struct Connector {
    dialler: Dialler,
    type_turn: Mutex<()>,
}

impl Connector {
    /// Creates a connector whose connections have `purpose` in their names.
    pub(crate) fn new(dialler: &Dialler, purpose: &str) -> Self {
        Connector { dialler: dialler.named(purpose), type_turn: Mutex::default() }
    }

    /// Asks for the settings of queues, on a connection of its own. Returns those that the broker tells within `limit`.
    /// It tells none during an alarm and on RabbitMQ 3.
    pub(crate) async fn queue_facts(
        &self,
        live: &LiveConnection,
        queues: &[String],
        limit: Duration,
    ) -> Vec<(String, QueueFacts)> {
        let mut known = Vec::new();
        if queues.is_empty() || live.node_version() < Some(MANAGEMENT) {
            return known;
        }
        let closed = live.lost.child_token();
        let _close_guard = closed.clone().drop_guard();
        let asking = async {
            // The lock keeps a worker with many sources from opening as many connections at once.
            let _turn = self.type_turn.lock().await;
            let Ok(sessions) = &self.connect(live, closed).await else { return };
            let ask = |queue: String| async move {
                let facts = queue_facts(sessions.begin()?, &queue).await?;
                Some((queue, facts))
            };
            let mut answers =
                stream::iter(queues.to_vec()).map(ask).buffer_unordered(MAX_CONCURRENT_QUESTIONS);
            while let Some(answer) = answers.next().await {
                known.extend(answer);
            }
        };
        let _ = timeout(limit, asking).await;
        known
    }

    /// Connects to the address of `live`, and spawns the task of a connection that ends when `closed` fires.
    pub(super) async fn connect(
        &self,
        live: &LiveConnection,
        closed: CancellationToken,
    ) -> Result<Arc<Sessions>, String> {
        let lost = |error| format_error_chain(&error);
        let credentials = self.dialler.current_credentials().await.map_err(lost)?;
        let address = live.peer.address.with_credentials(credentials.as_ref());
        let stream = live.peer.connect().await.map_err(lost)?;
        let (transport, open) = handshake(stream, &address, &self.dialler).await?;

        let (sender, outgoing) = mpsc::unbounded_channel();
        let sessions = Sessions::new(&open, sender);
        let heartbeat = Duration::from_secs(self.dialler.heartbeat.into());
        let required = open.idle_time_out.filter(|ms| *ms > 0).map(|ms| Duration::from_millis(ms.into()));
        let driver = Driver {
            transport,
            outgoing,
            sessions: sessions.clone(),
            max_silence: heartbeat * 2,
            heartbeat_interval: required.unwrap_or(heartbeat) / 2,
        };
        self.dialler.closers.spawn(driver.run(closed));
        Ok(sessions)
    }
}

/// Task that owns the socket of one connection.
struct Driver<S> {
    transport: FramedTransport<S>,
    outgoing: mpsc::UnboundedReceiver<Bytes>,
    sessions: Arc<Sessions>,
    /// Time without a frame after which the connection counts as lost. It also limits a write.
    max_silence: Duration,
    heartbeat_interval: Duration,
}

impl<S: IoStream> Driver<S> {
    /// Runs until `closed` fires, or until the connection fails, which fires `closed`.
    async fn run(mut self, closed: CancellationToken) {
        let failed = closed.run_until_cancelled(self.exchange_frames()).await;
        closed.cancel();
        self.outgoing.close();
        self.sessions.disconnect(failed.and_then(Result::err));
        let _ = timeout(CLOSE_TIMEOUT, self.close()).await;
    }

    /// Reads and writes frames and heartbeats. Returns the reason that the connection has failed.
    async fn exchange_frames(&mut self) -> Result<Infallible, String> {
        let mut steps = interval(IDLE_STEP);
        steps.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut since_read = Duration::ZERO;
        let mut since_heartbeat = Duration::ZERO;
        loop {
            tokio::select! {
                biased;
                Some(frames) = self.outgoing.recv() => self.write(&frames).await?,
                frame = self.transport.read_frame() => {
                    since_read = Duration::ZERO;
                    let frame = frame.map_err(|error| format_error_chain(&error))?;
                    match frame.body {
                        FrameBody::Amqp(Performative::Close(close), _) => return Err(reason(close.error)),
                        FrameBody::Amqp(performative, payload) => {
                            self.sessions.route(frame.channel, (performative, payload));
                        }
                        FrameBody::Sasl(_) | FrameBody::Empty => {}
                    }
                }
                _ = steps.tick() => {
                    since_read += IDLE_STEP;
                    since_heartbeat += IDLE_STEP;
                    if since_read > self.max_silence {
                        return Err(format!("the broker has sent nothing for {:?}", self.max_silence));
                    }
                    if since_heartbeat >= self.heartbeat_interval {
                        since_heartbeat = Duration::ZERO;
                        self.write(EMPTY_FRAME).await?;
                    }
                }
            }
        }
    }

    async fn write(&mut self, frames: &[u8]) -> Result<(), String> {
        let stream = self.transport.stream_mut();
        let writing = async {
            stream.write_all(frames).await?;
            stream.flush().await
        };
        let written =
            timeout(self.max_silence, writing).await.map_err(|_| "the broker has stopped reading")?;
        written.map_err(|error| format_error_chain(&error))
    }

    /// Sends `close`, and reads until the broker replies. `None` if the socket fails first.
    async fn close(&mut self) -> Option<()> {
        self.transport.send_amqp(0, &Performative::Close(Close::default()), None).await.ok()?;
        while !matches!(
            self.transport.read_frame().await.ok()?.body,
            FrameBody::Amqp(Performative::Close(_), _)
        ) {}
        Some(())
    }
}
