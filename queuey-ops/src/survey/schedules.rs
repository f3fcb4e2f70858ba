//! Lists the schedules of queues, and counts their missed runs.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures_util::{StreamExt, stream};
use queuey_core::{
    Error,
    backend::now_ms,
    operate::Level,
    recurring::{Firing, Listing},
};
use queuey_syntax::auxiliary::Auxiliary;
use tokio::time::sleep;

use super::{
    Survey,
    sources::{MAX_CONCURRENT_REQUESTS, Sources, find},
};
use crate::time::epoch_ms;

/// Maximum number of missed runs that are counted.
pub const MAX_MISSED: u64 = 1_000;

/// Lateness from which a run counts as missed. It allows for clocks that differ.
const MISSED_AFTER_MS: u64 = 5_000;

const MAX_LISTINGS: usize = 2;

/// Time in which a quorum queue stops counting the consumer of a listing. It must write the departure to its disk first.
const DEPARTURE_TIME: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub struct Schedules {
    pub all: Vec<SurveyedSchedule>,
    /// The queues whose schedules could not be read, each with the reason.
    pub unread: BTreeMap<String, String>,
}

#[derive(Debug)]
pub struct SurveyedSchedule {
    pub queue: String,
    /// The record of the last run.
    pub firing: Firing,
    /// The worker that fires the schedule. `None` if there is no such worker.
    pub leader: Option<String>,
    /// Number of runs that were due since the last run.
    pub missed: u64,
    /// `None` while the schedule runs, during a short gap, and if its policy has skipped the missed runs.
    pub stop: Option<Stop>,
}

/// The reason why a schedule keeps missing its runs. The text is the name of the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stop {
    NoLeader,
    LeaderLacksIt(String),
    /// The broker refuses the job.
    Refused(String),
}

impl Schedules {
    pub fn stopped(&self) -> impl Iterator<Item = &SurveyedSchedule> {
        self.all.iter().filter(|schedule| schedule.stop.is_some())
    }
}

impl Survey {
    /// Returns the queues that may have schedules. Without the management API, those are all queues.
    pub fn scheduled_queues(&self) -> Vec<String> {
        let may_have_schedules = |name: &&String| match &self.listed {
            Ok(listed) => find(listed, &Auxiliary::Schedules.name(name)).is_some(),
            Err(_) => true,
        };
        // A renamed queue has its schedules under its former name.
        let reports = self.logs.reports.iter().flat_map(|worker| &worker.queues);
        let drained = reports.filter(|(name, _)| self.queues.contains_key(*name));
        let names = BTreeSet::from_iter(self.queues.keys().chain(drained.flat_map(|(_, it)| &it.drains)));
        names.into_iter().filter(may_have_schedules).cloned().collect()
    }
}

impl Sources<'_> {
    pub async fn schedules(&self, queues: &[String]) -> Schedules {
        let now_ms = now_ms();
        // The listing of a queue without a leader takes two seconds, so even a command reads several at once.
        let requests = Vec::from_iter(queues.iter().map(|queue| self.list_schedules(queue)));
        let listings: Vec<_> = stream::iter(requests).buffered(MAX_CONCURRENT_REQUESTS).collect().await;
        let mut schedules = Schedules::default();
        for (queue, listing) in queues.iter().zip(listings) {
            match listing {
                Ok(listing) => {
                    schedules.all.extend(
                        listing.schedules.iter().map(|it| SurveyedSchedule::new(queue, it, &listing, now_ms)),
                    );
                }
                Err(why) => _ = schedules.unread.insert(queue.clone(), why),
            }
        }
        schedules
    }

    /// Lists the schedules of one queue. The error is a sentence.
    pub async fn list_schedules(&self, queue: &str) -> Result<Listing, String> {
        for tries in 1..=MAX_LISTINGS {
            let listing = self.ask(self.backend.schedules(queue)).await?;
            if listing.leader.is_some() || !listing.schedules.is_empty() {
                return Ok(listing);
            }
            // A frozen leader hides the records, and so does another tool's listing for a moment.
            let level = self.level_after_listing(queue).await.map_err(|error| error.to_string())?;
            if level.is_none_or(|level| level.consumers == 0 && (level.ready == 0 || tries == MAX_LISTINGS)) {
                return Ok(listing);
            }
        }
        Err("their leader doesn't answer, and may be frozen".to_owned())
    }

    /// Reads the level of a queue's schedule queue, without the consumer of the listing that has just ended.
    async fn level_after_listing(&self, queue: &str) -> Result<Option<Level>, Error> {
        let name = Auxiliary::Schedules.name(queue);
        let level = self.level(&name).await?;
        if level.is_none_or(|level| level.consumers == 0) {
            return Ok(level);
        }
        sleep(DEPARTURE_TIME).await;
        self.level(&name).await
    }
}

impl SurveyedSchedule {
    pub fn new(queue: &str, firing: &Firing, listing: &Listing, now_ms: u64) -> Self {
        let missed =
            firing.later_runs().take_while(|due| epoch_ms(*due) < now_ms.saturating_sub(MISSED_AFTER_MS));
        let stop = match listing.leader.clone() {
            _ if !firing.is_long_overdue(now_ms) => None,
            None => Some(Stop::NoLeader),
            Some(leader) if firing.unknown_since.is_some() => Some(Stop::LeaderLacksIt(leader)),
            Some(leader) => listing.overdue.contains(&firing.schedule).then_some(Stop::Refused(leader)),
        };
        SurveyedSchedule {
            queue: queue.to_owned(),
            firing: firing.clone(),
            leader: listing.leader.clone().filter(|_| firing.unknown_since.is_none()),
            missed: missed.take(MAX_MISSED as usize).count() as u64,
            stop,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minutely(unknown_since: Option<u64>) -> Firing {
        Firing {
            schedule: "s".into(),
            rule: "every 1m".into(),
            by: "w".into(),
            tick: 60_000,
            generation: 1,
            unknown_since,
        }
    }

    #[test]
    fn runs_since_the_last_run_count_as_missed() {
        let missed = |now_ms| SurveyedSchedule::new("q", &minutely(None), &Listing::default(), now_ms).missed;
        assert_eq!([121_000, 126_000, 250_000, 1 << 40].map(missed), [0, 1, 3, 1_000]);
    }

    #[test]
    fn a_schedule_has_stopped_unless_the_gap_is_short_or_its_policy_has_skipped_the_runs() {
        let led = Listing::new(Some("w".to_owned()), []);
        let mut refused = led.clone();
        refused.overdue.push("s".to_owned());
        for (listing, unknown_since, now_ms, stop) in [
            (&Listing::default(), None, 179_000, None),
            (&Listing::default(), None, 181_000, Some(Stop::NoLeader)),
            (&led, Some(1), 181_000, Some(Stop::LeaderLacksIt("w".to_owned()))),
            (&refused, None, 181_000, Some(Stop::Refused("w".to_owned()))),
            (&led, None, 181_000, None),
        ] {
            assert_eq!(SurveyedSchedule::new("q", &minutely(unknown_since), listing, now_ms).stop, stop);
        }
    }
}
