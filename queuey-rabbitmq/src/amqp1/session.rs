//! Sessions, which share a connection as channels do in AMQP 0-9-1.

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use ramqp_core::{
    transport::frame::encode_amqp_frame,
    types::performatives::{Begin, End, Flow, Open, Performative},
};
use tokio::sync::mpsc;

/// Size of the session windows, in frames. It is never reached, because link credit limits the deliveries.
const WINDOW: u32 = 1 << 30;

/// Maximum number of channels of a connection, which is also RabbitMQ's default limit.
const MAX_CHANNELS: usize = 64;

/// A received frame and its payload.
pub(super) type Frame = (Performative, Option<Bytes>);

/// The sessions of one connection, by channel number.
pub(super) struct Sessions {
    slots: Mutex<Vec<Slot>>,
    /// Number of sessions that have begun.
    begun: AtomicU64,
    /// Reason that the connection has failed.
    failure: OnceLock<String>,
    /// Encoded frames for the connection to write. A session sends only a few, so the sessions bound the queue.
    outgoing: mpsc::UnboundedSender<Bytes>,
}

/// State of a channel number. The number is free after both sides have ended the session.
#[derive(Default)]
struct Slot {
    /// `None` after the broker has ended the session.
    incoming: Option<mpsc::UnboundedSender<Frame>>,
    is_open_here: bool,
    /// Position of the latest session among all of the connection. `None` if the number is unused.
    last_use: Option<u64>,
}

impl Sessions {
    pub(super) fn new(open: &Open, outgoing: mpsc::UnboundedSender<Bytes>) -> Arc<Self> {
        let slots = (0..=open.channel_max).take(MAX_CHANNELS).map(|_| Slot::default());
        Arc::new(Sessions {
            slots: Mutex::new(slots.collect()),
            begun: AtomicU64::new(0),
            failure: OnceLock::new(),
            outgoing,
        })
    }

    /// Begins a session without waiting for the reply. Returns `None` if the connection is closed, or if it
    /// has no free channel number.
    ///
    /// Takes the free number whose last use is the oldest. RabbitMQ 4.0 still routes a number to its former session
    /// shortly after that session's `end`, and then never answers.
    pub(super) fn begin(self: &Arc<Self>) -> Option<Session> {
        let mut slots = self.slots.lock();
        if self.is_closed() {
            return None;
        }
        let free = (0..).zip(slots.iter_mut()).filter(|(_, it)| it.incoming.is_none() && !it.is_open_here);
        let (channel, slot) = free.min_by_key(|(_, slot)| slot.last_use)?;
        let (sender, incoming) = mpsc::unbounded_channel();
        let last_use = Some(self.begun.fetch_add(1, Relaxed));
        *slot = Slot { incoming: Some(sender), is_open_here: true, last_use };
        let sessions = self.clone();
        let buffer = BytesMut::new();
        let mut session = Session { sessions, channel, incoming, buffer, next_incoming_id: None };
        let begin =
            Begin { incoming_window: WINDOW, outgoing_window: WINDOW, handle_max: 1, ..Begin::default() };
        session.queue(&Performative::Begin(begin), None);
        Some(session)
    }

    /// Passes a frame to its session. RabbitMQ answers on the channel number that the client chose.
    pub(super) fn route(&self, channel: u16, frame: Frame) {
        let mut slots = self.slots.lock();
        let Some(slot) = slots.get_mut(usize::from(channel)) else { return };
        let is_last = matches!(frame.0, Performative::End(_));
        if let Some(incoming) = &slot.incoming {
            let _ = incoming.send(frame);
        }
        if is_last {
            slot.incoming = None;
        }
    }

    /// Fails all sessions, after the connection has closed. `failure` is `None` after an orderly close.
    pub(super) fn disconnect(&self, failure: Option<String>) {
        if let Some(failure) = failure {
            let _ = self.failure.set(failure);
        }
        for slot in self.slots.lock().iter_mut() {
            slot.incoming = None;
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.outgoing.is_closed()
    }
}

/// One session. Dropping it ends the session.
pub(super) struct Session {
    sessions: Arc<Sessions>,
    channel: u16,
    incoming: mpsc::UnboundedReceiver<Frame>,
    /// Frames that were queued since the last `send`.
    buffer: BytesMut,
    /// Number of the broker's next `transfer` frame. `None` until the broker has begun the session.
    next_incoming_id: Option<u32>,
}

impl Session {
    /// Adds a frame to the next [`send`](Self::send).
    pub(super) fn queue(&mut self, performative: &Performative, payload: Option<&[u8]>) {
        encode_amqp_frame(&mut self.buffer, self.channel, performative, payload);
    }

    /// Queues a `flow` frame with the link fields of `flow` and the state of this session.
    pub(super) fn queue_flow(&mut self, flow: Flow) {
        let next_incoming_id = self.next_incoming_id;
        let flow = Flow { next_incoming_id, incoming_window: WINDOW, outgoing_window: WINDOW, ..flow };
        self.queue(&Performative::Flow(flow), None);
    }

    /// Passes the queued frames to the connection, which writes them together.
    pub(super) fn send(&mut self) {
        if !self.buffer.is_empty() {
            let _ = self.sessions.outgoing.send(self.buffer.split().freeze());
        }
    }

    /// Returns the next frame, or fails if the session has ended. Cancel safe.
    pub(super) async fn receive(&mut self) -> Result<Frame, String> {
        let Some(frame) = self.incoming.recv().await else {
            let failure = self.sessions.failure.get().cloned();
            return Err(failure.unwrap_or_else(|| "the session or its connection is closed".to_owned()));
        };
        match &frame.0 {
            Performative::Begin(begin) => self.next_incoming_id = Some(begin.next_outgoing_id),
            Performative::Transfer(_) => {
                self.next_incoming_id = self.next_incoming_id.map(|id| id.wrapping_add(1));
            }
            _ => {}
        }
        Ok(frame)
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.queue(&Performative::End(End::default()), None);
        self.send();
        self.sessions.slots.lock()[usize::from(self.channel)].is_open_here = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_channel_number_returns_only_after_all_others_and_after_both_ends() {
        let (outgoing, _written) = mpsc::unbounded_channel();
        let sessions = Sessions::new(&Open { channel_max: 2, ..Open::new("broker") }, outgoing);
        let answer_end = |channel| sessions.route(channel, (Performative::End(End::default()), None));
        let use_next = || sessions.begin().map(|session| session.channel).inspect(|it| answer_end(*it));
        assert_eq!([(); 4].map(|()| use_next()), [0, 1, 2, 0].map(Some));

        let open = sessions.begin().unwrap();
        let unanswered = sessions.begin().unwrap().channel;
        answer_end(open.channel);
        assert_eq!([use_next(), use_next()], [Some(0), Some(0)]);
        let _last = sessions.begin().unwrap();
        assert_eq!(use_next(), None);
        answer_end(unanswered);
        assert_eq!(use_next(), Some(unanswered));
    }
}
