//! Confirmation prompts. A confirmation, at a prompt or by `--yes`, makes the command log its change.

use std::io::{self, BufRead, IsTerminal, Write};

use tokio::sync::oneshot;

use crate::{Context, Exit, Failure, Result, signal::unless_interrupted};

impl Context {
    /// Checks that `action` can be confirmed, either by `--yes` or at a prompt.
    ///
    /// # Errors
    ///
    /// [`Exit::Refused`] if there is neither `--yes` nor a terminal.
    pub(crate) fn ensure_confirmable(&self, action: &str) -> Result<()> {
        if self.assume_yes {
            return self.audit.begin();
        } else if io::stdin().is_terminal() && io::stderr().is_terminal() {
            return Ok(());
        }
        let why = format!("{action} needs `--yes` because there is no terminal for a confirmation prompt");
        Err(Failure::new(Exit::Refused, why))
    }

    /// Checks like [`ensure_confirmable`](Self::ensure_confirmable), except in a dry run.
    pub(crate) fn ensure_confirmable_unless(&self, dry_run: bool, action: &str) -> Result<()> {
        if dry_run { Ok(()) } else { self.ensure_confirmable(action) }
    }

    /// Asks a yes/no question, unless `--yes` was given. `Ok` means confirmed.
    ///
    /// # Errors
    ///
    /// [`Exit::Refused`] for any answer except yes, and [`Exit::Interrupted`] after a signal.
    pub(crate) async fn confirm(&self, question: &str) -> Result<()> {
        if self.assume_yes {
            return self.audit.begin();
        }
        eprint!("{question} [y/N] ");
        io::stderr().flush()?;
        let (sender, answer) = oneshot::channel();
        // The read can't be cancelled, so it runs on a detached thread that doesn't delay the exit.
        std::thread::spawn(move || {
            let mut line = String::new();
            let _ = sender.send(io::stdin().lock().read_line(&mut line).map(|_| line));
        });
        let read = async { Ok(answer.await.unwrap_or_else(|_| Ok(String::new()))?) };
        let answer = unless_interrupted(read).await.inspect_err(|_| message!(""))?;
        match answer.trim().to_ascii_lowercase().as_str() {
            "y" | "yes" => self.audit.begin(),
            _ => Err(Failure::new(Exit::Refused, "nothing was done")),
        }
    }
}
