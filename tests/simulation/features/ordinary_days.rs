//! Limits and unique keys on a day with one ordinary trouble. They have their own queue, scope and worker.

use queuey::queue_settings::Concurrency;
use queuey_sqlx::{Group, Store, Unique};
use queuey_tests::Running;
use sqlx::Sqlite;

use super::prelude::*;
use crate::{application::Application, memory, scenario::Fault, side::OPEN};

const EXCLUDES: &str = "a live lease excludes every other run of a limited job";
const COSTS_NO_TIME: &str = "a job that ends while it is held costs its key no time";
const HOOKS_RUN: &str = "a job that ends while it is held reaches the hooks";
const NO_PERMIT: &str = "being held uses no permit";
const NO_START: &str = "being held is not counted as a start";
const RUN_FOLLOWS: &str = "a run follows each commit of a unique job soon, at its priority";
const NO_PILE: &str = "a failing key keeps at most two retries, and leaves a dead letter";

const TYPE_RULES: &str = "a plain enqueue obeys the priority and the unique key of its type";

const ROLE: &str = "job of an ordinary day";
const AHEAD: &str = "job ahead on an ordinary day";

/// Note of the first job, with the worker's count of starts.
const STARTS: &str = "starts";

/// Note with the time of a commit that needs a run.
const COMMITTED: &str = "committed";

/// Note that says whether a job is still held after the jobs ahead of it have been cancelled.
const IS_HELD: &str = "is held";

/// Time within which a job starts if nothing holds it up.
const SOON_MS: u64 = 4_000;

/// The number of permits in a minute.
const BURST: usize = 6;

const CHANGES: usize = 4;
const ATTEMPTS: usize = 3;

#[derive(Debug, Clone, Copy)]
struct OrdinaryDay {
    trouble: Trouble,
    round_trip: u64,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Trouble {
    /// The connection breaks during a long job.
    Reconnect,
    /// A tenant cancels an import, and uploads again.
    CancelledImport,
    /// A producer enqueues as many limited jobs as their rate allows.
    Burst,
    /// An urgent enqueue meets the unique key of a job in a backlog.
    UrgentChange,
    /// Changes arrive while their unique job fails.
    FailingKey,
    /// A job whose type is urgent and unique is enqueued several times behind a backlog.
    RepeatedRequest,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "days")]
enum Days {
    #[queue(prefetch = 2, max_priority = 9, retry(max_attempts = 3, backoff = "fixed", delay = "20s"))]
    Work,
}

const TROUBLES: [Trouble; 6] = [
    Trouble::Reconnect,
    Trouble::CancelledImport,
    Trouble::Burst,
    Trouble::UrgentChange,
    Trouble::FailingKey,
    Trouble::RepeatedRequest,
];

type Jobs = Store<Days, Sqlite>;

side_job!(Limited<const HAS_RATE: bool> in Days {
    const NAME: &'static str = if HAS_RATE { "call" } else { "import" };
    const QUEUE: Days = Days::Work;
    const JOB_CONCURRENCY: Option<Concurrency> = Some(Concurrency::of(1));

    fn job_rate() -> Option<queuey::queue_settings::Rate> {
        format!("{BURST}/m").parse().ok().filter(|_| HAS_RATE)
    }
});

side_job!(Reindex in Days {
    const NAME: &'static str = "reindex";
    const QUEUE: Days = Days::Work;
});

side_job!(Request in Days {
    const NAME: &'static str = "request";
    const QUEUE: Days = Days::Work;
    const JOB_PRIORITY: Option<u8> = Some(9);
    const JOB_UNIQUE: Option<queuey::queue_settings::Uniqueness> = Some(queuey::queue_settings::Uniqueness::UntilEnded);
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    Rc::new(OrdinaryDay { trouble: pick(random, &TROUBLES), round_trip: pick(random, &[0, 20, 60]) })
}

impl Feature for OrdinaryDay {
    fn names(&self) -> Vec<&'static str> {
        vec![if self.is_unique() { "unique keys" } else { "concurrency per key" }]
    }

    fn fits(&self, scenario: &Scenario) -> bool {
        scenario.outbox.is_some()
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            let store = Jobs::builder(stage.pool().clone(), stage.broker.clone())
                .scope("days")
                .start()
                .await
                .unwrap();
            let (link, host) = stage.lone_worker(self.round_trip);
            let builder = Worker::<Days>::builder(link.clone())
                .layer(host.clone())
                .layer(store.once.clone())
                .layer(store.tracker.clone())
                .handler(host.handler::<Limited<false>>())
                .handler(host.handler::<Limited<true>>())
                .handler(host.handler::<Reindex>())
                .handler(host.handler::<Request>());
            let worker = Running::start(builder).await;
            let first = match self.trouble {
                Trouble::Reconnect => {
                    let long = add(stage, ROLE, 12_000);
                    store.producer.enqueue(&Limited::<false>(long)).await.unwrap();
                    wait(2_000).await;
                    link.suffer(Fault::Cut).await;
                    long
                }
                Trouble::CancelledImport => cancel_import(stage, &store).await,
                Trouble::Burst => {
                    let jobs = [(); BURST].map(|()| Limited::<true>(add(stage, ROLE, 500)));
                    store.producer.try_enqueue_many(&jobs).await.unwrap();
                    jobs[0].0
                }
                Trouble::UrgentChange => change_behind_backlog(stage, &store).await,
                Trouble::RepeatedRequest => request_behind_backlog(stage, &store).await,
                Trouble::FailingKey => change_failing_key(stage, &store).await,
            };
            stage.wait_for_each(&[ROLE, AHEAD], |job| job.finished() != OPEN).await;
            wait(SOON_MS).await;
            stage.jobs.note(first, STARTS, worker.handle.stats().started);
            worker.stop().await;
            store.stop().await;
        })
    }

    fn check(&self, view: &View<'_>) {
        view.check_promises(ROLE);
        let jobs = view.jobs(ROLE);
        let Some(first) = jobs.first() else { return };
        let require = |rule, holds: bool| {
            if !holds {
                view.report(rule, &jobs);
            }
        };
        for (_, at) in first.notes.iter().filter(|(name, _)| *name == COMMITTED) {
            require(RUN_FOLLOWS, first.runs.iter().any(|run| (*at..at + SOON_MS).contains(&run.start)));
        }
        match self.trouble {
            Trouble::Reconnect => {
                require(EXCLUDES, first.runs.windows(2).all(|runs| runs[0].end <= runs[1].start));
            }
            Trouble::CancelledImport => {
                require(COSTS_NO_TIME, first.note(IS_HELD) == Some(0));
                require(HOOKS_RUN, view.jobs(AHEAD).iter().all(|job| job.finished() != OPEN));
            }
            Trouble::Burst => {
                require(NO_PERMIT, jobs.iter().all(|job| job.started() < job.due + 30_000));
                require(
                    NO_START,
                    first.note(STARTS) == Some(jobs.iter().map(|job| job.runs.len() as u64).sum()),
                );
            }
            Trouble::UrgentChange => {}
            Trouble::RepeatedRequest => {
                require(TYPE_RULES, first.runs.len() == 1 && first.started() < first.due + SOON_MS);
            }
            Trouble::FailingKey => {
                let retries = first.runs.iter().filter(|run| run.attempt > 1).count();
                let allowed = ATTEMPTS - 1..=2 * (ATTEMPTS - 1);
                require(NO_PILE, allowed.contains(&retries) && first.first_outcome(&["dead"]) != OPEN);
            }
        }
    }
}

impl OrdinaryDay {
    fn is_unique(&self) -> bool {
        matches!(self.trouble, Trouble::UrgentChange | Trouble::FailingKey | Trouble::RepeatedRequest)
    }
}

fn add(stage: &Stage, role: &'static str, run_ms: u64) -> Payload {
    Payload { run_ms, ..stage.add(role, Queue::Left, 0) }
}

async fn cancel_import(stage: &Stage, store: &Jobs) -> Payload {
    let rows = Vec::from_iter((0..200).map(|_| Limited::<false>(add(stage, AHEAD, 0))));
    store.tracker.set_concurrency::<Limited<false>>("", Some(0)).await.unwrap();
    let mut tx = store.pool.begin().await.unwrap();
    let group = store.on(&mut tx).enqueue_group(Group::of(&rows)).await.unwrap();
    let next = add(stage, ROLE, 0);
    let id = store.on(&mut tx).enqueue(&Limited::<false>(next)).await.unwrap();
    tx.commit().await.unwrap();
    wait(2_000).await;
    store.tracker.cancel_group(group).await.unwrap();
    store.tracker.set_concurrency::<Limited<false>>("", None).await.unwrap();
    let status = store.tracker.raw_status(id).await.unwrap().unwrap();
    stage.jobs.note(next, IS_HELD, (status.state == queuey_sqlx::JobState::Held).into());
    next
}

async fn add_backlog(stage: &Stage, store: &Jobs) {
    let backlog = [(); 40].map(|()| Reindex(add(stage, AHEAD, 400)));
    store.producer.try_enqueue_many(&backlog).await.unwrap();
}

async fn request_behind_backlog(stage: &Stage, store: &Jobs) -> Payload {
    add_backlog(stage, store).await;
    let job = add(stage, ROLE, 0);
    let mut tx = store.pool.begin().await.unwrap();
    store.on(&mut tx).enqueue_many(&[Request(job), Request(job)]).await.unwrap();
    store.on(&mut tx).enqueue(&Request(job)).await.unwrap();
    tx.commit().await.unwrap();
    job
}

async fn change_behind_backlog(stage: &Stage, store: &Jobs) -> Payload {
    add_backlog(stage, store).await;
    let job = add(stage, ROLE, 0);
    change(store, job, 0).await;
    stage.jobs.note(job, COMMITTED, stage.now());
    change(store, job, 9).await;
    job
}

async fn change_failing_key(stage: &Stage, store: &Jobs) -> Payload {
    let job = Payload { behavior: Behavior::FailAlways, ..add(stage, ROLE, 0) };
    stage.jobs.excuse(job);
    for _ in 0..CHANGES {
        stage.jobs.note(job, COMMITTED, stage.now());
        change(store, job, 0).await;
        wait(SOON_MS).await;
    }
    stage.wait_for_each(&[ROLE], |job| job.first_outcome(&["dead"]) != OPEN).await;
    // The second retry of the key is behind the first by less than one delay.
    wait(20_000).await;
    job
}

async fn change(store: &Jobs, job: Payload, priority: u8) {
    let options = EnqueueOptions::now().priority(priority);
    store.enqueue_unique_with(&Reindex(job), Unique::key(0).until_started(), options).await.unwrap();
}

#[test]
fn each_rule_can_fail() {
    let job = || forged::job(ROLE, 0);
    let broken = |trouble, jobs: &[SideJob]| forged::broken(&OrdinaryDay { trouble, round_trip: 0 }, jobs);
    assert_eq!(broken(Trouble::Reconnect, &[job().ran(10_000).ran(10_050)]), [EXCLUDES]);
    for wrong in [job().ran(20_000), job().ran(10_000).ran(11_000)] {
        assert_eq!(broken(Trouble::RepeatedRequest, &[wrong]), [TYPE_RULES]);
    }
    let import = [job().noted(IS_HELD, 1).ran(10_000), forged::job(AHEAD, 0)];
    assert_eq!(broken(Trouble::CancelledImport, &import), [COSTS_NO_TIME, HOOKS_RUN]);
    assert_eq!(broken(Trouble::Burst, &[job().noted(STARTS, 2).ran(70_000)]), [NO_PERMIT, NO_START]);
    assert_eq!(
        broken(Trouble::FailingKey, &[job().noted(COMMITTED, 11_000).ran(10_000)]),
        [RUN_FOLLOWS, NO_PILE]
    );
}

/// A short run of the simulation may miss a trouble.
#[test]
fn the_rules_hold_for_each_trouble() {
    let mut application = (0..)
        .map(Application::generate)
        .find(|it| it.scenario.outbox.is_some() && !it.features.is_empty())
        .unwrap();
    let mut broken = Vec::new();
    for trouble in TROUBLES {
        application.features = vec![Rc::new(OrdinaryDay { trouble, round_trip: 20 })];
        broken.extend(application.check(&memory::run(&application)).into_iter().map(|found| found.rule));
    }
    assert_eq!(broken, []);
}
