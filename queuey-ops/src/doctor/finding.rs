//! Results of the checks.

use queuey_core::control::Problem;

/// Outcome of a check: it passed, could not be run, or found a risk or a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Severity {
    /// The check passed.
    Fine,
    /// The check could not be run.
    Unseen,
    /// The check found a risk, such as a worker that doesn't answer, or jobs that are late or fail. A warning
    /// changes the exit code of `queuey doctor` only with `--strict`.
    Warning,
    /// The check found a condition that can lose or delay jobs.
    Problem,
}

impl Severity {
    /// Returns `fine`, `unseen`, `warning` or `problem`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Fine => "fine",
            Self::Unseen => "unseen",
            Self::Warning => "warning",
            Self::Problem => "problem",
        }
    }
}

/// Result of one check by [`examine_all`](crate::examine_all).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    /// Outcome of the check.
    pub severity: Severity,
    /// Subject of the check, such as `connection`, `version` or `permissions`.
    pub about: &'static str,
    /// Description of the result, with advice for a problem.
    pub detail: String,
    /// The start of `detail`, without the advice.
    #[doc(hidden)]
    pub facts: String,
    /// The end of `detail` that is advice, if it has any.
    #[doc(hidden)]
    pub advice: Option<String>,
    /// True for a queue that has ready jobs and no worker.
    #[doc(hidden)]
    pub lacks_worker: bool,
    /// The finding for users from whom keys are hidden. `None` if it names no key.
    #[doc(hidden)]
    pub without_keys: Option<Box<Finding>>,
}

/// Creates a finding from a [`Problem`], or from facts that need no advice.
pub(super) fn finding(severity: Severity, about: &'static str, problem: impl Into<Problem>) -> Finding {
    let problem = problem.into();
    let detail = problem.to_string();
    Finding {
        severity,
        about,
        detail,
        facts: problem.facts,
        advice: problem.advice,
        lacks_worker: false,
        without_keys: None,
    }
}

pub(super) fn advised(
    severity: Severity,
    about: &'static str,
    facts: &str,
    advice: impl Into<String>,
) -> Finding {
    finding(severity, about, Problem::from(facts).advise(advice))
}

/// Lists `names` in backticks. Returns `None` if there are none.
pub(super) fn quoted<'a>(names: impl Iterator<Item = &'a str>) -> Option<String> {
    names.map(|name| format!("`{name}`")).reduce(|list, name| format!("{list}, {name}"))
}
