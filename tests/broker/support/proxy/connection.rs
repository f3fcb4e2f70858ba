//! Forwards one proxied connection frame by frame, until it is closed or cut.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use tokio::{
    io::AsyncWriteExt,
    net::{
        TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::watch,
};

use super::{
    Shared,
    frame::{Direction, Head, blocked_notice, head},
    inflow::Inflow,
    record::Fault,
};

/// A proxied connection. It counts as open until this value is dropped.
pub(super) struct Line {
    shared: Arc<Shared>,
    number: usize,
    cuts: watch::Receiver<()>,
    broker_cuts: watch::Receiver<()>,
    /// True while a publish waits for the end of an imitated alarm.
    blocked: watch::Sender<bool>,
    /// Set after the last frame before a cut. Stops forwarding in both directions.
    sealed: AtomicBool,
}

impl Line {
    pub(super) fn new(shared: Arc<Shared>, number: usize) -> Self {
        shared.open.fetch_add(1, Ordering::SeqCst);
        // Subscribe now, to catch a cut that happens before the task first runs.
        let (cuts, broker_cuts) = (shared.cuts.subscribe(), shared.broker_cuts.subscribe());
        let (blocked, sealed) = Default::default();
        Line { shared, number, cuts, broker_cuts, blocked, sealed }
    }

    /// Forwards between the client and the broker until both close, an I/O error occurs or the proxy cuts.
    pub(super) async fn run(self, mut client: TcpStream) {
        let (mut cuts, mut broker_cuts) = (self.cuts.clone(), self.broker_cuts.clone());
        tokio::select! {
            biased;
            _ = cuts.changed() => return,
            _ = broker_cuts.changed() => {}
            // Ignore I/O errors: both peers see the reset.
            _ = self.join(&mut client) => return,
        }
        let _ = cuts.changed().await;
    }

    async fn join(&self, client: &mut TcpStream) -> io::Result<()> {
        prepare(client)?;
        let mut broker = TcpStream::connect(&self.shared.broker).await?;
        prepare(&broker)?;
        let (from_client, to_client) = client.split();
        let (from_broker, to_broker) = broker.split();
        tokio::try_join!(
            self.pass(Direction::ToBroker, from_client, to_broker),
            self.pass(Direction::ToClient, from_broker, to_client),
        )?;
        Ok(())
    }

    async fn pass(&self, direction: Direction, from: ReadHalf<'_>, to: WriteHalf<'_>) -> io::Result<()> {
        let mut stalled = self.shared.stalled.subscribe();
        let mut way = Way {
            line: self,
            direction,
            to,
            bytes: Vec::new(),
            gathered: 0,
            last_write: Instant::now(),
            foreign: false,
        };
        let mut from = Inflow::new(from, self.shared.latencies[direction as usize].subscribe());
        let mut blocked = self.blocked.subscribe();
        loop {
            let read = tokio::select! {
                read = from.read(&mut way.bytes) => read?,
                _ = blocked.changed(), if direction == Direction::ToClient => {
                    let _ = stalled.wait_for(|stalled| !stalled).await;
                    let notice = blocked_notice(*blocked.borrow_and_update());
                    way.to.write_all(&notice).await?;
                    continue;
                }
            };
            // During a stall, data waits here and the kernel's buffers fill up, as in a network outage.
            let _ = stalled.wait_for(|stalled| !stalled).await;
            if read == 0 {
                return way.to.shutdown().await;
            }
            // `run` notices a cut only at its next poll, and this poll may have read data that was sent after the cut.
            let is_cut = self.cuts.has_changed().unwrap_or(true);
            if is_cut || self.sealed.load(Ordering::SeqCst) {
                return std::future::pending().await;
            }
            way.pass_frames().await?;
        }
    }

    async fn block_until_alarm_ends(&self) {
        self.blocked.send_replace(true);
        let _ = self.shared.alarm.subscribe().wait_for(|is_on| !is_on).await;
        self.blocked.send_replace(false);
    }

    /// Stops forwarding and gives the receiver time to handle the last frame. A reset makes a client discard
    /// data that it has read but not processed.
    async fn seal(&self) {
        self.sealed.store(true, Ordering::SeqCst);
        // Sleep in steps, so that other tasks still get to run if the process was descheduled.
        for _ in 0..10 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        self.shared.open.fetch_sub(1, Ordering::SeqCst);
    }
}

fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    // With zero linger, dropping the stream sends a TCP reset, which looks like a crash to the peer.
    stream.set_zero_linger()
}

/// One direction of a proxied connection.
struct Way<'a> {
    line: &'a Line,
    direction: Direction,
    to: WriteHalf<'a>,
    /// Bytes that were read and still have to be forwarded.
    bytes: Vec<u8>,
    /// Size of the frames at the start of `bytes` that are recorded, and wait for the next frame.
    gathered: usize,
    last_write: Instant,
    /// True if the traffic is not AMQP. It is then forwarded without parsing.
    foreign: bool,
}

impl Way<'_> {
    /// Forwards all complete frames, in one write unless a fault is injected.
    async fn pass_frames(&mut self) -> io::Result<()> {
        let mut whole = std::mem::take(&mut self.gathered);
        let mut trailing_acks = whole;
        while whole < self.bytes.len() && !self.foreign {
            match head(&self.bytes[whole..]) {
                Head::Part => break,
                Head::Foreign => self.foreign = true,
                Head::Frame(name, length) => {
                    if let Some(fault) = self.line.shared.record.meet(self.line.number, self.direction, name)
                    {
                        self.write(whole).await?;
                        self.strike(fault, length).await?;
                        whole = 0;
                    }
                    if name == "basic.publish" && *self.line.shared.alarm.borrow() {
                        self.write(whole).await?;
                        self.line.block_until_alarm_ends().await;
                        whole = 0;
                    }
                    whole += length;
                    trailing_acks = if name == "basic.ack" { trailing_acks + length } else { 0 };
                }
            }
        }
        // A client that acknowledges sends no heartbeats, so the broker would end a connection that stays silent for long.
        let may_wait =
            self.direction == Direction::ToBroker && self.last_write.elapsed() < Duration::from_secs(1);
        if may_wait && self.line.shared.gathers_acks.load(Ordering::SeqCst) {
            self.gathered = trailing_acks.min(whole);
        }
        self.write(if self.foreign { self.bytes.len() } else { whole - self.gathered }).await
    }

    async fn write(&mut self, count: usize) -> io::Result<()> {
        self.to.write_all(&self.bytes[..count]).await?;
        self.bytes.drain(..count);
        if count > 0 {
            self.last_write = Instant::now();
        }
        Ok(())
    }

    /// Applies `fault` to the first buffered frame. A cut returns an error, which resets both streams.
    async fn strike(&mut self, fault: Fault, length: usize) -> io::Result<()> {
        let through = match fault {
            Fault::Stall(time) => {
                tokio::time::sleep(time).await;
                return Ok(());
            }
            Fault::CutBefore => 0,
            Fault::CutWithin => length / 2,
            Fault::CutAfter => length,
        };
        self.write(through).await?;
        if fault == Fault::CutAfter {
            self.line.seal().await;
        }
        Err(io::Error::other("cut at a frame"))
    }
}
