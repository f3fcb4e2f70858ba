//! Exit codes and the error type of commands.

use std::{path::Path, process::ExitCode};

use queuey_core::{Error, backend::format_error_chain};

pub(crate) type Result<T, E = Failure> = std::result::Result<T, E>;

/// Exit code of the process. Scripts rely on these values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    Done = 0,
    Failed = 1,
    Usage = 2,
    /// A check found a problem or a difference, or `queue wait` timed out.
    ProblemFound = 3,
    /// The command did part of its work; the report says how much.
    PartlyDone = 4,
    /// A safety check refused the command, or the user did not confirm it.
    Refused = 5,
    /// No connection, or no permission.
    NoAccess = 6,
    /// A signal stopped the command. Unprocessed messages were requeued, unless a second signal forced the
    /// exit.
    Interrupted = 130,
}

/// Description of the exit codes in `--help`.
pub(crate) const EXIT_CODES_HELP: &str = "\
Exit codes: 0: done; 1: failed; 2: wrong usage; 3: found something (a problem, a difference); 4: partly done, the report says \
how far; 5: refused for safety; 6: no connection or no permission; 130: interrupted; unprocessed messages were requeued, unless a second Ctrl-C forced the exit.";

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        ExitCode::from(exit as u8)
    }
}

/// Exit code and message of a command that ended early. An empty message is not printed.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) exit: Exit,
    pub(crate) why: String,
}

impl Failure {
    pub(crate) fn new(exit: Exit, why: impl Into<String>) -> Self {
        Failure { exit, why: why.into() }
    }

    /// Creates the failure for a file that can't be used. A path that begins or ends with white space is put
    /// in quotes.
    pub(crate) fn of_file(path: &Path, why: impl std::fmt::Display) -> Self {
        let text = path.display().to_string();
        let path = if text.trim() == text { text } else { format!("{text:?}") };
        Failure::new(Exit::Usage, format!("{path}: {why}"))
    }

    /// Creates the silent failure for Ctrl-C or SIGTERM.
    pub(crate) fn interrupted() -> Self {
        Failure::new(Exit::Interrupted, "")
    }

    /// Creates a silent exit with code 0, for a reader that closed standard output early, as `head` does.
    pub(crate) fn broken_pipe() -> Self {
        Failure::new(Exit::Done, "")
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let exit = match &error {
            Error::InvalidAddress { .. } => Exit::Usage,
            Error::AccessRefused { .. } | Error::NotConnected | Error::GaveUp { .. } => Exit::NoAccess,
            _ => Exit::Failed,
        };
        Failure::new(exit, format_error_chain(&error))
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        if error.kind() == std::io::ErrorKind::BrokenPipe {
            return Failure::broken_pipe();
        }
        Failure::new(Exit::Failed, format!("cannot write the output: {error}"))
    }
}
