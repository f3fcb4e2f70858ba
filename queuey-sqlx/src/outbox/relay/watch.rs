//! Reports the state of a relay's outbox to health, the log and the metrics.

use std::{collections::BTreeSet, sync::atomic::Ordering::Relaxed, time::Duration};

use queuey_core::{
    Backend,
    outbox::{LimitedKey, OutboxSurvey, QueueRows},
    store::CheckReporter,
};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info, warn};

use super::{MAINTENANCE_INTERVAL, Relay, TRANSACTION_TIMEOUT};
use crate::{
    Database, Result, Tables,
    counters::{set_gauges, set_rows},
    db::{begin, within},
    error::MIGRATION_HINT,
    outbox::{peers, rows::EVENT_LABEL},
};

/// Shortest interval between two surveys. A failed publish ends the rest of the interval.
const MIN_SURVEY_INTERVAL: Duration = Duration::from_secs(1);

/// Pause after a survey, as a multiple of its duration. A survey reads all rows.
const SURVEY_PAUSE_FACTOR: u32 = 20;

/// Maximum number of queues that the check describes.
const MAX_DESCRIBED_QUEUES: usize = 10;

/// Number of the fullest keys that the check describes.
const MAX_DESCRIBED_KEYS: usize = 3;

const CONTESTED: &str = "relays of several virtual hosts take the same rows, so jobs may run in the wrong \
    application: give each application its own `scope`, or each relay its `queues`";

impl<DB: Database, B: Backend + ?Sized> Relay<DB, B> {
    pub(super) async fn watch(&self, check: CheckReporter) {
        let tables = Tables::new(self.pool.clone()).scope(&self.scope);
        let (mut next_survey, mut reported, mut has_advised) = (Instant::now(), BTreeSet::new(), false);
        loop {
            if let Err(error) = within(TRANSACTION_TIMEOUT, self.register()).await {
                debug!(%error, "the relay cannot register in the database");
            }
            let started = Instant::now();
            if started >= next_survey {
                let (is_degraded, detail) = match within(TRANSACTION_TIMEOUT, tables.count_rows()).await {
                    Ok(mut survey) => {
                        next_survey = started + started.elapsed() * SURVEY_PAUSE_FACTOR;
                        if survey.needs_migration && !std::mem::replace(&mut has_advised, true) {
                            warn!(
                                "queuey's tables have version 1, in which queue sets share their keys: {MIGRATION_HINT}"
                            );
                        }
                        self.publish_survey(&mut survey, &mut reported);
                        let batch = self.state.failure.lock().clone();
                        describe(&survey, [batch, self.state.sweep_failure.lock().clone()])
                    }
                    Err(error) => (true, format!("the relay cannot read the tables: {error}")),
                };
                match check.report(is_degraded, detail.clone()) {
                    true if is_degraded => warn!("the outbox needs attention: {detail}"),
                    true => info!("the outbox is healthy again"),
                    false => {}
                }
            }
            sleep(MIN_SURVEY_INTERVAL).await;
            let _ = timeout(MAINTENANCE_INTERVAL - MIN_SURVEY_INTERVAL, self.state.failed.notified()).await;
        }
    }

    async fn register(&self) -> Result<()> {
        let Some(virtual_host) = self.backend.virtual_host() else { return Ok(()) };
        let sets = self.sets.iter().filter_map(|set| set.iter().map(|queue| &*queue.name).min());
        for queue in Vec::from_iter(sets.chain(self.sets.is_empty().then_some(""))) {
            let mut tx = begin(&self.pool).await?;
            peers::register::<DB>(&mut tx, &self.scope, queue, &virtual_host).await?;
            tx.commit().await?;
        }
        Ok(())
    }

    /// Removes the queues of other relays from a survey, and sets the gauges. `reported` has the queues with gauges.
    fn publish_survey(&self, survey: &mut OutboxSurvey, reported: &mut BTreeSet<String>) {
        self.state.is_contested.store(survey.is_contested, Relaxed);
        // Late rows may have no relay at all.
        let own = self.own_labels();
        survey.queues.retain(|rows| {
            rows.late > 0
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

/// Returns `true` if the outbox needs attention, and the detail of its check. `failures` are those of the last batch and sweep.
fn describe(survey: &OutboxSurvey, failures: [Option<String>; 2]) -> (bool, String) {
    let is_troubled = |rows: &QueueRows| rows.late + rows.set_aside > 0 || rows.error.is_some();
    let mut queues =
        Vec::from_iter(survey.queues.iter().filter(|rows| rows.waiting + rows.held > 0 || is_troubled(rows)));
    queues.sort_by_key(|rows| !is_troubled(rows));
    let mut parts = Vec::from_iter(survey.is_contested.then(|| CONTESTED.to_owned()));
    parts.extend(failures.into_iter().flatten());
    let is_degraded = !parts.is_empty() || queues.iter().any(|rows| is_troubled(rows));
    parts.extend(queues.iter().take(MAX_DESCRIBED_QUEUES).map(|rows| {
        let QueueRows { queue, waiting, late, held, set_aside, error, .. } = rows;
        let held = if *held > 0 { format!(", {held} held") } else { String::new() };
        let error = error
            .as_ref()
            .map_or(String::new(), |error| format!(" ({})", error.replace(char::is_control, " ")));
        let queue =
            if queue.is_empty() { "no queue".to_owned() } else { queue.replace(char::is_control, " ") };
        format!("{queue}: {waiting} waiting, {late} late, {set_aside} set aside{held}{error}")
    }));
    let more = queues.len().saturating_sub(MAX_DESCRIBED_QUEUES);
    parts.extend((more > 0).then(|| format!("{more} more queues")));
    parts.extend(survey.keys.iter().filter(|key| key.held > 0).take(MAX_DESCRIBED_KEYS).map(|key| {
        let LimitedKey { group, key, limit, running, held, .. } = key;
        format!("key {key:?} of {}: {held} held, {running} of {limit} running", group.escape_debug())
    }));
    (is_degraded, parts.join("; "))
}
