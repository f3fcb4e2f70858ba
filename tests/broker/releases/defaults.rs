//! A program of 0.1.1 without the key `defaults` has classic queues, hold queues, and jobs that are named after their
//! Rust path. This checkout takes over all its jobs, and hands its own back.

use std::{env, time::SystemTime};

use lapin::{BasicProperties, Confirmation, options::BasicPublishOptions};
use queuey::prelude::*;
use queuey_broker_tests::{Admin, Node, eventually, until};
use queuey_rabbitmq::topology::delay_level_name;
use uuid::Uuid;

use crate::{
    Fleet, Process, Program,
    Release::{self, New, Old},
    defaults_program::{self, DELAY, unix_seconds},
    features::{change_workers, command, create_database, lines},
    with_fleet_of,
};

/// The program of the earlier release, with the module that it imports.
const CODE: &str =
    concat!(include_str!("defaults_program.rs"), "mod program {\n", include_str!("program.rs"), "}");

static PROGRAM: Program = Program::new("defaults_program", CODE, "defaults::child_process");

/// The workers of each stage after the refusal: a start on the jobs of 0.1.1, a rolling rollback, a rolling deploy, and a
/// rollback to the jobs that this checkout has left.
const STAGES: [&[Release]; 7] = [&[New], &[New, Old], &[Old], &[Old, New], &[New], &[], &[Old]];

/// The kinds of jobs that a client enqueues. A `row` goes through the outbox.
const KINDS: [&str; 6] = ["ready", "delayed", "retrying", "dead", "ready-row", "delayed-row"];

const MAILS: &str = "shop.mails";

/// The program's queues before it gets `kind = "classic"`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
enum Recompiled {
    Mails,
    Reports,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Recompiled::Mails, name = "defaults_program_7108741a::Mail")]
struct Mail;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Recompiled::Reports, name = "defaults_program_7108741a::Report")]
struct Report;

/// Runs the program of this checkout. Does nothing unless [`Fleet::spawn`] started the process.
#[test]
#[ignore = "other tests run this as a process"]
fn child_process() {
    if env::var_os(crate::program::PROCESS).is_some() {
        defaults_program::main();
    }
}

#[tokio::test]
async fn each_job_of_0_1_1_without_the_production_defaults_runs_once_through_a_deploy_and_a_rollback() {
    with_fleet_of(&PROGRAM, "defaults", async |fleet| {
        let node = Node::start().await;
        fleet.url.replace(node.url().to_owned());
        let _server = create_database::<sqlx::Postgres>(fleet, "postgres").await;
        let clients = vec![fleet.spawn(Old, Some(0))];
        let mut shop = Shop { fleet, admin: Admin::new(node.url()), clients, workers: Vec::new(), stage: 0 };

        shop.run_stage(&[Old]).await;
        shop.run_stage(&[]).await;
        assert_refused(node.url()).await;
        shop.clients.push(fleet.spawn(New, Some(0)));
        for workers in STAGES {
            shop.run_stage(workers).await;
        }
        shop.finish().await;
    })
    .await;
}

async fn assert_refused(url: &str) {
    let backend = queuey::connect(url).await.unwrap();
    let worker = Worker::<Recompiled>::builder(backend.clone())
        .handler(FnHandler::<Mail, _>::new(async |_, _| Ok(())))
        .handler(FnHandler::<Report, _>::new(async |_, _| Ok(())));
    for error in [worker.build().await.err(), Producer::<Recompiled>::new(backend).await.err()] {
        let error = error.expect("the start is refused").to_string();
        for text in ["`shop.mails`", "`shop.reports`", r#"kind = "classic""#] {
            assert!(error.contains(text), "{error}");
        }
    }
}

/// The processes of the program.
struct Shop<'a> {
    fleet: &'a Fleet,
    admin: Admin,
    clients: Vec<Process>,
    workers: Vec<(Release, Process)>,
    /// The number of the next stage.
    stage: usize,
}

impl Shop<'_> {
    /// Changes the workers, and enqueues jobs of all kinds until each worker has run a job. A release that
    /// works alone runs all jobs of the earlier stages, and leaves retries for the next stage.
    async fn run_stage(&mut self, workers: &[Release]) {
        change_workers(self.fleet, &mut self.workers, workers).await;
        self.end_earlier_stages();
        let earlier = self.enqueued(|_| true);
        let runs = || self.workers.iter().map(|(_, worker)| lines(self.fleet, &worker.name, "ran").len());
        let before = Vec::from_iter(runs());
        let scheduled = lines(self.fleet, "", "scheduled").len();
        // A worker subscribes to the events before it runs a job.
        until("the schedule runs", || {
            workers.is_empty() || lines(self.fleet, "", "scheduled").len() > scheduled
        })
        .await;
        self.enqueue(&KINDS).await;
        eventually("each worker runs a job", async || {
            self.enqueue(&["ready"]).await;
            runs().zip(&before).all(|(now, before)| now > *before)
        })
        .await;
        if let [release] = workers {
            until("the jobs of the earlier stages run", || self.have_run(&earlier)).await;
            self.wait_for_a_retry(*release).await;
        }
        self.stage += 1;
    }

    /// Lets the retrying jobs of all stages so far succeed.
    fn end_earlier_stages(&self) {
        for stage in 0..self.stage {
            self.fleet.record(&self.clients[0], &format!("ended {stage}"));
        }
    }

    /// Lets each client enqueue jobs of these kinds, and publishes an event.
    async fn enqueue(&self, kinds: &[&str]) {
        for client in &self.clients {
            for kind in kinds {
                command(self.fleet, client, &format!("{kind} {}", self.stage)).await;
            }
        }
        let id = Uuid::now_v7();
        self.publish_event(&serde_json::json!({ "id": id }).to_string()).await;
        self.fleet.record(&self.clients[0], &format!("enqueued event {id}"));
    }

    async fn publish_event(&self, body: &str) {
        let channel = self.admin.channel().await;
        channel.confirm_select(Default::default()).await.unwrap();
        let mandatory = BasicPublishOptions { mandatory: true, ..BasicPublishOptions::default() };
        let properties = BasicProperties::default();
        let confirm =
            channel.basic_publish("users".into(), "created".into(), mandatory, body.as_bytes(), properties);
        assert!(matches!(confirm.await.unwrap().await.unwrap(), Confirmation::Ack(None)));
    }

    /// Waits until a retry is in the release's kind of delay queue.
    async fn wait_for_a_retry(&self, release: Release) {
        let queue = match release {
            Old => format!("{MAILS}.deferred.{}", DELAY.as_millis()),
            New => delay_level_name(MAILS, DELAY.as_secs().ilog2() as u8),
        };
        // Delayed jobs leave that queue for good, so a job that is there after them is a retry.
        let others = self.enqueued(|kind| kind != "retrying");
        until("all other jobs run", || self.have_run(&others)).await;
        eventually("a retry waits", async || self.admin.ready(&queue).await > 0).await;
    }

    /// Returns the ids of the enqueued jobs of some kinds, in order.
    fn enqueued(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
        let lines = lines(self.fleet, "", "enqueued");
        let jobs = lines.iter().filter_map(|line| line.split_once(' '));
        sorted(jobs.filter(|(kind, _)| is_wanted(kind)).map(|(_, id)| id.to_owned()))
    }

    fn have_run(&self, jobs: &[String]) -> bool {
        let ran = lines(self.fleet, "", "ran");
        jobs.iter().all(|id| ran.contains(id))
    }

    /// Waits for all jobs, stops the processes, and checks the ledger.
    async fn finish(mut self) {
        let fleet = self.fleet;
        self.end_earlier_stages();
        let enqueued = self.enqueued(|_| true);
        until("all jobs run", || self.have_run(&enqueued)).await;
        let end = unix_seconds(SystemTime::now());
        let scheduled =
            || sorted(lines(fleet, "", "scheduled").iter().map(|due| due.parse::<u64>().unwrap()));
        let due = Vec::from_iter(scheduled()[0]..=end);
        until("the schedule catches up", || due.iter().all(|due| scheduled().contains(due))).await;
        change_workers(fleet, &mut self.workers, &[]).await;

        assert_eq!(sorted(lines(fleet, "", "ran")), enqueued);
        assert_eq!(lines(fleet, "", "early"), [""; 0]);
        assert_eq!(scheduled()[..due.len()], due);
        let dead =
            Vec::from_iter(self.enqueued(|kind| kind == "dead").iter().map(|id| format!("fatal {id}")));
        for client in self.clients {
            command(fleet, &client, "list").await;
            assert_eq!(sorted(lines(fleet, &client.name, "listed")), dead, "{}", client.name);
            fleet.stop(client).await;
        }
    }
}

fn sorted<T: Ord>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items = Vec::from_iter(items);
    items.sort();
    items
}
