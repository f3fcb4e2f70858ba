//! Asking before something is changed.

use std::io::{self, BufRead, IsTerminal, Write};

use tokio::sync::oneshot;

use crate::{
    context::Context,
    exit::{Exit, Failure},
    signal::shutdown_signal,
};

/// Whether somebody could answer.
pub(crate) fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Refuses what nobody has agreed to and nobody can.
///
/// # Errors
///
/// [`Exit::Refused`] without `--yes` where there is no terminal.
pub(crate) fn ensure_confirmable(context: &Context, action: &str) -> Result<(), Failure> {
    if context.assume_yes || is_interactive() {
        return Ok(());
    }
    Err(Failure::new(Exit::Refused, format!("{action} needs `--yes` where there is no terminal to ask on")))
}

/// Asks, unless `--yes` was given.
///
/// # Errors
///
/// [`Exit::Refused`] for every answer but yes; [`Exit::Interrupted`] after a signal.
pub(crate) async fn confirm(context: &Context, question: &str) -> Result<(), Failure> {
    if context.assume_yes {
        return Ok(());
    }
    eprint!("{question} [y/N] ");
    io::stderr().flush()?;
    let (sender, answer) = oneshot::channel();
    // A thread that the end of the program does not wait for: nobody can end a read.
    std::thread::spawn(move || {
        let mut line = String::new();
        let _ = sender.send(io::stdin().lock().read_line(&mut line).map(|_| line));
    });
    let answer = tokio::select! {
        answer = answer => answer.unwrap_or_else(|_| Ok(String::new()))?,
        () = shutdown_signal() => {
            eprintln!();
            return Err(Failure::interrupted());
        }
    };
    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::new(Exit::Refused, "nothing was done")),
    }
}
