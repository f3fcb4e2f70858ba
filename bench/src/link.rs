//! A TCP proxy that delays the traffic to a server and back, and counts the round trips.
//!
//! It uses threads, because tokio's timers would add up to a millisecond in each direction.

use std::{
    io::{Read, Write},
    net::{Shutdown, TcpListener, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
        mpsc,
    },
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};

/// Returns an address that reaches the server at `url` with this round trip. The proxy ends with the process.
pub(crate) fn delayed(url: &str, round_trip: Duration) -> Result<String> {
    if round_trip.is_zero() {
        return Ok(url.to_owned());
    }
    counted(url, round_trip, Arc::default())
}

/// Returns an address like [`delayed`]. `round_trips` counts each time that a client writes after the server has.
pub(crate) fn counted(url: &str, round_trip: Duration, round_trips: Arc<AtomicU64>) -> Result<String> {
    let after_login =
        url.rsplit_once('@').or_else(|| url.split_once("://")).context("the URL has no host")?.1;
    let host = after_login.split('/').next().unwrap_or_default();
    let server = if host.contains(':') { host.to_owned() } else { format!("{host}:5672") };
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let login = &url[..url.len() - after_login.len()];
    let own = format!("{login}{}{}", listener.local_addr()?, &after_login[host.len()..]);
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            // After a failure, the client sees a closed connection.
            let _ = TcpStream::connect(&server)
                .and_then(|server| join(client, server, round_trip / 2, round_trips.clone()));
        }
    });
    Ok(own)
}

fn join(
    client: TcpStream,
    server: TcpStream,
    delay: Duration,
    round_trips: Arc<AtomicU64>,
) -> std::io::Result<()> {
    let is_answered = Arc::new(AtomicBool::new(true));
    let was_answered = is_answered.clone();
    forward(client.try_clone()?, server.try_clone()?, delay, move || {
        round_trips.fetch_add(was_answered.swap(false, SeqCst).into(), SeqCst);
    })?;
    forward(server, client, delay, move || is_answered.store(true, SeqCst))
}

fn forward(
    mut from: TcpStream,
    mut to: TcpStream,
    delay: Duration,
    on_read: impl Fn() + Send + 'static,
) -> std::io::Result<()> {
    to.set_nodelay(true)?;
    let (sender, chunks) = mpsc::channel::<(Instant, Vec<u8>)>();
    thread::spawn(move || {
        let mut buffer = vec![0; 256 * 1024];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            on_read();
            if sender.send((Instant::now() + delay, buffer[..length].to_vec())).is_err() {
                return;
            }
        }
    });
    thread::spawn(move || {
        let _ = chunks.iter().try_for_each(|(due, chunk)| {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&chunk)
        });
        let _ = to.shutdown(Shutdown::Both);
    });
    Ok(())
}
