//! Reads one direction of a connection, with its latency.

use std::{collections::VecDeque, io, time::Duration};

use tokio::{
    io::AsyncReadExt,
    net::tcp::ReadHalf,
    sync::watch,
    time::{Instant, sleep_until},
};

pub(super) struct Inflow<'a> {
    from: ReadHalf<'a>,
    latency: watch::Receiver<Duration>,
    /// Results of reads, each with the time of its arrival. Empty data is the end of the stream.
    travelling: VecDeque<(Instant, io::Result<Vec<u8>>)>,
    has_ended: bool,
}

impl<'a> Inflow<'a> {
    pub(super) fn new(from: ReadHalf<'a>, latency: watch::Receiver<Duration>) -> Self {
        Inflow { from, latency, travelling: VecDeque::new(), has_ended: false }
    }

    /// Appends the next data that arrives to `bytes`, and returns its length. Returns 0 at the end of the
    /// stream. Dropping the future loses no data.
    pub(super) async fn read(&mut self, bytes: &mut Vec<u8>) -> io::Result<usize> {
        let start = bytes.len();
        loop {
            bytes.reserve(64 << 10);
            let arrival = self.travelling.front().map(|(at, _)| *at);
            let read = tokio::select! {
                biased;
                () = sleep_until(arrival.unwrap_or_else(Instant::now)), if arrival.is_some() => break,
                read = self.from.read_buf(bytes), if !self.has_ended => read,
            };
            let latency = *self.latency.borrow();
            if latency.is_zero() && arrival.is_none() {
                return read;
            }
            self.has_ended = !matches!(read, Ok(1..));
            self.travelling.push_back((Instant::now() + latency, read.map(|_| bytes.split_off(start))));
        }
        let (_, data) = self.travelling.pop_front().expect("data has arrived");
        bytes.extend(data?);
        Ok(bytes.len() - start)
    }
}
