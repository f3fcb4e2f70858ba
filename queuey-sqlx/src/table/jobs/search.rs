//! The statements that list statuses, the newest first.
//!
//! A list follows one index: that of a tag, of a group, of the ids, or the optional one of the states. The other parts of a
//! filter apply to a *window* of that index.
//!
//! Most ids start with their time. The others have a [place](crate::table::time::place) under a tag of their own. Those that
//! an earlier version has stored lack it, and so end the list.

use std::{cmp::Reverse, iter, ops::Range, time::Duration};

use queuey_core::{
    outbox::StateCounts,
    status::{JobFilter, JobState},
    store::{key_of_tag, sql_millis as millis},
};
use tracing::warn;
use uuid::Uuid;

use crate::{
    Result,
    database::{Transaction, Value, bulk::join, state_index, text::storable},
    table::{
        jobs::{
            job_row::{BLOCKED, owner_column},
            view::{IS_HELD, JobView, view_columns},
        },
        tags::IndexEntry,
        time::end_of_timed_ids,
    },
};

/// The statements for one filter.
pub(crate) struct Search {
    /// The place at which the list begins. Any places above it come last.
    pub(crate) start: Uuid,
    /// The indexes, each with a further condition for its rows.
    indexes: Vec<(Index, String)>,
    columns: String,
    conditions: String,
    values: Vec<Value<'static>>,
    /// The selected states with their conditions.
    states: Vec<(JobState, String)>,
}

/// The matches in a part of the indexes.
pub(crate) struct Window {
    /// The jobs with their places, the highest first.
    pub(crate) jobs: Vec<(Uuid, JobView)>,
    /// The lowest place that all indexes have reached.
    pub(crate) lowest: Uuid,
}

/// An index whose entries are ordered by their places.
#[derive(Clone, Copy)]
enum Index {
    Ids,
    Members(Uuid),
    Tag(Uuid),
    /// A stored state, with the condition that selects the index.
    State(JobState, &'static str),
}

impl Search {
    /// Plans the search in a scope, or in all scopes with `None`.
    pub(crate) async fn plan(
        tx: &mut Transaction<'_>,
        filter: &JobFilter,
        scope: Option<&str>,
        overdue_after: Duration,
    ) -> Result<Self> {
        let now = tx.now().await?;
        let mut indexes = choose_indexes(filter);
        let start = if let (Index::Ids, _) = indexes[0] { end_of_timed_ids(now) } else { Uuid::max() };
        let suits_state_index = !filter.states.is_empty() && !filter.states.contains(&JobState::Succeeded);
        if matches!(indexes[0], (Index::Ids, _)) && suits_state_index && state_index::exists(tx).await? {
            let stored = JobState::ALL
                .iter()
                .filter(|stored| filter.states.iter().any(|it| is_stored_as(*it, **stored)));
            let condition = state_index::condition(tx.dialect);
            indexes = stored.map(|state| (Index::State(*state, condition), String::new())).collect();
        }
        let mut search = Search {
            start,
            indexes,
            columns: view_columns(),
            conditions: String::new(),
            values: Vec::new(),
            states: Vec::new(),
        };
        search.allow(&tx.dialect.exact("job_type"), &filter.job_types);
        search.allow(&tx.dialect.exact("queue"), &filter.queues);
        if filter.group.is_none() {
            let owner = tx.dialect.exact("owner");
            match scope {
                // A row without an owner was enqueued without a scope.
                Some("") => search.allow(&owner, &[owner_column(scope), owner_column(None)]),
                Some(_) => search.allow(&owner, &[owner_column(scope)]),
                None => {}
            }
        }
        if !filter.states.is_empty() {
            let overdue = now.saturating_sub(millis(overdue_after)).max(0);
            search.states =
                filter.states.iter().map(|state| (*state, condition(*state, now, overdue))).collect();
            let states = search.states.iter().map(|(_, condition)| condition.as_str());
            search.conditions += &format!(" and ({})", Vec::from_iter(states).join(" or "));
        }
        Ok(search)
    }

    /// Reads up to `size` entries of each index from the top of `places`, until one index has `wanted` matches.
    pub(crate) async fn read_window(
        &self,
        tx: &mut Transaction<'_>,
        mut places: Range<Uuid>,
        size: usize,
        wanted: usize,
    ) -> Result<Window> {
        for (index, _) in &self.indexes {
            let sql = format!("{} limit 1 offset {size}", index.query("", &places, None));
            if let Some(last) = tx.query_uncached(&sql, &[]).await?.pop() {
                places.start = last;
            }
        }
        let mut jobs = Vec::new();
        for (index, condition) in &self.indexes {
            let columns = format!(", id, {}", self.columns);
            let conditions = format!("{}{condition}", self.conditions);
            let sql = format!("{} limit {wanted}", index.query(&columns, &places, Some(&conditions)));
            let rows: Vec<(Uuid, (String, Result<JobView>))> = tx.query_uncached(&sql, &self.values).await?;
            if let Some((last, _)) = rows.get(wanted - 1) {
                places.start = *last;
            }
            for (place, (row, job)) in rows {
                match job {
                    Ok(job) => jobs.push((place, job)),
                    Err(error) => warn!(%error, row, "a status is malformed, and is not listed"),
                }
            }
        }
        jobs.retain(|(place, _)| *place >= places.start);
        jobs.sort_unstable_by_key(|(place, _)| Reverse(*place));
        Ok(Window { jobs, lowest: places.start })
    }

    /// Returns `true` if no index narrows the search.
    pub(crate) fn reads_all(&self) -> bool {
        matches!(self.indexes[0], (Index::Ids, _))
    }

    /// Counts the matches in each selected state.
    pub(crate) async fn count(&self, tx: &mut Transaction<'_>) -> Result<StateCounts> {
        let mut counts = Vec::from_iter(self.states.iter().map(|(state, _)| (*state, 0)));
        if counts.is_empty() {
            return Ok(counts);
        }
        let cases =
            self.states.iter().enumerate().map(|(at, (_, condition))| format!("when {condition} then {at}"));
        let cases = Vec::from_iter(cases).join(" ");
        for (index, condition) in &self.indexes {
            let sql = format!(
                "select case {cases} else {} end, count(*) from {} 1 = 1{}{condition} group by 1",
                i64::MAX,
                index.entries(true),
                self.conditions
            );
            for (at, count) in tx.query_uncached::<(u64, u64)>(&sql, &self.values).await? {
                if let Some((_, sum)) = counts.get_mut(at as usize) {
                    *sum += count;
                }
            }
        }
        Ok(counts)
    }

    /// Allows only these texts in a column, unless there are none.
    fn allow(&mut self, column: &str, texts: &[String]) {
        if !texts.is_empty() {
            self.conditions += &format!(" and {column} in ({})", join(iter::repeat_n("?", texts.len())));
            self.values.extend(texts.iter().map(|text| storable(text, usize::MAX).into()));
        }
    }
}

impl Index {
    /// Returns the tables and the start of the conditions.
    fn entries(self, needs_statuses: bool) -> String {
        let join = if needs_statuses { "join queuey_jobs on id = tagged" } else { "" };
        match self {
            Index::Ids => "queuey_jobs where".to_owned(),
            Index::Members(id) => format!("queuey_jobs where group_id > '' and group_id = '{id}' and"),
            Index::Tag(key) => format!("queuey_tags {join} where tag = '{key}' and"),
            Index::State(state, condition) => format!("queuey_jobs {condition} state = '{state}' and"),
        }
    }

    /// Returns the query for the place and further `columns` of entries. With `conditions`, it can use the statuses.
    fn query(self, columns: &str, Range { start, end }: &Range<Uuid>, conditions: Option<&str>) -> String {
        let entries = self.entries(conditions.is_some());
        let order = match self {
            Index::Ids | Index::State(..) => "queuey_jobs.id desc",
            Index::Members(_) => "group_id desc, queuey_jobs.id desc",
            Index::Tag(_) => "tag desc, place desc",
        };
        let place = if let Index::Tag(_) = self { "place" } else { "id" };
        format!(
            "select {place}{columns} from {entries} {place} >= '{start}' and {place} < '{end}'{} order by {order}",
            conditions.unwrap_or_default()
        )
    }
}

fn choose_indexes(filter: &JobFilter) -> Vec<(Index, String)> {
    match (&filter.tag, filter.group) {
        (Some(tag), Some(group)) => vec![(Index::Tag(key_of_tag(tag)), format!(" and group_id = '{group}'"))],
        (Some(tag), None) => vec![(Index::Tag(key_of_tag(tag)), String::new())],
        (None, Some(group)) => vec![(Index::Members(group), String::new())],
        (None, None) => vec![
            (Index::Ids, " and job_id = ''".to_owned()),
            (Index::Tag(IndexEntry::UntimedJob.tag()), " and job_id <> ''".to_owned()),
        ],
    }
}

/// Returns `true` if a reader may see `visible` for a row with the state `stored`.
fn is_stored_as(visible: JobState, stored: JobState) -> bool {
    match visible {
        JobState::Held | JobState::Overdue => matches!(stored, JobState::Waiting | JobState::Retrying),
        JobState::Blocked => stored == JobState::Waiting,
        JobState::Interrupted => stored == JobState::Running,
        _ => stored == visible,
    }
}

/// Returns the condition for the rows that a reader sees in a state. A job that was due before `overdue` is overdue.
fn condition(state: JobState, now: i64, overdue: i64) -> String {
    let is_overdue = format!("(due_at > 0 and due_at < {overdue})");
    match state {
        JobState::Held => IS_HELD.to_owned(),
        JobState::Waiting => {
            format!("state = 'waiting' and due_at <> {BLOCKED} and not {is_overdue} and not {IS_HELD}")
        }
        JobState::Retrying => format!("state = 'retrying' and not {is_overdue} and not {IS_HELD}"),
        JobState::Overdue => format!("state in ('waiting', 'retrying') and {is_overdue} and not {IS_HELD}"),
        JobState::Blocked => format!("state = 'waiting' and due_at = {BLOCKED}"),
        JobState::Running => format!("state = 'running' and due_at > {now}"),
        JobState::Interrupted => format!("state = 'running' and due_at <= {now}"),
        state => format!("state = '{state}'"),
    }
}
