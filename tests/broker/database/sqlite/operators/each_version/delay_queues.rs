//! Reading delay queues changes nothing, on each version of RabbitMQ. A ledger has the arrival of each job.

use std::{
    collections::HashMap,
    process::{Command, Stdio},
    sync::OnceLock,
    time::{Duration, Instant},
};

use futures_util::{StreamExt, future::try_join_all};
use queuey::{Envelope, prelude::*, queue_settings::QueueKind};
use queuey_broker_tests::{Admin, Node, broker_version, eventually, is_long};
use queuey_core::{cancel::cancel_stream_names, control::control_names, store::now_ms};
use queuey_tests::simple_queue;
use tokio::time::sleep;
use uuid::Uuid;

use crate::{
    command_line::{Cli, Service, assert_has},
    jobs::HOUR,
};

struct Broker {
    node: Node,
    backend: Arc<dyn Backend>,
    admin: Admin,
    cli: Cli,
}

impl Broker {
    /// Starts a broker on which `quorum` has delay levels, and `classic` has hold queues.
    async fn start() -> Self {
        let node = Node::options().management().start().await;
        let options = queuey_broker_tests::with_hold_queues();
        let backend = Arc::new(queuey::RabbitMqBackend::with_options(node.url(), options).await.unwrap());
        let queues = [quorum_queue(), simple_queue("classic")];
        backend.declare(&queues).await.unwrap();
        let cli = Cli { broker: Some(node.url().to_owned()), ..Cli::without_database() };
        let broker = Broker { admin: Admin::new(node.url()), node, backend, cli };
        broker.backend.publish(&job("quorum"), Some(HOUR)).await.unwrap();
        if ((4, 0)..(4, 3)).contains(&broker_version(broker.node.url())) {
            broker.follow_advice_on_policies().await;
        }
        broker
    }

    /// Lifts the delivery limit of the levels, although the default policy of a provider outranks that of the manual.
    async fn follow_advice_on_policies(&self) {
        let listing = async || self.cli.run(&self.delayed("ls quorum"), 4).await.err;
        assert_has(&listing().await, &["delivery-limit"]);
        let pattern = r"\.delay\.\d+$";
        self.node.ctl(&["set_policy", "queuey-levels", pattern, r#"{"delivery-limit":2147483647}"#]).await;
        self.node
            .ctl(&["set_policy", "provider", pattern, r#"{"target-group-size":3}"#, "--priority", "1"])
            .await;
        let doctor = format!("doctor --mgmt-url {}", self.node.management_url());
        let advised = async || {
            let printed = self.cli.run(&doctor, 0).await.out;
            printed.split('`').find_map(|part| part.strip_prefix("rabbitmqctl ")).map(str::to_owned)
        };
        eventually("all levels have the provider's policy", async || {
            advised().await.is_some_and(|it| !it.contains('^'))
        })
        .await;
        let command = advised().await.unwrap();
        assert_has(&listing().await, &[&command, "target-group-size"]);
        self.node.ctl(&Vec::from_iter(command.split(' ').map(|word| word.trim_matches('\'')))).await;
        eventually("the levels have the merged policy", async || advised().await.is_none()).await;
    }

    fn delayed(&self, arguments: &str) -> String {
        format!("delayed {arguments} --mgmt-url {}", self.node.management_url())
    }

    async fn publish(&self, jobs: &[Envelope], delay: Option<Duration>) {
        for batch in jobs.chunks(500) {
            try_join_all(batch.iter().map(|job| self.backend.publish(job, delay))).await.unwrap();
        }
    }

    fn spawn(&self, arguments: &str) -> Service {
        Service(self.cli.command(arguments).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap())
    }

    /// Runs a command again and again, and kills it ever later, until it ends by itself.
    async fn kill_until_done(&self, arguments: &str) {
        let mut lifetime = Duration::from_millis(100);
        loop {
            let mut command = self.spawn(arguments);
            sleep(lifetime).await;
            if command.0.try_wait().unwrap().is_some() {
                break;
            }
            lifetime = lifetime.mul_f32(1.5);
        }
        self.cli.run(arguments, 0).await;
    }

    async fn take(&self, queue: &str) -> Vec<Uuid> {
        let messages = self.admin.take_all(queue).await;
        messages.iter().map(|message| Envelope::from_bytes(&message.body).unwrap().job_id).collect()
    }

    async fn order_of(&self, level: &str) -> Vec<Uuid> {
        eventually("the scan has ended", async || self.admin.queue(level).await.unwrap().consumers == 0)
            .await;
        self.take(level).await
    }
}

fn quorum_queue() -> QueueConfig {
    // Before RabbitMQ 4.3, a move that is often killed and repeated would stop near the default limit.
    simple_queue("quorum").kind(QueueKind::Quorum).redelivery_limit(100)
}

fn job(queue: &str) -> Envelope {
    Envelope::raw("job", queue, Default::default())
}

/// Returns jobs of which each third has the type `right`, and the others the type `wrong`.
fn mixed_jobs(queue: &str) -> Vec<Envelope> {
    let types = ["right", "wrong", "wrong"].into_iter().cycle().take(1_500);
    types.map(|job_type| Envelope::raw(job_type, queue, Box::default())).collect()
}

fn ids_of(jobs: &[Envelope], job_type: &str) -> Vec<Uuid> {
    jobs.iter().filter(|job| job.job_type == job_type).map(|job| job.job_id).collect()
}

fn sorted(mut ids: Vec<Uuid>) -> Vec<Uuid> {
    ids.sort();
    ids
}

/// A level expires only its first job, so a job is on time exactly if the level keeps the order of arrival.
#[tokio::test(flavor = "multi_thread")]
async fn listings_keep_the_jobs_of_a_level_in_the_order_of_their_due_times() {
    let broker = Broker::start().await;
    let mut ids = Vec::new();
    for _ in 0..if is_long() { 50 } else { 23 } {
        for priority in [0, 9, 4, 0, 9] {
            let mut job = job("quorum");
            job.priority = priority;
            broker.backend.publish(&job, Some(HOUR * 2)).await.unwrap();
            ids.push(job.job_id);
            sleep(Duration::from_millis(2)).await;
        }
        assert_eq!(broker.cli.json(&broker.delayed("ls quorum --limit 3"), 0).await.len(), 3);
    }
    assert_eq!(broker.order_of("quorum.delay.12").await, ids);
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_that_become_due_during_listings_arrive_once_and_not_early() {
    let broker = Broker::start().await;
    for queue in ["quorum", "classic"] {
        let mut due = HashMap::new();
        let mut arrivals = Vec::new();
        let mut scanning = Duration::ZERO;
        let mut rounds = 0..if is_long() { 50 } else { 5 };
        while !rounds.is_empty() || arrivals.len() < due.len() {
            if rounds.next().is_some() {
                for delay_ms in [1_000, 3_000] {
                    let job = job(queue);
                    due.insert(job.job_id, now_ms() + delay_ms);
                    broker.backend.publish(&job, Some(Duration::from_millis(delay_ms))).await.unwrap();
                }
                let began = Instant::now();
                broker.cli.run(&broker.delayed(&format!("ls {queue}")), 0).await;
                scanning += began.elapsed();
            }
            sleep(Duration::from_millis(100)).await;
            arrivals.extend(broker.take(queue).await.into_iter().map(|id| (id, now_ms())));
        }
        let lateness =
            arrivals.iter().map(|(id, at)| at.checked_sub(due.remove(id).expect("doubled")).expect("early"));
        println!("{queue}: at most {:?} ms late, after scans of {scanning:?}", lateness.max());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_run_loses_no_job_and_starts_only_retries() {
    let broker = Broker::start().await;
    for (queue, delay_queue) in [("quorum", "quorum.delay.12"), ("classic", "classic.deferred.7200000")] {
        let mut jobs = Vec::from_iter((0..300).map(|_| job(queue)));
        jobs.iter_mut().step_by(2).for_each(|job| job.attempt = 2);
        for job in &jobs {
            broker.backend.publish(job, Some(HOUR * 2)).await.unwrap();
        }
        let run = broker.delayed(&format!("run {queue} --retries --all --yes"));
        for _ in 0..2 {
            let before = broker.admin.ready(queue).await;
            let _killed = broker.spawn(&format!("{run} --rate 20/s"));
            eventually("some retries run", async || broker.admin.ready(queue).await > before + 2).await;
        }
        broker.cli.run(&run, 0).await;
        let of_attempt =
            |attempt| Vec::from_iter(jobs.iter().filter(|it| it.attempt == attempt).map(|it| it.job_id));
        let mut started = broker.take(queue).await;
        started.sort();
        started.dedup();
        assert_eq!(started, of_attempt(2), "{queue}");
        assert_eq!(broker.order_of(delay_queue).await, of_attempt(1), "{queue}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_removal_leaves_all_other_jobs_in_their_order() {
    let broker = Broker::start().await;
    for (queue, delay_queue) in [("quorum", "quorum.delay.12"), ("classic", "classic.deferred.7200000")] {
        for stream in cancel_stream_names(&control_names(queue)[0]) {
            broker.backend.cancel_streams().declare(&stream).await.unwrap();
        }
        let jobs = mixed_jobs(queue);
        for batch in jobs.chunks(3) {
            broker.publish(batch, Some(HOUR * 2)).await;
        }
        broker.kill_until_done(&broker.delayed(&format!("rm {queue} --type wrong --yes"))).await;
        assert!(broker.cli.json(&broker.delayed(&format!("ls {queue} --cancelled")), 0).await.is_empty());
        assert_eq!(broker.order_of(delay_queue).await, ids_of(&jobs, "right"), "{queue}");
        assert_eq!(broker.admin.ready(queue).await, 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_move_with_a_filter_loses_no_job_and_leaves_the_others() {
    let broker = Broker::start().await;
    for queue in ["quorum", "classic"] {
        let jobs = mixed_jobs(queue);
        broker.publish(&jobs, None).await;
        let parked = format!("{queue}.parked");
        let api = broker.node.management_url();
        let park = format!("queue move {queue} {parked} --type wrong --yes --mgmt-url {api}");
        if queue == "quorum" && broker_version(broker.node.url()) < (4, 0) {
            assert_has(&broker.cli.run(&park, 5).await.err, &["without a filter"]);
            assert_eq!(broker.take(queue).await.len(), jobs.len());
            continue;
        }
        broker.kill_until_done(&park).await;
        assert_eq!(sorted(broker.order_of(queue).await), ids_of(&jobs, "right"), "{queue}");
        let mut moved = sorted(broker.take(&parked).await);
        moved.dedup();
        assert_eq!(moved, ids_of(&jobs, "wrong"), "{queue}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paced_run_lets_a_listing_pass_and_logs_its_end_after_a_hangup() {
    let broker = Broker::start().await;
    broker.publish(&mixed_jobs("quorum"), Some(HOUR * 2)).await;
    let log = broker.node.folder().join("hangup.log");
    let slowly = format!("run quorum --scheduled --all --rate 2/s --yes --audit-log {}", log.display());
    let command = broker.cli.command(&broker.delayed(&slowly));
    // The tests themselves may run under `nohup`.
    let mut run = Command::new("env");
    run.arg("--default-signal=HUP").arg(command.get_program()).args(command.get_args());
    run.env_clear().env("QUEUEY_URL", broker.node.url()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut run = Service(run.spawn().unwrap());
    eventually("some jobs run", async || broker.admin.ready("quorum").await > 0).await;
    assert_eq!(broker.cli.json(&broker.delayed("ls quorum --type right --limit 3"), 0).await.len(), 3);
    Command::new("sh").args(["-c", &format!("kill -HUP {}", run.0.id())]).status().unwrap();
    assert_eq!(run.0.wait().unwrap().code(), Some(130));
    assert_has(&std::fs::read_to_string(log).unwrap(), &["delayed run", "released"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listing_stops_if_the_broker_lacks_the_memory() {
    let broker = Broker::start().await;
    broker.publish(&mixed_jobs("quorum"), Some(HOUR * 2)).await;
    broker.node.memory_alarm(true).await;
    let listing = broker.delayed("ls quorum --type wrong");
    let refusal = OnceLock::new();
    eventually("the listing stops", async || {
        let output = broker.cli.command(&listing).output().unwrap();
        output.status.code() == Some(4) && refusal.set(String::from_utf8(output.stderr).unwrap()).is_ok()
    })
    .await;
    assert_has(refusal.get().unwrap(), &["broker's memory", "--any-size", "others may"]);
    assert_has(&broker.cli.run(&format!("{listing} --any-size"), 0).await.err, &["1,000 scheduled jobs"]);
    broker.node.memory_alarm(false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_crashed_readers_push_out_of_its_level_does_not_arrive_early() {
    let broker = Broker::start().await;
    broker
        .node
        .ctl(&["set_policy", "levels", r"\.delay\.\d+$", r#"{"delivery-limit":1}"#, "--priority", "9"])
        .await;
    let backend = RabbitMqBackend::connect(broker.node.url()).await.unwrap();
    let queue = quorum_queue();
    backend.declare(std::slice::from_ref(&queue)).await.unwrap();
    let due_ms = now_ms() + 3_000;
    backend.publish(&job("quorum"), Some(Duration::from_secs(3))).await.unwrap();
    while broker.admin.ready("quorum").await == 0 {
        let reader = Admin::new(broker.node.url());
        let channel = reader.channel().await;
        channel.basic_get("quorum.delay.01".into(), Default::default()).await.unwrap();
        channel.close(200, "".into()).await.unwrap();
    }
    let mut deliveries = backend.consume(&queue).await.unwrap();
    let delivery = deliveries.next().await.unwrap().unwrap();
    assert!(now_ms() >= due_ms);
    delivery.ack().await.unwrap();
    backend.close().await.unwrap();
}

/// The level has more jobs than one consumer can take.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: scripts/test --all"]
async fn a_run_finds_its_retries_among_a_hundred_thousand_jobs() {
    let broker = Broker::start().await;
    let mut jobs = Vec::from_iter((0..100_000).map(|_| job("quorum")));
    jobs.iter_mut().step_by(100).for_each(|job| job.attempt = 2);
    broker.publish(&jobs, Some(HOUR * 2)).await;
    broker.cli.run(&broker.delayed("run quorum --retries --all --yes"), 0).await;
    let mut started = broker.take("quorum").await;
    started.sort();
    assert_eq!(started, Vec::from_iter(jobs.iter().step_by(100).map(|job| job.job_id)));
    assert_eq!(broker.admin.ready("quorum.delay.12").await, 99_000);
}
