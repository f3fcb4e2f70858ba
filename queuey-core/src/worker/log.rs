//! Macro for log lines about a job.

/// Logs a warning or an error with the job's id, type, queue and attempt as fields. The job's span has these
/// fields too, but its level is INFO, so a log that is filtered to warnings omits it.
macro_rules! log {
    ($level:ident, $subject:expr, $($rest:tt)+) => {{
        let $crate::observe::Subject { job_id, job_type, queue, attempt } = $subject;
        tracing::$level!(%job_id, job_type, queue, attempt, $($rest)+);
    }};
}

pub(crate) use log;
