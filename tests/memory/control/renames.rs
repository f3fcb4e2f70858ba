//! The control log, the pauses, the events and the schedules of a queue follow its rename.

use std::{sync::Mutex, time::Duration};

use queuey::{
    events::{Binding, Message},
    ops::{Fleet, QueueAccess},
    prelude::*,
    testing::Contract,
};
use queuey_core::control::{SetNames, find_log};
use queuey_tests::Running;
use tokio::time::sleep;

const MINUTE: Duration = Duration::from_secs(60);

/// The jobs that have run, each as its kind and its number.
type Runs = Arc<Mutex<Vec<(&'static str, u64)>>>;

/// A release of one program, whose jobs are on one queue.
trait Release: QueueSet {
    const MAILS: Self;
}

macro_rules! releases {
    ($($set:ident ($($keys:tt)*) { $($queues:tt)+ })+) => {$(
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
        #[queues($($keys)*)]
        enum $set { $($queues)+ }

        impl Release for $set {
            const MAILS: Self = $set::Mails;
        }
    )+};
}

releases! {
    Before (prefix = "shop") { #[queue(kind = "classic")] Mails }
    Renamed (prefix = "shop") { #[queue(name = "mails.v2", drains = "mails")] Mails }
    AfterRename (prefix = "shop") { #[queue(name = "mails.v2")] Mails }
    Moved (prefix = "store", drains_prefix = "shop") { Mails }
    AfterMove (prefix = "store") { Mails }
    MovedAgain (prefix = "mall", drains_prefix = "store") { Mails }
    AfterBothMoves (prefix = "mall") { Mails }
    Bare () { #[queue(kind = "classic")] Mails }
    BareRenamed () { #[queue(name = "mails.v2", drains = "mails")] Mails }
    BareAfterRename () { #[queue(name = "mails.v2")] Mails }
    Pair (prefix = "shop") { #[queue(name = "mails.high")] Mails, #[queue(name = "mails.low")] Low }
    Grown (prefix = "shop") { #[queue(name = "mails.high")] Mails, #[queue(name = "mails.low")] Low, Reports }
    BarePair () { #[queue(name = "mails.high")] Mails, Reports }
    BareShrunk () { #[queue(name = "mails.high")] Mails }
}

/// Declares a job for each release. Derived jobs can't be generic.
macro_rules! job {
    ($job:ident, $name:literal $(, $binding:expr)?) => {
        #[derive(Serialize, Deserialize)]
        #[serde(transparent)]
        struct $job<R>(u64, #[serde(skip)] std::marker::PhantomData<R>);

        impl<R: Release> Job for $job<R> {
            type Queue = R;
            const NAME: &'static str = $name;
            const QUEUE: R = R::MAILS;
            const BINDINGS: &'static [Binding] = &[$($binding)?];
        }
    };
}

job!(Mail, "mail");
job!(Welcome, "welcome", Binding::constant("amq.topic", "user.created", None));
job!(Report, "report");

fn mail<R>(number: u64) -> Mail<R> {
    Mail(number, Default::default())
}

#[derive(Default)]
struct Scene {
    backend: Arc<MemoryBackend>,
    runs: Runs,
    events: Mutex<u64>,
}

impl Scene {
    async fn start<R: Release>(&self) -> Running {
        let minutely = Schedule::cron("* * * * *").unwrap().missed(Missed::All);
        let builder = Worker::<R>::builder(self.backend.clone())
            .control(true)
            .handler(self.handler(|job: Mail<R>| job.0))
            .handler(self.handler(|job: Welcome<R>| job.0))
            .handler(self.handler(|job: Report<R>| job.0))
            .schedule(minutely.job(|tick| Report::<R>(tick.at_ms() / 60_000, Default::default())));
        let worker = Running::start(builder).await;
        sleep(MINUTE / 6).await;
        worker
    }

    fn handler<J: Job>(&self, number: fn(J) -> u64) -> impl JobHandler<Job = J> + use<J> {
        let runs = self.runs.clone();
        FnHandler::<J, _>::new(move |job, _| {
            runs.lock().unwrap().push((J::NAME, number(job)));
            async { Ok(()) }
        })
    }

    async fn producer<R: Release>(&self) -> Producer<R> {
        Producer::new(self.backend.clone()).await.unwrap()
    }

    /// Publishes an event each minute, for three minutes.
    async fn pass_time(&self) {
        for _ in 0..3 {
            *self.events.lock().unwrap() += 1;
            let number = self.events.lock().unwrap().to_string();
            self.backend.publish_message(&Message::new("amq.topic", "user.created", number)).unwrap();
            sleep(MINUTE).await;
        }
    }

    fn runs(&self, kind: &str) -> Vec<u64> {
        let runs = self.runs.lock().unwrap();
        let mut numbers = Vec::from_iter(runs.iter().filter(|run| run.0 == kind).map(|run| run.1));
        numbers.sort_unstable();
        numbers
    }

    #[track_caller]
    fn assert_each_event_and_scheduled_run_ran_once(&self) {
        assert_eq!(self.runs("welcome"), Vec::from_iter(1..=*self.events.lock().unwrap()));
        let minutes = self.runs("report");
        assert!(minutes.windows(2).all(|two| two[1] == two[0] + 1), "{minutes:?}");
        let now = queuey::__private::now_ms() / 60_000;
        assert!(minutes.last().is_some_and(|last| now - last <= 1), "{minutes:?} {now}");
    }

    async fn log<R: Release>(&self) -> String {
        find_log(&*self.backend, &SetNames::of::<R>()).await.unwrap()
    }
}

/// Renames a queue, and removes `drains` in a deploy with a gap.
async fn rename<Old: Release, New: Release, Last: Release>(log: &str) {
    let scene = Scene::default();
    let old = scene.start::<Old>().await;
    let first = scene.producer::<Old>().await;
    first.queue(Old::MAILS).pause("").await.unwrap();
    first.cancel(first.enqueue(&mail::<Old>(1)).await.unwrap()).await.unwrap();
    first.enqueue(&mail::<Old>(2)).await.unwrap();
    // A scheduled run may have come before the pause.
    let before_pause = scene.runs.lock().unwrap().len();
    scene.pass_time().await;

    let new = scene.start::<New>().await;
    let second = scene.producer::<New>().await;
    second.cancel(first.enqueue(&mail::<Old>(3)).await.unwrap()).await.unwrap();
    second.enqueue(&mail::<New>(4)).await.unwrap();
    scene.pass_time().await;
    assert_eq!(scene.runs.lock().unwrap().len(), before_pause, "the pause holds");
    // A command knows only the queue's name.
    let name = New::MAILS.name();
    assert_eq!(Fleet::log_of(&*scene.backend, name).await.unwrap().as_deref(), Some(log));
    Fleet::join(&scene.backend, log, "ana").await.unwrap().resume(vec![name.to_owned()]).await.unwrap();
    scene.pass_time().await;
    assert!(old.handle.paused().is_empty());
    old.stop().await;
    scene.pass_time().await;
    scene.assert_each_event_and_scheduled_run_ran_once();

    second.queue(New::MAILS).pause("").await.unwrap();
    second.cancel(second.enqueue(&mail::<New>(5)).await.unwrap()).await.unwrap();
    second.enqueue(&mail::<New>(6)).await.unwrap();
    new.stop().await;
    scene.pass_time().await;
    let last = scene.start::<Last>().await;
    let third = scene.producer::<Last>().await;
    third.cancel(third.enqueue(&mail::<Last>(7)).await.unwrap()).await.unwrap();
    scene.pass_time().await;
    assert_eq!(scene.runs("mail"), [2, 4]);
    third.queue(Last::MAILS).resume().await.unwrap();
    scene.pass_time().await;
    last.stop().await;
    let restarted = scene.start::<Last>().await;
    scene.pass_time().await;
    assert!(restarted.handle.health().checks.iter().all(|check| check.problems.is_empty()));
    assert_eq!(scene.runs("mail"), [2, 4, 6]);
    scene.assert_each_event_and_scheduled_run_ran_once();
    let former_intake = format!("{}.intake.welcome", Old::MAILS.name());
    assert_eq!(scene.backend.count_ready_jobs(&former_intake).await.unwrap(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_new_name_forgets_and_repeats_nothing() {
    rename::<Before, Renamed, AfterRename>("shop.control").await;
}

#[tokio::test(start_paused = true)]
async fn a_new_prefix_forgets_and_repeats_nothing() {
    rename::<Before, Moved, AfterMove>("shop.control").await;
}

#[tokio::test(start_paused = true)]
async fn a_new_name_without_a_prefix_forgets_and_repeats_nothing() {
    rename::<Bare, BareRenamed, BareAfterRename>("queuey.control").await;
}

#[tokio::test(start_paused = true)]
async fn workers_with_drains_follow_a_worker_without_it_that_is_rolled_back() {
    let scene = Scene::default();
    scene.start::<Before>().await.stop().await;
    let staying = scene.start::<Renamed>().await;
    let canary = scene.start::<AfterRename>().await;
    scene.pass_time().await;
    canary.stop().await;
    scene.pass_time().await;
    scene.assert_each_event_and_scheduled_run_ran_once();
    let _restarted = scene.start::<Renamed>().await;
    staying.stop().await;
    scene.pass_time().await;
    scene.assert_each_event_and_scheduled_run_ran_once();
}

#[tokio::test(start_paused = true)]
async fn a_rollback_of_the_rename_repeats_nothing() {
    let scene = Scene::default();
    scene.start::<Before>().await.stop().await;
    let new = scene.start::<Renamed>().await;
    scene.pass_time().await;
    new.stop().await;
    let _old = scene.start::<Before>().await;
    scene.pass_time().await;
    let _new = scene.start::<Renamed>().await;
    scene.pass_time().await;
    scene.assert_each_event_and_scheduled_run_ran_once();
}

#[tokio::test(start_paused = true)]
async fn a_second_rename_continues_an_unfinished_one() {
    let scene = Scene::default();
    scene.start::<Before>().await.stop().await;
    scene.start::<Moved>().await.stop().await;
    scene.pass_time().await;
    scene.start::<MovedAgain>().await.stop().await;
    scene.pass_time().await;
    let _last = scene.start::<AfterBothMoves>().await;
    scene.pass_time().await;
    scene.assert_each_event_and_scheduled_run_ran_once();
    assert_eq!(scene.log::<AfterBothMoves>().await, "shop.control");
}

#[tokio::test(start_paused = true)]
async fn a_pause_of_the_former_name_alone_outlasts_drains() {
    let scene = Scene::default();
    scene.start::<Before>().await.stop().await;
    scene.producer::<Before>().await.queue(Before::Mails).pause("").await.unwrap();
    scene.start::<Renamed>().await.stop().await;
    assert_eq!(scene.start::<AfterRename>().await.handle.paused().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn drains_on_a_new_broker_uses_only_the_new_names() {
    let scene = Scene::default();
    let _worker = scene.start::<Moved>().await;
    scene.pass_time().await;
    scene.assert_each_event_and_scheduled_run_ran_once();
    assert_eq!(scene.log::<Moved>().await, "store.control");
    assert!(!scene.backend.has_stream("store.mails.former-names").await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn an_added_queue_keeps_an_existing_log_and_the_prefix_names_a_new_one() {
    let scene = Scene::default();
    assert_eq!(scene.log::<Pair>().await, "shop.control");
    scene.backend.prepare_control("queuey.control").await.unwrap();
    assert_eq!(scene.log::<Grown>().await, "shop.control", "the log of another program");

    scene.backend.prepare_control("shop.mails.control").await.unwrap();
    assert_eq!(scene.log::<Pair>().await, "shop.mails.control");
    let _worker = scene.start::<Grown>().await;
    assert!(!scene.backend.has_stream("shop.control").await.unwrap());
    scene.backend.prepare_control("shop.control").await.unwrap();
    assert_eq!(scene.log::<Grown>().await, "shop.mails.control");
    assert_eq!(Fleet::log_of(&*scene.backend, "shop.reports").await.unwrap().unwrap(), "shop.mails.control");
}

#[tokio::test(start_paused = true)]
async fn a_set_keeps_its_log_when_a_neighbour_creates_a_nearer_one() {
    let scene = Scene::default();
    let _worker = scene.start::<Pair>().await;
    scene.backend.prepare_control("shop.mails.control").await.unwrap();
    assert_eq!(scene.log::<Pair>().await, "shop.control");
    assert_eq!(Fleet::log_of(&*scene.backend, "shop.mails.low").await.unwrap().unwrap(), "shop.control");
}

#[test]
fn the_contract_accepts_a_rename_and_refuses_the_loss_of_the_log() {
    fn check<R: Release>(path: &str, request: &str) -> Result<(), String> {
        Contract::<R>::new(path).sample(&Welcome::<R>(1, Default::default())).check_with(request)
    }
    let path = &format!("{}/{}.json", env!("CARGO_TARGET_TMPDIR"), uuid::Uuid::now_v7());
    let text = || std::fs::read_to_string(path).unwrap();
    check::<Before>(path, "update").unwrap();
    let line = "  \"control_log\": \"shop.control\",\n";
    assert!(text().contains(line));
    std::fs::write(path, text().replace(line, "")).unwrap();
    check::<Before>(path, "").expect("a file without the name needs no update");
    check::<Moved>(path, "update").unwrap();
    check::<AfterMove>(path, "accept:shop.mails").unwrap();
    assert!(text().contains("store.control"));

    std::fs::remove_file(path).unwrap();
    check::<BarePair>(path, "update").unwrap();
    let error = check::<BareShrunk>(path, "accept:reports").unwrap_err();
    assert!(error.contains("control log `queuey.control`: workers would use `mails.control`"), "{error}");
    check::<BareShrunk>(path, "accept:reports,queuey.control").unwrap();
    std::fs::remove_file(path).unwrap();
}
