//! Parses cron expressions and finds their next match.
//!
//! Times are seconds since 1970-01-01 00:00 in local wall-clock time. The caller handles time zones and
//! daylight saving time.
//!
//! ```
//! let cron = queuey_syntax::cron::Cron::parse("30 2 * * mon-fri")?;
//! let thursday = 0; // the first of January 1970
//! assert_eq!(cron.first_from(thursday), Some(2 * 3600 + 30 * 60));
//! assert_eq!(queuey_syntax::cron::Cron::parse("61 * * * *").unwrap_err().at, 0..2);
//! # Ok::<(), queuey_syntax::cron::Mistake>(())
//! ```

mod error;
mod calendar;
mod field;

use calendar::{Date, SECONDS_PER_DAY};
pub use error::Mistake;
use field::{DAYS, Days, HOURS, MINUTES, MONTHS, SECONDS, Token, Weekdays};

/// Limit of the search for a match. The rarest date, such as a fifth Monday in February, recurs within 40
/// years.
const MAX_SEARCH_DAYS: i64 = 41 * 366;

/// A parsed cron expression that matches at least one date.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cron {
    seconds: u64,
    minutes: u64,
    hours: u64,
    months: u64,
    days: Days,
    weekdays: Weekdays,
    every_hour: bool,
}

impl Cron {
    /// Parses `minute hour day month weekday`, or six fields with the seconds first.
    ///
    /// A field is a comma-separated list of `*`, numbers and ranges `a-b`, each with an optional step `/n`.
    /// Months and weekdays also have three-letter names. Sunday is both 0 and 7. `L` is the last day of the
    /// month, `friL` the last Friday and `fri#2` the second Friday.
    ///
    /// As in standard cron, a date must match both day and weekday if either field starts with `*`. Otherwise
    /// one match is enough.
    ///
    /// # Errors
    ///
    /// Returns the first error found. An expression that never matches is an error too.
    pub fn parse(text: &str) -> Result<Self, Mistake> {
        let fields = tokenize(text);
        if let Some(zone) = fields.iter().find(|field| field.is_zone()) {
            return Err(zone.error(format!("`{}` is a time zone: pass its name as `zone`", zone.text)));
        }
        let (seconds, rest) = match fields.len() {
            5 => (None, &fields[..]),
            6 => (Some(&fields[0]), &fields[1..]),
            count => {
                let why = format!(
                    "expected five fields (minute, hour, day, month, weekday), or six with the seconds first; found {count}"
                );
                return Err(Mistake { at: 0..text.len(), why });
            }
        };
        let parse = |field: &field::Field, token: &Token<'_>| field.parse(token);
        let hours = parse(&HOURS, &rest[1])?;
        let cron = Cron {
            seconds: seconds.map_or(Ok(1), |token| parse(&SECONDS, token))?,
            minutes: parse(&MINUTES, &rest[0])?,
            hours,
            days: Days::parse(&DAYS, &rest[2])?,
            months: parse(&MONTHS, &rest[3])?,
            weekdays: Weekdays::parse(&rest[4])?,
            every_hour: rest[1].text.starts_with('*') || hours == HOURS.full_set(),
        };
        match cron.first_from(0) {
            Some(_) => Ok(cron),
            None => {
                let at = rest[2].at..rest[3].end();
                Err(Mistake { why: format!("there is no such day: `{}`", &text[at.clone()]), at })
            }
        }
    }

    /// Returns `true` if the hour field starts with `*` or lists all hours.
    ///
    /// Across a daylight saving change, such schedules follow elapsed time. Others follow the wall clock.
    pub fn is_every_hour(&self) -> bool {
        self.every_hour
    }

    /// Returns the first match at or after `time`, or `None` if there is no match within 41 years.
    pub fn first_from(&self, time: i64) -> Option<i64> {
        let today = time.div_euclid(SECONDS_PER_DAY);
        let since_midnight = u32::try_from(time.rem_euclid(SECONDS_PER_DAY)).unwrap_or(0);
        if self.matches_date(&Date::from_epoch_days(today))
            && let Some(found) = self.first_time_of_day_from(since_midnight)
        {
            return Some(today * SECONDS_PER_DAY + i64::from(found));
        }
        let midnight = i64::from(self.first_time_of_day_from(0)?);
        let mut day = today + 1;
        while day <= today + MAX_SEARCH_DAYS {
            let date = Date::from_epoch_days(day);
            if !field::contains(self.months, date.month) {
                day += i64::from(date.days_in_month() - date.day) + 1;
            } else if self.matches_date(&date) {
                return Some(day * SECONDS_PER_DAY + midnight);
            } else {
                day += 1;
            }
        }
        None
    }

    /// Returns `true` if the month and both day fields match. If both the day of the month and the day of the
    /// week are restricted, either one is enough, as in standard cron.
    fn matches_date(&self, date: &Date) -> bool {
        let (day, weekday) = (self.days.matches(date), self.weekdays.matches(date));
        let either = self.days.is_restricted() && self.weekdays.is_restricted();
        field::contains(self.months, date.month) && if either { day || weekday } else { day && weekday }
    }

    /// Returns the first matching time at or after `from`, both in seconds since midnight. Returns `None` if
    /// the day has no match left.
    fn first_time_of_day_from(&self, from: u32) -> Option<u32> {
        let (hour, minute, second) = (from / 3600, from / 60 % 60, from % 60);
        let at = |hour, minute, second| hour * 3600 + minute * 60 + second;
        let (first_minute, first_second) =
            (field::next_at_or_after(self.minutes, 0)?, field::next_at_or_after(self.seconds, 0)?);
        if field::contains(self.hours, hour) {
            if field::contains(self.minutes, minute)
                && let Some(second) = field::next_at_or_after(self.seconds, second)
            {
                return Some(at(hour, minute, second));
            }
            if let Some(minute) = field::next_at_or_after(self.minutes, minute + 1) {
                return Some(at(hour, minute, first_second));
            }
        }
        field::next_at_or_after(self.hours, hour + 1).map(|hour| at(hour, first_minute, first_second))
    }
}

/// Splits `text` at whitespace.
fn tokenize(text: &str) -> Vec<Token<'_>> {
    let start = |word: &str| word.as_ptr() as usize - text.as_ptr() as usize;
    text.split_whitespace().map(|word| Token { text: word, at: start(word) }).collect()
}

#[cfg(test)]
mod tests;
