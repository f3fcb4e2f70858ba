//! Embeds the `queuey` command line in an application.

use std::{ffi::OsString, process::ExitCode};

use crate::queue_settings::QueueSets;

/// Runs the `queuey` command line with the process's arguments, and returns the exit code.
///
/// Commands such as `queuey dead` and `queuey topology print` use the queues of `Sets`.
///
/// ```no_run
/// use queuey::prelude::*;
///
/// #[derive(Clone, Copy, Queues)]
/// enum Emails { Welcome, Reports }
///
/// #[tokio::main]
/// async fn main() -> std::process::ExitCode {
///     queuey::ops::main::<Emails>().await // several sets: `main::<(Emails, Orders)>()`
/// }
/// ```
pub async fn main<Sets: QueueSets>() -> ExitCode {
    run::<Sets>(std::env::args_os()).await
}

/// Runs the `queuey` command line with `arguments`, and returns the exit code.
///
/// Use this function in a program with its own commands: for `shop ops dead ls`, pass `ops dead ls`. The
/// first argument is the program name in usage errors.
pub async fn run<Sets: QueueSets>(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    queuey_cli::run(arguments, Sets::configs()).await
}
