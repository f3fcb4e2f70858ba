//! Processes of the last release and of this checkout share a queue or a database. `frozen` opens the data of all releases.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

mod program;
mod earlier;
mod ledger;
mod client;
mod sql_program;
mod sql;
mod feature_program;
mod features;
mod limits_program;
mod limits;
mod signals_program;
mod signals;
mod unique_keys_program;
mod unique_keys;
mod breakers;
mod renames_program;
mod renames;
mod versions;
mod frozen;

use std::{
    cell::{Cell, RefCell},
    env,
    fs::{self, File},
    io::Write,
    mem,
    panic::{AssertUnwindSafe, resume_unwind},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::OnceLock,
    time::Duration,
};

use futures_util::{FutureExt, StreamExt};
use queuey_broker_tests::{Admin, Direction, Proxy, data_folder, eventually, shared_broker, unique, until};
use queuey_core::control::{Change, Member, WorkerReport, control_name};

use crate::ledger::Ledger;

/// The last release, which is 0.2.0.
const LAST_COMMIT: &str = "c7b3426e";

static PROGRAM: Program = Program::new("program", include_str!("program.rs"), "child_process");

/// The highest delay level that most tests use.
const HIGHEST_LEVEL: u8 = 3;

const WORKERS: usize = 3;

/// Number of jobs that succeed between two changes of the workers.
const JOBS_PER_STEP: usize = 60;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Release {
    Old,
    New,
}

/// A program in both releases.
struct Program {
    /// Name of the program's file.
    name: &'static str,
    /// The source for the earlier release.
    code: &'static str,
    /// Name of the test that runs the program of this checkout.
    test: &'static str,
    old: OnceLock<PathBuf>,
}

impl Program {
    const fn new(name: &'static str, code: &'static str, test: &'static str) -> Self {
        Program { name, code, test, old: OnceLock::new() }
    }

    /// Returns the build against the last release, which the first call makes.
    fn old(&self) -> &Path {
        self.old.get_or_init(|| earlier::build_against(LAST_COMMIT, self.name, self.code))
    }
}

/// Runs the program of this checkout. Does nothing unless [`Fleet::spawn`] started the process.
#[test]
#[ignore = "other tests run this as a process"]
fn child_process() {
    if env::var_os(program::PROCESS).is_some() {
        program::main();
    }
}

#[tokio::test]
async fn a_deploy_and_a_rollback_keep_the_order_and_repeat_nothing() {
    with_fleet("orderly", async |fleet| deploy_and_roll_back(fleet, false).await).await;
}

#[tokio::test]
async fn a_deploy_and_a_rollback_that_kill_workers_keep_the_order() {
    with_fleet("kills", async |fleet| deploy_and_roll_back(fleet, true).await).await;
}

#[tokio::test]
async fn workers_of_both_releases_report_what_the_tools_of_the_other_read() {
    for release in [Release::Old, Release::New] {
        let name = format!("report-{release:?}-{}", program::LIMITED);
        with_fleet(&name, async |fleet| read_a_report(fleet, release).await).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn both_releases_keep_one_rate_and_honour_all_cancellations() {
    with_fleet(program::LIMITED, async |fleet| share_a_rate(fleet).await).await;
}

async fn read_a_report(fleet: &Fleet, release: Release) {
    let url = shared_broker();
    let backend = queuey::connect(&url).await.unwrap();
    backend.declare(&[program::config(&fleet.queue)]).await.unwrap();
    let payload = serde_json::value::to_raw_value(&serde_json::json!({ "is_cancelled": false })).unwrap();
    backend.publish(&queuey::Envelope::raw("call", &fleet.queue, payload), None).await.unwrap();
    let worker = fleet.spawn(release, None);
    until("the job runs", || fs::read_to_string(&fleet.ledger).unwrap().contains("called")).await;

    let log = control_name([fleet.queue.as_str()]);
    let join = async || Member::join(&*backend, &log, Default::default()).await.unwrap();
    join()
        .await
        .change(&Change::Pause(vec![fleet.queue.clone()], queuey::Pause::new("a test", "")), "a test")
        .await
        .unwrap();
    eventually("the report has the run, the pause and the return of the jobs", async || {
        let mut member = join().await;
        let reply = member.ask().await.unwrap().next().await.unwrap();
        let mut report = WorkerReport::from_bytes(&reply).unwrap();
        assert!(report.notes_stop, "the tools of the last release would miss the crash of {}", worker.name);
        let queue = report.queues.remove(&fleet.queue).unwrap();
        let activity = queue.activity.unwrap();
        activity.paused_ms.is_some()
            && activity.types["call"].totals.runs == 1
            && queue.has_returned_jobs == Some(true)
    })
    .await;
    fleet.stop(worker).await;
    Admin::new(&url).delete(&format!("{}.rate-permits", fleet.queue)).await;
    fleet.delete_streams().await;
}

/// Lets each release lead in turn, over a link that is slow enough for shares.
async fn share_a_rate(fleet: &Fleet) {
    let (url, config) = (shared_broker(), program::config(&fleet.queue));
    let (backend, proxy) = (queuey::connect(&url).await.unwrap(), Proxy::start(&url).await);
    backend.declare(&[config]).await.unwrap();
    let payload = serde_json::value::to_raw_value(&serde_json::json!({ "is_cancelled": false })).unwrap();
    for _ in 0..program::RATE * 10 {
        backend.publish(&queuey::Envelope::raw("call", &fleet.queue, payload.clone()), None).await.unwrap();
    }
    proxy.set_latency(Direction::ToClient, Duration::from_millis(60));
    fleet.url.replace(proxy.url().to_owned());
    let ledger = || fs::read_to_string(&fleet.ledger).unwrap();
    let starts = |process: &Process| ledger().lines().filter(|line| line.starts_with(&process.name)).count();
    let mut leader = fleet.spawn(Release::Old, None);
    until("the log exists", || starts(&leader) > 0).await;
    let producers = [Release::Old, Release::New].map(|release| fleet.spawn(release, Some(0)));
    for release in [Release::New, Release::Old, Release::New] {
        let (next, before) = (fleet.spawn(release, None), starts(&leader));
        until("both releases run jobs", || starts(&next).min(starts(&leader) - before) > 3 * program::RATE)
            .await;
        fleet.stop(mem::replace(&mut leader, next)).await;
    }
    drop((leader, producers));
    let ledger = ledger();
    assert!(!ledger.contains("cancelled"));
    let time = |line: &str| line.strip_suffix(" called")?.split_once(' ')?.1.parse::<u64>().ok();
    let mut micros = Vec::from_iter(ledger.lines().filter_map(time));
    micros.sort_unstable();
    // A busy host can suspend a worker between the call of its handler and the handler's reading of the clock.
    let limit = program::RATE + program::RATE / 10;
    assert_eq!(micros.windows(limit + 1).find(|run| run[limit] - run[0] < 1_000_000), None);
    Admin::new(&url).delete(&format!("{}.rate-permits", fleet.queue)).await;
    fleet.delete_streams().await;
}

async fn deploy_and_roll_back(fleet: &Fleet, kills: bool) {
    let mut producer = fleet.spawn(Release::Old, Some(0));
    let mut workers = [(); WORKERS].map(|()| fleet.spawn(Release::Old, None));
    for release in [Release::New, Release::Old] {
        fleet.wait_for_progress().await;
        fleet.stop(producer).await;
        producer = fleet.spawn(release, Some(fleet.read(|ledger| ledger.enqueued)));
        for worker in &mut workers {
            let replaced = mem::replace(worker, fleet.spawn(release, None));
            until("a new worker gets a shard", || {
                fleet.read(|ledger| ledger.has_started_a_job(&worker.name))
            })
            .await;
            if kills {
                fleet.kill(replaced);
            } else {
                fleet.stop(replaced).await;
            }
            fleet.wait_for_progress().await;
        }
    }
    fleet.stop(producer).await;
    until("all jobs succeed", || fleet.read(|ledger| ledger.succeeded.len() == ledger.enqueued)).await;
    for worker in workers {
        fleet.stop(worker).await;
    }
    fleet.read(|ledger| {
        assert_eq!(ledger.find_late_repetition(), None);
        for (from, to) in [("Old", "New"), ("New", "Old")] {
            let is_wanted = |(one, other): &(&str, &str)| one.starts_with(from) && other.starts_with(to);
            assert!(ledger.handovers.iter().any(is_wanted), "no waiting job went from {from} to {to}");
        }
    });
}

async fn with_fleet(name: &str, test: impl AsyncFnOnce(&Fleet)) {
    with_fleet_of(&PROGRAM, name, test).await;
}

/// Runs a test on a new queue, and deletes the queue. The ledger and the logs of a failed test are kept.
async fn with_fleet_of(program: &'static Program, name: &str, test: impl AsyncFnOnce(&Fleet)) {
    let url = shared_broker();
    earlier::require_commit(LAST_COMMIT);
    program.old();
    // Queues with one prefix share a cancel log, which a test deletes at its end.
    let queue = unique(&format!("releases.{name}"), name);
    let folder = env::temp_dir().join(&queue);
    let ledger = folder.join("ledger");
    let data = data_folder().join(format!("{queue}.data"));
    fs::create_dir(&folder).unwrap();
    fs::create_dir(&data).unwrap();
    File::create(&ledger).unwrap();
    println!("ledger and logs: {}", folder.display());
    let (database, rename_steps, processes) = Default::default();
    let fleet = Fleet {
        url: url.clone().into(),
        database,
        queue,
        folder,
        data,
        ledger,
        program,
        rename_steps,
        processes,
    };
    let result = AssertUnwindSafe(test(&fleet)).catch_unwind().await;
    let admin = Admin::new(&url);
    for shard in program::config(&fleet.queue).shard_names() {
        admin.delete(&format!("{shard}.state")).await;
        admin.delete(&shard).await;
    }
    admin.delete(&queuey_core::backend::shard_counts_name(&fleet.queue)).await;
    admin.delete(&format!("{}.intake.{name}", fleet.queue)).await;
    admin.delete(&queuey_rabbitmq::topology::schedule_queue_name(&fleet.queue)).await;
    admin.delete_all(&fleet.queue, &[]).await;
    admin.delete_levels(&fleet.queue, HIGHEST_LEVEL).await;
    fs::remove_dir_all(&fleet.data).unwrap();
    result.unwrap_or_else(|panic| resume_unwind(panic));
    fs::remove_dir_all(&fleet.folder).unwrap();
}

/// A queue, and the ledger of its processes.
struct Fleet {
    /// Address for new processes.
    url: RefCell<String>,
    /// Address of the database for new processes, or `None` if they need no database.
    database: RefCell<Option<String>>,
    queue: String,
    folder: PathBuf,
    /// Folder for the files of SQLite.
    data: PathBuf,
    ledger: PathBuf,
    program: &'static Program,
    /// The steps of a queue's rename that new processes have taken.
    rename_steps: Cell<u8>,
    /// Number of processes so far.
    processes: Cell<usize>,
}

/// A running program. Dropping it kills the process.
struct Process {
    /// The release and a number.
    name: String,
    child: RefCell<Child>,
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.get_mut().kill();
        let _ = self.child.get_mut().wait();
    }
}

impl Fleet {
    /// Deletes the streams of workers with `control(true)`.
    async fn delete_streams(&self) {
        let control = control_name([self.queue.as_str()]);
        for stream in queuey_core::cancel::cancel_stream_names(&control).iter().chain([&control]) {
            Admin::new(&shared_broker()).delete(stream).await;
        }
    }

    /// Starts a producer if it has a first job, and otherwise a worker.
    fn spawn(&self, release: Release, first_job: Option<usize>) -> Process {
        let name = format!("{release:?}-{}", self.processes.replace(self.processes.get() + 1));
        let mut command = Command::new(match release {
            Release::Old => self.program.old().to_owned(),
            Release::New => env::current_exe().unwrap(),
        });
        // The old program ignores its arguments.
        command.args(["--exact", self.program.test, "--ignored", "--nocapture"]);
        command
            .env("AMQP_URL", &*self.url.borrow())
            .env(program::QUEUE, &self.queue)
            .env(program::LEDGER, &self.ledger)
            .env(program::RENAME_STEPS, self.rename_steps.get().to_string())
            .env(program::PROCESS, &name);
        command.envs(first_job.map(|job| (program::FIRST_JOB, job.to_string())));
        command.envs(self.database.borrow().as_ref().map(|url| (program::DATABASE, url)));
        command.stderr(File::create(self.folder.join(format!("{name}.log"))).unwrap());
        Process { name, child: command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap().into() }
    }

    async fn stop(&self, process: Process) {
        self.record(&process, "stopping");
        process.child.borrow_mut().stdin.take();
        let status = || process.child.borrow_mut().try_wait().unwrap();
        until("a process exits", || status().is_some()).await;
        assert!(status().unwrap().success(), "{} fails", process.name);
    }

    fn kill(&self, process: Process) {
        self.record(&process, "killed");
        drop(process);
    }

    async fn wait_for_progress(&self) {
        let succeeded = || self.read(|ledger| ledger.succeeded.len());
        let goal = succeeded() + JOBS_PER_STEP;
        until("jobs succeed", || succeeded() >= goal).await;
    }

    fn record(&self, process: &Process, event: &str) {
        let mut file = File::options().append(true).open(&self.ledger).unwrap();
        file.write_all(format!("{} 0 {event}\n", process.name).as_bytes()).unwrap();
    }

    /// Checks the ledger so far, and passes it to `look`.
    fn read<T>(&self, look: impl FnOnce(&Ledger<'_>) -> T) -> T {
        look(&Ledger::check(&fs::read_to_string(&self.ledger).unwrap()))
    }
}
