//! The statements that start and end a plain job on PostgreSQL repeat rules, which SQLite gets from the pure functions.

use std::process::Command;

use fastrand::Rng;
use queuey::{Envelope, prelude::*};
use queuey_broker_tests::{is_long, until};
use queuey_core::store::SetIdentity;
use queuey_sqlx::{Once, Tracker};
use sqlx::{Postgres, Sqlite, postgres::PgPoolOptions};

use crate::{
    jobs::HOUR,
    test_database::{Db, Store},
    tracked_application::{Export, Remote, Shop, Site, broker, pass},
};

const SCOPE: &str = "'\"\\ ? $1 NOW_MS {a,b} 🦀";

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "Index", tracked)]
struct Index;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "Ping")]
struct Ping;

/// Changes of a status, of which each case makes a few before the start, and a few before the end.
const CHANGES: [&str; 22] = [
    "state = 'retrying'",
    "state = 'waiting'",
    "state = 'running', due_at = 1",
    "state = 'running', due_at = 9000000000000",
    "state = 'succeeded'",
    "state = 'dead'",
    "state = 'discarded'",
    "state = 'cancelled'",
    "run = 3, attempt = 2",
    "replays = -1",
    "replays = 2",
    "cancelling = 1",
    "due_at = -1",
    "done = 1, total = 4",
    "expires_at = updated_at + 864000000",
    "expires_at = updated_at + 5184000000",
    "owner = ''",
    "owner = '=other'",
    "job_type = 'other'",
    "queue = 'other.work'",
    "limit_id = '8080311057639260160'",
    "group_id = '00000000-0000-0000-0000-000000000001'",
];

/// Returns a column as whole hours from the last change, unless it has a special value.
fn hours(column: &str) -> String {
    format!(
        "case when {column} between 2 and 8e12 then ({column} - updated_at + 1800000) / 3600000 else {column} end"
    )
}

async fn rows<DB: Db>(site: &Site<DB>) -> Vec<String> {
    let times = ["due_at", "started_at", "expires_at"].map(hours).join(", ");
    let columns = "job_type, queue, owner, group_id, limit_id, state, answer, successor, run, attempt, replays, cancelling, done, total";
    let mut rows = site.sql(&format!("select concat_ws('|', {columns}, {times}) from queuey_jobs")).await;
    rows.extend(site.sql("select concat_ws('|', name, job_id, scope, nullif(job_type, ''), nullif(queues, '')) from queuey_once where expires_at > 1").await);
    rows.sort();
    rows
}

async fn disturb<DB: Db>(site: &Site<DB>, random: &mut Rng, job: &Envelope) {
    for _ in 0..random.usize(..3) {
        let change = random.choice(CHANGES).unwrap();
        site.sql(&format!("update queuey_jobs set {change} where id = '{}'", job.job_id)).await;
    }
    let change = random.choice(["expires_at = 1", "token = job_id", "token = token"]).unwrap();
    site.sql(&format!("update queuey_once set {change}")).await;
}

/// Delivers each job twice, and returns its rows after each start and each end.
async fn play<DB: Db>(jobs: &[Envelope]) -> Vec<Vec<Vec<String>>> {
    let site = Site::new(Store::<DB>::shared().await).await;
    let once = Once::new(site.pool.clone()).scope(SCOPE).lease(HOUR);
    let tracker = site.tracker.clone().scope(SCOPE);
    let mut histories = Vec::new();
    for (seed, job) in (0..).zip(jobs) {
        let mut random = Rng::with_seed(seed);
        let mut history = Vec::new();
        site.sql("delete from queuey_jobs; delete from queuey_once").await;
        queuey::status::Track::record_enqueued(&tracker, SetIdentity::of::<Shop>(), &[job]).await.unwrap();
        for _ in 0..2 {
            disturb(&site, &mut random, job).await;
            let backend = broker().await;
            let mut job = job.clone();
            job.attempt = random.u32(1..3);
            job.replays = random.u32(..4) / 3;
            job.redeliveries = random.u32(..2);
            backend.publish(&job, None).await.unwrap();
            let mut worker = Remote::of(|sender| {
                Worker::<Shop>::builder(backend)
                    .queues(&[Shop::Work])
                    .layer(once.clone())
                    .layer(tracker.clone())
                    .handler(FnHandler::<Index, _>::with(sender.clone(), |to, _, ctx| pass(to, 0, ctx)))
                    .handler(FnHandler::<Ping, _>::with(sender, |to, _, ctx| pass(to, 0, ctx)))
            })
            .await;
            let is_refused = || {
                worker.running.ended() + worker.running.stats().requeued + worker.running.stats().cancelled
                    > 0
            };
            until("the job starts or is refused", || !worker.is_quiet() || is_refused()).await;
            history.push(rows(&site).await);
            if !worker.is_quiet() {
                disturb(&site, &mut random, &job).await;
                let run = worker.next().await;
                worker.end(run, Ok(())).await;
                history.push(rows(&site).await);
            }
            worker.running.stop().await;
        }
        histories.push(history);
    }
    histories
}

#[tokio::test]
async fn a_shortcut_leaves_the_same_rows_as_the_rules() {
    let job = |seed| match seed % 5 {
        0 => EnqueueOptions::now().into_envelope(&Ping).unwrap().0,
        _ => EnqueueOptions::now().into_envelope(&Index).unwrap().0,
    };
    let jobs = Vec::from_iter((0..if is_long() { 1_500 } else { 120 }).map(job));
    let (shortcuts, rules) = tokio::join!(play::<Postgres>(&jobs), play::<Sqlite>(&jobs));
    for (seed, (shortcut, rule)) in shortcuts.iter().zip(&rules).enumerate() {
        assert_eq!(shortcut, rule, "seed {seed}");
    }
}

#[tokio::test]
async fn a_start_that_reaches_the_database_after_its_time_limit_takes_no_lease() {
    let site = Site::new(Store::<Postgres>::shared().await).await;
    let options = PgPoolOptions::new().max_connections(1).test_before_acquire(false);
    let pool = options.connect(&site.url).await.unwrap();
    let session: i32 = sqlx::query_scalar("select pg_backend_pid()").fetch_one(&pool).await.unwrap();
    let signal = |name: &str| {
        assert!(
            Command::new("sh").arg("-c").arg(format!("kill -{name} {session}")).status().unwrap().success()
        );
    };
    let mut worker =
        Remote::start(&site.backend, |it| it.layer(Tracker::new(pool.clone()).lease(HOUR))).await;
    for number in 0..2 {
        site.producer.enqueue(&Export(number)).await.unwrap();
        let run = worker.next().await;
        worker.end(run, Ok(())).await;
    }
    until("the connection is idle", || pool.num_idle() == 1).await;

    signal("STOP");
    site.producer.enqueue(&Export(2)).await.unwrap();
    until("the start times out", || worker.problem().is_some()).await;
    signal("CONT");
    until("the job starts or stays out", || !worker.is_quiet() || worker.running.stats().requeued > 15).await;
    assert!(!worker.is_quiet());
}
