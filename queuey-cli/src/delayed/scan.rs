//! A scan of delayed jobs, with its progress bar and its messages.

use std::sync::Arc;

use queuey_ops::{DelayedJob, DelayedJobs, DelayedMatches, Filter, Gap};

use crate::{
    Context, Exit, Failure, Result,
    output::{format_count, sanitize_line},
};

/// A finished scan.
pub(crate) struct Scanned {
    pub(crate) jobs: DelayedJobs,
    /// Sentences about what is left out. They are already printed.
    pub(crate) gaps: Vec<String>,
    pub(crate) exit: Exit,
    /// `true` if the scan is complete, and its filter has matched nothing.
    pub(super) has_no_match: bool,
}

impl Scanned {
    /// Visits the matching jobs. A failure of the database leaves out only its rows.
    pub(crate) async fn of(
        queue: &str,
        filter: &Filter,
        context: &Context,
        mut visit: impl FnMut(DelayedJob),
    ) -> Result<Self> {
        let database = context.optional_database()?;
        let backend = Arc::new(context.connect_to_publish().await?);
        let jobs = context.configure(DelayedJobs::open(&backend, queue).await?)?;
        let mut scanned = Scanned { jobs, gaps: Vec::new(), exit: Exit::Done, has_no_match: false };
        match async { Some(database?.tables().await) }.await {
            Some(Ok(tables)) => scanned.jobs = scanned.jobs.outbox(Some(tables)),
            Some(Err(failure)) => {
                scanned.add_gap(format!("jobs in the outbox are left out: {}", failure.why), true);
            }
            None => scanned.add_gap("jobs in an outbox are left out without `--database`".to_owned(), false),
        }
        let mut has_match = false;
        let scanning = scanned.jobs.scan(|job| {
            if filter.matches(&job.letter) {
                has_match = true;
                visit(job);
            }
        });
        let gaps = context.with_progress(scanned.jobs.progress(), scanning).await;
        if scanned.jobs.progress().is_stopped() {
            return Err(Failure::interrupted());
        }
        scanned.note(gaps);
        scanned.has_no_match = !has_match && scanned.exit == Exit::Done;
        Ok(scanned)
    }

    /// Returns the sentence on an empty result.
    pub(super) fn describe_none(&self) -> &'static str {
        match self.exit {
            Exit::Done => "found no such delayed jobs",
            _ => "none of the jobs that could be read matches, but others may",
        }
    }

    /// Returns the exit code after a change.
    pub(crate) fn exit_after_change(&self) -> Exit {
        if self.jobs.progress().is_stopped() { Exit::Interrupted } else { self.exit }
    }

    pub(crate) fn note(&mut self, gaps: Vec<Gap>) {
        gaps.into_iter().for_each(|gap| self.add_gap(gap.text, gap.misses_jobs));
    }

    fn add_gap(&mut self, text: String, misses_jobs: bool) {
        if misses_jobs {
            self.exit = Exit::PartlyDone;
        }
        if !self.gaps.contains(&text) {
            message!("queuey: {}", sanitize_line(&text));
            self.gaps.push(text);
        }
    }
}

/// Formats the numbers of all kinds, such as `1,000 retries and 1 deferral`.
pub(crate) fn describe<T>(matches: &DelayedMatches<T>) -> String {
    let parts = matches
        .counts()
        .into_iter()
        .map(|(kind, count)| format!("{} {}", format_count(count), kind.noun(count)));
    parts.reduce(|list, next| format!("{list} and {next}")).unwrap_or_else(|| "no job".to_owned())
}

/// Says that cancelled jobs are left out, if there are any.
pub(super) fn explain_cancelled(queue: &str, jobs: u64) {
    if jobs > 0 {
        let noun = if jobs == 1 { "job" } else { "jobs" };
        message!(
            "leaving out {} cancelled {noun}; `--cancelled` selects them, and `queuey delayed rm {queue} --cancelled` removes them",
            format_count(jobs)
        );
    }
}
