//! A group whose members may add members, and that may be cancelled and submitted again.

use queuey::ops::{DeadLetters, Filter, Replay};
use queuey_sqlx::{Group, Once, Tracker};
use sqlx::Sqlite;
use uuid::Uuid;

use super::prelude::*;
use crate::{
    scenario::Release,
    side::{LOST, OPEN},
};

const CANCELLED: &str = "no waived member starts, and no member of a cancelled group";
const THEN: &str = "`then` starts after all members, including the added ones";

const MEMBER: &str = "member";
const ADDED: &str = "added member";
const RESUBMITTED: &str = "member of the second group";
const SUMMARY: &str = "summary";

/// Note with the time at which the cancellation of a member's group has returned.
const CANCELLED_AT: &str = "cancelled at";

/// Time from a member's admission to its handler, while a transaction has the database.
const LAYERS_MS: u64 = 600;

const MEMBERS: usize = 3;

#[derive(Debug, Clone, Copy)]
struct Imports {
    at_ms: u64,
    /// True if `Once` identifies the members by their keys.
    has_keys: bool,
    course: Course,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Course {
    /// Each member adds one, under its own id or under a name that all members use.
    Grows { shares_name: bool },
    /// The group is cancelled after this time, and then submitted again.
    Resubmitted { after_ms: u64 },
    /// The group is cancelled with a retention that ends before its members are due.
    CancelledEarly,
    /// A member dies, and is replayed after the group's cancellation.
    Replayed,
    /// A member dies, is waived, and is replayed.
    Waived,
}

side_job!(Member in Queue {
    const NAME: &'static str = "import.row";
    const QUEUE: Queue = Queue::Left;
});

side_job!(Summary in Queue {
    const NAME: &'static str = "import.summary";
    const QUEUE: Queue = Queue::Left;
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    let courses = [
        Course::Grows { shares_name: random.u8(..3) == 0 },
        Course::Resubmitted { after_ms: pick(random, &[0, 600]) },
        Course::CancelledEarly,
        Course::Replayed,
        Course::Waived,
    ];
    Rc::new(Imports { at_ms: start_time(random), has_keys: random.bool(), course: pick(random, &courses) })
}

impl Feature for Imports {
    fn names(&self) -> Vec<&'static str> {
        vec!["imports"]
    }

    fn fits(&self, scenario: &Scenario) -> bool {
        scenario.outbox.is_some()
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        let course = self.course;
        let members = host
            .handler_with::<Member, _>(move |host, job, ctx| Box::pin(run_member(course, host, job, ctx)));
        builder.handler(members).handler(host.handler::<Summary>())
    }

    fn add_keys(&self, once: Once<Sqlite>, _: Release) -> Once<Sqlite> {
        if self.has_keys { once.key(|job: &Member| job.0.key) } else { once }
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            wait(self.at_ms).await;
            let (group, members) = self.submit(stage, MEMBER).await;
            let tracker = stage.store().tracker.clone();
            match self.course {
                Course::Grows { .. } => {}
                Course::Resubmitted { after_ms } => {
                    wait(after_ms).await;
                    cancel(stage, &tracker, group, &members).await;
                    wait(1_500).await;
                    self.submit(stage, RESUBMITTED).await;
                }
                Course::CancelledEarly => {
                    cancel(stage, &tracker.retention(Duration::from_secs(1)), group, &members).await;
                    wait(14_000).await;
                }
                Course::Waived => {
                    stage.wait_for_jobs(&[MEMBER]).await;
                    wait(1_000).await;
                    tracker.waive(members[0].id()).await.unwrap();
                    stage.jobs.excuse(members[0]);
                    replay(stage).await;
                }
                Course::Replayed => {
                    stage.wait_for_jobs(&[MEMBER]).await;
                    wait(1_000).await;
                    cancel(stage, &tracker, group, &members).await;
                    replay(stage).await;
                }
            }
            stage.wait_for_jobs(&[MEMBER, RESUBMITTED, SUMMARY]).await;
        })
    }

    fn check(&self, view: &View<'_>) {
        [MEMBER, SUMMARY].into_iter().for_each(|role| view.check_promises(role));
        let (members, added) = (view.jobs(MEMBER), view.jobs(ADDED));
        for job in &members {
            let cancelled = job.note(CANCELLED_AT).unwrap_or(OPEN);
            if job.runs.iter().any(|run| run.start > cancelled + LAYERS_MS || run.replays > 0) {
                view.report(CANCELLED, &[job]);
            }
        }
        added.iter().filter(|job| !job.has_succeeded()).for_each(|job| view.report(LOST, &[job]));
        for (job, earlier) in view.jobs(RESUBMITTED).into_iter().zip(&members) {
            // A key is done if the first group has run it.
            let is_done = self.has_keys && earlier.has_succeeded();
            if !job.has_succeeded() && !is_done {
                view.report(LOST, &[job, earlier]);
            }
        }
        for summary in view.jobs(SUMMARY).into_iter().filter(|job| job.is_promised) {
            let is_late = |job: &&&SideJob| job.has_succeeded() && job.finished() > summary.started();
            members.iter().chain(&added).filter(is_late).for_each(|job| view.report(THEN, &[summary, job]));
        }
    }
}

impl Imports {
    /// Enqueues a group. The member that a job adds has the next position.
    async fn submit(&self, stage: &Stage, role: &'static str) -> (Uuid, Vec<Payload>) {
        let (mut group, mut members) = (Group::<Queue>::new(), Vec::new());
        let grows = matches!(self.course, Course::Grows { .. });
        let delay = Duration::from_secs(if self.course == Course::CancelledEarly { 12 } else { 0 });
        for key in 0..MEMBERS {
            let dies = key == 0 && matches!(self.course, Course::Replayed | Course::Waived);
            let behavior = if dies { Behavior::Fatal } else { Behavior::Succeed };
            let job = Payload { run_ms: 200, behavior, ..stage.add(role, Queue::Left, key) };
            group = group.job_with(&Member(job), job.with_id(EnqueueOptions::after(delay)));
            members.push(job);
            if grows {
                stage.add(ADDED, Queue::Left, key + MEMBERS);
            }
        }
        if grows || self.course == Course::Waived {
            group = group.then(&Summary(stage.add(SUMMARY, Queue::Left, 0)));
        }
        let mut tx = stage.pool().begin().await.unwrap();
        let id = stage.store().on(&mut tx).enqueue_group(group).await.unwrap();
        tx.commit().await.unwrap();
        (id, members)
    }
}

async fn cancel(stage: &Stage, tracker: &Tracker<Sqlite>, group: Uuid, members: &[Payload]) {
    tracker.cancel_group(group).await.unwrap();
    for &job in members {
        stage.jobs.note(job, CANCELLED_AT, stage.now());
        stage.jobs.excuse(job);
    }
}

async fn replay(stage: &Stage) {
    let letters = DeadLetters::open(&stage.broker, Queue::Left.name()).await.unwrap();
    letters.replay(Replay::of(Filter::new().job_type(Member::NAME))).await.unwrap();
    wait(2_000).await;
}

async fn run_member(course: Course, host: Host, job: Payload, ctx: JobContext) -> JobResult {
    if let (Course::Grows { shares_name }, ..MEMBERS) = (course, job.key) {
        let name = if shares_name { "pages".to_owned() } else { ctx.job_id.to_string() };
        let added = Group::new().job(&Member(Payload { side: job.side + 1, key: job.key + MEMBERS, ..job }));
        let store = host.store.as_ref().unwrap();
        store.tracker.add_members(&store.outbox, &ctx, &name, added).await?;
    }
    host.run(job, &ctx).await
}

#[test]
fn each_rule_can_fail() {
    let plan = Imports { at_ms: 0, has_keys: false, course: Course::Grows { shares_name: false } };
    let (job, broken) = (|role| forged::job(role, 0), |jobs: &[SideJob]| forged::broken(&plan, jobs));
    assert_eq!(broken(&[job(MEMBER).ran(10_000), job(ADDED).ran(11_000), job(SUMMARY).ran(12_000)]), [""; 0]);
    assert_eq!(broken(&[job(ADDED).ran(11_000), job(SUMMARY).ran(10_500)]), [THEN]);
    assert_eq!(broken(&[job(MEMBER).noted(CANCELLED_AT, 10_000).ran(11_000), job(ADDED)]), [CANCELLED, LOST]);
}
