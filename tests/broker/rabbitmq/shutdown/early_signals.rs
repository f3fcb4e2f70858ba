//! A stop signal reaches a worker's process while it waits for the broker.

use std::{
    fs,
    os::unix::process::ExitStatusExt,
    process::{Child, Command, Stdio},
    time::Duration,
};

use queuey::{Backend, Envelope, RabbitMqBackend};
use queuey_broker_tests::{Admin, Proxy, require, shared_broker, unique, until};
use queuey_tests::simple_queue;
use serde_json::value::to_raw_value;
use tokio::task::spawn_blocking;

const WORKER: &str = env!("CARGO_BIN_EXE_worker");

/// Arguments with which `unshare` runs a program as process 1, also for an ordinary user.
const AS_PROCESS_1: [&str; 4] = ["--map-root-user", "--pid", "--fork", "--kill-child"];

/// A process that is killed on drop.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts a worker, and waits until it has tried to reach the broker.
async fn start(command: &mut Command, proxy: &Proxy, queue: &str) -> Process {
    proxy.close_new();
    command.args([proxy.url(), queue, "work"]).env("WAIT_FOR_BROKER", "1").stdout(Stdio::null());
    let process = Process(command.spawn().unwrap());
    until("the worker tries to connect", || proxy.connections() > 0).await;
    process
}

fn terminate(process_id: &str) {
    assert!(Command::new("kill").args(["-TERM", process_id]).status().unwrap().success());
}

#[tokio::test]
async fn process_1_starts_no_job_after_a_signal_during_its_start() {
    let can_unshare = Command::new("unshare").args(AS_PROCESS_1).arg("true").status();
    require(can_unshare.is_ok_and(|status| status.success()), "namespaces");
    let url = shared_broker();
    let queue = unique("signals", "first");
    let admin = Admin::new(&url);
    let backend = RabbitMqBackend::connect(&url).await.unwrap();
    backend.declare(&[simple_queue(&queue)]).await.unwrap();
    backend.publish(&Envelope::raw("task", &queue, to_raw_value("Succeeds").unwrap()), None).await.unwrap();
    backend.close().await.unwrap();

    let proxy = Proxy::start(&url).await;
    let mut unshare = start(Command::new("unshare").args(AS_PROCESS_1).arg(WORKER), &proxy, &queue).await;
    let children = format!("/proc/{0}/task/{0}/children", unshare.0.id());
    terminate(fs::read_to_string(children).unwrap().trim());
    proxy.accept_new().await;

    while unshare.0.try_wait().unwrap().is_none() {
        assert_eq!(admin.ready(&queue).await, 1, "the worker has taken the job");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(unshare.0.wait().unwrap().success());
    let jobs = admin.take_all(&queue).await;
    assert!(matches!(&jobs[..], [job] if !job.redelivered));
    admin.delete_all(&queue, &[Duration::from_secs(1)]).await;
}

#[tokio::test]
async fn any_other_process_ends_at_a_signal_during_its_start() {
    let proxy = Proxy::start(&shared_broker()).await;
    let mut worker = start(&mut Command::new(WORKER), &proxy, &unique("signals", "other")).await;
    terminate(&worker.0.id().to_string());
    let status = spawn_blocking(move || worker.0.wait().unwrap()).await.unwrap();
    assert_eq!(status.signal(), Some(15));
}
