//! How the log tells which job a line is about.

/// Writes a warning or an error about a job. The line says itself which one: the span around it, being of level INFO, is
/// not there in a log of warnings.
macro_rules! log {
    ($level:ident, $subject:expr, $($rest:tt)+) => {{
        let $crate::observe::Subject { job_id, job_type, queue, attempt } = $subject;
        tracing::$level!(%job_id, job_type, queue, attempt, $($rest)+);
    }};
}

pub(crate) use log;
