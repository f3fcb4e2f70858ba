//! Runs the same work on queuey, River and BullMQ, in interleaved rounds, and prints the medians.
//!
//! Run `cargo run --release --manifest-path bench/peers/Cargo.toml`. `bench/README.md` explains the method.

#[path = "../../src/link.rs"]
mod link;
mod servers;
mod work;
mod ours;
mod river;
mod groups;
mod bull;

use std::time::Duration;

use anyhow::{Context, Result, bail};

use servers::Servers;
use work::{COLUMNS, Figures, Plan};

const USAGE: &str = "usage: queuey-bench-peers [tracked | groups] [--rounds N] [--round-trip MS] [--job MS]";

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
    (Contender::QueueyDefaults, "queuey, defaults", "jobs not yet on the disk"),
    (Contender::QueueyTracked, "queuey, tracked", "nothing"),
    (Contender::RiverTuned, "River, tuned", "nothing"),
    (Contender::RiverDefaults, "River, defaults", "nothing"),
    (Contender::BullTuned, "BullMQ, tuned", "all since the last snapshot"),
    (Contender::BullSynced, "BullMQ, tuned, synced log", "nothing"),
    (Contender::BullDefaults, "BullMQ, defaults", "all since the last snapshot"),
];

fn main() -> Result<()> {
    let mut words = std::env::args().skip(1).peekable();
    let part = words.next_if(|word| ["tracked", "groups"].contains(&word.as_str()));
    let [rounds, round_trip_ms, job_ms] = arguments(words)?;
    let servers = Servers::start(Duration::from_millis(round_trip_ms))?;
    let runtime = || tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    if part.as_deref() == Some("groups") {
        return runtime()?.block_on(groups::compare(servers.urls.clone(), rounds));
    }
    let mut contenders = CONTENDERS.to_vec();
    contenders
        .retain(|(it, ..)| part.is_none() || matches!(it, Contender::QueueyTracked | Contender::RiverTuned));
    let mut measured = vec![Vec::new(); contenders.len()];
    for round in 0..=rounds {
        for ((contender, name, _), results) in contenders.iter().zip(&mut measured) {
            let runtime = runtime()?;
            let turn = turn(*contender, servers.urls.clone(), Duration::from_millis(job_ms));
            let figures = runtime.block_on(runtime.spawn(turn))?.context(*name)?;
            eprintln!("round {round}, {name}: {figures:.1?}");
            // The first round is a warm-up.
            results.extend((round > 0).then_some(figures));
        }
    }
    println!("Medians of {rounds} rounds; round trip {round_trip_ms} ms, jobs of {job_ms} ms.");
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

async fn turn(contender: Contender, urls: servers::Urls, job: Duration) -> Result<Figures> {
    // Each backlog lasts a few seconds.
    let plan = |slots, backlog| Plan { slots, backlog, job };
    match contender {
        Contender::QueueyAuto => {
            work::measure(ours::Queuey::<ours::Auto>::new(&urls.rabbitmq).await?, plan(200, 100_000)).await
        }
        Contender::QueueyDefaults => {
            work::measure(ours::Queuey::<ours::Plain>::new(&urls.rabbitmq).await?, plan(16, 40_000)).await
        }
        Contender::QueueyTracked => {
            let queuey = ours::Queuey::<ours::Tracked>::new(&urls.rabbitmq).await?;
            work::measure(queuey.tracking(&urls.postgres).await?, plan(2_000, 50_000)).await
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

/// Returns the rounds, the round trip and the length of a job.
fn arguments(mut words: impl Iterator<Item = String>) -> Result<[u64; 3]> {
    let mut values = [5, 0, 0];
    while let Some(word) = words.next() {
        let known = ["--rounds", "--round-trip", "--job"].iter().position(|option| *option == word);
        let Some(index) = known else { bail!("unknown option `{word}`\n{USAGE}") };
        let value = words.next().and_then(|value| value.parse().ok());
        values[index] = value.with_context(|| format!("`{word}` needs a whole number\n{USAGE}"))?;
    }
    if values[0] == 0 {
        bail!("`--rounds` must be at least 1");
    }
    Ok(values)
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    (values[(values.len() - 1) / 2] + values[values.len() / 2]) / 2.0
}
