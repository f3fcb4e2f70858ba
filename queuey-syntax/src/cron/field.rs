//! Parsing of cron fields into bit sets: bit `n` is set if the value `n` matches.

use super::{calendar::Date, error::Mistake};

/// A substring of an expression, with its byte offset.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Token<'a> {
    pub(crate) text: &'a str,
    pub(crate) at: usize,
}

impl<'a> Token<'a> {
    pub(crate) fn end(&self) -> usize {
        self.at + self.text.len()
    }

    /// Returns `true` for the name of a time zone, as other schedulers take it. A step after a slash is a number.
    pub(crate) fn is_zone(&self) -> bool {
        let is_word = |text: &str| text.starts_with(|first: char| first.is_ascii_uppercase());
        let has_region =
            self.text.split_once('/').is_some_and(|(region, city)| is_word(region) && is_word(city));
        has_region || self.text == "UTC" || self.text.contains("TZ=")
    }

    pub(crate) fn error(&self, why: impl Into<String>) -> Mistake {
        Mistake { at: self.at..self.end(), why: why.into() }
    }

    /// Splits at the first `separator`. Returns `None` if there is no separator.
    fn split(&self, separator: char) -> Option<(Token<'a>, Token<'a>)> {
        let (before, after) = self.text.split_once(separator)?;
        let at = self.at + before.len() + separator.len_utf8();
        Some((Token { text: before, at: self.at }, Token { text: after, at }))
    }

    /// Splits at commas.
    fn split_list(&self) -> impl Iterator<Item = Token<'a>> {
        let mut at = self.at;
        self.text.split(',').map(move |text| {
            let token = Token { text, at };
            at = token.end() + 1;
            token
        })
    }
}

/// The allowed values of a cron field, `first..=last`.
pub(crate) struct Field {
    label: &'static str,
    first: u32,
    last: u32,
    /// Names of the values, starting at `first`. Empty for numeric-only fields.
    names: &'static [&'static str],
}

pub(crate) const SECONDS: Field = Field { label: "second", first: 0, last: 59, names: &[] };
pub(crate) const MINUTES: Field = Field { label: "minute", first: 0, last: 59, names: &[] };
pub(crate) const HOURS: Field = Field { label: "hour", first: 0, last: 23, names: &[] };
pub(crate) const DAYS: Field = Field { label: "day of the month", first: 1, last: 31, names: &[] };
pub(crate) const MONTHS: Field = Field {
    label: "month",
    first: 1,
    last: 12,
    names: &["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"],
};
const WEEKDAYS: Field =
    Field { label: "weekday", first: 0, last: 7, names: &["sun", "mon", "tue", "wed", "thu", "fri", "sat"] };

impl Field {
    /// Returns the bit set of all allowed values.
    pub(crate) fn full_set(&self) -> u64 {
        (self.first..=self.last).fold(0, |set, number| set | 1 << number)
    }

    /// Parses a comma-separated list into a bit set.
    pub(crate) fn parse(&self, token: &Token<'_>) -> Result<u64, Mistake> {
        token.split_list().try_fold(0, |set, part| Ok(set | self.parse_part(&part)?))
    }

    /// Parses `*`, `a` or `a-b`, each with an optional step `/n`, into a bit set.
    fn parse_part(&self, token: &Token<'_>) -> Result<u64, Mistake> {
        let (range, step) = match token.split('/') {
            Some((range, step)) => (range, Some(step)),
            None => (*token, None),
        };
        let (first, last) = match range.split('-') {
            _ if range.text == "*" => (self.first, self.last),
            Some((first, last)) => self.parse_range(&range, &first, &last)?,
            None => {
                let number = self.parse_value(&range)?;
                (number, if step.is_some() { self.last } else { number })
            }
        };
        let step = step.map_or(Ok(1), |step| self.parse_step(&step))?;
        Ok((first..=last).step_by(step).fold(0, |set, number| set | 1 << number))
    }

    fn parse_range(
        &self,
        range: &Token<'_>,
        first: &Token<'_>,
        last: &Token<'_>,
    ) -> Result<(u32, u32), Mistake> {
        let (from, mut to) = (self.parse_value(first)?, self.parse_value(last)?);
        // Sunday counts as 7 at the end of a weekday range, as in `sat-sun`.
        if to == 0 && self.last == 7 && from > 0 {
            to = 7;
        }
        if from > to {
            let (first, last) = (first.text, last.text);
            let why =
                format!("`{first}-{last}` ends before it begins: write two ranges, separated by a comma");
            return Err(range.error(why));
        }
        Ok((from, to))
    }

    fn parse_step(&self, step: &Token<'_>) -> Result<usize, Mistake> {
        // A step over all values means once in each period. Sunday has two numbers.
        let max = if self.last == 7 { 7 } else { self.last - self.first + 1 };
        let number = parse_digits(step.text).filter(|number| (1..=max).contains(number));
        let why = || {
            format!(
                "`{}` is not a valid {} step: it must be from 1 to {max}, because steps don't carry over",
                step.text, self.label
            )
        };
        number.map(|number| number as usize).ok_or_else(|| step.error(why()))
    }

    fn parse_value(&self, token: &Token<'_>) -> Result<u32, Mistake> {
        let named = || self.names.iter().position(|name| name.eq_ignore_ascii_case(token.text));
        let named = || u32::try_from(named()?).ok().map(|position| position + self.first);
        let number = parse_digits(token.text).or_else(named);
        number.filter(|number| (self.first..=self.last).contains(number)).ok_or_else(|| {
            let names = match self.names {
                [first, .., last] => format!(", or {first} to {last}"),
                _ => String::new(),
            };
            token.error(format!(
                "`{}` is not a valid {}: it must be from {} to {}{names}",
                token.text, self.label, self.first, self.last
            ))
        })
    }
}

/// The day-of-month field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Days {
    set: u64,
    /// True if the field contains `L`, the last day of the month.
    last: bool,
    chosen: bool,
}

impl Days {
    pub(crate) fn parse(field: &Field, token: &Token<'_>) -> Result<Self, Mistake> {
        let mut days = Days { set: 0, last: false, chosen: !token.text.starts_with('*') };
        for part in token.split_list() {
            if part.text.eq_ignore_ascii_case("l") {
                days.last = true;
            } else {
                days.set |= field.parse_part(&part)?;
            }
        }
        Ok(days)
    }

    /// Returns `true` unless the field starts with `*`.
    pub(crate) fn is_restricted(&self) -> bool {
        self.chosen
    }

    pub(crate) fn matches(&self, date: &Date) -> bool {
        contains(self.set, date.day) || (self.last && date.day == date.days_in_month())
    }
}

/// The day-of-week field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Weekdays {
    set: u64,
    /// Weekdays that match on their last occurrence in a month (`friL`).
    last: u64,
    /// Weekdays that match on their n-th occurrence in a month (`fri#2`), at index n - 1.
    nth: [u64; 5],
    chosen: bool,
}

impl Weekdays {
    pub(crate) fn parse(token: &Token<'_>) -> Result<Self, Mistake> {
        let chosen = !token.text.starts_with('*');
        let mut days = Weekdays { set: 0, last: 0, nth: [0; 5], chosen };
        for part in token.split_list() {
            if let Some((day, nth)) = part.split('#') {
                let which = parse_digits(nth.text).filter(|nth| (1..=5).contains(nth));
                let which = which
                    .ok_or_else(|| nth.error(format!("`{}` must be from 1 to 5 after `#`", nth.text)))?;
                days.nth[which as usize - 1] |= normalize_sunday(WEEKDAYS.parse_part(&day)?);
            } else if let Some(day) = part.text.strip_suffix(['l', 'L']) {
                if day.is_empty() {
                    return Err(part.error("`L` needs its weekday here: `friL` is the last Friday"));
                }
                days.last |= normalize_sunday(WEEKDAYS.parse_part(&Token { text: day, ..part })?);
            } else {
                days.set |= normalize_sunday(WEEKDAYS.parse_part(&part)?);
            }
        }
        Ok(days)
    }

    /// Returns `true` unless the field starts with `*`.
    pub(crate) fn is_restricted(&self) -> bool {
        self.chosen
    }

    pub(crate) fn matches(&self, date: &Date) -> bool {
        let nth = self.nth[(date.day as usize - 1) / 7];
        let is_last = date.day + 7 > date.days_in_month();
        contains(self.set | nth, date.weekday) || (is_last && contains(self.last, date.weekday))
    }
}

/// Moves bit 7 to bit 0, because both mean Sunday.
fn normalize_sunday(set: u64) -> u64 {
    (set | set >> 7) & 0x7f
}

/// Returns `true` if bit `number` is set in `set`.
pub(crate) fn contains(set: u64, number: u32) -> bool {
    set >> number & 1 == 1
}

/// Returns the smallest value in `set` that is at least `from`, if any.
pub(crate) fn next_at_or_after(set: u64, from: u32) -> Option<u32> {
    let rest = set >> from;
    (rest != 0).then(|| from + rest.trailing_zeros())
}

/// Parses ASCII digits only, whereas `str::parse` also accepts `+5`. Returns `None` on other input or
/// overflow.
fn parse_digits(text: &str) -> Option<u32> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok())?
}
