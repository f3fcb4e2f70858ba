//! The `queuey` command line. It runs as its own binary, or embedded in an application with
//! `queuey::ops::main::<(Emails, Reports)>()`.
//!
//! Data goes to standard output and messages go to standard error. `--json` writes one object per line, each
//! with `"v":1`. `queuey --help` lists the exit codes.

use std::{ffi::OsString, process::ExitCode};

use clap::{CommandFactory, FromArgMatches, error::ErrorKind};
use queuey_core::QueueConfig;

mod exit;
mod time;
mod options;
mod audit;
#[macro_use]
mod output;
mod database;
mod context;
mod signal;
mod prompt;
mod progress;
mod spec;
mod fleet;
mod selection;
mod dead;
mod stored_status;
mod delayed;
mod queue;
mod outbox;
mod workers;
mod job;
mod jobs;
mod rate_keys;
mod enqueue;
mod job_signal;
mod delayed_tags;
mod tag_counts;
mod cancel;
mod stats;
mod topology;
mod schedules;
mod doctor;
mod dashboard;
mod arguments;
mod generate;

use arguments::{Arguments, Command};
use audit::Audit;
use context::Context;
use exit::{Exit, Failure, Result};
use signal::unless_interrupted;

/// Runs the command line with the arguments of this process and returns the exit code.
///
/// # Panics
///
/// If called from async code, because it starts its own runtime. Use [`run`] there.
pub fn main() -> ExitCode {
    match tokio::runtime::Runtime::new() {
        Ok(runtime) => runtime.block_on(run(std::env::args_os(), Vec::new())),
        Err(error) => {
            eprintln!("queuey: cannot start the tokio runtime: {error}");
            Exit::Failed.into()
        }
    }
}

/// Runs one command and returns its exit code. The first argument is the program name, and `known` lists the
/// queues of the application.
pub async fn run(arguments: impl IntoIterator<Item = OsString>, known: Vec<QueueConfig>) -> ExitCode {
    let (arguments, audit) = match parse(arguments) {
        Ok(parsed) => parsed,
        Err(error) => {
            // A failure to print can't be reported anywhere.
            let _ = error.print();
            let is_help_or_version =
                matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion);
            return if is_help_or_version { Exit::Done } else { Exit::Usage }.into();
        }
    };
    match execute(arguments, known, &audit).await {
        Ok(exit) => exit.into(),
        Err(Failure { exit, why }) => {
            if !why.is_empty() {
                message!("queuey: {why}");
            }
            exit.into()
        }
    }
}

fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<(Arguments, Audit), clap::Error> {
    let matches = Arguments::command().try_get_matches_from(arguments)?;
    let arguments = Arguments::from_arg_matches(&matches)?;
    let audit = Audit::new(&Arguments::command(), &matches, &arguments.options);
    Ok((arguments, audit))
}

async fn execute(arguments: Arguments, known: Vec<QueueConfig>, audit: &Audit) -> Result<Exit> {
    let known = spec::extend_from_file(known, arguments.options.spec.as_deref())?;
    let context = Context::new(&arguments.options, known, audit);
    let result = match arguments.command {
        Command::Dead(dead) => dead::run(*dead, &context).await,
        Command::Delayed(command) => delayed::run(*command, &context).await,
        Command::RateKeys(args) => unless_interrupted(rate_keys::run(&args, &context)).await,
        Command::Enqueue(args) => unless_interrupted(enqueue::run(&args, &context)).await,
        Command::Queue(command) => queue::run(command, &context).await,
        Command::Outbox(args) => outbox::run(&args, &context).await,
        Command::Job(args) => job::run(&args, &context).await,
        Command::Jobs(args) => unless_interrupted(jobs::list(args, &context)).await,
        Command::Signal(args) => unless_interrupted(job_signal::run(&args, &context)).await,
        Command::Waive(args) => unless_interrupted(jobs::waive(&args, &context)).await,
        Command::Erase(args) => unless_interrupted(jobs::erase(&args, &context)).await,
        Command::Cancel(args) => cancel::run(&args, &context).await,
        Command::Workers(args) => workers::list(&args, &context).await,
        Command::Worker(command) => unless_interrupted(workers::run(command, &context)).await,
        Command::Stats(args) => stats::run(&args, &context).await,
        Command::Topology(topology) => unless_interrupted(topology::run(&topology, &context)).await,
        Command::Schedules(args) => schedules::run(&args, &context).await,
        Command::Dashboard(args) => dashboard::run(&args, &context).await,
        Command::Doctor(args) => doctor::run(&args, &context).await,
        Command::Completions { shell } => generate::completions(shell),
        Command::Man => generate::man(),
    };
    match &result {
        Ok(exit) => audit.finish(*exit, ""),
        Err(failure) => audit.finish(failure.exit, &failure.why),
    }
    context.close().await;
    result
}
