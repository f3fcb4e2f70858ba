//! Reports the state of a relay's outbox to health, the log and the metrics.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::Ordering::Relaxed,
    time::Duration,
};

use queuey_core::{
    control::{Problem, ProblemKind},
    operate::PARKED_SUFFIX,
    outbox::{LimitedKey, OutboxSurvey, QueueRows},
    store::{CheckReporter, now_ms},
};
use tokio::time::{Instant, sleep};
use tracing::{debug, info, warn};

use super::{
    Engine, Role,
    duties::{MIN_SURVEY_INTERVAL, Next, SHARE_INTERVAL},
};
use crate::{
    Result,
    database::{LockWait, Mode, transact},
    feature::{
        concurrency::overview::add_waits,
        counters::{set_gauges, set_key_wait, set_rows},
    },
    table::{
        leaders,
        leaders::DelayedRows,
        once::relays,
        outbox::{selection::EVENT_LABEL, survey::Extent},
    },
    tables::survey_tables,
};

/// Pause after a survey, as a multiple of its duration. The survey of a leader reads all delayed rows.
const SURVEY_PAUSE_FACTOR: u32 = 20;

/// Maximum number of queues that the check describes.
const MAX_DESCRIBED_QUEUES: usize = 10;

/// Number of the fullest keys that the check describes.
const MAX_DESCRIBED_KEYS: usize = 3;

const EXHAUSTED_ADVICE: &str = "enlarge the pool if handlers or other code need that many, and restart the process if they have leaked them; \
     see \"Your own statements\" in docs/operating/database.md";

const CONTESTED: &str =
    "relays of several virtual hosts take the same rows, so jobs may run in the wrong application";
const CONTESTED_ADVICE: &str = "give each application its own `scope`, or each relay its `queues`";

/// The state of a relay's surveys.
pub(super) struct Surveys {
    latest: Result<OutboxSurvey>,
    next_at: Instant,
    gauged_queues: BTreeSet<String>,
    gauged_groups: BTreeSet<String>,
    /// The count that the relay has last shared as the leader, with the time.
    shared: Option<(DelayedRows, Instant)>,
}

impl Default for Surveys {
    fn default() -> Self {
        Surveys {
            latest: Ok(OutboxSurvey::default()),
            next_at: Instant::now(),
            gauged_queues: BTreeSet::new(),
            gauged_groups: BTreeSet::new(),
            shared: None,
        }
    }
}

impl Engine {
    pub(super) async fn report_condition(&self, check: &CheckReporter) -> Next {
        let mut surveys = self.state.surveys.lock().await;
        tokio::select! {
            biased;
            () = self.renew(&mut surveys) => {}
            () = self.report_batches(check) => {}
        }
        match &surveys.latest {
            Ok(survey) => {
                let failures = [self.state.failure.lock().clone(), self.state.sweep_failure.lock().clone()];
                report(check, describe(survey, failures));
            }
            Err(error) => self.report_failure(check, &format!("the relay cannot read the tables: {error}")),
        }
        Next::AsUsual
    }

    /// Reports failed batches while a survey waits, as it does for a silent database.
    async fn report_batches(&self, check: &CheckReporter) {
        loop {
            sleep(MIN_SURVEY_INTERVAL).await;
            if let Some(failure) = &*self.state.failure.lock() {
                self.report_failure(check, failure);
            }
        }
    }

    fn report_failure(&self, check: &CheckReporter, failure: &str) {
        let mut problem = Problem::new(ProblemKind::Database, failure);
        if self.pool.is_exhausted_by_use() {
            problem = problem
                .map_facts(|facts| format!("{facts}; all connections of the pool are in use"))
                .hence(EXHAUSTED_ADVICE);
        }
        let detail = problem.to_string();
        report(check, Condition { problems: vec![problem], without_keys: detail.clone(), detail });
    }

    /// Registers the relay's kind, and surveys the tables if that is due.
    async fn renew(&self, surveys: &mut Surveys) {
        let follows = self.role() == Role::Follower;
        if follows {
            surveys.shared = None;
        }
        if !follows && let Err(error) = self.register().await {
            debug!(%error, "the relay cannot register in the database");
        }
        if Instant::now() < surveys.next_at {
            return;
        }
        let surveying = transact!(&self.upkeep, if follows { Mode::Scan } else { Mode::Check }, |tx| {
            let started = Instant::now();
            let delayed = if follows { leaders::shared_count(tx, self.state.candidate).await? } else { None };
            let extent = if delayed.is_some() { Extent::Undelayed } else { Extent::Awake };
            let mut survey = survey_tables(tx, Some(&self.scope), extent).await?;
            if let Some(delayed) = delayed {
                survey.queues = delayed.add_to(&self.scope, survey.queues);
            }
            if survey.keys.iter().any(|key| key.held > 0) {
                add_waits(tx, &mut survey.keys).await?;
            }
            surveys.next_at = started + started.elapsed() * SURVEY_PAUSE_FACTOR;
            Ok(survey)
        });
        surveys.latest = surveying.await;
        let Ok(survey) = &mut surveys.latest else { return };
        let delayed = DelayedRows::of(&survey.queues);
        self.publish_survey(survey, &mut surveys.gauged_queues);
        let waits = longest_standstills(&survey.keys, now_ms());
        surveys.gauged_groups.extend(waits.keys().map(|group| (*group).to_owned()));
        for group in &surveys.gauged_groups {
            set_key_wait(&self.scope, group, waits.get(&**group).copied().unwrap_or_default());
        }
        // A relay that has taken over during its survey has only the count of its predecessor.
        if !follows && self.role() == Role::Leader {
            self.share(delayed, &mut surveys.shared).await;
        }
    }

    async fn share(&self, delayed: DelayedRows, shared: &mut Option<(DelayedRows, Instant)>) {
        if shared.as_ref().is_some_and(|(count, at)| *count == delayed && at.elapsed() < SHARE_INTERVAL) {
            return;
        }
        let sharing = transact!(&self.upkeep, Mode::Write(LockWait::Brief), |tx| {
            leaders::share(tx, self.state.candidate, &delayed).await
        });
        let result = sharing
            .await
            .inspect_err(|error| debug!(%error, "the relay cannot share its count of the delayed rows"));
        *shared = result.is_ok().then(|| (delayed, Instant::now()));
    }

    async fn register(&self) -> Result<()> {
        let Some(virtual_host) = self.backend.virtual_host() else { return Ok(()) };
        let sets = self.sets.iter().filter_map(|set| set.iter().map(|queue| &*queue.name).min());
        for queue in Vec::from_iter(sets.chain(self.sets.is_empty().then_some(""))) {
            transact!(&self.upkeep, Mode::Scan, |tx| relays::register(tx, &self.scope, queue, &virtual_host)
                .await)
            .await?;
        }
        Ok(())
    }

    /// Removes the queues of other relays from a survey, and sets the gauges. `reported` has the queues with gauges.
    fn publish_survey(&self, survey: &mut OutboxSurvey, reported: &mut BTreeSet<String>) {
        self.state.is_contested.store(survey.is_contested, Relaxed);
        // Late rows may have no relay at all, which is intended only for parked rows.
        let own = self.own_labels();
        survey.queues.retain(|rows| {
            rows.late > 0 && !rows.queue.ends_with(PARKED_SUFFIX)
                || rows.queue.starts_with(EVENT_LABEL)
                || own.as_ref().is_none_or(|own| own.contains(&rows.queue))
        });
        let lag = survey.queues.iter().map(|rows| rows.lag).max().unwrap_or_default();
        set_gauges(&self.scope, lag, survey.queues.iter().map(|rows| rows.set_aside).sum());
        let present = survey.queues.iter().map(|rows| rows.queue.clone()).collect();
        for gone in std::mem::replace(reported, present).difference(reported) {
            set_rows(&self.scope, gone, &QueueRows::default());
        }
        survey.queues.iter().for_each(|rows| set_rows(&self.scope, &rows.queue, rows));
    }
}

/// Returns, for each concurrency group, the longest time for which one of its keys has had held jobs and no start.
fn longest_standstills(keys: &[LimitedKey], now_ms: u64) -> BTreeMap<&str, Duration> {
    let mut longest = BTreeMap::<_, Duration>::new();
    for key in keys {
        // A key with a free or reserved place waits for its queue, which has its own alerts.
        if key.running < key.limit.into() {
            continue;
        }
        let Some(waited) = key.waited else { continue };
        let started_ms = key.blockers.iter().filter_map(|blocker| blocker.started_at_ms).max().unwrap_or(0);
        let stood = waited.min(Duration::from_millis(now_ms.saturating_sub(started_ms)));
        let known = longest.entry(&*key.group).or_default();
        *known = stood.max(*known);
    }
    longest
}

/// The result of the outbox's health check.
#[derive(Debug)]
struct Condition {
    problems: Vec<Problem>,
    detail: String,
    /// The detail without the keys of held jobs.
    without_keys: String,
}

fn report(check: &CheckReporter, Condition { problems, detail, without_keys }: Condition) {
    let is_degraded = !problems.is_empty();
    match check.report_problems(problems, without_keys) {
        true if is_degraded => warn!("the outbox needs attention: {detail}"),
        true => info!("the outbox is healthy again"),
        false => {}
    }
}

/// Returns the condition of the outbox. `failures` are those of the last batch and sweep.
fn describe(survey: &OutboxSurvey, failures: [Option<String>; 2]) -> Condition {
    let is_troubled = |rows: &QueueRows| rows.late + rows.set_aside > 0 || rows.error.is_some();
    let mut queues =
        Vec::from_iter(survey.queues.iter().filter(|rows| rows.waiting + rows.held > 0 || is_troubled(rows)));
    queues.sort_by_key(|rows| !is_troubled(rows));
    let of_rows = |facts: &str| Problem::new(ProblemKind::OutboxRows, facts);
    let mut problems =
        Vec::from_iter(survey.is_contested.then(|| of_rows(CONTESTED).hence(CONTESTED_ADVICE)));
    problems.extend(survey.split.as_deref().map(of_rows));
    problems.extend(failures.into_iter().flatten().map(|why| Problem::new(ProblemKind::Database, why)));
    let mut parts = Vec::from_iter(problems.iter().map(Problem::to_string));
    let described = queues.iter().take(MAX_DESCRIBED_QUEUES);
    let troubled =
        Vec::from_iter(described.clone().filter(|rows| is_troubled(rows)).map(|rows| describe_rows(rows)));
    problems.extend((!troubled.is_empty()).then(|| of_rows(&troubled.join("; "))));
    parts.extend(described.map(|rows| describe_rows(rows)));
    let more = queues.len().saturating_sub(MAX_DESCRIBED_QUEUES);
    parts.extend((more > 0).then(|| format!("{more} more queues")));
    let without_keys = parts.join("; ");
    parts.extend(survey.keys.iter().filter(|key| key.held > 0).take(MAX_DESCRIBED_KEYS).map(|key| {
        let LimitedKey { group, key, limit, running, held, .. } = key;
        format!("key {key:?} of {}: {held} held, {running} of {limit} running", group.escape_debug())
    }));
    Condition { problems, detail: parts.join("; "), without_keys }
}

fn describe_rows(QueueRows { queue, waiting, late, held, set_aside, error, .. }: &QueueRows) -> String {
    let held = if *held > 0 { format!(", {held} held") } else { String::new() };
    let error =
        error.as_ref().map_or(String::new(), |error| format!(" ({})", error.replace(char::is_control, " ")));
    let queue = if queue.is_empty() { "no queue".to_owned() } else { queue.replace(char::is_control, " ") };
    format!("{queue}: {waiting} waiting, {late} late, {set_aside} set aside{held}{error}")
}

#[cfg(test)]
mod tests {
    use queuey_core::outbox::Blocker;

    use super::*;

    #[test]
    fn only_the_full_detail_names_a_key() {
        let mut key = LimitedKey::default();
        "acme".clone_into(&mut key.key);
        key.held = 9;
        let mut survey = OutboxSurvey::default();
        survey.keys.push(key);
        let condition = describe(&survey, [Some("a batch has failed".to_owned()), None]);
        assert!(condition.detail.contains(r#"; key "acme""#), "{condition:?}");
        assert_eq!(condition.without_keys, "a batch has failed");
    }

    #[test]
    fn a_moving_key_hides_no_stuck_key_of_its_group() {
        let key = |group: &str, limit, started_at_ms: Option<u64>| {
            let mut key = LimitedKey::default();
            group.clone_into(&mut key.group);
            key.limit = limit;
            key.running = started_at_ms.is_some().into();
            key.waited = Some(Duration::from_millis(900));
            key.blockers.push(Blocker::default());
            key.blockers[0].started_at_ms = started_at_ms;
            key
        };
        let keys = [
            key("stuck", 1, Some(200)),
            key("stuck", 1, Some(990)),
            key("moving", 1, Some(990)),
            key("paused", 0, None),
            key("reserved", 1, None),
        ];
        let expected = [("moving", 10), ("paused", 900), ("stuck", 800)];
        assert_eq!(
            longest_standstills(&keys, 1_000),
            expected.map(|(group, ms)| (group, Duration::from_millis(ms))).into()
        );
    }
}
