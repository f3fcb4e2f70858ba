//! The program that leaves a job in each state. It prints its jobs and the time of its end, as lines of a snapshot.
//!
//! It runs only as a build of the last release. Its argument is `broker`, `renaming`, `renamed`, `contracts`, or the URL of a database.

use std::{
    collections::BTreeMap,
    env, future, io, process,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, SystemTime},
};

use queuey::{BoxError, Chain, ops::QueueAccess, prelude::*, testing::check_contract};
use queuey_sqlx::{Database, Group, Progress, Store, Unique};
use sqlx::Pool;
use tokio::time::sleep;

use super::{
    application::{
        Case, Entry, Export, Import, Letter, Mail, Office, Order, Plan, Post, Refund, Report, Signup, Sweep,
        Task, Visit, schedule_reports, unix_ms,
    },
    depot_writer::{Rename, write_depot},
    waits_writer::{leave_outcomes, leave_sleeping_jobs, run_refund},
};

/// Delay of all delayed jobs, retries and deferrals. It takes two delay levels, and the first outlasts the freeze.
pub(super) const DELAY: Duration = Duration::from_secs(66);

/// Time that a worker gets for the writes that no call reports.
pub(super) const SETTLING_TIME: Duration = Duration::from_secs(2);

pub(super) const DAY: Duration = Duration::from_secs(86_400);

static NOTES: Mutex<BTreeMap<String, Note>> = Mutex::new(BTreeMap::new());

/// `true` once an open transaction has locked the keys of the jobs with [`Plan::Locked`].
static ARE_KEYS_LOCKED: AtomicBool = AtomicBool::new(false);

pub(super) type Outcome = Result<(), BoxError>;

struct Note {
    plan: Plan,
    id: Option<String>,
    due_ms: Option<u64>,
    runs: usize,
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() {
    tracing_subscriber::fmt().with_ansi(false).with_writer(io::stderr).init();
    let argument = env::args().nth(1).expect("an argument");
    let outcome = match argument.split(':').next() {
        Some("contracts") => return write_contracts(),
        Some("postgres") => write_office::<sqlx::Postgres>(&argument).await,
        Some("mysql") => write_office::<sqlx::MySql>(&argument).await,
        Some("sqlite") => write_office::<sqlx::Sqlite>(&argument).await,
        Some("renaming") => write_depot(Rename::Unfinished).await,
        Some("renamed") => write_depot(Rename::Finished).await,
        _ => write_post().await,
    };
    outcome.expect("the program runs to its end");
}

fn write_contracts() {
    check_contract::<Post>("post.contract.json");
    check_contract::<Office>("office.contract.json");
}

async fn write_post() -> Outcome {
    let backend = queuey::connect(&env::var("AMQP_URL")?).await?;
    let producer = Producer::<Post>::new(backend.clone()).await?;
    let builder = Worker::<Post>::builder(backend)
        .handler(FnHandler::<Mail, _>::new(async |job, _| run(job.case).await))
        .handler(FnHandler::<Order, _>::new(async |job, _| run(job.case).await))
        .handler(FnHandler::<Entry, _>::new(async |job, _| run(job.case).await))
        .handler(FnHandler::<Signup, _>::new(async |job, _| run(job.case).await))
        .handler(FnHandler::<Report, _>::new(async |_, _| Ok(())))
        .control(true);
    let worker = schedule_reports(builder).build().await?;
    let handle = worker.handle();
    let running = tokio::spawn(worker.run());
    sleep(SETTLING_TIME).await;
    producer.queue(Post::Reports).pause("as planned").await?;
    sleep(SETTLING_TIME).await;
    leave_started_posts(&producer).await?;
    handle.shutdown();
    running.await??;
    leave_waiting_posts(&producer).await?;
    leave_cancelled_posts(&producer).await?;
    crash()
}

async fn leave_started_posts(producer: &Producer<Post>) -> Outcome {
    for (state, plan) in [("dead", Plan::Dead), ("retried", Plan::Retried), ("deferred", Plan::Deferred)] {
        producer.enqueue(&Mail { case: case(&format!("mail {state}"), plan) }).await?;
        producer.enqueue(&Order { case: case(&format!("order {state}"), plan) }).await?;
    }
    producer.enqueue(&Entry { case: case("entry dead", Plan::Dead), account: 1 }).await?;
    producer.enqueue(&Entry { case: case("entry retried", Plan::Retried), account: 2 }).await?;
    producer.enqueue(&Entry { case: case("entry behind", Plan::Behind), account: 2 }).await?;
    producer.enqueue(&Entry { case: case("entry deferred", Plan::Deferred), account: 3 }).await?;
    wait_for_runs().await
}

async fn leave_waiting_posts(producer: &Producer<Post>) -> Outcome {
    let options = EnqueueOptions::now().priority(3).correlation_id("request-7").metadata("tenant", "ada");
    producer.enqueue_with(&Mail { case: case("mail with options", Plan::Waiting) }, options).await?;
    producer.enqueue(&Order { case: case("order ready", Plan::Waiting) }).await?;
    producer.enqueue_after(&Mail { case: delayed("mail delayed") }, DELAY).await?;
    producer.enqueue_after(&Order { case: delayed("order delayed") }, DELAY).await?;
    producer.enqueue_after(&Entry { case: delayed("entry delayed"), account: 4 }, DELAY).await?;
    producer.publish(&Signup { case: case("signup event", Plan::Waiting) }).await?;
    let chain = Chain::of(&Order { case: case("order of a chain", Plan::Waiting) });
    chain.then(&Mail { case: case("mail of a chain", Plan::Behind) }).enqueue(producer).await?;
    Ok(())
}

async fn leave_cancelled_posts(producer: &Producer<Post>) -> Outcome {
    let id = producer.enqueue(&Order { case: case("order cancelled by id", Plan::Cancelled) }).await?;
    let tagged = Order { case: case("order cancelled by tag", Plan::Cancelled) };
    producer.enqueue_with(&tagged, EnqueueOptions::now().tag("withdrawn")).await?;
    producer.cancel(id).await?;
    Ok(producer.cancel_tag("withdrawn").await?)
}

async fn write_office<DB: Database>(url: &str) -> Outcome {
    let backend = queuey::connect(&env::var("AMQP_URL")?).await?;
    let store = Store::<Office, DB>::start(Pool::connect(url).await?, backend).await?;
    store.tracker.set_concurrency::<Sweep>("", Some(0)).await?;
    let builder = store
        .worker()
        .handler(FnHandler::<Task, _>::with(store.clone(), run_task))
        .handler(FnHandler::<Import, _>::answering(run_import))
        .handler(FnHandler::<Export, _>::new(async |job, _| run(job.case).await))
        .handler(FnHandler::<Visit, _>::new(async |job, _| run(job.case).await))
        .handler(FnHandler::<Refund, _>::new(run_refund))
        .handler(FnHandler::<Sweep, _>::new(async |_, _| Ok(())))
        .queues(&[Office::Work])
        .control(true);
    tokio::spawn(builder.build().await?.run());
    sleep(SETTLING_TIME).await;
    leave_outcomes(&store).await?;
    leave_marks(&store).await?;
    leave_statuses(&store).await?;
    leave_groups(&store).await?;
    leave_limits(&store).await?;
    leave_a_paused_key(&store).await?;
    leave_replaced_jobs(&store).await?;
    leave_shared_retries(&store).await?;
    leave_rows(&store).await?;
    leave_keys(&store).await?;
    leave_sleeping_jobs(&store).await?;
    wait_for_runs().await?;
    // An open transaction locks all of SQLite.
    if !url.starts_with("sqlite") {
        return crash_with_locked_keys(&store).await;
    }
    crash()
}

async fn leave_marks<DB: Database>(store: &Store<Office, DB>) -> Outcome {
    for (name, plan) in [
        ("task done", Plan::Done),
        ("task applied", Plan::Applied),
        ("task running", Plan::Running),
        ("task dead", Plan::Dead),
        ("task applied and dead", Plan::AppliedAndDead),
    ] {
        note_id(name, store.enqueue(&Task { case: case(name, plan) }).await?);
    }
    Ok(())
}

async fn leave_statuses<DB: Database>(store: &Store<Office, DB>) -> Outcome {
    for (name, plan) in [
        ("import done", Plan::Done),
        ("import saved", Plan::Saved),
        ("import deferred", Plan::Deferred),
        ("import running", Plan::Running),
        ("import dead", Plan::Dead),
    ] {
        note_id(name, store.enqueue(&Import { case: case(name, plan) }).await?);
    }
    let tagged = Letter { case: case("letter tagged", Plan::Waiting) };
    note_id("letter tagged", store.enqueue_with(&tagged, EnqueueOptions::now().tag("urgent")).await?);
    Ok(())
}

async fn leave_groups<DB: Database>(store: &Store<Office, DB>) -> Outcome {
    let task = |name, plan| Task { case: case(name, plan) };
    let members = [task("member parent", Plan::Parent), task("member retried", Plan::Retried)];
    let open = Group::of(&members).then(&task("follow-up of the open group", Plan::Behind));
    case("group open", Plan::Done);
    note_id("group open", store.enqueue_group(open).await?);

    let members = [task("member dead", Plan::Dead)];
    let failed = Group::of(&members).on_failure(&task("follow-up of the failure", Plan::Done));
    let failed = failed.then(&task("follow-up of the repair", Plan::Held));
    case("group failed", Plan::Done);
    note_id("group failed", store.enqueue_group(failed).await?);
    Ok(())
}

async fn leave_limits<DB: Database>(store: &Store<Office, DB>) -> Outcome {
    store.tracker.set_concurrency::<Export>("paused", Some(0)).await?;
    for (name, plan, customer) in [
        ("export held", Plan::Held, "paused"),
        ("export running", Plan::Running, "busy"),
        ("export behind", Plan::Behind, "busy"),
    ] {
        note_id(name, store.enqueue(&Export { case: case(name, plan), customer: customer.into() }).await?);
    }
    Ok(())
}

async fn leave_a_paused_key<DB: Database>(store: &Store<Office, DB>) -> Outcome {
    for (name, plan) in [("export refused", Plan::Refused), ("export behind the pause", Plan::Held)] {
        note_id(name, store.enqueue(&Export { case: case(name, plan), customer: "refused".into() }).await?);
        wait_until(|| with_note(name, |note| has_started(note))).await?;
    }
    Ok(())
}

async fn leave_replaced_jobs<DB: Database>(store: &Store<Office, DB>) -> Outcome {
    let replaced = Letter { case: case("letter replaced", Plan::Cancelled) };
    note_id("letter replaced", store.enqueue_unique(&replaced, Unique::key("draft").replace()).await?.id());
    let outdated = Import { case: case("import outdated", Plan::Outdated) };
    let price = || Unique::key("price").replace_retries();
    note_id("import outdated", store.enqueue_unique(&outdated, price()).await?.id());
    wait_for_runs().await?;

    let replacing = Letter { case: case("letter replacing", Plan::Waiting) };
    let chosen_id = EnqueueOptions::now().job_id("00000000-0000-4000-8000-000000000001".parse()?);
    store.enqueue_unique_with(&replacing, Unique::key("draft").replace(), chosen_id).await?;
    let newest = Import { case: delayed("import newest") };
    store.enqueue_unique_with(&newest, price(), EnqueueOptions::after(DELAY)).await?;
    Ok(())
}

async fn leave_shared_retries<DB: Database>(store: &Store<Office, DB>) -> Outcome {
    let job = Task { case: case("task shared", Plan::Shared) };
    for runs in 1..=2 {
        store.enqueue_unique(&job, Unique::key("index").until_started()).await?;
        wait_until(|| with_note("task shared", |note| note.runs == runs)).await?;
        sleep(SETTLING_TIME / 4).await;
    }
    Ok(())
}

async fn leave_rows<DB: Database>(store: &Store<Office, DB>) -> Outcome {
    // The relay runs until the crash, so this row becomes due only after it.
    store.enqueue_after(&Task { case: case("task due", Plan::Waiting) }, DELAY / 2).await?;
    store.enqueue_after(&Task { case: delayed("task delayed") }, DELAY).await?;
    store.publish_with(&Visit { case: delayed("visit event") }, EnqueueOptions::after(DELAY)).await?;
    Ok(())
}

/// Takes keys that are named like their jobs.
async fn leave_keys<DB: Database>(store: &Store<Office, DB>) -> Outcome {
    let enqueue = async |case: Case, unique: fn(Unique) -> Unique, options| {
        let name = case.name.clone();
        let job = store.enqueue_unique_with(&Task { case }, unique(Unique::key(&name)), options).await?;
        note_id(&name, job.id());
        Outcome::Ok(())
    };
    enqueue(case("task for a day", Plan::Done), |key| key.for_(DAY), EnqueueOptions::now()).await?;
    enqueue(delayed("task until its end"), |key| key, EnqueueOptions::after(DELAY)).await?;
    enqueue(delayed("task until its start"), Unique::until_started, EnqueueOptions::after(DELAY)).await?;
    enqueue(delayed("task debounced"), |key| key.debounce(DELAY, DAY), EnqueueOptions::now()).await?;
    Ok(())
}

/// Lets two jobs end while a transaction has locked their keys, which are named like the jobs.
async fn crash_with_locked_keys<DB: Database>(store: &Store<Office, DB>) -> Outcome {
    let task = Task { case: case("task locked", Plan::Locked) };
    let import = Import { case: case("import locked", Plan::Locked) };
    note_id("task locked", store.enqueue_unique(&task, Unique::key("task locked")).await?.id());
    note_id("import locked", store.enqueue_unique(&import, Unique::key("import locked")).await?.id());
    wait_until(|| NOTES.lock().expect("no panic").values().all(has_started)).await?;
    let mut tx = store.begin().await?;
    store.on(&mut tx).enqueue_unique(&task, Unique::key("task locked")).await?;
    store.on(&mut tx).enqueue_unique(&import, Unique::key("import locked")).await?;
    ARE_KEYS_LOCKED.store(true, Ordering::Relaxed);
    sleep(SETTLING_TIME).await;
    crash()
}

async fn run_task<DB: Database>(store: Store<Office, DB>, job: Task, ctx: JobContext) -> JobResult {
    if matches!(job.case.plan, Plan::Applied | Plan::AppliedAndDead) {
        let mut tx = store.begin().await?;
        let _ = store.on(&mut tx).begin_once(&ctx).await?;
        tx.commit().await?;
    }
    if job.case.plan == Plan::Parent {
        let added = [Task { case: case("member added", Plan::Done) }];
        store.tracker.add_members(&store.outbox, &ctx, "pages", Group::of(&added)).await?;
    }
    run(job.case).await
}

async fn run_import(job: Import, ctx: JobContext) -> Result<String, JobError> {
    let progress = Progress::of(&ctx);
    progress.set(1, 2);
    if job.case.plan == Plan::Saved {
        progress.save("page 2").await?;
    }
    run(job.case).await.map(|()| "frozen".to_owned())
}

pub(super) async fn run(Case { name, plan }: Case) -> JobResult {
    with_note(&name, |note| note.runs += 1);
    match plan {
        Plan::Waiting
        | Plan::Behind
        | Plan::Held
        | Plan::Cancelled
        | Plan::Asleep
        | Plan::TimingOut
        | Plan::Signalled => {
            eprintln!("the job `{name}` has started, but must wait");
            process::exit(1)
        }
        Plan::Running => future::pending().await,
        Plan::Deferred => {
            note_delay(&name);
            Err(JobError::deferred_msg(DELAY, "as planned"))
        }
        Plan::Retried
        | Plan::Applied
        | Plan::Saved
        | Plan::Shared
        | Plan::Outdated
        | Plan::Woken
        | Plan::TimedOut
        | Plan::Unreadable => {
            note_delay(&name);
            Err(JobError::retry_after(DELAY, "as planned"))
        }
        Plan::Refused => Err(JobError::key_limited(DAY, "as planned")),
        Plan::Dead | Plan::AppliedAndDead => Err(JobError::fatal_msg("as planned")),
        Plan::Done | Plan::Parent => Ok(()),
        Plan::Locked => {
            wait_until(|| ARE_KEYS_LOCKED.load(Ordering::Relaxed)).await.expect("the keys are locked");
            Ok(())
        }
    }
}

pub(super) fn case(name: &str, plan: Plan) -> Case {
    // A group has a note for its id, but no run.
    let runs = usize::from(name.starts_with("group"));
    NOTES.lock().expect("no panic").insert(name.to_owned(), Note { plan, id: None, due_ms: None, runs });
    Case { name: name.to_owned(), plan }
}

fn delayed(name: &str) -> Case {
    let case = case(name, Plan::Waiting);
    note_delay(name);
    case
}

pub(super) fn note_id(name: &str, id: impl ToString) {
    with_note(name, move |note| note.id = Some(id.to_string()));
}

/// Notes the due time of the job's first delay.
pub(super) fn note_delay(name: &str) {
    // A database may round its clock down.
    note_time(name, unix_ms(SystemTime::now() + DELAY) - 2);
}

/// Notes a time, unless the note has one.
pub(super) fn note_time(name: &str, due_ms: u64) {
    with_note(name, |note| *note.due_ms.get_or_insert(due_ms));
}

fn with_note<T>(name: &str, change: impl FnOnce(&mut Note) -> T) -> T {
    change(NOTES.lock().expect("no panic").get_mut(name).expect("each job has a note"))
}

/// Returns `true` if the job has started, or isn't meant to.
fn has_started(note: &Note) -> bool {
    let is_unstarted = matches!(note.plan, Plan::Waiting | Plan::Behind | Plan::Held | Plan::Cancelled);
    // A run counts only after its wait.
    let precedes_outcome = matches!(note.plan, Plan::Asleep | Plan::TimingOut | Plan::Signalled);
    note.runs > 0 || is_unstarted || precedes_outcome
}

async fn wait_for_runs() -> Outcome {
    wait_until(|| NOTES.lock().expect("no panic").values().all(has_started)).await?;
    sleep(SETTLING_TIME / 2).await;
    Ok(())
}

async fn wait_until(condition: impl Fn() -> bool) -> Outcome {
    let polling = async {
        while !condition() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    Ok(tokio::time::timeout(DELAY / 3, polling).await?)
}

/// Prints the notes, and exits without a shutdown.
pub(super) fn crash() -> ! {
    println!(r#"{{"frozen_at_ms":{}}}"#, unix_ms(SystemTime::now()));
    for (name, Note { plan, id, due_ms, .. }) in &*NOTES.lock().expect("no panic") {
        let id = id.as_ref().map(|id| format!(r#","id":"{id}""#)).unwrap_or_default();
        let due = due_ms.map(|due_ms| format!(r#","due_ms":{due_ms}"#)).unwrap_or_default();
        println!(r#"{{"job":{{"name":"{name}","plan":"{plan:?}"{id}{due}}}}}"#);
    }
    process::exit(0)
}
