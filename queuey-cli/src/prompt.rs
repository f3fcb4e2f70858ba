//! Asking before something is changed.

use std::io::{self, BufRead, IsTerminal, Write};

use tokio::sync::oneshot;

use crate::{
    context::Access,
    exit::{Exit, Failure},
    signal::asked_to_end,
};

/// Whether somebody could answer.
pub(crate) fn can_ask() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Refuses what nobody has agreed to and nobody can.
///
/// # Errors
///
/// [`Exit::Refused`] without `--yes` where there is no terminal.
pub(crate) fn check(access: &Access, what: &str) -> Result<(), Failure> {
    if access.yes || can_ask() {
        return Ok(());
    }
    Err(Failure::new(Exit::Refused, format!("{what} needs `--yes` where there is no terminal to ask on")))
}

/// Asks, unless `--yes` was given.
///
/// # Errors
///
/// [`Exit::Refused`] for every answer but yes; [`Exit::Interrupted`] after a signal.
pub(crate) async fn confirm(access: &Access, question: &str) -> Result<(), Failure> {
    if access.yes {
        return Ok(());
    }
    eprint!("{question} [y/N] ");
    io::stderr().flush()?;
    let (answered, answer) = oneshot::channel();
    // A thread that the end of the program does not wait for: nobody can end a read.
    std::thread::spawn(move || {
        let mut line = String::new();
        let _ = answered.send(io::stdin().lock().read_line(&mut line).map(|_| line));
    });
    let answer = tokio::select! {
        answer = answer => answer.unwrap_or_else(|_| Ok(String::new()))?,
        () = asked_to_end() => {
            eprintln!();
            return Err(Failure::interrupted());
        }
    };
    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::new(Exit::Refused, "nothing was done")),
    }
}
