//! Two workers start, work through a backlog for a minute, idle, and are replaced one by one.

use std::{
    env,
    io::{BufRead, BufReader},
    process::{Child, Command, Stdio},
    sync::{Arc, Mutex},
    thread::{self, JoinHandle},
};

use queuey_broker_tests::{DatabaseServer, Node, require_4_3, until};
use tokio::time::sleep;

use crate::fixtures::backend_and_jobs::SECOND;
use crate::quiet::application::{EXPECTED, RARE_ERROR, READY, RUN};

/// The servers, and the lines of all processes.
struct Fleet {
    url: String,
    database: DatabaseServer,
    lines: Arc<Mutex<Vec<String>>>,
}

/// A process of the application, and the thread that reads its lines. It is killed on drop.
struct Process(Child, JoinHandle<()>);

#[tokio::test(flavor = "multi_thread")]
async fn a_healthy_fleet_degrades_no_check_and_logs_no_warning() {
    let node = Node::start().await;
    require_4_3(node.url());
    let (url, database) = (node.url().to_owned(), DatabaseServer::start("postgres"));
    let (fleet, log_start) = (Fleet { url, database, lines: Arc::default() }, node.log().await.len());

    let mut workers = [fleet.start_worker("worker").await, fleet.start_worker("worker").await];
    fleet.spawn("producer for 60").end().await;
    fleet.until_all_have_run().await;

    sleep(20 * SECOND).await;
    let channels = node.ctl(&["eval", "length(rabbit_channel:list_local())."]).await;
    let connections = node.ctl(&["eval", "length(rabbit_networking:local_connections())."]).await;
    println!("{} channels, {} queues", channels.trim(), node.queues().await.len());

    fleet.spawn("producer for 15").end().await;
    for worker in &mut workers {
        std::mem::replace(worker, fleet.start_worker("worker").await).stop().await;
    }
    fleet.until_all_have_run().await;
    for worker in workers {
        worker.stop().await;
    }

    let mut noise = fleet.lines_after("");
    noise.retain(|line| ![RUN, READY, EXPECTED].iter().any(|start| line.starts_with(start)));
    noise.retain(|line| !(line.contains("attempt failed") && line.contains(RARE_ERROR)));
    let log = node.log().await;
    let is_loud = |line: &&str| line.contains("[warning]") || line.contains("[error]");
    noise.extend(log[log_start..].lines().filter(is_loud).map(str::to_owned));
    assert!(noise.is_empty(), "{}", noise.join("\n"));
    assert_eq!(fleet.lines_after(RUN).len(), fleet.expected_runs());
    assert_eq!(connections.trim(), (2 * 7).to_string(), "the table of connections in the manual");
}

impl Fleet {
    fn spawn(&self, role: &str) -> Process {
        let mut command = Command::new(env::current_exe().unwrap());
        command.args(["--exact", "quiet::application::child_process", "--ignored", "--nocapture"]);
        command.env("CHILD_ROLE", role).env("CHILD_DATABASE", self.database.url("postgres"));
        command.env("AMQP_URL", &self.url).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let (output, lines) = (BufReader::new(child.stderr.take().unwrap()), self.lines.clone());
        let reader = thread::spawn(move || {
            for line in output.lines().map(Result::unwrap) {
                if !line.starts_with(RUN) {
                    println!("{line}");
                }
                lines.lock().unwrap().push(line);
            }
        });
        Process(child, reader)
    }

    async fn start_worker(&self, role: &str) -> Process {
        let before = self.lines_after(READY).len();
        let worker = self.spawn(role);
        until("the worker is ready", || self.lines_after(READY).len() > before || worker.1.is_finished())
            .await;
        assert!(!worker.1.is_finished());
        worker
    }

    /// Returns the rest of each line that has this start.
    fn lines_after(&self, start: &str) -> Vec<String> {
        let lines = self.lines.lock().unwrap();
        lines.iter().filter_map(|line| line.strip_prefix(start)).map(str::to_owned).collect()
    }

    fn expected_runs(&self) -> usize {
        self.lines_after(EXPECTED).iter().map(|runs| runs.parse::<usize>().unwrap()).sum()
    }

    async fn until_all_have_run(&self) {
        until("all jobs have run", || self.lines_after(RUN).len() >= self.expected_runs()).await;
    }
}

impl Process {
    async fn stop(self) {
        let signal = format!("kill -TERM {}", self.0.id());
        assert!(Command::new("sh").args(["-c", &signal]).status().unwrap().success());
        self.end().await;
    }

    async fn end(mut self) {
        until("the process ends", || self.1.is_finished()).await;
        assert!(self.0.wait().unwrap().success());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
