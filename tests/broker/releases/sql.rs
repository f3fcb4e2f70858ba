//! Processes of both releases share the tables of `queuey-sqlx` through a deploy and a rollback.

use std::{
    collections::HashMap,
    env,
    fs::{self, File},
    io::Write,
    panic::{AssertUnwindSafe, resume_unwind},
    path::PathBuf,
    process::{Command, Stdio},
};

use futures_util::FutureExt;
use queuey_broker_tests::{Admin, DatabaseServer, data_folder, eventually, shared_broker, unique, until};
use sqlx::Pool;

use crate::{
    HIGHEST_LEVEL, LAST_COMMIT, Process, Program,
    Release::{self, New, Old},
    sql_program::{self, Db},
};

static PROGRAM: Program = Program::new("sql_program", include_str!("sql_program.rs"), "sql::child_process");

/// Each step replaces one of three processes. It has the place of that process, and the new release.
const STEPS: [(usize, Release); 7] = [(1, New), (2, New), (0, Old), (0, New), (1, Old), (2, Old), (0, Old)];

/// Number of jobs that each process enqueues, and of effects that it applies, between two steps.
const EVENTS_PER_STEP: usize = 15;

/// Runs the program of this checkout. Does nothing unless [`Application::spawn`] started the process.
#[test]
#[ignore = "other tests run this as a process"]
fn child_process() {
    if env::var_os(sql_program::DATABASE).is_some() {
        sql_program::main();
    }
}

#[tokio::test]
async fn a_deploy_and_a_rollback_on_postgres_apply_each_committed_job_once() {
    run_on::<sqlx::Postgres>("postgres").await;
}

#[tokio::test]
async fn a_deploy_and_a_rollback_on_sqlite_apply_each_committed_job_once() {
    run_on::<sqlx::Sqlite>("sqlite").await;
}

#[tokio::test]
async fn a_deploy_and_a_rollback_on_mysql_apply_each_committed_job_once() {
    run_on::<sqlx::MySql>("mysql").await;
}

/// Runs the test on a new database and a new queue. The logs of a failed test are kept.
async fn run_on<DB: Db>(kind: &str) {
    let broker = shared_broker();
    crate::earlier::require_commit(LAST_COMMIT);
    PROGRAM.old();
    let (queue, server) = (unique("releases", kind), (kind != "sqlite").then(|| DatabaseServer::start(kind)));
    let folder = env::temp_dir().join(&queue);
    let data = data_folder().join(format!("{queue}.data"));
    fs::create_dir(&folder).unwrap();
    fs::create_dir(&data).unwrap();
    println!("logs: {}", folder.display());
    let (url, setup) = match &server {
        Some(server) => {
            sql(&Pool::<DB>::connect(&server.url("")).await.unwrap(), "create database shop").await;
            (server.url("shop"), "")
        }
        None => (format!("sqlite://{}/data?mode=rwc", data.display()), "pragma journal_mode = wal;"),
    };
    let pool = Pool::<DB>::connect(&url).await.unwrap();
    sql(&pool, &format!("{setup} create table ledger (line text)")).await;
    let application = Application { broker, queue, url, pool, folder };
    let result = AssertUnwindSafe(deploy_and_roll_back(&application)).catch_unwind().await;
    let admin = Admin::new(&application.broker);
    admin.delete_all(&application.queue, &[]).await;
    admin.delete_levels(&application.queue, HIGHEST_LEVEL).await;
    fs::remove_dir_all(data).unwrap();
    result.unwrap_or_else(|panic| resume_unwind(panic));
    fs::remove_dir_all(&application.folder).unwrap();
}

async fn deploy_and_roll_back<DB: Db>(application: &Application<DB>) {
    let mut processes = Vec::new();
    for place in 0..3 {
        processes.push(application.spawn(place, place, Old));
        application.wait_for_progress(&processes).await;
    }
    for (step, (place, release)) in STEPS.into_iter().enumerate() {
        stop(processes.remove(place)).await;
        processes.insert(place, application.spawn(step + 3, place, release));
        application.wait_for_progress(&processes).await;
    }
    for process in &processes {
        writeln!(process.child.borrow_mut().stdin.as_mut().unwrap()).unwrap();
    }
    eventually("all jobs end, and release their keys", || async {
        let lines = application.ledger().await;
        let keys = application.count("queuey_once where name like 'unique:%' and expires_at > 0").await;
        subjects(&lines, &["finished"]).len() == STEPS.len() + processes.len()
            && subjects(&lines, &["applied"]).len() >= committed(&lines).len()
            && keys == subjects(&lines, &["took"]).len()
            && application.count("queuey_outbox").await == 0
            && Admin::new(&application.broker).ready(&application.queue).await == 0
    })
    .await;
    for process in processes {
        stop(process).await;
    }
    check(&application.ledger().await);
}

/// An event of the ledger.
struct Line {
    process: String,
    event: String,
    /// The id of a job, or the key of a job that is identified by its fields.
    subject: String,
    /// The key of the events `took` and `met`, and otherwise empty.
    key: String,
}

fn check(lines: &[Line]) {
    assert_eq!(subjects(lines, &["applied"]), committed(lines));
    let mut holders = HashMap::new();
    for line in lines.iter().filter(|line| !line.key.is_empty()) {
        assert_eq!(*holders.entry(&line.key).or_insert(&line.subject), &line.subject, "two jobs have a key");
    }
    println!("{} jobs, {} unique keys", committed(lines).len(), holders.len());
}

fn committed(lines: &[Line]) -> Vec<&str> {
    let mut jobs = subjects(lines, &["enqueued", "took", "met", "joined"]);
    jobs.dedup();
    jobs
}

fn subjects<'a>(lines: &'a [Line], events: &[&str]) -> Vec<&'a str> {
    let chosen = lines.iter().filter(|line| events.contains(&&*line.event));
    let mut subjects = Vec::from_iter(chosen.map(|line| &*line.subject));
    subjects.sort_unstable();
    subjects
}

/// Counts the times that a process has met a key which a process of the other release took.
fn shared_keys(lines: &[Line], process: &str) -> usize {
    let is_other = |line: &&Line| line.event == "took" && line.process[..3] != process[..3];
    let taken = Vec::from_iter(lines.iter().filter(is_other).map(|line| &line.subject));
    lines
        .iter()
        .filter(|line| line.process == process && line.event == "met" && taken.contains(&&line.subject))
        .count()
}

async fn stop(process: Process) {
    process.child.borrow_mut().stdin.take();
    let status = || process.child.borrow_mut().try_wait().unwrap();
    until("a process exits", || status().is_some()).await;
    assert!(status().unwrap().success(), "{} fails", process.name);
}

async fn sql<DB: Db>(pool: &Pool<DB>, sql: &str) -> Vec<String> {
    DB::run(&mut pool.acquire().await.unwrap(), sql).await.unwrap()
}

struct Application<DB: Db> {
    broker: String,
    queue: String,
    url: String,
    pool: Pool<DB>,
    folder: PathBuf,
}

impl<DB: Db> Application<DB> {
    /// Starts a process. On SQLite, only the process in the first place runs a relay.
    fn spawn(&self, number: usize, place: usize, release: Release) -> Process {
        let name = format!("{release:?}-{number}");
        let mut command = Command::new(match release {
            Old => PROGRAM.old().to_owned(),
            New => env::current_exe().unwrap(),
        });
        command.args(["--exact", PROGRAM.test, "--ignored", "--nocapture"]).envs([
            ("AMQP_URL", &self.broker),
            (sql_program::DATABASE, &self.url),
            (sql_program::QUEUE, &self.queue),
            (sql_program::PROCESS, &name),
        ]);
        command.envs((place == 0 || !self.url.starts_with("sqlite")).then_some((sql_program::RELAYS, "1")));
        command.stderr(File::create(self.folder.join(format!("{name}.log"))).unwrap());
        Process { name, child: command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap().into() }
    }

    /// Waits until each process has enqueued and applied jobs, and each release has met a key of the other.
    async fn wait_for_progress(&self, processes: &[Process]) {
        let before = self.ledger().await;
        let of =
            |release: &'static str| processes.iter().filter(move |process| process.name.starts_with(release));
        let is_mixed = of("Old").count().min(of("New").count()) > 0;
        eventually("all processes work", || async {
            let now = self.ledger().await;
            for process in processes {
                assert!(
                    process.child.borrow_mut().try_wait().unwrap().is_none(),
                    "{} has ended",
                    process.name
                );
            }
            let works = |process: &Process| {
                ["enqueued", "applied"].into_iter().all(|event| {
                    let is_wanted = |line: &&Line| line.process == process.name && line.event == event;
                    now.iter().filter(is_wanted).count()
                        >= before.iter().filter(is_wanted).count() + EVENTS_PER_STEP
                })
            };
            let shares =
                |process: &Process| shared_keys(&now, &process.name) > shared_keys(&before, &process.name);
            processes.iter().all(works) && (!is_mixed || (of("Old").any(shares) && of("New").any(shares)))
        })
        .await;
    }

    async fn ledger(&self) -> Vec<Line> {
        let parse = |line: &String| {
            let mut words = line.split(' ');
            let [process, event, subject, key] = [(); 4].map(|()| words.next().unwrap_or("").to_owned());
            Line { process, event, subject, key }
        };
        sql(&self.pool, "select line from ledger").await.iter().map(parse).collect()
    }

    async fn count(&self, rows: &str) -> usize {
        sql(&self.pool, &format!("select concat(count(*), '') from {rows}")).await[0].parse().unwrap()
    }
}
