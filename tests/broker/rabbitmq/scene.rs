//! Shared fixtures: a backend that records its events, labelled jobs, and cleanup.

use std::{
    env,
    fmt::Display,
    fs,
    process::{Command, Stdio},
    sync::{Arc, Mutex},
    thread,
    time::{Duration, Instant},
};

use futures_util::StreamExt;
use lapin::types::{AMQPValue, FieldTable};
use queuey::{
    Backend, ConnectionEvent, Delivery, DeliveryStream, Envelope, QueueConfig, RabbitMqBackend,
    RabbitMqOptions, topology,
};
use queuey_broker_tests::Admin;
pub(crate) use queuey_broker_tests::is_long;
use serde_json::value::to_raw_value;

pub(crate) const SECOND: Duration = Duration::from_secs(1);

/// Extra time allowed for a busy machine.
pub(crate) const SLACK: Duration = Duration::from_secs(20);

/// Returns the current (`VmRSS`) or peak (`VmHWM`) memory of a process in MiB, or `None` if it is exiting.
pub(crate) fn memory(process: impl Display, what: &str) -> Option<usize> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix(what)?.strip_prefix(':'))?;
    Some(line.trim().strip_suffix(" kB")?.parse::<usize>().ok()? / 1024)
}

/// Runs the current test again in a child process, which awaits `test`. Memory, files and threads are counted
/// per process.
pub(crate) fn in_own_process(test: impl Future<Output = ()>) {
    const ALONE: &str = "QUEUEY_TEST_ALONE";
    if env::var_os(ALONE).is_some() {
        return tokio::runtime::Runtime::new().unwrap().block_on(test);
    }
    let mut child = Command::new(env::current_exe().unwrap());
    child.args(["--exact", thread::current().name().unwrap(), "--nocapture"]).env(ALONE, "1");
    let output = child.stderr(Stdio::inherit()).output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    println!("{printed}");
    assert!(output.status.success() && printed.contains("1 passed"));
}

/// Connection events of a backend, with their times.
#[derive(Debug, Clone, Default)]
pub(crate) struct Events(Arc<Mutex<Vec<(Instant, ConnectionEvent)>>>);

impl Events {
    pub(crate) fn all(&self) -> Vec<(Instant, ConnectionEvent)> {
        self.0.lock().unwrap().clone()
    }

    pub(crate) fn count(&self, wanted: impl Fn(&ConnectionEvent) -> bool) -> usize {
        self.all().iter().filter(|(_, event)| wanted(event)).count()
    }

    /// Counts the `ConnectionLost` events.
    pub(crate) fn lost(&self) -> usize {
        self.count(|event| matches!(event, ConnectionEvent::ConnectionLost))
    }
}

/// Connects a backend that records its connection events.
pub(crate) async fn connect(url: &str, options: RabbitMqOptions) -> (Arc<RabbitMqBackend>, Events) {
    let events = Events::default();
    let heard = events.clone();
    let options = options.on_event(move |event| heard.0.lock().unwrap().push((Instant::now(), event)));
    (Arc::new(RabbitMqBackend::with_options(url, options).await.unwrap()), events)
}

/// Returns a job whose payload is `label`.
pub(crate) fn job(config: &QueueConfig, label: &str) -> Envelope {
    Envelope::raw("job", &config.name, to_raw_value(label).unwrap())
}

pub(crate) fn label(delivery: &dyn Delivery) -> String {
    serde_json::from_str(delivery.envelope().payload.get()).unwrap()
}

pub(crate) async fn next(stream: &mut DeliveryStream) -> Box<dyn Delivery> {
    tokio::time::timeout(3 * SLACK, stream.next()).await.expect("nothing came").unwrap().unwrap()
}

/// Receives and acknowledges `count` jobs, and returns their labels.
pub(crate) async fn drain(stream: &mut DeliveryStream, count: usize) -> Vec<String> {
    let mut labels = Vec::new();
    for _ in 0..count {
        let delivery = next(stream).await;
        labels.push(label(&*delivery));
        delivery.ack().await.unwrap();
    }
    labels
}

pub(crate) fn table(arguments: &[(&str, AMQPValue)]) -> FieldTable {
    let mut table = FieldTable::default();
    for (name, value) in arguments {
        table.insert((*name).into(), value.clone());
    }
    table
}

/// Returns the name of the dead-letter queue of `queue`.
pub(crate) fn dead(queue: &str) -> String {
    topology::dead_queue_name(queue, ".dead")
}

/// Returns the name of the hold queue of `queue` for the delay `wait`.
pub(crate) fn hold(queue: &str, wait: Duration) -> String {
    topology::deferred_queue_name(queue, ".deferred", u32::try_from(wait.as_millis()).unwrap())
}

/// Closes the backend. Deletes `queues`, their dead-letter queues, and their hold queues for the delays
/// `holds`.
pub(crate) async fn clear(backend: &RabbitMqBackend, admin: &Admin, queues: &[&str], holds: &[Duration]) {
    backend.close().await.unwrap();
    for queue in queues {
        for name in holds.iter().map(|wait| hold(queue, *wait)).chain([dead(queue), (*queue).to_owned()]) {
            admin.delete(&name).await;
        }
    }
}
