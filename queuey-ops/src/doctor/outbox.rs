//! Checks the rows of an outbox.

use std::{collections::BTreeSet, time::Duration};

use queuey_core::{
    Error, QueueConfig,
    backend::{now_ms, shell_word},
    control::Problem,
    operate::{Operate, PARKED_SUFFIX},
    outbox::{LimitedKey, OutboxSurvey, QueueRows},
};

use super::{
    finding::{Finding, Severity, advised, finding},
    parking::advise_return,
    reports::MIN_PAUSE_MS,
};
use crate::time::describe_time;

const ABOUT: &str = "outbox";

/// Time without a start from which the held jobs of a key are worth a warning.
const LONG_WAIT: Duration = Duration::from_secs(60);

/// Maximum number of queues whose existence is checked.
const MAX_CHECKED_QUEUES: usize = 200;

/// Maximum number of findings about single queues.
const MAX_QUEUE_FINDINGS: usize = 20;

/// Name that the rows of all events have in place of a queue.
const EVENT_LABEL: &str = "exchange:";

/// Maximum length of a queue name in AMQP.
const MAX_NAME_BYTES: usize = 255;

/// Checks an outbox for rows that don't reach the broker. Leaves out the parked rows of the queues in `reported`.
///
/// Rows of a missing queue pass if one of the `known` queues drains that queue, because a relay then moves them.
pub(super) async fn examine_rows(
    backend: &dyn Operate,
    survey: Result<&OutboxSurvey, &str>,
    known: &[QueueConfig],
    reported: &BTreeSet<&str>,
) -> Vec<Finding> {
    let survey = match survey {
        Ok(survey) => survey,
        Err(why) => return vec![finding(Severity::Problem, ABOUT, why)],
    };
    let mut missing = BTreeSet::new();
    for queue in queues_to_check(survey, known).into_iter().take(MAX_CHECKED_QUEUES) {
        if matches!(backend.level(queue).await, Err(Error::NoQueue(_))) {
            missing.insert(queue);
        }
    }
    check(survey, &missing, reported)
}

/// Returns `true` if long runs have all places of a key, and other jobs wait for them. A backlog that moves is healthy.
fn stands_still(key: &LimitedKey, now_ms: u64) -> bool {
    let is_long = |started_ms| Duration::from_millis(now_ms.saturating_sub(started_ms)) >= LONG_WAIT;
    key.limit > 0
        && key.waited >= Some(LONG_WAIT)
        && key.running >= key.limit.into()
        && key.blockers.iter().all(|blocker| blocker.started_at_ms.is_some_and(is_long))
}

/// Returns the queues that have to exist on the broker. A name with a backslash is escaped, and is left out.
fn queues_to_check<'a>(survey: &'a OutboxSurvey, known: &[QueueConfig]) -> BTreeSet<&'a str> {
    let is_drained = |name: &str| known.iter().any(|queue| queue.drains.as_deref() == Some(name));
    let names = survey.queues.iter().map(|rows| &*rows.queue).filter(|name| !name.starts_with(EVENT_LABEL));
    names
        .filter(|name| {
            (1..=MAX_NAME_BYTES).contains(&name.len()) && !name.contains('\\') && !is_drained(name)
        })
        .collect()
}

fn check(survey: &OutboxSurvey, missing: &BTreeSet<&str>, reported: &BTreeSet<&str>) -> Vec<Finding> {
    let mut problems =
        Vec::from_iter(survey.queues.iter().flat_map(|rows| describe(rows, missing.contains(&*rows.queue))));
    let more = problems.len().saturating_sub(MAX_QUEUE_FINDINGS);
    problems.truncate(MAX_QUEUE_FINDINGS);
    if more > 0 {
        problems
            .push(Problem::from(format!("{more} more findings are left out")).advise("run `queuey outbox`"));
    }
    if survey.is_contested {
        let facts =
            "relays of several virtual hosts take the same rows, so jobs may run in the wrong application";
        problems.push(Problem::from(facts).hence("set a `scope` for each application"));
    }
    problems.extend(survey.split.as_deref().map(Problem::from));
    let mut findings =
        Vec::from_iter(problems.into_iter().map(|problem| finding(Severity::Problem, ABOUT, problem)));
    if findings.is_empty() {
        findings.push(finding(Severity::Fine, ABOUT, "no row is late, failing or set aside"));
    }
    for rows in survey.queues.iter().filter(|rows| !reported.contains(&*rows.queue)) {
        let Some(advice) = advise_return(&rows.queue, true) else { continue };
        let facts = format!("jobs are parked in the outbox for `{}` (jobs: {})", rows.queue, rows.total());
        findings.push(advised(Severity::Warning, ABOUT, &facts, advice));
    }
    let paused = Vec::from_iter(survey.keys.iter().filter(|key| key.limit == 0 && key.held > 0));
    if !paused.is_empty() {
        let held: u64 = paused.iter().map(|key| key.held).sum();
        let facts = format!("jobs wait for paused keys (keys: {}, jobs: {held})", paused.len());
        findings.push(advised(Severity::Warning, ABOUT, &facts, "run `queuey outbox limits`"));
    }
    findings.extend(judge_pauses(&survey.keys, now_ms()));
    let slow = Vec::from_iter(survey.keys.iter().filter(|key| stands_still(key, now_ms())));
    if let Some(longest) = slow.iter().filter_map(|key| key.waited).max() {
        let facts = format!(
            "jobs have waited up to {} min for a place of their key (keys: {}, jobs: {})",
            longest.as_secs() / 60,
            slow.len(),
            slow.iter().map(|key| key.held).sum::<u64>()
        );
        findings.push(advised(
            Severity::Warning,
            ABOUT,
            &facts,
            "run `queuey outbox limits`, or see the page Outbox",
        ));
    }
    findings.extend(survey.old_snapshot.clone().map(|detail| finding(Severity::Warning, ABOUT, detail)));
    findings
}

/// Reports the keys that handlers have paused. The start of a pause is unknown, so the wait of its jobs counts instead.
fn judge_pauses(keys: &[LimitedKey], now_ms: u64) -> Option<Finding> {
    let end_of_long_pause = |key: &LimitedKey| {
        let until_ms = key.pause.as_ref()?.until_ms;
        let length = key.waited.unwrap_or_default() + Duration::from_millis(until_ms.saturating_sub(now_ms));
        (length >= Duration::from_millis(MIN_PAUSE_MS)).then_some((until_ms, key.held))
    };
    let pauses = Vec::from_iter(keys.iter().filter_map(end_of_long_pause));
    let last_ms = pauses.iter().map(|(until_ms, _)| *until_ms).max()?;
    let held: u64 = pauses.iter().map(|(_, held)| held).sum();
    let facts = format!(
        "handlers have paused concurrency keys (keys: {}, jobs: {held}), and the last resumes {}",
        pauses.len(),
        describe_time(last_ms, now_ms)
    );
    Some(advised(Severity::Warning, ABOUT, &facts, "run `queuey rate-keys`, or see the page Queues"))
}

/// Returns each problem of a queue's rows.
fn describe(rows: &QueueRows, is_missing: bool) -> Vec<Problem> {
    let queue = if rows.queue.is_empty() { "no queue".to_owned() } else { format!("`{}`", rows.queue) };
    let scope = if rows.scope.is_empty() { String::new() } else { format!(" in scope `{}`", rows.scope) };
    let subject = |count| match count {
        1 => format!("1 row for {queue}{scope} is"),
        _ => format!("{count} rows for {queue}{scope} are"),
    };
    let error = rows.error.as_ref().map(|error| format!(" ({error})")).unwrap_or_default();
    let in_scope =
        if rows.scope.is_empty() { String::new() } else { format!(" --scope {}", shell_word(&rows.scope)) };
    let put_back = format!("queuey outbox put-back --queue {} --all{in_scope}", shell_word(&rows.queue));
    let mut problems = Vec::new();
    if is_missing {
        let facts = format!("{} in the outbox, but the broker has no such queue", subject(rows.total()));
        problems.push(Problem::from(facts).hence(format!(
            "declare the queue, or move the rows to another one with `{put_back} --to QUEUE`"
        )));
    }
    if rows.set_aside > 0 {
        let facts = format!("{} set aside{error}", subject(rows.set_aside));
        problems.push(Problem::from(facts).advise(format!("run `{put_back}` after you fix the cause")));
    }
    if rows.late > 0 && (rows.error.is_some() || !rows.queue.ends_with(PARKED_SUFFIX)) {
        let facts = format!("{} up to {} s late{error}", subject(rows.late), rows.lag.as_secs());
        problems.push(Problem::from(facts).advise("check that a relay runs, and read its log"));
    }
    if rows.error.is_some() && rows.late + rows.set_aside == 0 {
        let facts = format!("a relay has failed to publish rows for {queue}{scope}{error}");
        problems.push(Problem::from(facts).advise("check its log"));
    }
    problems
}

#[cfg(test)]
mod tests {
    use queuey_core::outbox::KeyPause;

    use super::*;

    fn survey(change: impl FnOnce(&mut QueueRows)) -> OutboxSurvey {
        let (mut survey, mut rows) = (OutboxSurvey::default(), QueueRows::default());
        (rows.queue, rows.waiting, rows.delayed) = ("q".to_owned(), 2, 1);
        change(&mut rows);
        survey.queues.push(rows);
        survey
    }

    #[test]
    fn late_rows_of_a_parking_queue_are_only_a_warning() {
        let mut parked = survey(|rows| rows.late = 2);
        parked.queues[0].queue += PARKED_SUFFIX;
        let worst = check(&parked, &BTreeSet::new(), &BTreeSet::new())
            .into_iter()
            .max_by_key(|finding| finding.severity)
            .unwrap();
        assert!(
            worst.severity == Severity::Warning
                && worst.detail.contains("`queuey queue move q.parked q --holds --rate 5/s`"),
            "{worst:?}"
        );
    }

    #[test]
    fn each_condition_has_one_finding() {
        let mut contested = survey(|_| {});
        contested.is_contested = true;
        for (survey, missing, severity, text) in [
            (survey(|_| {}), "", Severity::Fine, "no row is late"),
            (survey(|_| {}), "q", Severity::Problem, "3 rows for `q` are in the outbox, but"),
            (survey(|rows| rows.late = 2), "", Severity::Problem, "2 rows for `q` are up to 0 s late"),
            (survey(|rows| rows.set_aside = 1), "", Severity::Problem, "1 row for `q` is set aside"),
            (survey(|rows| rows.error = Some("full".to_owned())), "", Severity::Problem, "`q` (full)"),
            (contested, "", Severity::Problem, "several virtual hosts"),
        ] {
            let findings = check(&survey, &BTreeSet::from([missing]), &BTreeSet::new());
            let worst = findings.iter().max_by_key(|finding| finding.severity).unwrap();
            assert!(worst.severity == severity && worst.detail.contains(text), "{findings:?}");
            assert_eq!(findings.len(), 1, "{findings:?}");
        }
    }

    #[test]
    fn a_short_pause_is_reported_only_once_its_jobs_have_waited_long() {
        for (left_s, waited_s, is_reported) in [(30, 10, false), (600, 0, true), (30, 600, true)] {
            let mut key = LimitedKey::default();
            key.pause = Some(KeyPause { until_ms: left_s * 1_000, reason: String::new() });
            key.waited = Some(Duration::from_secs(waited_s));
            assert_eq!(judge_pauses(&[key], 0).is_some(), is_reported, "{left_s} {waited_s}");
        }
    }

    #[test]
    fn a_drained_queue_may_be_missing() {
        let survey = survey(|_| {});
        assert_eq!(queues_to_check(&survey, &[]), BTreeSet::from(["q"]));
        assert!(queues_to_check(&survey, &[QueueConfig::new("new").drains("q")]).is_empty());
    }
}
