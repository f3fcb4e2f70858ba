//! Benchmarks queuey against plain lapin and tokio in interleaved rounds, and prints the ratios.
//!
//! Run `cargo run --release -p queuey-bench`. This crate's README explains the output.

mod arguments;
mod statistics;
mod table;
mod process;
mod measure;
mod work;
mod message;
mod bare;
mod ours;
mod overload;
mod broker;
mod enqueue;
mod consume;
mod link;
mod prefetch;
mod round_trip;
mod answers;
mod stalled;
mod sweeps;
mod start_up;
mod cancellations;
#[cfg(feature = "batches")]
mod batches;
mod knobs;
mod observed;
#[cfg(feature = "outbox")]
mod outbox;
mod soak;
mod memory;
mod scenarios;
#[cfg(test)]
mod smoke;

use std::process::ExitCode;

use anyhow::{Context, Result};

use arguments::{Arguments, Command, Known, USAGE};
use broker::Broker;
use measure::Effort;
use scenarios::{Run, SCENARIOS};
use table::{Row, as_json, line, rendered};

fn main() -> ExitCode {
    let known: Vec<Known> = SCENARIOS.iter().map(|scenario| scenario.known).collect();
    match arguments::parse(std::env::args().skip(1), &known) {
        Err(why) => {
            eprintln!("{why}");
            ExitCode::from(2)
        }
        Ok(Command::Help) => {
            println!("{USAGE}");
            list();
            ExitCode::SUCCESS
        }
        Ok(Command::List) => {
            list();
            ExitCode::SUCCESS
        }
        Ok(Command::Run(arguments)) => measure(&arguments),
    }
}

fn list() {
    for scenario in &SCENARIOS {
        let long = if scenario.known.long { " (long)" } else { "" };
        println!("  {:20} {}{long}", scenario.known.name, scenario.about);
    }
}

fn measure(arguments: &Arguments) -> ExitCode {
    end_on_a_signal();
    let effort = Effort {
        rounds: arguments.rounds,
        divisor: if arguments.quick { 20 } else { 1 },
        queues: u64::MAX,
        round_trip_ms: arguments.round_trip_ms,
        job_ms: arguments.job_ms,
    };
    // The broker starts on first use and stops before the table is printed.
    let (mut broker, mut on) = (None, None);
    let (mut rows, mut failed) = (Vec::new(), false);
    for scenario in SCENARIOS.iter().filter(|one| arguments.scenarios.contains(&one.known.name)) {
        eprintln!("{}…", scenario.known.name);
        let measured = match scenario.run {
            Run::InMemory(run) => run(effort),
            Run::OnABroker(run) => with_broker(&mut broker).and_then(|broker| {
                on.get_or_insert_with(|| broker.described());
                run(effort, broker).or_else(|error| broker.clear().and(Err(error)))
            }),
        };
        match measured {
            Ok(measured) => {
                // Print rows early, so that an interrupted run still has results.
                measured.iter().for_each(|row| eprintln!("{}", line(row)));
                rows.extend(measured);
            }
            Err(error) => {
                eprintln!("{} failed: {error:#}", scenario.known.name);
                failed = true;
            }
        }
    }
    drop(broker);
    println!("{}", conditions(effort, on.as_deref()));
    print!("{}", rendered(&rows));
    if let Some(file) = &arguments.json
        && let Err(error) = write_json(&rows, file)
    {
        eprintln!("{error:#}");
        failed = true;
    }
    if failed { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

fn with_broker(broker: &mut Option<Broker>) -> Result<&Broker> {
    match broker {
        Some(broker) => Ok(broker),
        none => Ok(none.insert(
            Broker::set_up().context("no broker: set AMQP_URL, or install rabbitmq-server or docker")?,
        )),
    }
}

/// Describes the broker, machine and options of this run.
fn conditions(effort: Effort, broker: Option<&str>) -> String {
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let broker = broker.map_or(String::new(), |broker| format!("{broker}; "));
    let Effort { rounds, divisor, .. } = effort;
    let quick = if divisor > 1 { ", with few jobs: no figures to quote" } else { "" };
    let built = if cfg!(debug_assertions) { ", NOT optimized: build with --release" } else { "" };
    format!("{broker}{cores} cores; medians of {rounds} rounds, interleaved{quick}{built}\n")
}

fn write_json(rows: &[Row], file: &str) -> Result<()> {
    let json = serde_json::to_vec_pretty(&as_json(rows))?;
    std::fs::write(file, json).with_context(|| format!("`{file}` can't be written"))
}

/// Spawns a thread that cleans up the brokers and exits on Ctrl-C or SIGTERM.
fn end_on_a_signal() {
    std::thread::spawn(|| {
        if let Err(error) = signalled() {
            eprintln!("signals can't be listened to: {error:#}");
            return;
        }
        broker::end_all();
        std::process::exit(130);
    });
}

fn signalled() -> Result<()> {
    use tokio::signal::unix::{SignalKind, signal};
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut terminated = signal(SignalKind::terminate())?;
        tokio::select! {
            interrupted = tokio::signal::ctrl_c() => interrupted?,
            _ = terminated.recv() => {}
        }
        Ok(())
    })
}
