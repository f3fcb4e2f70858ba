//! Macro for log lines about a job.

/// Logs a line about a job. Adds the job's id, type, queue and attempt as fields, unless the job's span supplies them.
/// That span has the level INFO, so a log that is filtered to warnings omits it. The crate `log` gets no span's fields.
macro_rules! log {
    ($level:ident, target: $target:expr, $subject:expr, $($rest:tt)+) => {{
        let $crate::monitoring::observe::Subject { job_id, job_type, queue, attempt } = $subject;
        if $crate::monitoring::job_span::is_in_job_span() {
            tracing::$level!(target: $target, $($rest)+);
        } else {
            tracing::$level!(target: $target, %job_id, job_type, queue, attempt, $($rest)+);
        }
    }};
    ($level:ident, $subject:expr, $($rest:tt)+) => {
        $crate::worker::log::log!($level, target: module_path!(), $subject, $($rest)+)
    };
}

pub(crate) use log;
