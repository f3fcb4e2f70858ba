//! The job that health names because it has long waited for a handler. Pure.

use std::time::Duration;

use crate::{clock, control::JobReport};

/// Wait from which health reports a job. During a deploy, a new worker usually receives the job sooner.
const MIN_REPORTED_WAIT: Duration = Duration::from_secs(60);

/// Time that a job gets to return after its delay, before it counts as gone.
const RETURN_GRACE: Duration = Duration::from_secs(30);

/// Of the long-waiting jobs that the worker has deferred on one queue, the one that returns last.
#[derive(Default)]
pub(crate) struct UnhandledJob {
    job_type: String,
    since_ms: u64,
    reported_until_ms: u64,
}

impl UnhandledJob {
    /// Notes a job that has already waited for `waited`, and now gets a further `delay`.
    pub(crate) fn note(&mut self, job_type: &str, waited: Duration, delay: Duration, now_ms: u64) {
        let reported_until_ms = now_ms + clock::millis(delay + RETURN_GRACE);
        if waited < MIN_REPORTED_WAIT || reported_until_ms <= self.reported_until_ms {
            return;
        }
        // Any publisher can choose the type, and the dashboard reads backticks as markup.
        let job_type = JobReport::shorten(job_type).replace('`', "'");
        let since_ms = now_ms.saturating_sub(clock::millis(waited));
        *self = UnhandledJob { job_type, since_ms, reported_until_ms };
    }

    /// Returns the length of the job's wait and its type, unless the job is gone.
    pub(crate) fn waiting(&self, now_ms: u64) -> Option<(Duration, String)> {
        if now_ms >= self.reported_until_ms {
            return None;
        }
        let waited = Duration::from_millis(now_ms.saturating_sub(self.since_ms));
        Some((waited, self.job_type.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shorter_delay_of_another_job_does_not_end_the_report() {
        let seconds = Duration::from_secs;
        let mut job = UnhandledJob::default();
        job.note("`old`", seconds(320), seconds(320), 1_000_000);
        job.note("young", seconds(80), seconds(80), 1_001_000);
        assert_eq!(job.waiting(1_300_000), Some((seconds(620), "'old'".to_owned())));
        assert_eq!(job.waiting(1_350_000), None);
    }
}
