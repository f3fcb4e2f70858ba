//! Responses and lifetime of the HTTP probes.

use queuey::ops::{self, Probed};
use queuey_tests::{Running, captured_at, get, queue_set, until};
use serde_json::Value;
use tokio::{net::TcpListener, sync::Semaphore};

use crate::fixtures::*;

queue_set!(Set { Work });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task;

/// A worker whose jobs wait for the gate.
async fn worker(backend: &Arc<MemoryBackend>, gate: &Arc<Semaphore>) -> Worker<Set> {
    let opened = gate.clone();
    let handler = FnHandler::<Task, _>::with(opened, async |opened: Arc<Semaphore>, _, _| {
        opened.acquire().await.unwrap().forget();
        Ok(())
    });
    Worker::<Set>::builder(backend.clone()).handler(handler).build().await.unwrap()
}

const ANY: &str = "127.0.0.1:0";

#[tokio::test]
async fn a_worker_is_probed_from_its_start_until_its_drain_is_over() {
    let (log, _guard) = captured_at("trace");
    let (backend, gate) = (Arc::new(MemoryBackend::new()), Arc::new(Semaphore::new(0)));
    let worker = worker(&backend, &gate).await;
    let probes = ops::serve(ANY, &worker.handle()).await.unwrap();
    let code = async |path| get(probes.address(), path).await.unwrap();
    assert_eq!(code("/live").await, (200, "ok\n".to_owned()));
    assert_eq!(code("/ready").await, (503, "worker: it does not consume yet\n".to_owned()));
    assert_eq!((code("/metrics").await.0, code("/").await.0), (404, 404));

    let worker = Running::start_built(worker);
    until("it works", || worker.handle.health().ready).await;
    assert_eq!(code("/ready").await, (200, "ok\n".to_owned()));
    let (status, body) = code("/health").await;
    let body: Value = serde_json::from_str(&body).unwrap();
    assert_eq!((status, &body["live"], &body["ready"]), (200, &Value::Bool(true), &Value::Bool(true)));
    let names: Vec<_> =
        body["checks"].as_array().unwrap().iter().map(|check| check["name"].as_str().unwrap()).collect();
    let queue = format!("queue {}", Set::Work.name());
    assert_eq!(names, ["worker", "dispatcher", "connection", "alarm", "slots", &queue]);

    Producer::<Set>::new(backend).await.unwrap().enqueue(&Task).await.unwrap();
    until("it runs", || worker.stats().in_flight == 1).await;
    worker.handle.shutdown();
    assert_eq!(
        (code("/live").await.0, code("/ready").await),
        (200, (503, "worker: it is shutting down\n".to_owned()))
    );
    let body: Value = serde_json::from_str(&code("/health").await.1).unwrap();
    let check = &body["checks"][0];
    assert_eq!(
        (check["state"].as_str(), check["detail"].as_str()),
        (Some("failed"), Some("it is shutting down"))
    );
    assert!(check["since"].as_str().unwrap().ends_with('Z'), "{check}");
    gate.add_permits(1);
    worker.join().await.unwrap();
    let address = probes.address();
    queuey_tests::eventually("nobody answers any more", async || get(address, "/live").await.is_err()).await;
    let text = log.text();
    for word in ["/live", "GET", "hyper", "axum"] {
        assert!(!text.contains(word), "probes are logged: {text}");
    }
}

#[test]
fn bind_errors_name_the_address_and_stop_frees_the_port() {
    // A child process that another test is starting has a copy of the listener until its `exec`.
    queuey_tests::in_own_process(bind_and_stop());
}

async fn bind_and_stop() {
    let backend = Arc::new(MemoryBackend::new());
    let probes = ops::serve(ANY, &backend).await.unwrap();
    let address = probes.address();
    let error = ops::serve(address, &backend).await.unwrap_err().to_string();
    assert!(error.starts_with(&format!("cannot serve probes on {address}: ")), "{error}");
    let error = ops::serve("127.0.0.1:none", &backend).await.unwrap_err().to_string();
    assert!(error.starts_with("cannot serve probes on 127.0.0.1:none: "), "{error}");
    probes.stop().await;
    TcpListener::bind(address).await.unwrap();
}

#[tokio::test]
async fn a_process_that_only_enqueues_is_ready_while_its_backend_is_open() {
    let backend: Arc<dyn Backend> = Arc::new(MemoryBackend::new());
    let probed = Probed::from(&backend).metrics(|| "jobs_total 3\n".to_owned());
    let app = axum::Router::new().nest("/ops", ops::router(probed));
    let listener = TcpListener::bind(ANY).await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async { axum::serve(listener, app).await.unwrap() });
    assert_eq!(get(address, "/ops/metrics").await.unwrap(), (200, "jobs_total 3\n".to_owned()));
    assert_eq!(get(address, "/ops/ready").await.unwrap().0, 200);
    backend.close().await.unwrap();
    assert_eq!(get(address, "/ops/live").await.unwrap().0, 200);
    let closed = (503, "connection: the backend is closed\n".to_owned());
    assert_eq!(get(address, "/ops/ready").await.unwrap(), closed);
}
