//! Describes the rule of a schedule in words.

use jiff::tz::TimeZone;

const WEEKDAYS: [&str; 8] =
    ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];
const MONTHS: [&str; 13] = [
    "",
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];

/// Describes a rule as workers record it: `every 15m`, or a cron expression and its zone in lower case.
/// Returns any other text unchanged.
pub(crate) fn describe(rule: &str) -> String {
    let mut fields: Vec<&str> = rule.split(' ').collect();
    if fields.len() == 6 {
        fields.insert(0, "0");
    }
    match fields[..] {
        ["every", interval] => describe_interval(interval),
        [second, minute, hour, day, month, weekday, zone] if !rule.starts_with("every") => {
            let known = TimeZone::get(zone).ok();
            let zone = known.as_ref().and_then(TimeZone::iana_name).unwrap_or(zone);
            let month =
                if month == "*" { String::new() } else { format!(", in {}", list(month, "month", &MONTHS)) };
            format!(
                "{}, {}{month} ({zone})",
                describe_time(second, minute, hour),
                describe_days(day, weekday)
            )
        }
        _ => rule.to_owned(),
    }
}

fn describe_interval(interval: &str) -> String {
    let units = [('s', "second"), ('m', "minute"), ('h', "hour"), ('d', "day")];
    match units
        .iter()
        .find_map(|(suffix, unit)| Some((interval.strip_suffix(*suffix)?.parse::<u64>().ok()?, unit)))
    {
        Some((1, unit)) => format!("every {unit}"),
        Some((number, unit)) => format!("every {number} {unit}s"),
        None => format!("every {interval}"),
    }
}

fn describe_time(second: &str, minute: &str, hour: &str) -> String {
    match [hour, minute, second].map(str::parse::<u8>) {
        [Ok(hour), Ok(minute), Ok(0)] => return format!("at {hour:02}:{minute:02}"),
        [Ok(hour), Ok(minute), Ok(second)] => return format!("at {hour:02}:{minute:02}:{second:02}"),
        _ => {}
    }
    let fields = [(second, "second"), (minute, "minute"), (hour, "hour")];
    let parts: Vec<_> =
        fields.iter().skip(usize::from(second == "0")).map(|(field, unit)| list(field, unit, &[])).collect();
    format!("at {}", parts.join(" of "))
}

fn describe_days(day: &str, weekday: &str) -> String {
    let (days, weekdays) = (list(day, "day", &[]), list(weekday, "weekday", &WEEKDAYS));
    match (day, weekday) {
        ("*", "*") => days,
        ("*", _) => format!("on {weekdays}"),
        (_, "*") => format!("on {days} of the month"),
        _ if day.starts_with('*') || weekday.starts_with('*') => {
            format!("on {days} of the month if it falls on {weekdays}")
        }
        _ => format!("on {days} of the month and on {weekdays}"),
    }
}

/// Describes the items of a field. `names` are the names of its values by number, if it has any.
fn list(field: &str, unit: &str, names: &[&str]) -> String {
    let name = |value: &str| {
        let by_number = value.parse::<usize>().ok().and_then(|number| names.get(number));
        let name = by_number.or_else(|| names.iter().find(|name| name.to_lowercase().starts_with(value)));
        name.map_or_else(|| format!("{unit} {value}"), |name| (*name).to_owned())
    };
    let range = |range: &str| range.split('-').map(name).collect::<Vec<_>>().join(" to ");
    let item = |item: &str| match (item.split_once('/'), item.split_once('#'), item.strip_suffix('l')) {
        _ if matches!(item, "*" | "*/1") => format!("every {unit}"),
        (Some(("*", step)), ..) => format!("every {} {unit}", ordinal(step)),
        (Some((from, step)), ..) => format!("every {} {unit} from {}", ordinal(step), range(from)),
        (_, Some((weekday, nth)), _) => format!("the {} {}", ordinal(nth), name(weekday)),
        (.., Some("")) => "the last day".to_owned(),
        (.., Some(weekday)) if unit == "weekday" => format!("the last {}", name(weekday)),
        _ => range(item),
    };
    field.split(',').map(item).collect::<Vec<_>>().join(" and ")
}

fn ordinal(number: &str) -> String {
    let suffix = match number.as_bytes() {
        [.., b'1', _] => "th",
        [.., b'1'] => "st",
        [.., b'2'] => "nd",
        [.., b'3'] => "rd",
        _ => "th",
    };
    format!("{number}{suffix}")
}

#[cfg(test)]
mod tests {
    #[test]
    fn rules_are_described() {
        for (rule, words) in [
            ("every 15m", "every 15 minutes"),
            ("every 1500ms", "every 1500ms"),
            ("30 2 * * mon-fri europe/berlin", "at 02:30, on Monday to Friday (Europe/Berlin)"),
            ("*/12 * * * * utc", "at every 12th minute of every hour, every day (UTC)"),
            ("5 0 0 l jul * utc", "at 00:00:05, on the last day of the month, in July (UTC)"),
            (
                "0 9 1 * fril,7#2 utc",
                "at 09:00, on day 1 of the month and on the last Friday and the 2nd Sunday (UTC)",
            ),
            ("0 9 */2 * 1 utc", "at 09:00, on every 2nd day of the month if it falls on Monday (UTC)"),
            ("unknown", "unknown"),
        ] {
            assert_eq!(super::describe(rule), words);
        }
    }
}
