//! The jobs that workers and the database have under the tags of `queuey cancel`.

use std::{sync::Arc, time::Duration};

use queuey_core::control::{JobQuery, JobStage, control_names};
use queuey_ops::{JobSearch, count_tagged};
use queuey_rabbitmq::RabbitMqBackend;
use serde_json::json;
use tokio::time::timeout;

use crate::{
    Context, Failure, Result,
    database::database_failure,
    job::{ask_workers, print_gaps},
    output::{format_count, sanitize_line},
};

/// Time limit for counting in the database, because the jobs keep running meanwhile.
const COUNT_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct TagCounts<'a> {
    in_workers: JobSearch,
    /// Each tag with the number of its unfinished jobs in the database.
    stored: Vec<(&'a str, u64)>,
    coverage: Coverage,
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
        let (in_workers, coverage) =
            tokio::join!(ask_workers(backend, &logs, &query), count_stored(&mut stored, log, context));
        TagCounts { in_workers, stored, coverage }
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
            Coverage::Whole if stored == 0 && running + waiting == 0 => {
                "the database had no unfinished one, so check the spelling if you expected some".to_owned()
            }
            Coverage::Whole => format!("the database had {count} unfinished"),
            Coverage::Partial(why) => format!("the database had at least {count} unfinished ({why})"),
        };
        format!("{in_workers}; {in_database}; the broker can't count its jobs")
    }

    /// Returns the numbers of the running and of the waiting jobs.
    fn count_in_workers(&self, tag: &str) -> [usize; 2] {
        let tagged =
            || self.in_workers.sightings.iter().filter(|it| it.job.tags.iter().any(|own| own == tag));
        [JobStage::Running, JobStage::Waiting]
            .map(|stage| tagged().filter(|it| it.job.stage == stage).count())
    }
}

async fn count_stored(counts: &mut [(&str, u64)], log: &str, context: &Context) -> Coverage {
    let counting = async {
        let Some(database) = context.optional_database()? else { return Ok(Coverage::NoDatabase) };
        let covered = |queue: &str| control_names(queue).iter().any(|own| own == log);
        count_tagged(&*database.tables().await?, counts, covered).await.map_err(database_failure)?;
        Ok::<_, Failure>(Coverage::Whole)
    };
    match timeout(COUNT_TIMEOUT, counting).await {
        Ok(counted) => counted.unwrap_or_else(|failure| Coverage::Partial(failure.why)),
        Err(_) => Coverage::Partial("counting took too long".to_owned()),
    }
}
