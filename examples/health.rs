//! Liveness and readiness probes over HTTP, from start-up until the end of the shutdown.
//!
//! Run it with `cargo run --example health --features http`.

use std::{net::SocketAddr, time::Duration};

use queuey::prelude::*;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::Semaphore,
};

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "health")]
enum Work {
    Reports,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Work::Reports, name = "report")]
struct Report;

/// Sends a GET request and returns the status code followed by the body.
async fn get(address: SocketAddr, path: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or_default();
    Ok(format!("{} {}", head.split(' ').nth(1).unwrap_or_default(), body.trim_end()))
}

async fn show(when: &str, address: SocketAddr) -> std::io::Result<()> {
    println!("{when}: live {}, ready {}", get(address, "/live").await?, get(address, "/ready").await?);
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://health".to_owned());
    let backend = queuey::connect(&url).await?;
    Producer::<Work>::new(backend.clone()).await?.enqueue(&Report).await?;

    // The handler waits until `gate` gets a permit.
    let gate = Arc::new(Semaphore::new(0));
    let write = FnHandler::<Report, _>::with(gate.clone(), async |gate: Arc<Semaphore>, _, _| {
        gate.acquire().await.map_err(JobError::retryable)?.forget();
        Ok(())
    });
    let worker = Worker::<Work>::builder(backend).handler(write).build().await?;
    let handle = worker.handle();

    // In production, use a fixed address such as 0.0.0.0:9000.
    let probes = queuey::ops::serve("127.0.0.1:0", &handle).await?;
    let address = probes.address();
    show("before", address).await?;

    // In production, just await `worker.run_until_signal()` here.
    let running = tokio::spawn(worker.run());
    while handle.stats().in_flight == 0 {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    show("at work", address).await?;

    handle.shutdown();
    show("draining", address).await?;
    gate.add_permits(1);
    running.await??;
    while get(address, "/live").await.is_ok() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    println!("after: nobody answers");
    Ok(())
}
