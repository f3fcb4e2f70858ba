//! The builder with which applications define schedules.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use queuey_syntax::cron::Cron;

use super::{
    leader::ScheduleRule,
    missed::{CatchUp, Missed},
    recurrence::Recurrence,
};
use crate::clock;
use crate::{Error, Result};

/// Maximum length of a schedule's name, which is sent with every firing.
const MAX_NAME_BYTES: usize = 255;

/// The times at which a recurring job runs. Attach the job with [`job`](Self::job), as in
/// `.job(|tick| CloseInvoices { until: tick.at() })`, and pass the result to
/// [`WorkerBuilder::schedule`](crate::WorkerBuilder::schedule).
///
/// If the payload doesn't depend on the time, you can instead put `#[job(every = "15m")]` or `#[job(cron =
/// "…", zone = "…")]` on the job.
///
/// ```
/// use std::time::Duration;
/// use queuey::recurring::{Missed, Schedule};
///
/// let nightly = Schedule::cron("30 2 * * mon-fri")?.zone("Europe/Berlin").missed(Missed::Skip);
/// let often = Schedule::every(Duration::from_secs(900));
/// # Ok::<(), queuey::Error>(())
/// ```
#[derive(Debug, Clone)]
#[must_use = "a schedule does nothing until it is passed to a worker"]
pub struct Schedule {
    when: Trigger,
    zone: Option<String>,
    missed: Missed,
    catch_up: Option<Duration>,
    name: Option<String>,
    overlap: bool,
    /// Reason why the options of its jobs are invalid, if they are.
    conflict: Option<String>,
}

#[derive(Debug, Clone)]
enum Trigger {
    Every(Duration),
    Cron(String),
}

impl Schedule {
    /// Creates a schedule from a cron expression: minute, hour, day, month and weekday, or six fields with
    /// the seconds first.
    ///
    /// `docs/reference/recurring.md` describes the syntax, and runs at times that are skipped or repeated when clocks change.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidSchedule`] if the expression is invalid or never matches.
    pub fn cron(expression: &str) -> Result<Self> {
        match Cron::parse(expression) {
            Ok(_) => Ok(Self::written(expression)),
            Err(mistake) => {
                Err(Error::InvalidSchedule { schedule: expression.to_owned(), why: mistake.to_string() })
            }
        }
    }

    /// Creates a schedule from a cron expression that the derive macro has validated.
    #[doc(hidden)]
    pub fn written(expression: &str) -> Self {
        Self::new(Trigger::Cron(expression.to_owned()))
    }

    /// Creates a schedule that is due at every multiple of `time` since the Unix epoch.
    ///
    /// For example, 15 minutes means 0, 15, 30 and 45 minutes past each hour. The minimum is one millisecond.
    pub fn every(time: Duration) -> Self {
        Self::new(Trigger::Every(time))
    }

    fn new(when: Trigger) -> Self {
        Schedule {
            when,
            zone: None,
            missed: Missed::default(),
            catch_up: None,
            name: None,
            overlap: true,
            conflict: None,
        }
    }

    /// Sets the time zone of a cron expression, as an IANA name such as `Europe/Berlin`. Default: UTC.
    ///
    /// If workers have different time zone data, a new leader doesn't repeat a run that the former leader
    /// enqueued up to three hours earlier. If the former leader was still waiting for the run, the new leader
    /// enqueues it late, or may skip it with [`Missed::Skip`].
    pub fn zone(self, name: impl Into<String>) -> Self {
        Schedule { zone: Some(name.into()), ..self }
    }

    /// Sets the policy for missed runs. Default: [`Missed::Latest`].
    ///
    /// The runs of a schedule are enqueued in order. With `Missed::Latest`, a late run is skipped once the
    /// next run is due.
    pub fn missed(self, missed: Missed) -> Self {
        Schedule { missed, ..self }
    }

    /// Sets how late a missed run may still fire. Default: no limit. Invalid with [`Missed::Skip`].
    /// To fire each missed run instead of the latest, also set [`Missed::All`].
    pub fn catch_up(self, within: Duration) -> Self {
        Schedule { catch_up: Some(within), ..self }
    }

    /// Sets the name under which the last run is stored, 1 to 255 bytes long.
    ///
    /// Default: the job's name, with `#2` for its second schedule, and so on. A renamed schedule starts as a
    /// new schedule.
    pub fn named(self, name: impl Into<String>) -> Self {
        Schedule { name: Some(name.into()), ..self }
    }

    /// Sets whether a run may start while an earlier run is running in any worker. With `false`, such a run is
    /// skipped. A retry waits, and becomes a dead letter if a newer run has become due since its failure. Default: `true`.
    /// `false` is invalid with [`Missed::All`].
    ///
    /// Each schedule has its own lock. The schedules in a job's attributes share one, because their runs are equal.
    ///
    /// A worker that loses its connection loses the lock. Its handler then sees
    /// [`cancelled`](crate::JobContext::cancelled), and is dropped a second later unless it is a batch handler.
    pub fn overlap(self, overlap: bool) -> Self {
        Schedule { overlap, ..self }
    }

    /// Returns the first due time after `time`, for schedules that you store and fire yourself.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidSchedule`] if the zone is unknown, the options conflict, or the schedule is never due again.
    pub fn next_after(&self, time: SystemTime) -> Result<SystemTime> {
        let schedule = match &self.when {
            Trigger::Cron(expression) => expression.clone(),
            Trigger::Every(interval) => format!("every {interval:?}"),
        };
        let after = clock::millis(time.duration_since(UNIX_EPOCH).unwrap_or_default());
        let next = self
            .resolve("", 0)
            .and_then(|rule| rule.recurrence.next_after(after).ok_or("it is never due again".to_owned()));
        next.map(|ms| Tick(ms).at()).map_err(|why| Error::InvalidSchedule { schedule, why })
    }

    pub(crate) fn with_conflict(self, conflict: Option<String>) -> Self {
        Schedule { conflict, ..self }
    }

    pub(crate) fn may_overlap(&self) -> bool {
        self.overlap
    }

    pub(super) fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    /// Validates the schedule and returns its rule. The default name comes from `job` and from `index`, the
    /// position among that job's schedules.
    ///
    /// # Errors
    ///
    /// A message for the user that describes the invalid setting.
    pub(crate) fn resolve(&self, job: &str, index: usize) -> Result<ScheduleRule, String> {
        if let Some(conflict) = &self.conflict {
            return Err(conflict.clone());
        }
        let recurrence = match (&self.when, &self.zone) {
            (Trigger::Cron(expression), zone) => {
                Recurrence::cron(expression, zone.as_deref().unwrap_or("UTC"))?
            }
            (Trigger::Every(_), Some(_)) => return Err("`every` has no time zone: remove `zone`".to_owned()),
            (Trigger::Every(time), None) => match u64::try_from(time.as_millis()) {
                Ok(ms @ 1..) => Recurrence::Every(ms),
                _ => return Err(format!("the interval {time:?} is out of range: the minimum is 1ms")),
            },
        };
        if self.missed == Missed::Skip && self.catch_up.is_some() {
            return Err("skipped runs are never caught up: leave out `catch_up`".to_owned());
        }
        if self.missed == Missed::All && !self.overlap {
            return Err("`overlap(false)` would skip the runs that `Missed::All` catches up".to_owned());
        }
        if self.name.iter().any(|name| name.trim().is_empty() || name.len() > MAX_NAME_BYTES) {
            return Err(format!("its name must have 1 to {MAX_NAME_BYTES} bytes"));
        }
        let numbered = || if index == 0 { job.to_owned() } else { format!("{job}#{}", index + 1) };
        Ok(ScheduleRule {
            name: self.name.clone().unwrap_or_else(numbered),
            text: recurrence.text(),
            recurrence,
            catch_up: CatchUp { missed: self.missed, within: self.catch_up },
        })
    }
}

/// The due time of one scheduled run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tick(u64);

impl Tick {
    pub(crate) fn new(ms: u64) -> Self {
        Tick(ms)
    }

    /// Returns the due time. It can be far in the past if the run was missed.
    pub fn at(self) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(self.0)
    }

    /// Returns the due time in milliseconds since the Unix epoch.
    pub fn at_ms(self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_run_follows_the_zone_and_an_unknown_zone_is_an_error() {
        let (at, daily) = (
            |hours: u64| UNIX_EPOCH + Duration::from_secs(hours * 3_600),
            Schedule::cron("0 9 * * *").unwrap(),
        );
        let berlin = daily.clone().zone("Europe/Berlin");
        assert_eq!([0, 8].map(|hours| berlin.next_after(at(hours)).unwrap()), [at(8), at(32)]);
        assert!(
            daily.zone("Mars").next_after(at(0)).unwrap_err().to_string().contains("no time zone `Mars`")
        );
    }
}
