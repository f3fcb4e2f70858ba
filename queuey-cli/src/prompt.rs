//! Confirmation prompts.

use std::io::{self, BufRead, IsTerminal, Write};

use tokio::sync::oneshot;

use crate::{
    context::Context,
    exit::{Exit, Failure},
    signal::shutdown_signal,
};

/// Returns `true` if standard input and standard error are both terminals.
pub(crate) fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Checks that `action` can be confirmed, either by `--yes` or at a prompt.
///
/// # Errors
///
/// [`Exit::Refused`] if there is neither `--yes` nor a terminal.
pub(crate) fn ensure_confirmable(context: &Context, action: &str) -> Result<(), Failure> {
    if context.assume_yes || is_interactive() {
        return Ok(());
    }
    Err(Failure::new(
        Exit::Refused,
        format!("{action} needs `--yes` because there is no terminal for a confirmation prompt"),
    ))
}

/// Asks a yes/no question, unless `--yes` was given. `Ok` means confirmed.
///
/// # Errors
///
/// [`Exit::Refused`] for any answer except yes, and [`Exit::Interrupted`] after a signal.
pub(crate) async fn confirm(context: &Context, question: &str) -> Result<(), Failure> {
    if context.assume_yes {
        return Ok(());
    }
    eprint!("{question} [y/N] ");
    io::stderr().flush()?;
    let (sender, answer) = oneshot::channel();
    // The read can't be cancelled, so it runs on a detached thread that doesn't delay the exit.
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
