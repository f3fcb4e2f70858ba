//! The views of the database: the outbox and the unique keys with their changes, and stored statuses.

use std::{sync::Arc, time::Duration};

use queuey_core::{
    outbox::{
        FinishedJob, FollowUpStatus, HeldKey, KeyFilter, KeyMode, OutboxSurvey, OutboxTables, QueueRows,
        RowFilter, RowState, StateCounts, StoredRow, TablesReply,
    },
    status::{GroupStatus, JobFilter, PageToken, Status},
};
use queuey_ops::{StoredStatus, describe_database_error, find_outbox_row, list_jobs, parse_job_id};
use serde::Serialize;
use tokio::time::timeout;
use uuid::Uuid;

use crate::{
    cache::{Cache, Dated, Loaded},
    failure::{Failure, Result},
    format::truncate,
    hidden::Hidden,
    params::Params,
    payload::PLACEHOLDER,
};

mod limits;
mod signals;

pub(crate) use limits::Limit;
pub(crate) use signals::{SleepingRow, Wait};

/// Maximum number of rows, of keys, and of groups in a view.
pub(crate) const MAX_LISTED: u32 = 100;

/// Time for which a survey is reused. A survey reads all rows.
const SURVEY_MAX_AGE: Duration = Duration::from_secs(5);

/// Time for which the list of queues reuses a survey, because that page may stay open all day.
const OVERVIEW_MAX_AGE: Duration = Duration::from_secs(20);

/// Time for which the list of queues waits for a survey.
const OVERVIEW_TIMEOUT: Duration = Duration::from_secs(2);

/// Time limit of a request to the database. The page's script waits for 30 s.
const DATABASE_TIMEOUT: Duration = Duration::from_secs(20);

/// Time limit for reading a job's status. The job's page is useful without it, and so shouldn't wait long.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum length of a row's error, job type and queue.
const MAX_TEXT_CHARS: usize = 500;

#[derive(Clone)]
pub(crate) struct Outbox {
    pub(crate) tables: Arc<dyn OutboxTables>,
    counts: Arc<Cache<Option<StateCounts>>>,
    survey: Arc<Cache<OutboxSurvey>>,
    hidden: Arc<Hidden>,
}

#[derive(Debug, Serialize)]
pub(crate) struct OutboxView {
    pub(crate) queues: Vec<Counts>,
    /// The oldest rows that are set aside.
    pub(crate) set_aside: Vec<Row>,
    /// The oldest rows that wait for a signal.
    pub(crate) asleep: Vec<SleepingRow>,
    pub(crate) keys: Vec<Key>,
    /// The keys that hold the most jobs and those that have their own limit or a pause, or else the keys with the searched text.
    pub(crate) limits: Vec<Limit>,
}

#[derive(Debug, Serialize)]
pub(crate) struct GroupView {
    #[serde(flatten)]
    pub(crate) group: GroupStatus,
    pub(crate) follow_ups: Vec<FollowUpStatus>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Groups {
    /// The newest groups, the newest first.
    pub(crate) groups: Vec<GroupStatus>,
}

/// A page of tracked jobs, the newest first. Their answers are JSON text.
#[derive(Debug, Serialize)]
pub(crate) struct JobList {
    pub(crate) jobs: Vec<Status<String>>,
    /// The value of `after` for the next page. `None` at the end.
    pub(crate) next: Option<PageToken>,
    /// `true` if the search has read too many other jobs to fill the page.
    pub(crate) has_stopped: bool,
}

#[derive(Debug, Serialize)]
pub(crate) struct Counts {
    pub(crate) queue: String,
    pub(crate) scope: String,
    pub(crate) waiting: u64,
    pub(crate) late: u64,
    pub(crate) delayed: u64,
    pub(crate) held: u64,
    pub(crate) asleep: u64,
    pub(crate) set_aside: u64,
    pub(crate) lag_ms: u64,
    pub(crate) error: Option<String>,
}

/// A row. The fields of its job are `None` if the row is malformed.
#[derive(Debug, Serialize)]
pub(crate) struct Row {
    pub(crate) row: i64,
    pub(crate) scope: String,
    pub(crate) queue: Option<String>,
    pub(crate) job_type: Option<String>,
    pub(crate) id: Option<String>,
    pub(crate) error: Option<String>,
}

/// A held key. The optional fields are `None` if an earlier version has stored the key.
#[derive(Debug, Serialize)]
pub(crate) struct Key {
    pub(crate) name: String,
    pub(crate) scope: String,
    pub(crate) key: Option<String>,
    pub(crate) job_type: Option<String>,
    pub(crate) id: String,
    pub(crate) mode: Option<&'static str>,
    pub(crate) expires_in_ms: u64,
}

impl Outbox {
    pub(crate) fn new(tables: Arc<dyn OutboxTables>, hidden: Arc<Hidden>) -> Self {
        Outbox { tables, survey: Cache::new(SURVEY_MAX_AGE), counts: Cache::new(SURVEY_MAX_AGE), hidden }
    }

    pub(crate) async fn survey(&self) -> Loaded<OutboxSurvey> {
        let tables = self.tables.clone();
        self.survey.get(async move { in_time(tables.survey()).await }).await
    }

    /// Returns the survey for the list of queues, or the reason why it is missing. A slow survey continues for the next call.
    pub(crate) async fn survey_for_overview(&self) -> Result<Arc<Dated<OutboxSurvey>>, String> {
        let Outbox { tables, survey, .. } = self.clone();
        let load = async move { in_time(tables.survey()).await };
        let loading = tokio::spawn(async move { survey.get_within(OVERVIEW_MAX_AGE, load).await });
        match tokio::time::timeout(OVERVIEW_TIMEOUT, loading).await {
            Ok(Ok(survey)) => survey.map_err(|failure| failure.message),
            _ => Err("the database has not counted them yet".to_owned()),
        }
    }

    /// Loads the view. The parameter `key` selects the unique keys and the keys of a concurrency with that text.
    pub(crate) async fn view(&self, params: &Params) -> Result<Dated<OutboxView>> {
        let (survey, rows, mut keys) = (self.survey().await?, set_aside(Vec::new()), KeyFilter::default());
        keys.key = Some(params.get("key").to_owned()).filter(|key| !key.is_empty());
        if keys.key.is_some() && !self.hidden.is_empty() {
            return Err(Failure::invalid(
                "keys come from payloads, so they are hidden and can't be searched",
            ));
        }
        keys.limit = Some(MAX_LISTED);
        let limits = async {
            match &keys.key {
                Some(key) => in_time(self.tables.limited_keys(None, key)).await,
                None => Ok(survey.keys.iter().take(MAX_LISTED as usize).cloned().collect()),
            }
        };
        let (rows, unique, limits) =
            tokio::try_join!(in_time(self.tables.rows(&rows)), in_time(self.tables.keys(&keys)), limits)?;
        let has_sleepers = survey.queues.iter().any(|rows| rows.asleep > 0);
        let asleep = if has_sleepers { self.sleeping_rows().await? } else { Vec::new() };
        Ok(survey.with(OutboxView {
            asleep,
            queues: survey.queues.iter().map(to_counts).collect(),
            set_aside: rows.into_iter().map(to_row).collect(),
            keys: unique.into_iter().map(|key| to_key(self.shown(key))).collect(),
            limits: limits.iter().map(|key| Limit::of(key, &self.hidden)).collect(),
        }))
    }

    /// Reads the status of a job or a group. The caller hides its parts.
    pub(crate) async fn status(&self, id: Uuid) -> Result<StoredStatus> {
        within(STATUS_TIMEOUT, Box::pin(StoredStatus::read(&*self.tables, id))).await
    }

    /// Returns the outbox row that has a job, if one does.
    pub(crate) async fn find_row(&self, id: Uuid) -> Result<Option<StoredRow>> {
        within(STATUS_TIMEOUT, Box::pin(find_outbox_row(&*self.tables, id))).await
    }

    /// Lists the tracked jobs that match the parameters.
    pub(crate) async fn jobs(&self, mut params: Params) -> Result<JobList> {
        let trimmed = |texts: Vec<String>| texts.iter().map(|text| text.trim().to_owned()).collect();
        let mut filter = JobFilter::new().after(params.take::<PageToken>("after")?);
        (filter.tag, filter.states) = (params.take("tag")?, params.take_all("state")?);
        (filter.job_types, filter.queues) =
            (trimmed(params.take_all("type")?), trimmed(params.take_all("queue")?));
        filter.group = params.take::<String>("group")?.as_deref().map(parse_group_id).transpose()?;
        filter.limit = params.take("limit")?.unwrap_or(filter.limit);
        if let Some((name, _)) = params.0.iter().find(|(name, _)| name != "newer_than") {
            return Err(Failure::invalid(format!("the parameter `{name}` is unknown")));
        }
        if !(1..=JobFilter::MAX_LIMIT).contains(&filter.limit) {
            return Err(Failure::invalid("the `limit` must be from 1 to 1,000"));
        }
        if filter.tag.is_some() && !self.hidden.is_empty() {
            return Err(Failure::invalid(
                "tags often come from payloads, so they are hidden and can't be searched",
            ));
        }
        let page = in_time(Box::pin(list_jobs(&*self.tables, &filter))).await?;
        let jobs = page.jobs.into_iter().map(|job| self.hidden.status(job)).collect();
        Ok(JobList { jobs, next: page.next, has_stopped: page.has_stopped })
    }

    pub(crate) async fn waive(&self, id: Uuid) -> Result<()> {
        match in_time(self.tables.waive(id)).await? {
            true => Ok(()),
            false => Err(Failure::invalid(format!(
                "the job can't be waived: {}",
                self.status(id).await?.why_not_waived()
            ))),
        }
    }

    pub(crate) async fn groups(&self) -> Result<Groups> {
        Ok(Groups { groups: in_time(self.tables.groups(MAX_LISTED)).await? })
    }

    /// Reads the group with the parameter `id`.
    pub(crate) async fn group(&self, mut params: Params) -> Result<GroupView> {
        let id = parse_group_id(&params.require::<String>("id")?)?;
        let unknown = || Failure::not_found(format!("there is no group {id}; its retention may have ended"));
        let group = in_time(self.tables.group_status(id)).await?.ok_or_else(unknown)?;
        Ok(GroupView { group, follow_ups: self.follow_ups(id).await? })
    }

    pub(crate) async fn follow_ups(&self, group: Uuid) -> Result<Vec<FollowUpStatus>> {
        in_time(self.tables.follow_ups(group)).await
    }

    pub(crate) async fn put_back(&self, row: i64) -> Result<()> {
        let is_changed = in_time(self.tables.put_back(row, None)).await?;
        self.finish_change(row, is_changed).await
    }

    /// Deletes a row only if it is still set aside, as the page has shown it.
    pub(crate) async fn delete(&self, row: i64) -> Result<()> {
        let is_set_aside = !in_time(self.tables.rows(&set_aside(vec![row]))).await?.is_empty();
        self.finish_change(row, is_set_aside && in_time(self.tables.delete(row)).await?).await
    }

    /// Frees the key with the parameter `name`, if the job with the parameter `id` still holds it.
    pub(crate) async fn release(&self, form: &str) -> Result<()> {
        let (name, id): (String, _) =
            Params::read(form, |params| Ok((params.require("name")?, params.require("id")?)))?;
        let mut filter = KeyFilter::default();
        filter.job_ids = vec![id];
        match in_time(self.tables.keys(&filter))
            .await?
            .iter()
            .find(|key| self.shown((*key).clone()).name == name)
        {
            Some(key) if in_time(self.tables.release(key)).await? => Ok(()),
            _ => Err(Failure::not_found("this job no longer holds the key")),
        }
    }

    /// Hides the text of a key and its hash if any part of the payloads is hidden.
    fn shown(&self, mut key: HeldKey) -> HeldKey {
        if !self.hidden.is_empty() {
            (key.name, key.key) = (self.hidden.mask(&key.name), Some(PLACEHOLDER.to_owned()));
        }
        key
    }

    /// Counts the unsuccessful jobs. The result is `None` without the index of the states.
    pub(crate) async fn counts(&self) -> Loaded<Option<StateCounts>> {
        let tables = self.tables.clone();
        self.counts
            .get(async move { within(STATUS_TIMEOUT, tables.count_jobs(&JobFilter::new(), false)).await })
            .await
    }

    pub(crate) async fn find_mark(&self, id: Uuid) -> Result<Option<FinishedJob>> {
        within(STATUS_TIMEOUT, self.tables.finished_job(id)).await
    }

    async fn finish_change(&self, row: i64, is_changed: bool) -> Result<()> {
        self.survey.clear().await;
        is_changed
            .then_some(())
            .ok_or_else(|| Failure::not_found(format!("row {row} is missing, or is not set aside")))
    }
}

fn parse_group_id(text: &str) -> Result<Uuid> {
    parse_job_id(text).map_err(|_| Failure::invalid("a group id has 32 hexadecimal digits"))
}

/// Selects the rows with these ids that are set aside. Without ids, selects any such rows.
fn set_aside(rows: Vec<i64>) -> RowFilter {
    let mut filter = RowFilter::default();
    (filter.rows, filter.state, filter.limit) = (rows, Some(RowState::SetAside), Some(MAX_LISTED));
    filter
}

async fn in_time<T>(request: TablesReply<'_, T>) -> Result<T> {
    within(DATABASE_TIMEOUT, request).await
}

async fn within<T>(limit: Duration, request: TablesReply<'_, T>) -> Result<T> {
    let result = timeout(limit, request).await;
    let result = result.map_err(|_| Failure::unavailable("the database did not respond in time"))?;
    result.map_err(|error| Failure::unavailable(describe_database_error(&error)))
}

fn to_counts(rows: &QueueRows) -> Counts {
    let QueueRows { queue, scope, waiting, late, delayed, held, asleep, set_aside, lag, error, .. } =
        rows.clone();
    Counts {
        queue,
        scope,
        waiting,
        late,
        delayed,
        held,
        asleep,
        set_aside,
        lag_ms: lag.as_millis() as u64,
        error,
    }
}

fn to_row(row: StoredRow) -> Row {
    let job = row.envelope.as_ref();
    Row {
        row: row.row,
        scope: row.scope,
        queue: job.map(|job| truncate(&job.queue, MAX_TEXT_CHARS)),
        job_type: job.map(|job| truncate(&job.job_type, MAX_TEXT_CHARS)),
        id: job.map(|job| job.job_id.to_string()),
        error: row.error.map(|error| truncate(&error, MAX_TEXT_CHARS)),
    }
}

fn to_key(key: HeldKey) -> Key {
    Key {
        name: key.name,
        scope: key.scope,
        key: key.key,
        job_type: key.job_type,
        id: key.job_id.to_string(),
        mode: key.mode.map(KeyMode::as_str),
        expires_in_ms: key.expires_in.as_millis() as u64,
    }
}
