//! Runs the same work on queuey, River and BullMQ, in interleaved rounds, and prints the medians.
//!
//! Run `cargo run --release --manifest-path bench/peers/Cargo.toml`. `bench/README.md` explains the method.

#[path = "../../src/link.rs"]
mod link;
mod servers;
mod work;
mod ours;
mod river;
mod limits;
mod store;
mod bad_day;
mod counts;
mod fleet;
mod round_trips;
mod interference;
mod bull;
mod features;

use std::{process::ExitCode, time::Duration};

use anyhow::{Context, Result, bail};
use riverqueue::sqlx::postgres::PgPoolOptions;

use servers::Servers;
use work::{COLUMNS, Figures, Plan};

const USAGE: &str = "usage: queuey-bench-peers [PART] [--only TEXT]... [--rounds N] [--round-trip MS] [--job MS] [--jobs N] [--bytes N] [--slots N]
parts: features, store, fleet, fleet-load, round-trips, bad-day, interference, tracked, limits, fairness";

#[derive(Default)]
struct Arguments {
    rounds: u64,
    round_trip: Duration,
    /// Length of a job.
    job: Duration,
    /// Texts of which the name of a turn must contain one. Empty for all turns.
    only: Vec<String>,
    /// The load and the slots of `features`. `None` keeps its default.
    jobs: Option<u64>,
    bytes: Option<usize>,
    slots: Option<usize>,
}

/// A framework with its settings.
#[derive(Clone, Copy)]
enum Contender {
    QueueyAuto,
    QueueyDefaults,
    QueueyTracked,
    RiverDefaults,
    RiverTuned,
    BullDefaults,
    BullTuned,
    BullSynced,
}

/// The contenders with their names and what a crash of the server's machine loses. The first is the baseline.
const CONTENDERS: [(Contender, &str, &str); 8] = [
    (Contender::QueueyAuto, "queuey, quorum and `auto`", "nothing"),
    (Contender::QueueyDefaults, "queuey, defaults", "nothing"),
    (Contender::QueueyTracked, "queuey, tracked", "nothing"),
    (Contender::RiverTuned, "River, tuned", "nothing"),
    (Contender::RiverDefaults, "River, defaults", "nothing"),
    (Contender::BullTuned, "BullMQ, tuned", "all since the last snapshot"),
    (Contender::BullSynced, "BullMQ, tuned, synced log", "nothing"),
    (Contender::BullDefaults, "BullMQ, defaults", "all since the last snapshot"),
];

fn main() -> Result<ExitCode> {
    if std::env::args().nth(1).is_some_and(|word| word == features::COMMAND_ARGUMENT) {
        return Ok(features::run_command()?);
    }
    compare().map(|()| ExitCode::SUCCESS)
}

fn compare() -> Result<()> {
    let mut words = std::env::args().skip(1).peekable();
    let part = words.next_if(|word| {
        [
            "store",
            "fleet",
            "fleet-load",
            "round-trips",
            "bad-day",
            "interference",
            "tracked",
            "features",
            "limits",
            "fairness",
        ]
        .contains(&word.as_str())
    });
    let arguments = arguments(words)?;
    let Arguments { rounds, round_trip, job, .. } = arguments;
    let is_fleet = matches!(part.as_deref(), Some("fleet" | "fleet-load" | "round-trips"));
    let postgres_options = if is_fleet { fleet::POSTGRES_OPTIONS } else { "" };
    let servers = Servers::start(round_trip, postgres_options, part.as_deref() == Some("features"))?;
    match part.as_deref() {
        Some("store") => return store::compare(&servers.urls, &arguments),
        Some("fleet") => return fleet::compare(&servers, &arguments),
        Some("fleet-load") => return fleet::compare_load(&servers, &arguments),
        Some("round-trips") => return round_trips::compare(&servers.urls, &arguments),
        Some("bad-day") => return bad_day::compare(&servers.urls, &arguments),
        Some("interference") => return runtime()?.block_on(interference::measure(servers.urls.clone())),
        Some("features") => return features::compare(&servers.urls, &arguments),
        Some("limits") => return runtime()?.block_on(limits::compare(servers.urls.clone(), rounds)),
        Some("fairness") => return runtime()?.block_on(limits::wait_behind(servers.urls.clone())),
        _ => {}
    }
    let mut contenders = CONTENDERS.to_vec();
    contenders
        .retain(|(it, ..)| part.is_none() || matches!(it, Contender::QueueyTracked | Contender::RiverTuned));
    let mut measured = vec![Vec::new(); contenders.len()];
    for round in 0..=rounds {
        for ((contender, name, _), results) in contenders.iter().zip(&mut measured) {
            let runtime = runtime()?;
            let turn = turn(*contender, servers.urls.clone(), job);
            let figures = runtime.block_on(runtime.spawn(turn))?.context(*name)?;
            eprintln!("round {round}, {name}: {figures:.1?}");
            // The first round is a warm-up.
            results.extend((round > 0).then_some(figures));
        }
    }
    println!("Medians of {rounds} rounds; round trip {round_trip:?}, jobs of {job:?}.");
    println!("In brackets: the figure of the first row divided by this figure.\n");
    println!("| | {} | A crash can lose |\n|{}", COLUMNS.join(" | "), "---|".repeat(COLUMNS.len() + 2));
    for ((_, name, loses), results) in contenders.iter().zip(&measured) {
        let cells = (0..COLUMNS.len()).map(|column| {
            let figure = median(results.iter().map(|round| round[column]));
            let ratio = median(measured[0].iter().zip(results).map(|(ours, its)| ours[column] / its[column]));
            format!("{figure:.*} ({ratio:.2})", if figure < 100.0 { 2 } else { 0 })
        });
        println!("| {name} | {} | {loses} |", Vec::from_iter(cells).join(" | "));
    }
    Ok(())
}

fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()
}

async fn turn(contender: Contender, urls: servers::Urls, job: Duration) -> Result<Figures> {
    // Each backlog lasts a few seconds.
    let plan = |slots, backlog| Plan { slots, backlog, job };
    match contender {
        Contender::QueueyAuto => {
            work::measure(ours::Queuey::<ours::Auto>::new(&urls.rabbitmq, None).await?, plan(200, 100_000))
                .await
        }
        Contender::QueueyDefaults => {
            work::measure(ours::Queuey::<ours::Plain>::new(&urls.rabbitmq, None).await?, plan(16, 40_000))
                .await
        }
        Contender::QueueyTracked => {
            let pool = PgPoolOptions::new()
                .max_connections(river::TUNED_CONNECTIONS)
                .connect(&urls.postgres)
                .await?;
            let queuey = ours::Queuey::<ours::Tracked>::new(&urls.rabbitmq, Some(pool)).await?;
            work::measure(queuey, plan(2_000, 50_000)).await
        }
        Contender::RiverTuned => {
            work::measure(river::River::new(&urls.postgres, true).await?, plan(2_000, 50_000)).await
        }
        // River has no default for the number of workers.
        Contender::RiverDefaults => {
            work::measure(river::River::new(&urls.postgres, false).await?, plan(100, 4_000)).await
        }
        Contender::BullTuned => {
            work::measure(bull::Bull::new(&urls.redis, true).await?, plan(200, 60_000)).await
        }
        Contender::BullSynced => {
            work::measure(bull::Bull::new(&urls.synced_redis, true).await?, plan(200, 30_000)).await
        }
        Contender::BullDefaults => {
            work::measure(bull::Bull::new(&urls.redis, false).await?, plan(1, 15_000)).await
        }
    }
}

fn arguments(mut words: impl Iterator<Item = String>) -> Result<Arguments> {
    let mut arguments = Arguments { rounds: 5, ..Arguments::default() };
    while let Some(word) = words.next() {
        let value = words.next().unwrap_or_default();
        let number = || value.parse().with_context(|| format!("`{word}` needs a whole number\n{USAGE}"));
        match word.as_str() {
            "--rounds" => arguments.rounds = number()?,
            "--round-trip" => arguments.round_trip = Duration::from_millis(number()?),
            "--job" => arguments.job = Duration::from_millis(number()?),
            "--jobs" => arguments.jobs = Some(number()?.max(20)),
            "--bytes" => arguments.bytes = Some(number()?.try_into()?),
            "--slots" => arguments.slots = Some(number()?.try_into()?),
            "--only" => arguments.only.push(value),
            _ => bail!("unknown option `{word}`\n{USAGE}"),
        }
    }
    if arguments.rounds == 0 {
        bail!("`--rounds` must be at least 1");
    }
    Ok(arguments)
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    (values[(values.len() - 1) / 2] + values[values.len() / 2]) / 2.0
}
