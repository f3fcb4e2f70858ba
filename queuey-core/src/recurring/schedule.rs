//! When a job comes round, as an application says it.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use queuey_cron::Cron;

use super::{
    leader::ScheduleRule,
    missed::{CatchUp, Missed},
    recurrence::Recurrence,
};
use crate::error::{Error, Result};

/// Names travel with each firing.
const MAX_NAME_BYTES: usize = 255;

/// When a job comes round. With [`job`](Self::job) it is given to
/// [`WorkerBuilder::schedule`](crate::WorkerBuilder::schedule).
///
/// Where the payload does not depend on the time, `#[job(every = "15m")]` and `#[job(cron = "…", zone = "…")]` say the same on
/// the job itself.
///
/// ```
/// # extern crate queuey_core as queuey;
/// use std::time::Duration;
/// use queuey::recurring::{Missed, Schedule};
///
/// let nightly = Schedule::cron("30 2 * * mon-fri")?.zone("Europe/Berlin").missed(Missed::Skip);
/// let often = Schedule::every(Duration::from_secs(900));
/// # Ok::<(), queuey::Error>(())
/// ```
#[derive(Debug, Clone)]
#[must_use = "a schedule does nothing until a worker is given it"]
pub struct Schedule {
    when: Trigger,
    zone: Option<String>,
    missed: Missed,
    catch_up: Option<Duration>,
    name: Option<String>,
}

#[derive(Debug, Clone)]
enum Trigger {
    Every(Duration),
    Cron(String),
}

impl Schedule {
    /// By a cron expression: minute, hour, day, month and weekday, or six fields with the seconds first.
    ///
    /// The guide describes the syntax, and runs at times that are skipped or repeated when clocks change.
    ///
    /// # Errors
    ///
    /// [`Error::InvalidSchedule`] for one that can't be read, or never matches.
    pub fn cron(expression: &str) -> Result<Self> {
        match Cron::parse(expression) {
            Ok(_) => Ok(Self::written(expression)),
            Err(mistake) => {
                Err(Error::InvalidSchedule { schedule: expression.to_owned(), why: mistake.to_string() })
            }
        }
    }

    /// By an expression that the compiler has read already.
    #[doc(hidden)]
    pub fn written(expression: &str) -> Self {
        Self::new(Trigger::Cron(expression.to_owned()))
    }

    /// At every multiple of a time since 1970-01-01 00:00 UTC: `15m` is at 0, 15, 30 and 45 minutes past each hour.
    pub fn every(time: Duration) -> Self {
        Self::new(Trigger::Every(time))
    }

    fn new(when: Trigger) -> Self {
        Schedule { when, zone: None, missed: Missed::default(), catch_up: None, name: None }
    }

    /// Whose clocks a cron expression is read by: an IANA name such as `Europe/Berlin`. Default: UTC.
    pub fn zone(self, name: impl Into<String>) -> Self {
        Schedule { zone: Some(name.into()), ..self }
    }

    /// What becomes of ticks that no worker was there to fire. Default: the latest of them is made up for.
    pub fn missed(self, missed: Missed) -> Self {
        Schedule { missed, ..self }
    }

    /// How late a tick may still be made up for. Default: no limit.
    pub fn catch_up(self, within: Duration) -> Self {
        Schedule { catch_up: Some(within), ..self }
    }

    /// Under what name its last firing is kept. Default: the name of the job, with `#2` for its second schedule, and so on. A schedule
    /// of another name is another one, which begins anew.
    pub fn named(self, name: impl Into<String>) -> Self {
        Schedule { name: Some(name.into()), ..self }
    }

    /// What a leader works with, by its own name or by the place among the schedules of a job.
    ///
    /// # Errors
    ///
    /// What is wrong with it.
    pub(crate) fn resolve(&self, job: &str, index: usize) -> Result<ScheduleRule, String> {
        let recurrence = match (&self.when, &self.zone) {
            (Trigger::Cron(expression), zone) => {
                Recurrence::cron(expression, zone.as_deref().unwrap_or("UTC"))?
            }
            (Trigger::Every(_), Some(_)) => return Err("`every` knows no zone: leave it out".to_owned()),
            (Trigger::Every(time), None) => match u64::try_from(time.as_millis()) {
                Ok(ms @ 1..) => Recurrence::Every(ms),
                _ => return Err(format!("nothing can come round every {time:?}")),
            },
        };
        if self.missed == Missed::Skip && self.catch_up.is_some() {
            return Err("what is skipped is not caught up with: leave out `catch_up`".to_owned());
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

/// The very time for which a job is fired.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tick(u64);

impl Tick {
    pub(crate) fn new(ms: u64) -> Self {
        Tick(ms)
    }

    /// When the job was to come round, which may be a while ago.
    pub fn at(self) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(self.0)
    }

    /// The same in milliseconds since the Unix epoch.
    pub fn at_ms(self) -> u64 {
        self.0
    }
}
