//! Conversion from days since the epoch to dates, using Howard Hinnant's `civil_from_days` algorithm.

pub(crate) const SECONDS_PER_DAY: i64 = 86_400;

/// A day of the Gregorian calendar.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Date {
    pub(crate) year: i64,
    /// Month, 1 to 12.
    pub(crate) month: u32,
    /// Day of the month, 1 to 31.
    pub(crate) day: u32,
    /// Day of the week, 0 (Sunday) to 6.
    pub(crate) weekday: u32,
}

impl Date {
    /// Returns the date `days` days after 1970-01-01.
    pub(crate) fn from_epoch_days(days: i64) -> Self {
        // The algorithm starts years in March, so that the leap day comes last.
        let shifted = days + 719_468;
        let (era, day_of_era) = (shifted.div_euclid(146_097), shifted.rem_euclid(146_097));
        let year_of_era =
            (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
        let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
        let march_month = (5 * day_of_year + 2) / 153;
        let day = to_u32(day_of_year - (153 * march_month + 2) / 5 + 1);
        let month = to_u32(if march_month < 10 { march_month + 3 } else { march_month - 9 });
        let year = year_of_era + era * 400 + i64::from(month <= 2);
        Date { year, month, day, weekday: to_u32((days + 4).rem_euclid(7)) }
    }

    pub(crate) fn days_in_month(&self) -> u32 {
        let is_leap = self.year % 4 == 0 && (self.year % 100 != 0 || self.year % 400 == 0);
        match self.month {
            2 => 28 + u32::from(is_leap),
            4 | 6 | 9 | 11 => 30,
            _ => 31,
        }
    }
}

/// Converts `number`, or returns 0 if it is out of range.
fn to_u32(number: i64) -> u32 {
    u32::try_from(number).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_day_follows_the_one_before() {
        let mut before = Date::from_epoch_days(-150_000);
        for day in -149_999..150_000 {
            let date = Date::from_epoch_days(day);
            let is_next = if before.day < before.days_in_month() {
                (date.year, date.month, date.day) == (before.year, before.month, before.day + 1)
            } else if before.month < 12 {
                (date.year, date.month, date.day) == (before.year, before.month + 1, 1)
            } else {
                (date.year, date.month, date.day) == (before.year + 1, 1, 1)
            };
            assert!(is_next && date.weekday == (before.weekday + 1) % 7, "{before:?} {date:?}");
            before = date;
        }
        assert_eq!(Date::from_epoch_days(0), Date { year: 1970, month: 1, day: 1, weekday: 4 });
        assert_eq!(Date::from_epoch_days(20_441), Date { year: 2025, month: 12, day: 19, weekday: 5 });
    }
}
