//! The round trips of one instance of the checklist's program, beside those of one client of River.

use std::time::Duration;

use anyhow::{Context, Result};
use tokio::time::sleep;

use crate::{
    Arguments,
    counts::Database,
    fleet::{Fleet, Instance, JOB_INTERVAL, WINDOW},
    link, median,
    ours::{Checked, Limits},
    river::River,
    runtime,
    servers::Urls,
    store::{record_metrics, run},
};

/// Two round trips to both servers. The difference of their latencies shows the number of round trips in a row.
const NEAR: Duration = Duration::from_millis(2);
const FAR: Duration = Duration::from_millis(8);

/// Time for which jobs open the connections and prepare their statements.
const WARM_UP: Duration = Duration::from_secs(3);

/// Time for which a turn at the long round trip runs five jobs a second.
const FAR_TIME: Duration = Duration::from_secs(6);

/// Time without a job before each job of an idle instance. It is no multiple of an interval of the upkeep.
const IDLE_GAP: Duration = Duration::from_millis(3_300);
const IDLE_JOBS: u32 = 5;

const COLUMNS: &str = "| | Round trips in a row | after idling | Latency in ms | after idling | Round trips per job \
    | Idle round trips/s | Idle connections |";

const CONTENDERS: [(&str, Option<Limits>); 3] =
    [("queuey, plain", Some(Limits::None)), ("queuey, limited", Some(Limits::AllJobs)), ("River", None)];

/// The results at one round trip.
#[derive(Default)]
struct Turn {
    /// The median milliseconds from a commit to its handler, at five jobs a second and after idling.
    latencies: [f64; 2],
    per_job: f64,
    per_idle_second: f64,
    idle_connections: i64,
}

pub(crate) fn compare(urls: &Urls, arguments: &Arguments) -> Result<()> {
    record_metrics()?;
    runtime()?.block_on(run(&urls.postgres, "create extension pg_stat_statements".to_owned()))?;
    println!("{COLUMNS}\n|{}", "---|".repeat(COLUMNS.matches('|').count() - 1));
    for (name, limits) in CONTENDERS {
        if !arguments.only.is_empty() && !arguments.only.iter().any(|text| name.contains(text)) {
            continue;
        }
        let near = runtime()?.block_on(turn(urls, limits, NEAR)).context(name)?;
        let far = runtime()?.block_on(turn(urls, limits, FAR)).context(name)?;
        let [busy, idle] = near.latencies;
        let [in_a_row, after_idling] =
            [0, 1].map(|it| (far.latencies[it] - near.latencies[it]) / (millis(FAR) - millis(NEAR)));
        println!(
            "| {name} | {in_a_row:.1} | {after_idling:.1} | {busy:.1} | {idle:.1} | {:.1} | {:.1} | {} |",
            near.per_job, near.per_idle_second, near.idle_connections
        );
    }
    Ok(())
}

/// Measures queuey with these limits, or River with `None`.
async fn turn(urls: &Urls, limits: Option<Limits>, round_trip: Duration) -> Result<Turn> {
    let database = Database::create(&urls.postgres).await?;
    let urls = Urls {
        postgres: database.counted_url(round_trip)?,
        rabbitmq: link::delayed(&urls.rabbitmq, round_trip)?,
        ..urls.clone()
    };
    match limits {
        Some(limits) => {
            measure(Checked::connect(&urls).await?.with_limits(limits), &database, round_trip).await
        }
        None => measure(River::start(&urls).await?, &database, round_trip).await,
    }
}

async fn measure(instance: impl Instance, database: &Database<'_>, round_trip: Duration) -> Result<Turn> {
    let fleet = Fleet::of(vec![instance]).await?;
    fleet.run_paced(JOB_INTERVAL, WARM_UP).await?;
    let time = if round_trip == NEAR { WINDOW } else { FAR_TIME };
    let (work, busy) = database.work_during(fleet.run_paced(JOB_INTERVAL, time)).await?;
    let busy = busy?;
    let mut turn = Turn { per_job: work.round_trips / busy.len() as f64, ..Turn::default() };

    sleep(IDLE_GAP).await;
    let idle = fleet.run_paced(IDLE_GAP, IDLE_GAP * IDLE_JOBS).await?;
    // The commit has happened half a round trip before its reply.
    turn.latencies =
        [busy, idle].map(|all| median(all.iter().map(|it| it.from_commit)) + millis(round_trip) / 2.0);

    if round_trip == NEAR {
        turn.per_idle_second =
            database.work_during(sleep(WINDOW)).await?.0.round_trips / WINDOW.as_secs_f64();
        turn.idle_connections = database.connections().await?;
    }
    fleet.stop().await?;
    Ok(turn)
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1_000.0
}
