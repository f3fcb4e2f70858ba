//! Lists statuses, the newest first.
//!
//! A list follows one index: that of a tag, of a group, or of the ids. An index on the state would slow every update,
//! so the other parts of a filter apply to a *window* of that index. A page reads a few windows, and then stops.
//!
//! Most ids start with their time. The others have a [place](super::identity::place) under a tag of their own. Those that
//! an earlier version has stored lack it, and so end the list.

use queuey_core::{
    status::{JobFilter, JobPage, JobState, PageToken, Status},
    store::{key_of_tag, sql_millis as millis},
};
use tracing::warn;
use uuid::Uuid;

use super::{
    Statuses,
    identity::{end_of_timed_ids, owner_column},
    job_row::BLOCKED,
    reading::{STATUS_COLUMNS, is_held, status_columns},
    sql::explain,
    tags::UNTIMED_JOB,
};
use crate::{
    Database, Error, Result,
    db::{
        Step, TIMEOUT,
        Value::Text,
        migration::{Probe, probe},
        storable, transact, within,
    },
    once::keys::job_id,
};

/// Numbers of the entries of an index that a page reads, until it is full.
const WINDOWS: [usize; 4] = [1_024, 4_000, 15_000, 30_000];

/// A further test of each listed job.
pub(crate) type Keep<'a> = &'a (dyn Fn(&Status) -> bool + Sync);

/// An index whose entries are ordered by their places.
#[derive(Clone, Copy)]
enum Index {
    Ids,
    Members(Uuid),
    Tag(Uuid),
}

impl Index {
    /// Returns the query for `columns` of the entries from `lower` to before `upper`. With `conditions`, it has
    /// the columns of the statuses.
    fn query(self, columns: &str, (lower, upper): (Uuid, Uuid), conditions: Option<&str>) -> String {
        let join = conditions.map_or("", |_| "join queuey_jobs on id = tagged");
        let (entries, order) = match self {
            Index::Ids => ("queuey_jobs where".to_owned(), "id"),
            Index::Members(id) => {
                (format!("queuey_jobs where group_id > '' and group_id = '{id}' and"), "group_id desc, id")
            }
            Index::Tag(key) => (format!("queuey_tags {join} where tag = '{key}' and"), "tag desc, place"),
        };
        let (place, conditions) =
            (if let Index::Tag(_) = self { "place" } else { "id" }, conditions.unwrap_or(""));
        format!(
            "select {columns}{place} from {entries} {place} >= '{lower}' and {place} < '{upper}'{conditions} \
             order by {order} desc"
        )
    }
}

/// The statements of one page.
struct Search<'a> {
    filter: &'a JobFilter,
    limit: usize,
    probe: Probe,
    /// The indexes, each with the conditions for its rows.
    indexes: Vec<(Index, String)>,
    /// The values of those conditions.
    texts: Vec<String>,
}

impl<DB: Database> Statuses<DB> {
    /// Returns a page of the jobs of a scope, or of all scopes with `None`.
    pub(crate) async fn list(
        &self,
        filter: &JobFilter,
        scope: Option<&str>,
        keep: Keep<'_>,
    ) -> Result<JobPage> {
        let reading = transact!(Step::of_relay(&self.pool), |connection| {
            let search = self.plan(filter, scope, probe::<DB>(connection).await?)?;
            self.read_page(connection, &search, keep).await
        });
        within(TIMEOUT, reading).await.map_err(explain)
    }

    fn plan<'a>(&self, filter: &'a JobFilter, scope: Option<&str>, probe: Probe) -> Result<Search<'a>> {
        let (mut conditions, mut texts) = (String::new(), Vec::new());
        let owners = match scope.filter(|_| probe.has_tags && filter.group.is_none()) {
            // A row without an owner was enqueued without a scope.
            Some("") => vec![owner_column(""), String::new()],
            scope => Vec::from_iter(scope.map(owner_column)),
        };
        for (column, allowed) in
            [("job_type", &filter.job_types), ("queue", &filter.queues), ("owner", &owners)]
        {
            if !allowed.is_empty() {
                conditions += &format!(" and {column} in ({})", vec!["?"; allowed.len()].join(", "));
                texts.extend(allowed.iter().map(|text| storable(text, usize::MAX)));
            }
        }
        if !filter.states.is_empty() {
            let overdue = probe.now.saturating_sub(millis(self.overdue_after)).max(0);
            let states = Vec::from_iter(filter.states.iter().map(|state| condition(*state, probe, overdue)));
            conditions += &format!(" and ({})", states.join(" or "));
        }
        let indexes = match (&filter.tag, filter.group) {
            (Some(_), _) if !probe.has_tags => return Err(Error::NoTagTable),
            (Some(tag), group) => {
                let group = group.map(|id| format!(" and group_id = '{id}'")).unwrap_or_default();
                vec![(Index::Tag(key_of_tag(tag)), conditions + &group)]
            }
            (None, Some(group)) => vec![(Index::Members(group), conditions)],
            (None, None) if !probe.has_tags => vec![(Index::Ids, conditions)],
            (None, None) => vec![
                (Index::Ids, format!("{conditions} and job_id = ''")),
                (Index::Tag(UNTIMED_JOB), format!("{conditions} and job_id <> ''")),
            ],
        };
        Ok(Search {
            filter,
            limit: filter.limit.clamp(1, JobFilter::MAX_LIMIT) as usize,
            probe,
            indexes,
            texts,
        })
    }

    async fn read_page(
        &self,
        connection: &mut DB::Connection,
        search: &Search<'_>,
        keep: Keep<'_>,
    ) -> Result<JobPage> {
        let Search { filter, limit, probe, ref indexes, .. } = *search;
        // The ids above `start` come last.
        let start = if let Index::Ids = indexes[0].0 { end_of_timed_ids(probe.now) } else { Uuid::max() };
        let (mut found, mut upper) = (Vec::new(), Some(filter.after.map_or(start, |token| token.0)));
        for window in WINDOWS {
            let Some(end) = upper.filter(|_| found.len() <= limit) else { break };
            let floor = if end > start { start } else { Uuid::nil() };
            let (mut jobs, lower) = self.read_window(connection, search, (floor, end), window).await?;
            jobs.retain(|(_, job)| is_exact_match(filter, job) && keep(job));
            found.append(&mut jobs);
            upper = if lower > floor {
                Some(lower)
            } else {
                (floor < start && start < Uuid::max()).then(Uuid::max)
            };
        }
        let mut page = JobPage::default();
        page.next = if found.len() > limit { Some(found[limit - 1].0) } else { upper }.map(PageToken);
        page.has_stopped = page.next.is_some() && found.len() < limit;
        page.jobs = found.into_iter().take(limit).map(|(_, job)| job).collect();
        Ok(page)
    }

    /// Reads the jobs of up to `window` entries of each index, until one index has more than a page. Returns them with
    /// their places, and the lowest place that all indexes have reached.
    async fn read_window(
        &self,
        connection: &mut DB::Connection,
        search: &Search<'_>,
        (mut lower, upper): (Uuid, Uuid),
        window: usize,
    ) -> Result<(Vec<(Uuid, Status)>, Uuid)> {
        let wanted = search.limit + 1;
        for (index, _) in &search.indexes {
            let sql = format!("{} limit 1 offset {window}", index.query("", (lower, upper), None));
            if let Some(last) = DB::fetch_as(connection, false, &sql, &[]).await?.pop() {
                lower = job_id::<DB>(&last, 0)?;
            }
        }
        let (columns, mut jobs) = (status_columns(search.probe.has_tags) + ", ", Vec::new());
        let values = Vec::from_iter(search.texts.iter().map(|text| Text(text)));
        for (index, conditions) in &search.indexes {
            let sql = format!("{} limit {wanted}", index.query(&columns, (lower, upper), Some(conditions)));
            for (count, row) in (1..).zip(&DB::fetch_as(connection, false, &sql, &values).await?) {
                let place = job_id::<DB>(row, STATUS_COLUMNS)?;
                match self.read_status(row) {
                    Ok((_, status)) => jobs.push((place, status)),
                    Err(error) => {
                        warn!(%error, row = DB::text(row, 0)?, "a status is malformed, and is not listed");
                    }
                }
                lower = if count == wanted { place } else { lower };
            }
        }
        jobs.retain(|(place, _)| *place >= lower);
        jobs.sort_unstable_by_key(|(place, _)| std::cmp::Reverse(*place));
        Ok((jobs, lower))
    }
}

/// Returns the condition for the rows that a reader sees in a state. A job that was due before `overdue` is overdue.
fn condition(state: JobState, Probe { now, has_tags }: Probe, overdue: i64) -> String {
    let is_overdue = format!("(due_at > 0 and due_at < {overdue})");
    let is_held = is_held(has_tags);
    match state {
        JobState::Held => is_held.to_owned(),
        JobState::Waiting => {
            format!("state = 'waiting' and due_at <> {BLOCKED} and not {is_overdue} and not {is_held}")
        }
        JobState::Retrying => format!("state = 'retrying' and not {is_overdue} and not {is_held}"),
        JobState::Overdue => format!("state in ('waiting', 'retrying') and {is_overdue} and not {is_held}"),
        JobState::Blocked => format!("state = 'waiting' and due_at = {BLOCKED}"),
        JobState::Running => format!("state = 'running' and due_at > {now}"),
        JobState::Interrupted => format!("state = 'running' and due_at <= {now}"),
        state => format!("state = '{state}'"),
    }
}

/// Repeats the tests of texts. MySQL ignores their case, and a tag may have outlasted an earlier job with the same id.
fn is_exact_match(filter: &JobFilter, job: &Status) -> bool {
    let allows = |names: &[String], name| names.is_empty() || names.contains(name);
    allows(&filter.job_types, &job.job_type)
        && allows(&filter.queues, &job.queue)
        && filter.tag.as_ref().is_none_or(|tag| job.tags.contains(tag))
}
