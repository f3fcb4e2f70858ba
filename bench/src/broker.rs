//! Broker for the benchmarks: the one at `AMQP_URL`, or a private one started for this run.

use std::{
    env, fs,
    os::unix::process::CommandExt,
    path::PathBuf,
    process::{self, Command, Stdio},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use anyhow::{Context, Result, bail, ensure};
use uuid::Uuid;

use crate::{bare, measure::on_a_runtime, work::every_queue};

/// Broker handle. Dropping it stops a private broker, or deletes this run's queues from an external one.
pub(crate) struct Broker {
    url: String,
    kept: Arc<Kept>,
}

/// A broker that needs cleanup when the run ends.
enum Kept {
    /// URL of an external broker. Cleanup only deletes this run's queues.
    Elsewhere(String),
    Node(Node),
    /// Name of a Docker container.
    Container(String),
}

/// All brokers in use, so that the signal handler can clean them up.
static KEPT: Mutex<Vec<Arc<Kept>>> = Mutex::new(Vec::new());

/// Cleans up all brokers, after waiting for any that is starting. The process must exit afterwards.
pub(crate) fn end_all() {
    let kept = kept();
    kept.iter().for_each(|one| one.end());
    // Keep the lock, so that no broker starts before the process exits.
    std::mem::forget(kept);
}

fn kept() -> MutexGuard<'static, Vec<Arc<Kept>>> {
    KEPT.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Broker {
    /// Uses `AMQP_URL` if set, otherwise starts a local node or a container, like `scripts/test`.
    pub(crate) fn set_up() -> Result<Self> {
        if let Some(url) = env::var("AMQP_URL").ok().filter(|url| !url.is_empty()) {
            return Self::keep(Kept::Elsewhere(url.clone()), |_| Ok(url));
        }
        let docker = || output(Command::new("docker").arg("info")).is_ok();
        if !Node::is_at_hand() && docker() {
            let name = format!("queuey-bench-{}", Uuid::now_v7().simple());
            return Self::keep(Kept::Container(name.clone()), |_| start_container(&name));
        }
        Self::on_a_node()
    }

    /// Starts a private node, for scenarios that would disturb a shared broker.
    pub(crate) fn on_a_node() -> Result<Self> {
        Self::keep(Kept::Node(Node::new()), |kept| match kept {
            Kept::Node(node) => node.start(),
            _ => bail!("this is no node"),
        })
    }

    /// Runs `start` and registers the broker for cleanup. Cleans up at once if `start` fails.
    fn keep(one: Kept, start: impl FnOnce(&Kept) -> Result<String>) -> Result<Self> {
        let mut all = kept();
        let one = Arc::new(one);
        let url = start(&one).inspect_err(|_| one.end())?;
        all.push(one.clone());
        Ok(Broker { url, kept: one })
    }

    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    /// Describes the broker for the heading of the results.
    pub(crate) fn described(&self) -> String {
        match &*self.kept {
            Kept::Elsewhere(_) => "the broker of AMQP_URL".to_owned(),
            Kept::Node(node) => {
                let version = node.run("ctl", &["version"]).unwrap_or_default();
                format!("RabbitMQ {}, on a node of its own", version.trim())
            }
            Kept::Container(_) => "RabbitMQ in a container of its own".to_owned(),
        }
    }

    /// Deletes the queues that a failed scenario left behind.
    pub(crate) fn clear(&self) -> Result<()> {
        let url = self.url.clone();
        on_a_runtime(async move { bare::delete(&url, &every_queue()).await })
    }

    /// Returns true for a private node, the only kind of broker that supports [`suspend`](Self::suspend).
    pub(crate) fn is_own_node(&self) -> bool {
        matches!(*self.kept, Kept::Node(_))
    }

    /// Suspends the Erlang process of `queue`, so that publishes to it stay unconfirmed.
    pub(crate) fn suspend(&self, queue: &str) -> Result<()> {
        self.tell("suspend", queue)
    }

    /// Resumes a suspended queue.
    pub(crate) fn resume(&self, queue: &str) -> Result<()> {
        self.tell("resume", queue)
    }

    fn tell(&self, what: &str, queue: &str) -> Result<()> {
        let Kept::Node(node) = &*self.kept else {
            bail!("only on a node of this run a queue can be stopped")
        };
        let term = format!(
            r#"{{ok, Q}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{queue}">>)),
            sys:{what}(amqqueue:get_pid(Q))."#
        );
        let printed = node.run("ctl", &["eval", &term])?;
        // `eval` prints errors but still exits successfully.
        ensure!(printed.trim() == "ok", "{what} {queue}: {printed}");
        Ok(())
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        kept().retain(|one| !Arc::ptr_eq(one, &self.kept));
        self.kept.end();
    }
}

impl Kept {
    fn end(&self) {
        let ended = match self {
            Kept::Elsewhere(url) => {
                let url = url.clone();
                on_a_runtime(async move { bare::delete(&url, &every_queue()).await })
            }
            Kept::Node(node) => node.remove(),
            Kept::Container(name) => output(Command::new("docker").args(["rm", "--force", name])).map(drop),
        };
        if let Err(error) = ended {
            eprintln!("the broker could not be left as it was found: {error:#}");
        }
    }
}

fn start_container(name: &str) -> Result<String> {
    let docker = |arguments: &[&str]| output(Command::new("docker").args(arguments));
    docker(&["run", "--detach", "--rm", "--name", name, "--publish", "127.0.0.1::5672", "rabbitmq:4"])?;
    // `rabbitmqctl` fails until the Erlang runtime is up.
    let ready = "for try in $(seq 60); do rabbitmqctl -q await_startup && exit; sleep 1; done; exit 1";
    docker(&["exec", name, "sh", "-c", ready])?;
    let port = docker(&["port", name, "5672/tcp"])?;
    let address = port.lines().next().context("the container has no port")?;
    Ok(format!("amqp://guest:guest@{address}/%2f"))
}

/// A node of `scripts/broker-node`.
struct Node {
    /// Temporary folder for the node's data and the script's state.
    folder: PathBuf,
}

impl Node {
    const NAME: &str = "bench";

    fn new() -> Self {
        Node { folder: env::temp_dir().join(format!("queuey-bench-{}", Uuid::now_v7().simple())) }
    }

    fn version() -> String {
        env::var("QUEUEY_BROKER_VERSION").unwrap_or_else(|_| {
            let has_latest = output(Command::new(SCRIPT).args(["has", "4.3"])).is_ok();
            if has_latest { "4.3" } else { "host" }.to_owned()
        })
    }

    pub(crate) fn is_at_hand() -> bool {
        output(Command::new(SCRIPT).args(["has", &Self::version()])).is_ok()
    }

    /// Starts the node and returns its URL.
    fn start(&self) -> Result<String> {
        let data = self.folder.join("node");
        let data = data.to_str().context("the folder for temporary files is no text")?;
        let mut script = self.script();
        // Port 0 picks a free port.
        script.args(["start", &Self::version(), Self::NAME, "0", data]);
        // `OWNER` makes the node stop even if this process is killed.
        let printed = output(script.env("OWNER", process::id().to_string()))?;
        let url = printed.lines().find_map(|line| line.strip_prefix("AMQP_URL="));
        Ok(url.with_context(|| format!("no URL in {printed:?}"))?.to_owned())
    }

    fn run(&self, command: &str, arguments: &[&str]) -> Result<String> {
        output(self.script().args([command, Self::NAME]).args(arguments))
    }

    fn script(&self) -> Command {
        let mut script = Command::new(SCRIPT);
        script.env("BROKER_NODE_STATE", self.folder.join("state"));
        script
    }

    fn remove(&self) -> Result<()> {
        self.run("remove", &[])?;
        // The folder may not exist yet.
        let _ = fs::remove_dir_all(&self.folder);
        Ok(())
    }
}

/// Returns true if this machine can start a private node.
#[cfg(test)]
pub(crate) fn has_nodes() -> bool {
    Node::is_at_hand()
}

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/broker-node");

/// Runs a command and returns its stdout. The command gets its own process group, so that Ctrl-C reaches only
/// this process, which then cleans up.
fn output(command: &mut Command) -> Result<String> {
    let output = command.stdin(Stdio::null()).process_group(0).output();
    let output = output.with_context(|| format!("{} can't be run", command.get_program().display()))?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        let name = command.get_program().display();
        bail!("{name}: {}", String::from_utf8_lossy(&output.stderr).trim())
    }
}
