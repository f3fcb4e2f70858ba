//! Two job types that share a limit for each key, with a backlog on one key.

use queuey::queue_settings::Concurrency;
use queuey_sqlx::{Group, JobState};

use super::prelude::*;
use crate::{
    scenario::Fault,
    side::{OPEN, SideRun},
};

const LIMIT: &str = "no key exceeds its limit";
const ROOM: &str = "no held job waits while its key has room";
const FREE: &str = "waiting for a place uses no attempt";
const PAUSED: &str = "no job of a paused key starts";
const PASSES: &str = "a rate key holds up no other rate key of its limit";

const OPEN_STATUS: &str = "the end of an earlier copy leaves the status of a reused id open";

const ROLE: &str = "limited job";
const CALL: &str = "limited job with a rate";
const HOOK: &str = "limited job with a rate key";

/// Note with the time until which the job's key is paused.
const PAUSED_UNTIL: &str = "paused until";

/// Note with the time at which the job's status has read `cancelled`.
const READ_CANCELLED: &str = "read cancelled";

const PLACES: usize = 2;
const BACKLOG: usize = 8;

/// Longest time for which a place may stay empty in a calm fleet.
const MAX_IDLE_MS: u64 = 3_000;

/// Time after a fault in which a place may stay empty: a sweep finds it once the relay's reservation has ended.
const RECOVERY_MS: u64 = 40_000;

#[derive(Debug, Clone, Copy, Default)]
struct Limits {
    at_ms: u64,
    run_ms: u64,
    /// True if a producer enqueues the backlog, so that workers hold it.
    skips_outbox: bool,
    /// True if every third job fails once.
    has_retries: bool,
    course: Course,
}

#[derive(Debug, Clone, Copy, Default, PartialEq)]
enum Course {
    #[default]
    Plain,
    /// The key of the backlog is paused at first.
    Paused,
    /// A group of that key is ahead of the backlog, and is cancelled.
    BehindCancelledGroup,
    /// Each job is enqueued twice.
    Repeated,
    /// Limited jobs which wait for their rate are ahead of the backlog.
    BehindRate,
    /// The jobs of one limit have two rate keys, of which the first is used up.
    RateKeys,
    /// The key is paused at first, and the backlog has the ids of jobs that expire, or whose tag is cancelled.
    ReusedIds,
}

const CONCURRENCY: Concurrency = Concurrency::of(PLACES as u32).by_key().group("tenant");

side_job!(Import in Queue {
    const NAME: &'static str = "tenant.import";
    const QUEUE: Queue = Queue::Left;
    const JOB_CONCURRENCY: Option<Concurrency> = Some(CONCURRENCY);

    fn job_concurrency_key(job: &Self) -> Option<String> {
        Some(job.0.key.to_string())
    }
});

side_job!(Export in Queue {
    const NAME: &'static str = "tenant.export";
    const QUEUE: Queue = Queue::Left;
    const JOB_CONCURRENCY: Option<Concurrency> = Some(CONCURRENCY);

    fn job_concurrency_key(job: &Self) -> Option<String> {
        Some(job.0.key.to_string())
    }
});

side_job!(Call in Queue {
    const NAME: &'static str = "tenant.call";
    const QUEUE: Queue = Queue::Left;
    const JOB_CONCURRENCY: Option<Concurrency> = Some(CONCURRENCY.group("calls"));

    fn job_concurrency_key(job: &Self) -> Option<String> {
        Some(job.0.key.to_string())
    }

    fn job_rate() -> Option<queuey::queue_settings::Rate> {
        "1/m".parse().ok()
    }
});

side_job!(Hook in Queue {
    const NAME: &'static str = "tenant.hook";
    const QUEUE: Queue = Queue::Left;
    const JOB_CONCURRENCY: Option<Concurrency> = Some(Concurrency::of(1).across_rate_keys());

    fn job_rate() -> Option<queuey::queue_settings::Rate> {
        "1/m".parse().ok()
    }

    fn job_rate_key(job: &Self) -> Option<String> {
        Some(job.0.key.to_string())
    }
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    Rc::new(Limits {
        at_ms: start_time(random),
        run_ms: pick(random, &[50, 400, 2_000]),
        skips_outbox: random.bool(),
        has_retries: random.u8(..3) == 0,
        course: pick(
            random,
            &[
                Course::Plain,
                Course::Paused,
                Course::BehindCancelledGroup,
                Course::Repeated,
                Course::BehindRate,
                Course::RateKeys,
                Course::ReusedIds,
            ],
        ),
    })
}

impl Feature for Limits {
    fn names(&self) -> Vec<&'static str> {
        vec!["concurrency per key"]
    }

    fn fits(&self, scenario: &Scenario) -> bool {
        scenario.outbox.is_some()
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        let builder = match self.course {
            Course::BehindRate => builder.handler(host.handler::<Call>()),
            Course::RateKeys => builder.handler(host.handler::<Hook>()),
            _ => builder,
        };
        builder.handler(host.handler::<Import>()).handler(host.handler::<Export>())
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            let tracker = stage.store().tracker.clone();
            if matches!(self.course, Course::Paused | Course::ReusedIds) {
                tracker.set_concurrency::<Import>(0, Some(0)).await.unwrap();
            }
            let group = if self.course == Course::BehindCancelledGroup {
                Some(self.submit(stage).await)
            } else {
                None
            };
            for _ in (0..=PLACES).filter(|_| self.course == Course::BehindRate) {
                self.enqueue(stage, Call(stage.add(CALL, Queue::Left, 0)), EnqueueOptions::now()).await;
            }
            for key in [0, 0, 1].into_iter().filter(|_| self.course == Course::RateKeys && !self.skips_outbox)
            {
                self.enqueue(stage, Hook(stage.add(HOOK, Queue::Left, key)), EnqueueOptions::now()).await;
            }
            let jobs = Vec::from_iter((0..=BACKLOG).map(|number| self.add(stage, number)));
            match self.course {
                Course::Repeated => self.enqueue_all(stage, &jobs, EnqueueOptions::now()).await,
                Course::ReusedIds => self.enqueue_earlier_copies(stage, &jobs[..BACKLOG]).await,
                _ => {}
            }
            self.enqueue_all(stage, &jobs, EnqueueOptions::now()).await;
            if self.course == Course::ReusedIds {
                cancel_earlier_copies(stage).await;
            }
            wait(1_000).await;
            if let Some(group) = group {
                tracker.cancel_group(group).await.unwrap();
            }
            if matches!(self.course, Course::Paused | Course::ReusedIds) {
                wait(2_000).await;
                for job in &jobs[..BACKLOG] {
                    let status = tracker.raw_status(job.id()).await.unwrap();
                    if !self.skips_outbox && status.is_some_and(|it| it.state == JobState::Cancelled) {
                        stage.jobs.note(*job, READ_CANCELLED, stage.now());
                    }
                    stage.jobs.note(*job, PAUSED_UNTIL, stage.now());
                }
                tracker.set_concurrency::<Export>(0, None).await.unwrap();
            }
            stage.wait_for_jobs(&[ROLE, CALL, HOOK]).await;
            if self.course == Course::ReusedIds {
                stage.wait_for_each(&[ROLE], SideJob::has_succeeded).await;
            }
        })
    }

    fn check(&self, view: &View<'_>) {
        [ROLE, CALL, HOOK].into_iter().for_each(|role| view.check_promises(role));
        if let [first, second, other] = view.jobs(HOOK)[..]
            && view.faults.is_empty()
            && other.started() > second.started()
            && second.started() > first.started() + 30_000
        {
            view.report(PASSES, &[other, second]);
        }
        let jobs = view.jobs(ROLE);
        for &job in &jobs {
            let others = Vec::from_iter(
                jobs.iter().copied().filter(|it| it.key == job.key && !std::ptr::eq(*it, job)),
            );
            for run in job.runs.iter().filter(|run| has_lease(view, run, run.start)) {
                let is_running = |other: &SideRun| {
                    other.start <= run.start && run.start < other.end && has_lease(view, other, run.start)
                };
                if others.iter().filter(|other| other.runs.iter().any(is_running)).count() >= PLACES {
                    view.report(LIMIT, &[&[job], &others[..]].concat());
                }
            }
            let failures = job.outcomes.iter().filter(|(.., outcome)| *outcome == "retried").count();
            if job.runs.first().is_some_and(|run| run.attempt > 1) || failures > job.runs.len() {
                view.report(FREE, &[job]);
            }
            if job.note(READ_CANCELLED).is_some() {
                view.report(OPEN_STATUS, &[job]);
            }
            let from = job.note(PAUSED_UNTIL).unwrap_or(job.due);
            if job.started() < from && job.note(PAUSED_UNTIL).is_some() {
                view.report(PAUSED, &[job]);
            }
            if job.is_promised
                && job.started() != OPEN
                && longest_idle_ms(view, job, from, &others) > MAX_IDLE_MS
            {
                view.report(ROOM, &[&[job], &others[..]].concat());
            }
        }
    }
}

impl Limits {
    /// Adds a job of the backlog, or after those the only job of another key.
    fn add(&self, stage: &Stage, number: usize) -> Payload {
        let behavior =
            if self.has_retries && number.is_multiple_of(3) { Behavior::FailOnce } else { Behavior::Succeed };
        Payload { run_ms: self.run_ms, behavior, ..stage.add(ROLE, Queue::Left, number / BACKLOG) }
    }

    async fn enqueue_earlier_copies(&self, stage: &Stage, jobs: &[Payload]) {
        let options = EnqueueOptions::now().tag("earlier").expires_after(Duration::from_millis(1_500));
        self.enqueue_all(stage, jobs, options).await;
        if stage.scenario.queue.has_control && self.at_ms.is_multiple_of(2) {
            let as_replays = r#"update queuey_outbox set envelope = replace(envelope, '"payload":', '"replays":1,"payload":')
                where envelope like '%earlier%'"#;
            sqlx::query(as_replays).execute(stage.pool()).await.unwrap();
        }
        wait(1_000).await;
        if self.at_ms.is_multiple_of(3) {
            cancel_earlier_copies(stage).await;
        }
    }

    async fn enqueue_all(&self, stage: &Stage, jobs: &[Payload], options: EnqueueOptions) {
        for job in jobs {
            match job.side % 2 {
                0 => self.enqueue(stage, Import(*job), options.clone()).await,
                _ => self.enqueue(stage, Export(*job), options.clone()).await,
            }
        }
    }

    async fn enqueue<J: Job<Queue = Queue> + AsRef<Payload>>(
        &self,
        stage: &Stage,
        job: J,
        options: EnqueueOptions,
    ) {
        if self.skips_outbox {
            return stage.enqueue(job, options).await;
        }
        let (mut tx, options) = (stage.pool().begin().await.unwrap(), job.as_ref().with_id(options));
        stage.store().on(&mut tx).enqueue_with(&job, options).await.unwrap();
        tx.commit().await.unwrap();
    }

    /// Enqueues a group whose members need not run.
    async fn submit(&self, stage: &Stage) -> uuid::Uuid {
        let mut group = Group::<Queue>::new();
        for _ in 0..BACKLOG {
            let job = self.add(stage, 1);
            stage.jobs.excuse(job);
            group = group.job_with(&Import(job), job.with_id(EnqueueOptions::now()));
        }
        let mut tx = stage.pool().begin().await.unwrap();
        let id = stage.store().on(&mut tx).enqueue_group(group).await.unwrap();
        tx.commit().await.unwrap();
        id
    }
}

async fn cancel_earlier_copies(stage: &Stage) {
    if stage.scenario.queue.has_control {
        stage.producer.cancel_tag("earlier").await.unwrap();
    }
}

/// Returns `false` if the worker of a run was killed or frozen between that run's admission and `now`.
fn has_lease(view: &View<'_>, run: &SideRun, now: u64) -> bool {
    !view.faults.iter().any(|(worker, time, fault)| {
        let is_stopped =
            *fault == Fault::Kill || (matches!(fault, Fault::Freeze { .. }) && run.start <= time.end);
        *worker == run.worker && time.start <= now && is_stopped
    })
}

/// Returns the longest calm time in which a job has waited for its first start while its key had a free place.
fn longest_idle_ms(view: &View<'_>, job: &SideJob, from: u64, others: &[&SideJob]) -> u64 {
    let runs = Vec::from_iter(others.iter().flat_map(|other| &other.runs));
    let has_room = |now: u64| runs.iter().filter(|run| run.start <= now && now < run.end).count() < PLACES;
    let is_recovering =
        |now: u64| view.faults.iter().any(|(_, time, _)| time.start <= now && now < time.end + RECOVERY_MS);
    let mut edges =
        Vec::from_iter(runs.iter().flat_map(|run| [run.start, run.end]).chain([from, job.started()]));
    edges.extend(view.faults.iter().flat_map(|(_, time, _)| [time.start, time.end + RECOVERY_MS]));
    edges.retain(|edge| (from..=job.started()).contains(edge));
    edges.sort_unstable();
    let idle = edges.windows(2).filter(|time| has_room(time[0]) && !is_recovering(time[0]));
    idle.map(|time| view.calm_ms(job, time[0]..time[1], &[ROLE])).max().unwrap_or(0)
}

#[test]
fn each_rule_can_fail() {
    let (job, broken) =
        (|key| forged::job(ROLE, key), |jobs: &[SideJob]| forged::broken(&Limits::default(), jobs));
    assert_eq!(
        broken(&[job(0).ran(10_000), job(0).ran(10_050), job(1).ran(10_060), job(0).ran(10_100)]),
        [""; 0]
    );
    assert_eq!(broken(&[job(0).ran(10_000), job(0).ran(10_050), job(0).ran(10_060)]), [LIMIT]);
    assert_eq!(broken(&[job(0).ran(10_000), job(0).ran(15_000)]), [ROOM]);
    assert_eq!(broken(&[job(0).ran_as(10_000, |run| run.attempt = 2)]), [FREE]);
    assert_eq!(broken(&[job(0).noted(PAUSED_UNTIL, 11_000).ran(10_000)]), [PAUSED]);
    assert_eq!(broken(&[job(0).noted(READ_CANCELLED, 9_000).ran(10_000)]), [OPEN_STATUS]);
    assert_eq!(broken(&[10_000, 70_000, 70_100].map(|at| forged::job(HOOK, 0).ran(at))), [PASSES]);
}
