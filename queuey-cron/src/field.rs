//! The fields of an expression, each a set of small numbers.

use crate::{calendar::Date, error::Mistake};

/// A part of an expression, and where it begins.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Item<'a> {
    pub(crate) text: &'a str,
    pub(crate) at: usize,
}

impl<'a> Item<'a> {
    pub(crate) fn end(&self) -> usize {
        self.at + self.text.len()
    }

    fn refused(&self, why: impl Into<String>) -> Mistake {
        Mistake { at: self.at..self.end(), why: why.into() }
    }

    /// What stands before and after a sign.
    fn split(&self, sign: char) -> Option<(Item<'a>, Item<'a>)> {
        let (before, after) = self.text.split_once(sign)?;
        let at = self.at + before.len() + sign.len_utf8();
        Some((Item { text: before, at: self.at }, Item { text: after, at }))
    }

    fn list(&self) -> impl Iterator<Item = Item<'a>> {
        let mut at = self.at;
        self.text.split(',').map(move |text| {
            let item = Item { text, at };
            at = item.end() + 1;
            item
        })
    }
}

/// What a field may hold.
pub(crate) struct Field {
    what: &'static str,
    first: u32,
    last: u32,
    /// Names of the numbers from the first on.
    names: &'static [&'static str],
}

pub(crate) const SECONDS: Field = Field { what: "second", first: 0, last: 59, names: &[] };
pub(crate) const MINUTES: Field = Field { what: "minute", first: 0, last: 59, names: &[] };
pub(crate) const HOURS: Field = Field { what: "hour", first: 0, last: 23, names: &[] };
pub(crate) const DAYS: Field = Field { what: "day of the month", first: 1, last: 31, names: &[] };
pub(crate) const MONTHS: Field = Field {
    what: "month",
    first: 1,
    last: 12,
    names: &["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"],
};
const WEEKDAYS: Field =
    Field { what: "weekday", first: 0, last: 7, names: &["sun", "mon", "tue", "wed", "thu", "fri", "sat"] };

impl Field {
    /// Every number that the field may hold.
    pub(crate) fn all(&self) -> u64 {
        (self.first..=self.last).fold(0, |set, number| set | 1 << number)
    }

    pub(crate) fn set(&self, item: &Item<'_>) -> Result<u64, Mistake> {
        item.list().try_fold(0, |set, part| Ok(set | self.part(&part)?))
    }

    /// `*`, `a`, `a-b`, each perhaps with `/n`.
    fn part(&self, item: &Item<'_>) -> Result<u64, Mistake> {
        let (range, step) = match item.split('/') {
            Some((range, step)) => (range, Some(step)),
            None => (*item, None),
        };
        let (first, last) = match range.split('-') {
            _ if range.text == "*" => (self.first, self.last),
            Some((first, last)) => self.range(&range, &first, &last)?,
            None => {
                let number = self.number(&range)?;
                (number, if step.is_some() { self.last } else { number })
            }
        };
        let step = step.map_or(Ok(1), |step| self.step(&step))?;
        Ok((first..=last).step_by(step).fold(0, |set, number| set | 1 << number))
    }

    fn range(&self, range: &Item<'_>, first: &Item<'_>, last: &Item<'_>) -> Result<(u32, u32), Mistake> {
        let (from, mut to) = (self.number(first)?, self.number(last)?);
        // A week that begins on Monday ends with a Sunday.
        if to == 0 && self.last == 7 && from > 0 {
            to = 7;
        }
        if from > to {
            let (first, last) = (first.text, last.text);
            let why =
                format!("`{first}-{last}` ends before it begins: write the two parts, with a comma between");
            return Err(range.refused(why));
        }
        Ok((from, to))
    }

    fn step(&self, step: &Item<'_>) -> Result<usize, Mistake> {
        let most = self.last - self.first;
        let number = number(step.text).filter(|number| (1..=most).contains(number));
        let why = || {
            format!(
                "`{}` is no step of a {}: it must be from 1 to {most}, for a step begins anew with each field",
                step.text, self.what
            )
        };
        number.map(|number| number as usize).ok_or_else(|| step.refused(why()))
    }

    fn number(&self, item: &Item<'_>) -> Result<u32, Mistake> {
        let named = || self.names.iter().position(|name| name.eq_ignore_ascii_case(item.text));
        let named = || u32::try_from(named()?).ok().map(|position| position + self.first);
        let number = number(item.text).or_else(named);
        number.filter(|number| (self.first..=self.last).contains(number)).ok_or_else(|| {
            let names = match self.names {
                [first, .., last] => format!(", or {first} to {last}"),
                _ => String::new(),
            };
            item.refused(format!(
                "`{}` is no {}: it must be from {} to {}{names}",
                item.text, self.what, self.first, self.last
            ))
        })
    }
}

/// Which days of a month.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Days {
    set: u64,
    last: bool,
    chosen: bool,
}

impl Days {
    pub(crate) fn parse(field: &Field, item: &Item<'_>) -> Result<Self, Mistake> {
        let mut days = Days { set: 0, last: false, chosen: !item.text.starts_with('*') };
        for part in item.list() {
            if part.text.eq_ignore_ascii_case("l") {
                days.last = true;
            } else {
                days.set |= field.part(&part)?;
            }
        }
        Ok(days)
    }

    /// Whether it was written for its own sake, and not to fill the field.
    pub(crate) fn is_chosen(&self) -> bool {
        self.chosen
    }

    pub(crate) fn has(&self, date: &Date) -> bool {
        has(self.set, date.day) || (self.last && date.day == date.days_in_month())
    }
}

/// Which days of a week, or which of a month.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Weekdays {
    set: u64,
    /// Those that are the last of their month.
    last: u64,
    /// Those that are the first of their month, the second…
    nth: [u64; 5],
    chosen: bool,
}

impl Weekdays {
    pub(crate) fn parse(item: &Item<'_>) -> Result<Self, Mistake> {
        let chosen = !item.text.starts_with('*');
        let mut days = Weekdays { set: 0, last: 0, nth: [0; 5], chosen };
        for part in item.list() {
            if let Some((day, nth)) = part.split('#') {
                let which = number(nth.text).filter(|nth| (1..=5).contains(nth));
                let which = which
                    .ok_or_else(|| nth.refused(format!("`{}` must be from 1 to 5 after `#`", nth.text)))?;
                days.nth[which as usize - 1] |= week(WEEKDAYS.part(&day)?);
            } else if let Some(day) = part.text.strip_suffix(['l', 'L']) {
                if day.is_empty() {
                    return Err(part.refused("`L` needs its weekday here: `friL` is the last Friday"));
                }
                days.last |= week(WEEKDAYS.part(&Item { text: day, ..part })?);
            } else {
                days.set |= week(WEEKDAYS.part(&part)?);
            }
        }
        Ok(days)
    }

    /// Whether it was written for its own sake, and not to fill the field.
    pub(crate) fn is_chosen(&self) -> bool {
        self.chosen
    }

    pub(crate) fn has(&self, date: &Date) -> bool {
        let nth = self.nth[(date.day as usize - 1) / 7];
        let is_last = date.day + 7 > date.days_in_month();
        has(self.set | nth, date.weekday) || (is_last && has(self.last, date.weekday))
    }
}

/// Sunday is 7 as well.
fn week(set: u64) -> u64 {
    (set | set >> 7) & 0x7f
}

pub(crate) fn has(set: u64, number: u32) -> bool {
    set >> number & 1 == 1
}

/// The smallest number of a set from this one on.
pub(crate) fn next(set: u64, from: u32) -> Option<u32> {
    let rest = set >> from;
    (rest != 0).then(|| from + rest.trailing_zeros())
}

/// Digits alone: what else Rust reads as a number is none here.
fn number(text: &str) -> Option<u32> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok())?
}
