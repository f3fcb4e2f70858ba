//! Results of the checks.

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

/// Result of one check by [`examine`](crate::examine).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    /// Outcome of the check.
    pub severity: Severity,
    /// Subject of the check, such as `connection`, `version` or `permissions`.
    pub about: &'static str,
    /// Description of the result, with advice for a problem.
    pub detail: String,
    /// The end of `detail` that is advice. `None` if that is unknown.
    #[doc(hidden)]
    pub advice: Option<String>,
    /// True for a queue that has ready jobs and no worker.
    #[doc(hidden)]
    pub lacks_worker: bool,
}

pub(super) fn finding(severity: Severity, about: &'static str, detail: impl Into<String>) -> Finding {
    Finding { severity, about, detail: detail.into(), advice: None, lacks_worker: false }
}

/// Creates a finding whose advice can't be confused with a job's text in its `facts`.
pub(super) fn advised(severity: Severity, about: &'static str, facts: &str, advice: String) -> Finding {
    let detail = format!("{facts}; {advice}");
    Finding { advice: Some(advice), ..finding(severity, about, detail) }
}

/// Lists `names` in backticks. Returns `None` if there are none.
pub(super) fn quoted<'a>(names: impl Iterator<Item = &'a str>) -> Option<String> {
    names.map(|name| format!("`{name}`")).reduce(|list, name| format!("{list}, {name}"))
}
