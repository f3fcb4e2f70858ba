//! Macro for log lines about a job.

/// Logs a warning or an error about a job. Adds the job's id, type, queue and attempt as fields, unless the
/// job's span supplies them. That span has the level INFO, so a log that is filtered to warnings omits it.
macro_rules! log {
    ($level:ident, $subject:expr, $($rest:tt)+) => {{
        let $crate::monitoring::observe::Subject { job_id, job_type, queue, attempt } = $subject;
        if $crate::monitoring::job_span::is_in_job_span() {
            tracing::$level!($($rest)+);
        } else {
            tracing::$level!(%job_id, job_type, queue, attempt, $($rest)+);
        }
    }};
}

pub(crate) use log;
