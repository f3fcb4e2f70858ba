//! The jobs that workers, the delay queues and the database have under the tags of `queuey cancel`.

use std::{sync::Arc, time::Duration};

use queuey_core::control::{JobQuery, JobStage, WorkerReport};
use queuey_ops::{JobSearch, count_tagged};
use queuey_rabbitmq::RabbitMqBackend;
use serde_json::json;
use tokio::time::timeout;

use crate::{
    Context, Failure, Result,
    database::database_failure,
    delayed_tags::{DelayedCounts, DelayedTags},
    job::{ask_workers, print_gaps, queues_to_search},
    output::{format_count, sanitize_line},
};

/// Time limit for counting in the database, because the jobs keep running meanwhile.
const COUNT_TIMEOUT: Duration = Duration::from_secs(3);

/// Time limit for listing the queues of a control log.
pub(crate) const LISTING_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct TagCounts<'a> {
    in_workers: JobSearch,
    /// Each tag with the number of its unfinished jobs in the database.
    stored: Vec<(&'a str, u64)>,
    coverage: Coverage,
    delayed: DelayedCounts,
}

/// The part of the database that was read.
#[derive(Default, PartialEq, Eq)]
enum Coverage {
    #[default]
    NoDatabase,
    Whole,
    /// The count has stopped for this reason.
    Partial(String),
}

impl<'a> TagCounts<'a> {
    pub(crate) async fn read(
        tags: &'a [String],
        backend: &Arc<RabbitMqBackend>,
        log: &str,
        context: &Context,
    ) -> Self {
        if tags.is_empty() {
            return Self::default();
        }
        let logs = [log.to_owned()];
        let query = JobQuery::of(&[], tags);
        let mut stored = Vec::from_iter(tags.iter().map(|tag| (tag.as_str(), 0)));
        let in_workers = ask_workers(backend, &logs, &query).await;
        let coverage = count_stored(&mut stored, log, &in_workers.workers, context).await;
        TagCounts { in_workers, stored, coverage, delayed: DelayedCounts::default() }
    }

    /// Adds the delayed jobs in all queues of a control log. `queue` is one of them, if the user has named any.
    pub(crate) async fn add_delayed(
        &mut self,
        scans: &mut DelayedTags,
        backend: &Arc<RabbitMqBackend>,
        (log, queue): (&str, Option<&str>),
        context: &Context,
    ) {
        let tags = Vec::from_iter(self.stored.iter().map(|(tag, _)| (*tag).to_owned()));
        if tags.is_empty() {
            return;
        }
        let mut search = JobSearch::default();
        search.workers.clone_from(&self.in_workers.workers);
        let listed = timeout(LISTING_TIMEOUT, queues_to_search(None, Some(log), context, &mut search)).await;
        let is_complete = listed.is_ok() && search.gaps.is_empty();
        let mut queues = Vec::from_iter(queue.map(str::to_owned));
        queues.extend(listed.unwrap_or_default().into_iter().filter(|listed| Some(&**listed) != queue));
        scans.skips_tracked = self.coverage == Coverage::Whole;
        self.delayed = scans.count(&tags, &queues, backend, context).await;
        if !is_complete {
            self.delayed.gap = Some("further queues need `--spec` or the management API".to_owned());
        }
    }

    pub(crate) fn replies(&self) -> &JobSearch {
        &self.in_workers
    }

    /// Returns the lines that precede the prompt.
    pub(crate) fn preview(&self) -> String {
        let line = |&(tag, stored): &(&str, u64)| {
            sanitize_line(&format!("`{tag}`: {}", self.describe(tag, stored))) + "\n"
        };
        self.stored.iter().map(line).collect()
    }

    /// Prints the line of each tag.
    pub(crate) fn report(&self, dry_run: bool, context: &Context) -> Result<()> {
        let verb = if dry_run { "would be" } else { "are" };
        for &(tag, stored) in &self.stored {
            let [running, waiting] = self.count_in_workers(tag);
            let text = format!(
                "the unfinished jobs with the tag `{tag}` {verb} cancelled; {}",
                self.describe(tag, stored)
            );
            let mut object = json!({ "tag": tag, "cancelled": !dry_run, "dry_run": dry_run, "running": running, "waiting": waiting });
            object["delayed"] = self.delayed.gap.is_none().then(|| self.count_delayed(tag)).into();
            if self.coverage != Coverage::NoDatabase {
                object["stored"] = (self.coverage == Coverage::Whole).then_some(stored).into();
            }
            context.output.report(&sanitize_line(&text), &object)?;
        }
        print_gaps(&self.in_workers.gaps);
        Ok(())
    }

    fn describe(&self, tag: &str, stored: u64) -> String {
        let [running, waiting] = self.count_in_workers(tag);
        let in_workers = match running + waiting {
            0 if self.in_workers.gaps.is_empty() && !self.in_workers.workers.is_empty() => {
                "no worker had such a job".to_owned()
            }
            0 => "no worker has reported such a job".to_owned(),
            _ => format!("workers had {running} running and {waiting} waiting"),
        };
        let count = format_count(stored);
        let in_database = match &self.coverage {
            Coverage::NoDatabase => {
                "tracked jobs and the outbox are counted only with `--database`".to_owned()
            }
            Coverage::Whole if stored == 0 => "the database had no unfinished one".to_owned(),
            Coverage::Whole => format!("the database had {count} unfinished"),
            Coverage::Partial(why) => format!("the database had at least {count} unfinished ({why})"),
        };
        let delayed = self.count_delayed(tag);
        let besides = if self.coverage == Coverage::Whole && stored > 0 { " besides" } else { "" };
        let on_broker = match &self.delayed.gap {
            None => format!("the broker had {} delayed{besides}", format_count(delayed)),
            Some(why) => {
                format!("the broker had at least {} delayed{besides} ({why})", format_count(delayed))
            }
        };
        let is_absent = self.coverage == Coverage::Whole && stored + delayed == 0 && running + waiting == 0;
        let advice = if is_absent { "; check the spelling if you expected others" } else { "" };
        format!(
            "{in_workers}; {in_database}; {on_broker}; its ready jobs can't be counted, and the tag covers them too{advice}"
        )
    }

    fn count_delayed(&self, tag: &str) -> u64 {
        self.stored
            .iter()
            .zip(&self.delayed.jobs)
            .find(|((own, _), _)| *own == tag)
            .map_or(0, |(_, jobs)| *jobs)
    }

    /// Returns the numbers of the running and of the waiting jobs.
    fn count_in_workers(&self, tag: &str) -> [usize; 2] {
        let tagged =
            || self.in_workers.sightings.iter().filter(|it| it.job.tags.iter().any(|own| own == tag));
        [JobStage::Running, JobStage::Waiting]
            .map(|stage| tagged().filter(|it| it.job.stage == stage).count())
    }
}

async fn count_stored(
    counts: &mut [(&str, u64)],
    log: &str,
    workers: &[WorkerReport],
    context: &Context,
) -> Coverage {
    let counting = async {
        let Some(database) = context.optional_database()? else { return Ok(Coverage::NoDatabase) };
        let covered = |queue: &str| crate::fleet::may_use_log(queue, log, workers);
        count_tagged(&*database.tables().await?, counts, covered).await.map_err(database_failure)?;
        Ok::<_, Failure>(Coverage::Whole)
    };
    match timeout(COUNT_TIMEOUT, counting).await {
        Ok(counted) => counted.unwrap_or_else(|failure| Coverage::Partial(failure.why)),
        Err(_) => Coverage::Partial("counting took too long".to_owned()),
    }
}
