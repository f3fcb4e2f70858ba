//! The command line `queuey`, for its own program and for those who embed it: `queuey::ops::main::<(Emails, Reports)>()`.
//!
//! Data goes to standard output, talk to standard error; `--json` writes one object a line, with `"v":1`. What a code means
//! that it ends with is in `queuey --help`.

use std::{ffi::OsString, process::ExitCode};

use clap::{Parser, error::ErrorKind};
use queuey_core::QueueConfig;

mod exit;
mod time;
mod options;
mod output;
mod context;
mod signal;
mod prompt;
mod progress;
mod spec;
mod fleet;
mod dead;
mod queue;
mod workers;
mod stats;
mod topology;
mod schedules;
mod doctor;
mod arguments;
mod generate;

use arguments::{Arguments, Command};
use context::Access;
use exit::{Exit, Failure};
use output::Output;
use signal::unless_interrupted;

/// Runs the program with the arguments of this process, and gives the code to end with.
pub fn main() -> ExitCode {
    match tokio::runtime::Runtime::new() {
        Ok(runtime) => runtime.block_on(run(std::env::args_os(), Vec::new())),
        Err(error) => {
            eprintln!("queuey: there is no runtime: {error}");
            Exit::Failed.into()
        }
    }
}

/// Runs one command within a program that knows these queues. The first argument is the name of the program.
pub async fn run(arguments: impl IntoIterator<Item = OsString>, known: Vec<QueueConfig>) -> ExitCode {
    let arguments = match Arguments::try_parse_from(arguments) {
        Ok(arguments) => arguments,
        Err(error) => {
            // Where nobody reads what is printed, there is nobody to tell.
            let _ = error.print();
            let is_answer = matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion);
            return if is_answer { Exit::Done } else { Exit::Usage }.into();
        }
    };
    let output = Output::new(&arguments.general);
    match execute(arguments, known, &output).await {
        Ok(exit) => exit.into(),
        Err(Failure { exit, why }) => {
            if !why.is_empty() {
                output.say(&format!("queuey: {why}"));
            }
            exit.into()
        }
    }
}

async fn execute(arguments: Arguments, known: Vec<QueueConfig>, output: &Output) -> Result<Exit, Failure> {
    let known = spec::with_file(known, arguments.general.spec.as_deref())?;
    let access = Access::new(&arguments.general, known);
    let ended = match arguments.command {
        Command::Dead(dead) => dead::run(*dead, &access, output).await,
        Command::Queue(command) => queue::run(command, &access, output).await,
        Command::Workers(of) => workers::list(&of, &access, output).await,
        Command::Worker(command) => unless_interrupted(workers::run(command, &access, output)).await,
        Command::Stats(wish) => stats::run(&wish, &access, output).await,
        Command::Topology(topology) => unless_interrupted(topology::run(&topology, &access, output)).await,
        Command::Schedules(wish) => schedules::run(&wish, &access, output).await,
        Command::Doctor => doctor::run(&access, output).await,
        Command::Completions { shell } => generate::completions(shell),
        Command::Man => generate::man(),
    };
    access.close().await;
    ended
}
