//! The commands that move or delete jobs, on five kinds of broker. No job is lost or doubled unless the
//! command reports it, and each refusal has the true reason.

use std::{
    process::{Command, Stdio},
    time::Duration,
};

use futures_util::future::join_all;
use queuey::{Backend, Envelope, RabbitMqBackend, operate::Operate, queue_settings::QueueKind};
use queuey_broker_tests::{Admin, Node, eventually};
use queuey_core::operate::{Death, Message};
use queuey_tests::simple_queue;
use tokio::task::spawn_blocking;
use uuid::Uuid;

use crate::command_line::{Ran, program, run};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Broker {
    NoStatistics,
    Restarted,
    Blocking,
    PrivateAuthority,
    /// The user has no tag, and may only read.
    NarrowUser,
}

use Broker::{Blocking, NarrowUser, NoStatistics, PrivateAuthority, Restarted};

const BROKERS: [Broker; 5] = [NoStatistics, Restarted, Blocking, PrivateAuthority, NarrowUser];

/// An exit code, and a part of the output.
type Outcome = (i32, &'static str);

const DONE: Outcome = (0, "");
const HELD: Outcome = (5, "delayed jobs are waiting for it (3)");
const NEW_NODE: Outcome = (5, "in a restart");
const PRUNED: Outcome = (0, r#""queues":["empty"]"#);
const IN_DOUBT: Outcome = (4, r#""unconfirmed":3"#);

/// Cases: a queue, the command for it, and the outcome on each of [`BROKERS`].
#[rustfmt::skip]
const CASES: [(&str, &str, [Outcome; 5]); 7] = [
    ("idle", "queue retire idle", [(5, "no statistics"), NEW_NODE, (5, "blocks publishers"), NEW_NODE, (5, "`monitoring`")]),
    ("delayed", "queue retire delayed", [HELD, HELD, HELD, HELD, (5, "`monitoring`")]),
    ("gone", "topology prune", [PRUNED, PRUNED, PRUNED, PRUNED, (6, "`monitoring`")]),
    ("moved", "queue move moved moved.new", [DONE, DONE, IN_DOUBT, DONE, (4, "refused")]),
    ("replayed", "dead replay replayed --all", [DONE, DONE, IN_DOUBT, DONE, (1, "refused")]),
    ("imported", "dead import export", [DONE, DONE, IN_DOUBT, DONE, (1, "refused")]),
    ("deleted", "dead rm deleted --cause fatal", [DONE; 5]),
];

/// Creates the queues and jobs of a case, and returns the job ids.
async fn prepare(node: &Node, backend: &RabbitMqBackend, queue: &str) -> Vec<Uuid> {
    let kind = if matches!(queue, "gone" | "empty") { QueueKind::Quorum } else { QueueKind::Classic };
    backend.declare(&[simple_queue(queue).kind(kind), simple_queue("moved.new")]).await.unwrap();
    let (admin, mut ids) = (Admin::new(node.url()), Vec::new());
    for cause in ["fatal", "exhausted", "exhausted"] {
        let job = Envelope::raw("job", queue, Default::default());
        let dead = Message::new(job.to_bytes()).with_death(Death::new(queue, cause, "timeout"));
        match queue {
            "delayed" | "gone" | "empty" => backend.publish(&job, Some(Duration::from_secs(4_096))).await,
            "moved" => backend.publish(&job, None).await,
            _ => backend.put(&format!("{queue}.dead"), &[dead]).await.remove(0),
        }
        .unwrap();
        ids.push(job.job_id);
    }
    if kind == QueueKind::Quorum {
        admin.delete(queue).await;
    } else if queue == "imported" {
        let export = run(node.url(), &["dead", "export", queue]).await;
        std::fs::write(node.folder().join("export"), export.data).unwrap();
        admin.take_all("imported.dead").await;
    }
    ids
}

/// Empties all queues whose names begin with `prefix`, and returns the id and the queue of each job.
async fn take_jobs(node: &Node, prefix: &str) -> Vec<(Uuid, String)> {
    let (admin, mut jobs) = (Admin::new(node.url()), Vec::new());
    for queue in node.queues().await.into_iter().filter(|queue| queue.starts_with(prefix)) {
        for message in admin.take_all(&queue).await {
            jobs.push((Envelope::from_bytes(&message.body).unwrap().job_id, queue.clone()));
        }
    }
    jobs
}

/// Counts the connections for which an Erlang condition on their state `S` holds.
async fn connections(node: &Node, condition: &str) -> usize {
    let all = "rabbit_networking:connection_info_all([state])";
    let count = format!("length([S || [{{state, S}}] <- {all}, {condition}]).");
    node.ctl(&["eval", &count]).await.trim().parse().unwrap()
}

/// Runs all cases on one broker, and returns the deviations.
async fn check(column: usize, broker: Broker) -> Vec<String> {
    let options = Node::options().management();
    // Tests share nodes with equal options. `# new` ensures a node that is younger than ten minutes.
    let options = match broker {
        NoStatistics => options.conf("management_agent.disable_metrics_collector = true"),
        PrivateAuthority => options.conf("# new").tls(
            include_str!("../../fixtures/tls/broker.pem"),
            include_str!("../../fixtures/tls/broker.key"),
        ),
        _ => options,
    };
    let node = options.start().await;
    let backend = RabbitMqBackend::connect(node.url()).await.unwrap();
    let mut ledger = Vec::new();
    for (queue, ..) in CASES {
        ledger.push(prepare(&node, &backend, queue).await);
    }
    prepare(&node, &backend, "empty").await;
    take_jobs(&node, "empty").await;
    backend.close().await.unwrap();

    let (mut url, mut api) = (node.url().to_owned(), node.management_url());
    match broker {
        NoStatistics => {}
        Restarted => {
            node.stop().await;
            node.restart().await;
        }
        Blocking => node.memory_alarm(true).await,
        PrivateAuthority => (url, api) = (node.tls_url(), node.management_tls_url()),
        NarrowUser => {
            node.ctl(&["add_user", "reader", "secret"]).await;
            node.ctl(&["set_permissions", "reader", "^$", "^$", ".*"]).await;
            url = url.replace("guest:guest", "reader:secret");
        }
    }
    let management = queuey::ops::Management::new(node.url(), Some(&node.management_url())).unwrap();
    management.refreshed().await.unwrap();
    let children = CASES.map(|(_, command, _)| {
        let mut command = program(&url, &command.split(' ').collect::<Vec<_>>());
        command.args(["--yes", "--json", "--mgmt-url", &api]).current_dir(node.folder());
        command.env("SSL_CERT_FILE", concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/tls/authority.pem"));
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    });
    if broker == Blocking {
        // The commands that publish wait for the end of the alarm, so an operator interrupts them.
        eventually("three commands have published", async || connections(&node, "S == blocked").await >= 3)
            .await;
        for (child, _) in children.iter().zip(CASES).filter(|(_, case)| case.2[column] == IN_DOUBT) {
            Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap();
        }
    }
    let runs = join_all(children.map(|child| spawn_blocking(|| child.wait_with_output().unwrap()))).await;
    node.memory_alarm(false).await;
    eventually("the broker has read all publishes", async || connections(&node, "S == blocked").await == 0)
        .await;

    let (jobs, mut deviations) = (take_jobs(&node, "").await, Vec::new());
    for (((queue, command, outcomes), ids), output) in CASES.into_iter().zip(ledger).zip(runs) {
        let (Ran { code, data, talk }, expected) = (Ran::of(output.unwrap()), outcomes[column]);
        let queues_of = |id| jobs.iter().filter(|job| job.0 == id).map(|job| &*job.1).collect::<Vec<_>>();
        let found: Vec<_> = ids.into_iter().map(queues_of).collect();
        let may_arrive = usize::from(data.contains(IN_DOUBT.1));
        let is_accounted = found.iter().enumerate().all(|(index, queues)| match (queue, code) {
            ("deleted", 0) if index == 0 => queues.is_empty(),
            ("moved", 0) => *queues == ["moved.new"],
            ("replayed" | "imported", 0) => *queues == [queue],
            // The file still has the job.
            ("imported", _) => queues.len() <= may_arrive,
            _ => (1..=1 + may_arrive).contains(&queues.len()),
        });
        let report = format!("{broker:?}, `{command}`: exit {code}, jobs on {found:?}\n{data}{talk}");
        if !is_accounted || code != expected.0 || !(data + &talk).contains(expected.1) {
            deviations.push(format!("expected {expected:?} of {report}"));
        }
    }
    deviations
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: scripts/test --all"]
async fn six_commands_account_for_every_job_on_five_kinds_of_broker() {
    let checks = BROKERS.into_iter().enumerate().map(|(column, broker)| check(column, broker));
    let deviations = join_all(checks).await.concat();
    assert!(deviations.is_empty(), "{}", deviations.join("\n"));
}
