//! A classic queue becomes a quorum queue with a new name, beside a worker of the last release. Then `drains` is removed.

use std::{
    env, fs,
    marker::PhantomData,
    path::PathBuf,
    process::{Child, Command, Stdio},
};

use lapin::{BasicProperties, options::BasicPublishOptions};
use queuey::{
    events::Binding,
    operate::Operable,
    ops::{Fleet, QueueAccess},
    prelude::*,
};
use queuey_broker_tests::{Admin, Running, eventually, shared_broker, until};
use queuey_core::cancel::cancel_stream_names;

use crate::{
    LAST_COMMIT, earlier,
    renames_program::{BeforeName, BeforePrefix, LEDGER, Mail, Shop, shop, worker},
};

shop!(Renamed, "test.name", (prefix = "test.name"), (name = "mails.v2", drains = "mails"));
shop!(AfterName, "test.name", (prefix = "test.name"), (name = "mails.v2"));
shop!(Moved, "test.prefix", (prefix = "test.moved", drains_prefix = "test.prefix"), (name = "mails"));
shop!(AfterPrefix, "test.prefix", (prefix = "test.moved"), (name = "mails"));

#[tokio::test(flavor = "multi_thread")]
async fn a_new_name_keeps_cancellations_pauses_events_and_schedules() {
    rename::<BeforeName, Renamed, AfterName>("test.name").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_prefix_keeps_cancellations_pauses_events_and_schedules() {
    rename::<BeforePrefix, Moved, AfterPrefix>("test.prefix").await;
}

async fn rename<Old: Shop, New: Shop, Last: Shop>(prefix: &'static str) {
    earlier::require_commit(LAST_COMMIT);
    let program = earlier::build_against(LAST_COMMIT, "renames_program", include_str!("renames_program.rs"));
    let mut scene = Scene::new(prefix, [Old::MAILS.name(), New::MAILS.name()]).await;
    let mut old = Command::new(program);
    old.env("AMQP_URL", &scene.url).env(LEDGER, &scene.ledger).stdin(Stdio::piped());
    let mut old = Process(old.spawn().unwrap());
    until("the earlier release fires the schedule", || !scene.runs("report").is_empty()).await;

    let first = scene.producer::<Old>().await;
    first.queue(Old::MAILS).pause("").await.unwrap();
    enqueue_and_cancel_half(&first, &first, 0).await;
    scene.publish_events().await;

    let new = scene.start::<New>().await;
    let second = scene.producer::<New>().await;
    enqueue_and_cancel_half(&first, &second, 20).await;
    enqueue_and_cancel_half(&second, &first, 40).await;
    scene.publish_events().await;
    scene.await_pauses([true, true]).await;
    assert_eq!((scene.runs("mail"), scene.runs("welcome")), (vec![], vec![]), "the pause holds");
    scene.command(None).await;
    scene.await_pauses([false, false]).await;
    scene.await_all(60).await;
    scene.command(Some(queuey::Pause::new("ana", ""))).await;
    scene.await_pauses([true, true]).await;
    second.queue(New::MAILS).resume().await.unwrap();

    drop(old.0.stdin.take());
    assert!(tokio::task::block_in_place(|| old.0.wait()).unwrap().success());
    scene.publish_events().await;
    scene.await_all(60).await;
    scene.assert_no_scheduled_run_ran_twice();

    // These events and scheduled runs fall between the last worker with `drains` and the first without.
    second.queue(New::MAILS).pause("").await.unwrap();
    enqueue_and_cancel_half(&second, &second, 60).await;
    new.stop().await;
    scene.publish_events().await;
    let last = scene.start::<Last>().await;
    let third = scene.producer::<Last>().await;
    enqueue_and_cancel_half(&third, &third, 80).await;
    scene.await_pauses([true]).await;
    assert_eq!(scene.runs("mail").len(), 30, "the pause outlasts `drains`");
    third.queue(Last::MAILS).resume().await.unwrap();
    scene.await_all(100).await;
    scene.publish_events().await;
    scene.await_all(100).await;
    scene.assert_no_scheduled_run_ran_twice();
    assert!(last.handle.health().checks.iter().all(|check| check.problems.is_empty()));
    last.stop().await;

    scene.publish_events().await;
    let intakes = scene.queues.map(|queue| format!("{queue}.intake.welcome"));
    eventually("the new intake queue has the events", async || scene.admin.ready(&intakes[1]).await == 10)
        .await;
    assert_eq!(scene.admin.ready(&intakes[0]).await, 0, "the former intake queue is unbound");
    scene.clean_up().await;
}

/// Enqueues twenty mails from the number `first` on, and cancels those with an odd number.
async fn enqueue_and_cancel_half<S: Shop>(
    producer: &Producer<S>,
    canceller: &Producer<impl Shop>,
    first: u64,
) {
    let mut ids = Vec::new();
    for number in first..first + 20 {
        let id = producer.enqueue(&Mail::<S>(number, PhantomData)).await.unwrap();
        ids.extend((number % 2 == 1).then_some(id));
    }
    canceller.cancel_many(&ids).await.unwrap();
}

/// The worker of the earlier release. Dropping it kills the process.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

struct Scene {
    url: String,
    admin: Admin,
    /// The connection of the operator's commands.
    operator: Arc<dyn Backend>,
    /// The prefix before the rename, which is also the routing key of the events.
    prefix: &'static str,
    /// The names before and after the rename.
    queues: [&'static str; 2],
    ledger: PathBuf,
    /// Number of published events.
    events: u64,
}

impl Scene {
    async fn new(prefix: &'static str, queues: [&'static str; 2]) -> Self {
        let url = shared_broker();
        let ledger = env::temp_dir().join(format!("{}-{}", std::process::id(), queues[0]));
        let operator = queuey::connect(&url).await.unwrap();
        let scene = Scene { admin: Admin::new(&url), operator, url, prefix, queues, ledger, events: 0 };
        // The macro needs fixed names, so a failed run may have left them.
        scene.clean_up().await;
        fs::write(&scene.ledger, "").unwrap();
        scene
    }

    async fn connect(&self) -> Arc<dyn Backend> {
        queuey::connect(&self.url).await.unwrap()
    }

    async fn start<S: Shop>(&self) -> Running {
        Running::start(worker::<S>(self.connect().await, &self.ledger)).await
    }

    async fn producer<S: Shop>(&self) -> Producer<S> {
        Producer::new(self.connect().await).await.unwrap()
    }

    async fn publish_events(&mut self) {
        let channel = self.admin.channel().await;
        channel.confirm_select(Default::default()).await.unwrap();
        for number in self.events..self.events + 10 {
            let body = number.to_string();
            let options = BasicPublishOptions::default();
            let publishing = channel.basic_publish(
                "amq.topic".into(),
                self.prefix.into(),
                options,
                body.as_bytes(),
                BasicProperties::default(),
            );
            publishing.await.unwrap().await.unwrap();
        }
        self.events += 10;
    }

    /// Joins the control log as a command does, which knows only the new name of the queue.
    async fn fleet(&self) -> Fleet {
        let backend = self.operator.clone().operate().unwrap();
        let log = Fleet::log_of(&*backend, self.queues[1]).await.unwrap().unwrap();
        assert_eq!(log, format!("{}.control", self.prefix));
        Fleet::join(&backend, &log, "ana").await.unwrap()
    }

    /// Pauses the queue by its new name, or resumes it for `None`.
    async fn command(&self, pause: Option<queuey::Pause>) {
        let queues = vec![self.queues[1].to_owned()];
        match pause {
            Some(pause) => self.fleet().await.pause(queues, pause).await.unwrap(),
            None => self.fleet().await.resume(queues).await.unwrap(),
        }
    }

    /// Waits until each running worker reports that it is paused, or that it isn't.
    async fn await_pauses<const WORKERS: usize>(&self, wanted: [bool; WORKERS]) {
        eventually("the workers follow the pause", async || {
            let workers = self.fleet().await.workers().await.unwrap();
            let queues = workers.iter().flat_map(|worker| worker.queues.values());
            queues.map(|queue| queue.paused.is_some()).eq(wanted)
        })
        .await;
    }

    /// Waits for the events, the mails below a number and the scheduled runs up to now. Each event and each mail that is
    /// not cancelled must have run once.
    async fn await_all(&self, mails: u64) {
        let now = queuey_core::backend::now_ms() / 1_000;
        let has_all = |kind, wanted: &[u64]| wanted.iter().all(|number| self.runs(kind).contains(number));
        let events = Vec::from_iter(0..self.events);
        let mails = Vec::from_iter((0..mails).step_by(2));
        until("the events and the mails run", || has_all("welcome", &events) && has_all("mail", &mails))
            .await;
        until("the schedule catches up", || self.runs("report").last() > Some(&now)).await;
        until("the scheduled runs have no gap", || has_all("report", &self.seconds())).await;
        assert_eq!(self.runs("welcome"), events);
        assert_eq!(self.runs("mail"), mails);
    }

    #[track_caller]
    fn assert_no_scheduled_run_ran_twice(&self) {
        let runs = self.runs("report");
        assert!(runs.windows(2).all(|two| two[0] != two[1]), "{runs:?}");
    }

    /// Returns each second from the first scheduled run to the last.
    fn seconds(&self) -> Vec<u64> {
        let runs = self.runs("report");
        Vec::from_iter(runs[0]..=runs[runs.len() - 1])
    }

    /// Returns the sorted numbers of the jobs with this name that have run.
    fn runs(&self, job: &str) -> Vec<u64> {
        let ledger = fs::read_to_string(&self.ledger).unwrap();
        let numbers = ledger.lines().filter_map(|line| line.strip_prefix(job)?.trim().parse().ok());
        let mut numbers = Vec::from_iter(numbers);
        numbers.sort_unstable();
        numbers
    }

    async fn clean_up(&self) {
        let log = format!("{}.control", self.prefix);
        for stream in cancel_stream_names(&log).iter().chain([&log]) {
            self.admin.delete(stream).await;
        }
        for queue in self.queues {
            for suffix in [".intake.welcome", ".cron", ".former-names"] {
                self.admin.delete(&format!("{queue}{suffix}")).await;
            }
            self.admin.delete_all(queue, &[]).await;
            self.admin.delete_levels(queue, 0).await;
        }
        let _ = fs::remove_file(&self.ledger);
    }
}
