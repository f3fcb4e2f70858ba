//! The checks' words for the two outages that users feel: late jobs and failing jobs.

use super::Check;
use crate::control::{ActivityReport, LatestJobs};

/// Start of the name of a failing type's check.
pub(super) const TYPE_CHECK: &str = "job ";

const BEHIND: &str = "it is behind";

/// Returns `true` if a check reports a queue that is behind, or a failing type.
pub(crate) fn is_about_activity(check: &Check) -> bool {
    check.name.starts_with(TYPE_CHECK) || check.detail.starts_with(BEHIND)
}

pub(super) fn describe_behind(activity: &ActivityReport) -> String {
    format!("{BEHIND}: {}", activity.describe_wait())
}

/// Leaves the error out, because it may have a password, and health has no login.
pub(super) fn describe_failing(queue: &str, latest: &LatestJobs) -> String {
    format!("{} of its last {} jobs on `{queue}` have failed", latest.failed.len(), latest.count())
}
