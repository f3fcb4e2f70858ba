//! The view of all schedules.

use std::collections::BTreeMap;

use futures_util::{StreamExt, TryStreamExt, stream};
use queuey_core::{backend::now_ms, control::JobQuery};
use queuey_ops::{Place, StoredStatus, survey::SurveyedSchedule};
use serde::Serialize;
use uuid::Uuid;

use crate::{
    broker::Broker, failure::Result, format::epoch_ms, outbox::Outbox, queues::Overview, rule_words::describe,
};

/// Maximum number of statuses that are read at once. The pool may be the application's.
const MAX_STATUS_READS: usize = 2;

/// The latest run of each schedule that an operator has started in this process, by the queue and the name.
pub(crate) type ManualRuns = BTreeMap<(String, String), ManualRun>;

#[derive(Debug, Clone, Serialize)]
pub(crate) struct ManualRun {
    pub(crate) id: Uuid,
    pub(crate) by: String,
    pub(crate) at_ms: u64,
}

#[derive(Debug, Default, Serialize)]
pub(crate) struct Schedules {
    pub(crate) schedules: Vec<Schedule>,
    /// Sentences about the schedules and the outcomes that could not be read.
    pub(crate) missing: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Schedule {
    pub(crate) queue: String,
    pub(crate) name: String,
    pub(crate) rule: String,
    pub(crate) words: String,
    /// Due time of the last job that the schedule itself has enqueued.
    pub(crate) last_ms: Option<u64>,
    pub(crate) last_id: Option<Uuid>,
    /// State of that job. `None` unless it has a status, or a worker has the job or remembers it.
    pub(crate) last_state: Option<&'static str>,
    pub(crate) next_ms: Option<u64>,
    /// Number of runs that were due since the last run.
    pub(crate) missed: u64,
    /// `true` if the schedule keeps missing its runs.
    pub(crate) is_stopped: bool,
    /// The worker that fires the schedule. `None` if there is no such worker.
    pub(crate) leader: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) manual_run: Option<ManualRun>,
    /// `true` if a control log leads to the workers, which create the job of a manual run.
    #[serde(skip)]
    pub(crate) has_log: bool,
    /// The pause of its queue in words.
    #[serde(skip)]
    pub(crate) pause: Option<String>,
}

pub(crate) async fn load(
    broker: &Broker,
    outbox: Option<&Outbox>,
    overview: &Overview,
    manual_runs: &ManualRuns,
) -> Result<Schedules> {
    broker.ensure_unblocked().await?;
    let surveyed = broker.sources().schedules(&overview.scheduled_queues).await;
    let unread =
        surveyed.unread.iter().map(|(queue, why)| format!("The schedules of `{queue}` are missing: {why}."));
    let mut all = Schedules {
        missing: overview.missing_queues.iter().cloned().chain(unread).collect(),
        schedules: surveyed.all.into_iter().map(|it| Schedule::new(it, overview, manual_runs)).collect(),
    };
    all.add_outcomes(broker, outbox, overview).await;
    Ok(all)
}

impl Schedules {
    /// Asks the workers and the database about the last runs. The better answer counts, as on the page of a job.
    async fn add_outcomes(&mut self, broker: &Broker, outbox: Option<&Outbox>, overview: &Overview) {
        let ids = self.schedules.iter().filter_map(|schedule| schedule.last_id);
        let ids = Vec::from_iter(ids.take(JobQuery::MAX_ITEMS));
        if ids.is_empty() {
            return;
        }
        let sources = broker.sources();
        let query = JobQuery::of(&ids, &[]);
        let (search, statuses) =
            tokio::join!(sources.ask_for_jobs(&overview.workers.logs, &query), read_statuses(outbox, &ids));
        let mut statuses = statuses.unwrap_or_else(|failure| {
            self.missing.push(format!("The stored outcomes are missing: {}.", failure.message));
            BTreeMap::new()
        });
        for schedule in &mut self.schedules {
            let Some(id) = schedule.last_id else { continue };
            let found = search.whereabouts(id, None, now_ms());
            let stored = statuses.remove(&id).filter(|stored| stored.supersedes(&found));
            schedule.last_state = match stored.and_then(|stored| stored.job) {
                Some(status) => Some(status.state.as_str()),
                None => Some(found.place()).filter(|place| *place != Place::Unknown).map(Place::as_str),
            };
        }
    }
}

async fn read_statuses(outbox: Option<&Outbox>, ids: &[Uuid]) -> Result<BTreeMap<Uuid, StoredStatus>> {
    let Some(outbox) = outbox else { return Ok(BTreeMap::new()) };
    let reads = Vec::from_iter(ids.iter().map(|&id| async move { Ok((id, outbox.status(id).await?)) }));
    stream::iter(reads).buffered(MAX_STATUS_READS).try_collect().await
}

impl Schedule {
    fn new(surveyed: SurveyedSchedule, overview: &Overview, manual_runs: &ManualRuns) -> Self {
        let SurveyedSchedule { queue, firing, leader, missed, stop } = surveyed;
        Schedule {
            manual_run: manual_runs.get(&(queue.clone(), firing.schedule.clone())).cloned(),
            has_log: overview.own_log(&queue).is_some(),
            pause: overview.describe_pause(&queue),
            words: describe(&firing.rule),
            last_ms: firing.last().map(epoch_ms),
            last_id: firing.last().map(|_| firing.job_id(&queue)),
            last_state: None,
            next_ms: firing.next().map(epoch_ms),
            name: firing.schedule,
            rule: firing.rule,
            queue,
            missed,
            is_stopped: stop.is_some(),
            leader,
        }
    }
}
