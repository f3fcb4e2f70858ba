//! Reports the schedules of this worker that the leader doesn't run.

use std::{convert::Infallible, sync::Arc, time::Duration};

use tokio::time::sleep;
use tracing::warn;

use crate::{
    Backend,
    control::{Problem, ProblemKind},
    recurring::{Listing, ScheduleRule},
    worker::{
        settings::ConsumedQueue,
        subscription::{Outages, Topic},
    },
};

/// Time between two checks. Most deploys are shorter.
const CHECK_INTERVAL: Duration = Duration::from_secs(10 * 60);

/// Compares `rules` with the leader's records. Dropping the future ends its report in health.
pub(super) async fn watch(
    backend: &dyn Backend,
    outages: &Arc<Outages>,
    consumed: &ConsumedQueue,
    rules: &[ScheduleRule],
) -> Infallible {
    let queue = consumed.name;
    let mut outage = None;
    loop {
        sleep(CHECK_INTERVAL).await;
        let Ok(listing) = backend.schedules(consumed.schedule_owner()).await else { continue };
        let Some(leader) = &listing.leader else { continue };
        let Some(rule) = rules.iter().find(|rule| !is_served(rule, &listing)) else {
            outage = None;
            continue;
        };
        let kind = ProblemKind::UnservedSchedule { schedule: rule.name.clone() };
        let problem =
            Problem::new(kind, format!("schedule `{}` doesn't run as this worker has it", rule.name))
                .hence(format!("check that the leader `{leader}` has the same schedules"));
        let begin = || {
            warn!(queue, "{problem}");
            outages.begin(Topic::Schedules, (queue, "unserved"), problem.clone())
        };
        outage.get_or_insert_with(begin).describe(problem);
    }
}

/// Returns `true` if the leader has this rule. A leader also keeps the records of schedules that it lacks.
fn is_served(rule: &ScheduleRule, listing: &Listing) -> bool {
    let mut known = listing.schedules.iter().filter(|record| record.unknown_since.is_none());
    known.any(|record| record.schedule == rule.name && record.rule == rule.text)
}
