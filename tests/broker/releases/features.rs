//! Processes of both releases share events, tracked jobs and a schedule through deploys and rollbacks.

use std::{cell::Cell, env, fs, io::Write, time::Duration};

use lapin::{BasicProperties, Confirmation, options::BasicPublishOptions};
use queuey_broker_tests::{Admin, DatabaseServer, eventually, shared_broker, until};
use tokio::time::sleep;

use crate::{
    Fleet, JOBS_PER_STEP, Process, Program,
    Release::{self, New, Old},
    feature_program::{self, DELAY, EVENTS, KEYED_EVENTS, SCHEDULED, TRACKED},
    program::KEYS,
    sql_program::Db,
    with_fleet_of,
};

/// The program of the earlier release, with the module that it imports.
const CODE: &str =
    concat!(include_str!("feature_program.rs"), "mod program {\n", include_str!("program.rs"), "}");

static PROGRAM: Program = Program::new("feature_program", CODE, "features::child_process");

/// The workers of each stage. Each release replaces the other side by side, and after a stage without workers.
const STAGES: [&[Release]; 9] = [&[Old], &[Old, New], &[New], &[], &[Old], &[], &[New], &[New, Old], &[Old]];

/// Runs the program of this checkout. Does nothing unless [`Fleet::spawn`] started the process.
#[test]
#[ignore = "other tests run this as a process"]
fn child_process() {
    if env::var_os(crate::program::PROCESS).is_some() {
        feature_program::main();
    }
}

#[tokio::test]
async fn a_deploy_and_a_rollback_run_each_event() {
    with_fleet_of(&PROGRAM, EVENTS, async |fleet| run_events(fleet, EVENTS).await).await;
}

#[tokio::test]
async fn a_deploy_and_a_rollback_run_keyed_events_in_order() {
    with_fleet_of(&PROGRAM, KEYED_EVENTS, async |fleet| run_events(fleet, KEYED_EVENTS).await).await;
}

#[tokio::test]
async fn both_releases_read_the_right_statuses_after_a_deploy_and_a_rollback_on_postgres() {
    let name = format!("postgres.{TRACKED}");
    with_fleet_of(&PROGRAM, &name, async |fleet| run_tracked_jobs::<sqlx::Postgres>(fleet, "postgres").await)
        .await;
}

#[tokio::test]
async fn both_releases_read_the_right_statuses_after_a_deploy_and_a_rollback_on_mysql() {
    let name = format!("mysql.{TRACKED}");
    with_fleet_of(&PROGRAM, &name, async |fleet| run_tracked_jobs::<sqlx::MySql>(fleet, "mysql").await).await;
}

#[tokio::test]
async fn both_releases_read_the_right_statuses_after_a_deploy_and_a_rollback_on_sqlite() {
    let name = format!("sqlite.{TRACKED}");
    with_fleet_of(&PROGRAM, &name, async |fleet| run_tracked_jobs::<sqlx::Sqlite>(fleet, "sqlite").await)
        .await;
}

#[tokio::test]
async fn a_run_of_one_release_holds_back_the_other_in_a_schedule_without_overlap() {
    with_fleet_of(&PROGRAM, SCHEDULED, async |fleet| share_a_schedule(fleet).await).await;
}

async fn run_events(fleet: &Fleet, job: &str) {
    let (admin, intake) = (Admin::new(&shared_broker()), format!("{}.intake.{job}", fleet.queue));
    let (exchange, is_done) = (format!("test.releases.{job}"), Cell::new(false));
    let mut workers = Vec::new();
    change_workers(fleet, &mut workers, STAGES[0]).await;
    eventually("a worker subscribes", async || admin.queue(&intake).await.is_some_and(|it| it.consumers > 0))
        .await;
    let deploys = async {
        for stage in STAGES {
            change_workers(fleet, &mut workers, stage).await;
            if stage.is_empty() {
                eventually("events wait", async || admin.ready(&intake).await >= JOBS_PER_STEP as u32).await;
                continue;
            }
            let works = |(_, worker): &(_, Process)| fleet.read(|it| it.has_started_a_job(&worker.name));
            until("each worker runs events", || workers.iter().all(works)).await;
            fleet.wait_for_progress().await;
        }
        is_done.set(true);
    };
    let (published, ()) = tokio::join!(publish_events(&admin, &exchange, &is_done), deploys);
    until("all events succeed", || fleet.read(|it| (0..published).all(|n| it.succeeded.contains_key(&n))))
        .await;
    change_workers(fleet, &mut workers, &[]).await;
    if job == KEYED_EVENTS {
        assert_eq!(fleet.read(|ledger| ledger.find_late_repetition()), None);
    }
    assert_eq!(admin.ready(&intake).await, 0);
    admin.delete_exchange(&exchange).await;
}

/// Publishes plain JSON like another service, and returns the number of events.
async fn publish_events(admin: &Admin, exchange: &str, is_done: &Cell<bool>) -> u32 {
    let (channel, mut number) = (admin.channel().await, 0);
    channel.confirm_select(Default::default()).await.unwrap();
    let mandatory = BasicPublishOptions { mandatory: true, ..BasicPublishOptions::default() };
    while !is_done.get() {
        let body = serde_json::json!({ "key": number % KEYS, "number": number }).to_string();
        let (key, properties) = ("created".into(), BasicProperties::default());
        let confirm = channel.basic_publish(exchange.into(), key, mandatory, body.as_bytes(), properties);
        assert!(matches!(confirm.await.unwrap().await.unwrap(), Confirmation::Ack(None)));
        number += 1;
        sleep(Duration::from_millis(25)).await;
    }
    number
}

/// Gives the fleet an empty database. Returns its server, or `None` for SQLite.
pub(crate) async fn create_database<DB: Db>(fleet: &Fleet, kind: &str) -> Option<DatabaseServer> {
    let server = (kind != "sqlite").then(|| DatabaseServer::start(kind));
    let file = format!("sqlite://{}/data?mode=rwc", fleet.data.display());
    let url = |name| server.as_ref().map_or(file.clone(), |server| server.url(name));
    let setup = if server.is_some() { "create database shop" } else { "pragma journal_mode = wal" };
    let pool = sqlx::Pool::<DB>::connect(&url("")).await.unwrap();
    DB::run(&mut pool.acquire().await.unwrap(), setup).await.unwrap();
    fleet.database.replace(Some(url("shop")));
    server
}

async fn run_tracked_jobs<DB: Db>(fleet: &Fleet, kind: &str) {
    let _server = create_database::<DB>(fleet, kind).await;
    // The earlier release creates the tables, and the next process migrates them.
    let old_client = fleet.spawn(Old, Some(0));
    command(fleet, &old_client, "read").await;
    let (clients, mut workers) = ([old_client, fleet.spawn(New, Some(0))], Vec::new());
    for (index, stage) in STAGES.into_iter().enumerate() {
        change_workers(fleet, &mut workers, stage).await;
        enqueue_in_stage(fleet, &clients, &workers).await;
        // A worker that is alone resumes a job of the other release, and then leaves a job for that release.
        let [(release, worker)] = &workers[..] else { continue };
        let has_recorded = |event| !lines(fleet, &worker.name, event).is_empty();
        until("a job continues at its cursor", || index == 0 || has_recorded("resumed")).await;
        if index + 1 < STAGES.len() {
            command(fleet, &clients[*release as usize], &format!("resume-{release:?}")).await;
            until("a job saves its cursor", || has_recorded("saved")).await;
        }
    }
    for client in clients {
        command(fleet, &client, "read").await;
        check_statuses(fleet, &client);
        fleet.stop(client).await;
    }
    for group in lines(fleet, "", "enqueued").iter().filter_map(|line| line.strip_prefix("group ")) {
        let expected = format!("{group} saved saved");
        until("a follow-up reads its group's answers", || lines(fleet, "", "followed").contains(&expected))
            .await;
    }
    change_workers(fleet, &mut workers, &[]).await;
}

/// Lets both releases enqueue jobs until each worker has run one. Without workers, lets two jobs expire.
async fn enqueue_in_stage(fleet: &Fleet, clients: &[Process], workers: &[(Release, Process)]) {
    let runs = || workers.iter().map(|(_, worker)| lines(fleet, &worker.name, "ran").len());
    let before = Vec::from_iter(runs());
    let kinds = ["retry", "fail", "delay", "group"].into_iter().chain(workers.is_empty().then_some("expire"));
    eventually("each worker runs a job", async || {
        for kind in kinds.clone() {
            for client in clients {
                command(fleet, client, kind).await;
            }
        }
        sleep(if workers.is_empty() { DELAY * 3 } else { DELAY / 2 }).await;
        runs().zip(&before).all(|(now, before)| now > *before)
    })
    .await;
}

fn check_statuses(fleet: &Fleet, client: &Process) {
    let (enqueued, read) = (lines(fleet, "", "enqueued"), lines(fleet, &client.name, "read"));
    assert_eq!(read.len(), enqueued.len());
    for (line, status) in enqueued.iter().zip(read) {
        let (kind, id) = line.split_once(' ').unwrap();
        // A job has its state, answer, progress and the attempts of its errors, where 0 is an expiry.
        let expected = match kind {
            "retry" => r#"succeeded Some("saved") Some(2) [1]"#,
            "fail" => "dead None None [1, 2, 3]",
            "delay" => r#"succeeded Some("due") None []"#,
            "expire" => "cancelled None None [0]",
            "resume-Old" => r#"succeeded Some("Old-New") None []"#,
            "resume-New" => r#"succeeded Some("New-Old") None []"#,
            _ => "succeeded 2/2",
        };
        assert_eq!(status, format!("{id} {expected}"), "{} reads a job of the kind {kind}", client.name);
    }
}

async fn share_a_schedule(fleet: &Fleet) {
    let has_begun = |worker: &Process| !lines(fleet, &worker.name, "began").is_empty();
    let mut holder = fleet.spawn(Old, None);
    until("a run begins", || has_begun(&holder)).await;
    for release in [New, Old] {
        let next = fleet.spawn(release, None);
        let log = fleet.folder.join(format!("{}.log", next.name));
        let has_skipped = || fs::read_to_string(&log).unwrap().contains("run skipped");
        until("the other release finds the lock taken", has_skipped).await;
        assert!(!has_begun(&next), "{} runs beside {}", next.name, holder.name);
        fleet.stop(std::mem::replace(&mut holder, next)).await;
        until("the other release begins a run", || has_begun(&holder)).await;
    }
    fleet.stop(holder).await;
    let ledger = fs::read_to_string(&fleet.ledger).unwrap();
    let events = ledger.split_whitespace().filter(|word| ["began", "ended"].contains(word));
    assert_eq!(Vec::from_iter(events), ["began", "ended"].repeat(3));
}

/// Stops the workers that the stage lacks, and starts its other workers.
pub(crate) async fn change_workers(fleet: &Fleet, workers: &mut Vec<(Release, Process)>, stage: &[Release]) {
    while let Some(index) = workers.iter().position(|(release, _)| !stage.contains(release)) {
        fleet.stop(workers.remove(index).1).await;
    }
    for &release in stage {
        if workers.iter().all(|(other, _)| *other != release) {
            workers.push((release, fleet.spawn(release, None)));
        }
    }
}

/// Writes a command to a client, and waits for its end.
pub(crate) async fn command(fleet: &Fleet, client: &Process, command: &str) {
    let done = || lines(fleet, &client.name, "done").len();
    let before = done();
    writeln!(client.child.borrow_mut().stdin.as_mut().unwrap(), "{command}").unwrap();
    until(&format!("{} runs the command {command}", client.name), || done() > before).await;
}

/// Returns the text after an event in each of its lines. An empty `process` selects all processes.
pub(crate) fn lines(fleet: &Fleet, process: &str, event: &str) -> Vec<String> {
    let select = |line: &str| {
        let mut words = line.strip_suffix('\n')?.splitn(4, ' ');
        let [name, _, other, rest] = [(); 4].map(|()| words.next().unwrap_or(""));
        (other == event && ["", name].contains(&process)).then(|| rest.to_owned())
    };
    fs::read_to_string(&fleet.ledger).unwrap().split_inclusive('\n').filter_map(select).collect()
}
