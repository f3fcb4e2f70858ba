//! Workers with a `Store` beside River, on the same PostgreSQL, in several set-ups.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder};
use queuey::metrics::{ATTEMPTS, SECONDS};
use riverqueue::sqlx::{self, AssertSqlSafe, Connection, PgConnection, PgPool, postgres::PgPoolOptions};

use crate::{
    Arguments, link, median,
    ours::{Auto, Checked, Queuey, Tracked},
    river::{River, TUNED_CONNECTIONS},
    runtime,
    servers::Urls,
    work::{self, Plan},
};

/// The way to the database, and the finished jobs that it already has.
#[derive(Clone, Copy)]
struct Setup {
    name: &'static str,
    connections: u32,
    round_trip: Duration,
    rows: u64,
}

const USUAL: Setup =
    Setup { name: "64 connections", connections: TUNED_CONNECTIONS, round_trip: Duration::ZERO, rows: 0 };

const SETUPS: [Setup; 6] = [
    USUAL,
    Setup { name: "10 connections", connections: 10, ..USUAL },
    Setup { name: "2 ms away", round_trip: Duration::from_millis(2), ..USUAL },
    Setup {
        name: "10 connections, 2 ms away",
        connections: 10,
        round_trip: Duration::from_millis(2),
        ..USUAL
    },
    Setup { name: "100,000 rows", rows: 100_000, ..USUAL },
    Setup { name: "1,000,000 rows", rows: 1_000_000, ..USUAL },
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Case {
    /// River with a backlog and this number of workers.
    River(usize),
    /// A worker with a backlog and this number of slots.
    NoDatabase(usize),
    Untracked(usize),
    Tracked(usize),
    /// Tracked jobs with the optional index of the states.
    Indexed(usize),
    /// Transactions of `jobs` jobs each, while a worker runs.
    RiverCommits {
        jobs: u64,
        workers: usize,
    },
    Checklist {
        jobs: u64,
        slots: usize,
    },
}

/// Each case is compared with the latest case of River before it.
const CASES: [(Case, &str); 20] = [
    (Case::River(DEFAULT_SLOTS), "River, 16 workers"),
    (Case::NoDatabase(DEFAULT_SLOTS), "no database, 16 slots"),
    (Case::Untracked(DEFAULT_SLOTS), "untracked, 16 slots"),
    (Case::Tracked(DEFAULT_SLOTS), "tracked, 16 slots"),
    (Case::Indexed(DEFAULT_SLOTS), "state index, 16 slots"),
    (Case::River(SLOTS), "River, tuned"),
    (Case::NoDatabase(200), "no database, 200 slots"),
    (Case::Untracked(2_000), "untracked, 2,000 slots"),
    (Case::Untracked(200), "untracked, 200 slots"),
    (Case::Tracked(2_000), "tracked, 2,000 slots"),
    (Case::Indexed(2_000), "state index, 2,000 slots"),
    (Case::Tracked(200), "tracked, 200 slots"),
    (Case::RiverCommits { jobs: 1, workers: DEFAULT_SLOTS }, "River, 16 workers, 1 job per commit"),
    (Case::Checklist { jobs: 1, slots: DEFAULT_SLOTS }, "checklist, 16 slots, 1 job per commit"),
    (Case::RiverCommits { jobs: 100, workers: DEFAULT_SLOTS }, "River, 16 workers, 100 jobs per commit"),
    (Case::Checklist { jobs: 100, slots: DEFAULT_SLOTS }, "checklist, 16 slots, 100 jobs per commit"),
    (Case::RiverCommits { jobs: 1, workers: SLOTS }, "River, tuned, 1 job per commit"),
    (Case::Checklist { jobs: 1, slots: SLOTS }, "checklist, 2,000 slots, 1 job per commit"),
    (Case::RiverCommits { jobs: 100, workers: SLOTS }, "River, tuned, 100 jobs per commit"),
    (Case::Checklist { jobs: 100, slots: SLOTS }, "checklist, 2,000 slots, 100 jobs per commit"),
];

const DEFAULT_SLOTS: usize = 16;
const SLOTS: usize = 2_000;
const BACKLOG: u64 = 50_000;

/// Marks and statuses of jobs that have succeeded. `{rows}` is their number.
const FILL: &str = "
    insert into queuey_once (name, token, job_id, expires_at)
        select 'done:' || gen_random_uuid(), gen_random_uuid(), gen_random_uuid(), 9e12 + n
        from generate_series(1, {rows}) n;
    insert into queuey_jobs (id, group_id, job_type, queue, state, errors, answer, run, attempt, replays, cancelling,
            due_at, done, total, updated_at, expires_at)
        select lpad(to_hex(n), 32, '0')::uuid, '', 'bench.tracked', 'tracked', 'succeeded', '', '', 1, 1, 0, 0,
            n, -1, -1, n, 9e12 + n
        from generate_series(1, {rows}) n";

impl Case {
    fn is_river(self) -> bool {
        matches!(self, Case::River(_) | Case::RiverCommits { .. })
    }

    /// Returns `false` if the set-up makes no difference to this case. The rows are only in queuey's tables.
    fn depends_on(self, setup: Setup) -> bool {
        match self {
            Case::NoDatabase(_) => setup.name == USUAL.name,
            Case::Untracked(SLOTS) | Case::Tracked(SLOTS) | Case::Indexed(SLOTS) => true,
            _ => setup.rows == 0,
        }
    }
}

/// Prints the jobs per second of each case in each set-up, and the latencies in the first set-up.
pub(crate) fn compare(urls: &Urls, arguments: &Arguments) -> Result<()> {
    record_metrics()?;
    let is_chosen =
        |name: &str| arguments.only.is_empty() || arguments.only.iter().any(|it| name.contains(it));
    let mut turns = Vec::new();
    for (column, setup) in SETUPS.into_iter().enumerate() {
        let chosen = |(case, name): (Case, &str)| {
            case.depends_on(setup) && is_chosen(&format!(" {name}, {}", setup.name))
        };
        let rows = Vec::from_iter((0..CASES.len()).filter(|row| chosen(CASES[*row])));
        if !rows.is_empty() {
            runtime()?.block_on(create_template(&urls.postgres, column, setup.rows))?;
            let postgres = link::delayed(&urls.postgres, setup.round_trip)?;
            turns.extend(
                rows.into_iter()
                    .map(|row| (row, column, Urls { postgres: postgres.clone(), ..urls.clone() })),
            );
        }
    }
    ensure!(!turns.is_empty(), "no name of a row and a column contains {:?}", arguments.only);
    let mut measured: [[Vec<[f64; 2]>; SETUPS.len()]; CASES.len()] = Default::default();
    for round in 0..=arguments.rounds {
        for (row, column, urls) in &turns {
            let ((case, name), runtime) = (CASES[*row], runtime()?);
            let turn = runtime.spawn(turn(case, *column, urls.clone(), arguments.job));
            let figures = runtime.block_on(turn)?.context(name)?;
            eprintln!("round {round}, {name}, {}: {figures:.1?}", SETUPS[*column].name);
            // The first round is a warm-up.
            measured[*row][*column].extend((round > 0).then_some(figures));
        }
    }
    print(&measured, arguments.rounds);
    Ok(())
}

/// Installs the recorder that the checklist asks for.
pub(crate) fn record_metrics() -> Result<()> {
    PrometheusBuilder::new()
        .set_buckets_for_metric(Matcher::Suffix("_seconds".into()), &SECONDS)?
        .set_buckets_for_metric(Matcher::Full("queuey_job_attempts".into()), &ATTEMPTS)?
        .install_recorder()?;
    Ok(())
}

fn print(measured: &[[Vec<[f64; 2]>; SETUPS.len()]; CASES.len()], rounds: u64) {
    println!(
        "Jobs per second, as medians of {rounds} rounds. In brackets: the ratio to River in the same set-up.\n"
    );
    let names = SETUPS.map(|setup| setup.name).join(" | ");
    println!("| | {names} | Latency in ms |\n|{}", "---|".repeat(SETUPS.len() + 2));
    let mut river = &measured[0];
    for ((case, name), results) in CASES.iter().zip(measured) {
        river = if case.is_river() { results } else { river };
        let cell = |(own, river): (&Vec<[f64; 2]>, &Vec<[f64; 2]>)| {
            let rate = || median(own.iter().map(|round| round[0]));
            match (own.is_empty(), river.is_empty() || case.is_river()) {
                (true, _) => String::new(),
                (_, true) => format!("{:.0}", rate()),
                _ => {
                    format!("{:.0} ({:.2})", rate(), median(own.iter().zip(river).map(|(a, b)| a[0] / b[0])))
                }
            }
        };
        let cells = Vec::from_iter(results.iter().zip(river).map(cell)).join(" | ");
        let latency =
            (!results[0].is_empty()).then(|| format!("{:.1}", median(results[0].iter().map(|it| it[1]))));
        println!("| {name} | {cells} | {} |", latency.unwrap_or_default());
    }
}

/// Creates the database of which each turn of a set-up gets a copy.
async fn create_template(postgres: &str, setup: usize, rows: u64) -> Result<()> {
    run(postgres, format!("create database setup_{setup}")).await?;
    let url = format!("{postgres}setup_{setup}");
    let pool = PgPool::connect(&url).await?;
    queuey_sqlx::migrate(&pool).await?;
    pool.close().await;
    if rows > 0 {
        run(&url, FILL.replace("{rows}", &rows.to_string())).await?;
        run(&url, "vacuum analyze".to_owned()).await?;
    }
    Ok(())
}

pub(crate) async fn run(url: &str, script: String) -> Result<()> {
    let mut connection = PgConnection::connect(url).await?;
    sqlx::Executor::execute(&mut connection, sqlx::raw_sql(AssertSqlSafe(script))).await?;
    Ok(connection.close().await?)
}

/// Returns the jobs per second, and the latency in milliseconds.
async fn turn(case: Case, setup: usize, urls: Urls, job: Duration) -> Result<[f64; 2]> {
    run(&urls.postgres, "drop database if exists turn with (force)".to_owned()).await?;
    run(&urls.postgres, format!("create database turn template setup_{setup} strategy file_copy")).await?;
    let pool = PgPoolOptions::new().max_connections(SETUPS[setup].connections);
    let (pool, broker) = (pool.connect(&format!("{}turn", urls.postgres)).await?, &urls.rabbitmq);
    let plan = |slots| Plan { slots, backlog: work::sufficient_backlog(slots, job).min(BACKLOG), job };
    if let Case::Indexed(_) = case {
        queuey_sqlx::add_state_index(&pool).await?;
    }
    match case {
        Case::River(workers) => work::backlog(River::on(pool, true).await?, plan(workers)).await,
        Case::NoDatabase(slots) => work::backlog(Queuey::<Auto>::new(broker, None).await?, plan(slots)).await,
        Case::Untracked(slots) => {
            work::backlog(Queuey::<Auto>::new(broker, Some(pool)).await?, plan(slots)).await
        }
        Case::Tracked(slots) | Case::Indexed(slots) => {
            work::backlog(Queuey::<Tracked>::new(broker, Some(pool)).await?, plan(slots)).await
        }
        Case::RiverCommits { jobs, workers } => {
            work::end_to_end(River::on(pool, true).await?.in_transactions(), plan(workers), jobs).await
        }
        Case::Checklist { jobs, slots } => {
            work::end_to_end(Checked::new(broker, pool).await?, plan(slots), jobs).await
        }
    }
}
