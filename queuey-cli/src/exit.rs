//! What the program ends with.

use std::{path::Path, process::ExitCode};

use queuey_core::{Error, backend::format_error_chain};

/// What the code of an end means. It is a promise to scripts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    Done = 0,
    Failed = 1,
    Usage = 2,
    /// It has found something: a problem, a difference.
    ProblemFound = 3,
    /// Some is done, and the report says how far.
    PartlyDone = 4,
    /// It was refused for safety.
    Refused = 5,
    /// No connection, or no permission.
    NoAccess = 6,
    /// It was interrupted. Everything was returned, unless a second signal ended it at once.
    Interrupted = 130,
}

/// For `--help`.
pub(crate) const EXIT_CODES_HELP: &str = "\
Ends with 0: done; 1: failed; 2: wrong usage; 3: found something (a problem, a difference); 4: partly done, the report says \
how far; 5: refused for safety; 6: no connection or no permission; 130: interrupted; everything was returned, unless a second Ctrl-C ended it at once.";

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        ExitCode::from(exit as u8)
    }
}

/// Why a command ended early.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) exit: Exit,
    pub(crate) why: String,
}

impl Failure {
    pub(crate) fn new(exit: Exit, why: impl Into<String>) -> Self {
        Failure { exit, why: why.into() }
    }
}

/// Formats a path for messages. A path that begins or ends with white space is put in quotes.
pub(crate) fn display_path(path: &Path) -> String {
    let text = path.display().to_string();
    if text.trim() == text { text } else { format!("{text:?}") }
}

impl Failure {
    /// Somebody has ended it by a signal.
    pub(crate) fn interrupted() -> Self {
        Failure::new(Exit::Interrupted, "")
    }

    /// Whoever read the data has had enough, as `head` does. There is nobody to tell, and nothing is wrong.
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
        Failure::new(Exit::Failed, format!("it could not be written: {error}"))
    }
}
