//! The list of a queue's schedules, for operators.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use super::{firing::Firing, recurrence::Recurrence};
use crate::clock;

/// Lateness of a run from which its schedule counts as stopped. A deploy or a failover is shorter.
const LONG_OVERDUE: Duration = Duration::from_secs(60);

/// The schedules of a queue, from its leader or, without a leader, from the schedule queue. Returned by
/// `Backend::schedules`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Listing {
    /// Name of the worker that fires the schedules. `None` if there is no leader.
    pub leader: Option<String>,
    /// The last-run record of each schedule, sorted by name.
    pub schedules: Vec<Firing>,
    /// Names of the schedules with a due run that the leader has yet to enqueue. Empty from an earlier version.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub overdue: Vec<String>,
}

impl Listing {
    /// Creates a listing. Keeps the newest version of each schedule's last-run record.
    pub fn new(leader: Option<String>, firings: impl IntoIterator<Item = Firing>) -> Self {
        let mut schedules: Vec<Firing> = Vec::new();
        for firing in firings {
            match schedules.iter_mut().find(|other| other.schedule == firing.schedule) {
                Some(other) if firing.supersedes(other) => *other = firing,
                Some(_) => {}
                None => schedules.push(firing),
            }
        }
        schedules.sort_by(|one, other| one.schedule.cmp(&other.schedule));
        Listing { leader, schedules, overdue: Vec::new() }
    }

    /// Serializes the listing as JSON.
    pub fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_default()
    }

    /// Parses the output of [`to_bytes`](Self::to_bytes). Returns `None` for invalid input.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }
}

impl Firing {
    /// Returns the due time of the last run. `None` if the schedule has yet to fire under its current rule.
    pub fn last(&self) -> Option<SystemTime> {
        (!self.by.is_empty()).then(|| to_system_time(self.tick))
    }

    /// Returns the due times after the last run, including those in the past. Empty if the rule can't be parsed.
    pub fn later_runs(&self) -> impl Iterator<Item = SystemTime> + use<> {
        let rule = Recurrence::from_text(&self.rule);
        std::iter::successors(Some(self.tick), move |tick| rule.as_ref()?.next_after(*tick))
            .skip(1)
            .map(to_system_time)
    }

    /// Returns the due time of the next run, by this machine's clock. `None` if the rule can't be parsed or
    /// has no further run.
    pub fn next(&self) -> Option<SystemTime> {
        let rule = Recurrence::from_text(&self.rule)?;
        rule.next_after(self.tick.max(clock::now_ms())).map(to_system_time)
    }
}

#[doc(hidden)]
impl Firing {
    /// Returns `true` if a run is later than any change of the leader explains.
    pub fn is_long_overdue(&self, now_ms: u64) -> bool {
        self.later_runs().next().is_some_and(|due| due + LONG_OVERDUE < to_system_time(now_ms))
    }

    /// Returns a record that replaces this one, and that a leader without the schedule removes at once, because its
    /// retention is over.
    #[must_use]
    pub fn dismissal(&self) -> Firing {
        Firing { tick: 0, rule: String::new(), by: String::new(), unknown_since: Some(0), ..self.clone() }
    }
}

fn to_system_time(ms: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_run_is_computed_from_a_firing() {
        let firing = |generation, tick, rule: &str| Firing {
            schedule: "report".into(),
            tick,
            generation,
            rule: rule.into(),
            by: String::new(),
            unknown_since: None,
        };
        for rule in [Recurrence::Every(5_400_000), Recurrence::cron("0 3 * * MON", "Europe/Berlin").unwrap()]
        {
            let firing = firing(1, 0, &rule.text());
            assert_eq!(firing.next(), rule.next_after(clock::now_ms()).map(to_system_time), "{firing:?}");
            assert_eq!(firing.last(), None);
        }
        assert_eq!(firing(1, 0, "when the moon is full").next(), None);
        let listing = Listing::new(None, [firing(2, 5, ""), firing(3, 4, ""), firing(1, 6, "")]);
        assert_eq!(listing.schedules, [firing(3, 4, "")]);
        assert_eq!(Listing::from_bytes(&listing.to_bytes()), Some(listing));
    }
}
