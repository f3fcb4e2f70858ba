use proptest::prelude::*;

use super::*;

/// Returns the first `count` matches from the start of `from_day`, as `month-day hour:minute:second`.
fn matches(text: &str, from_day: i64, count: usize) -> Vec<String> {
    let cron = Cron::parse(text).unwrap();
    let mut time = from_day * SECONDS_PER_DAY;
    let mut found = Vec::new();
    for _ in 0..count {
        let next = cron.first_from(time).unwrap();
        let (date, seconds) = (Date::from_epoch_days(next / SECONDS_PER_DAY), next % SECONDS_PER_DAY);
        let (hour, minute, second) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
        found.push(format!("{}-{} {hour}:{minute:02}:{second:02}", date.month, date.day));
        time = next + 1;
    }
    found
}

/// 2026-01-01, a Thursday.
const NEW_YEAR: i64 = 20_454;

#[test]
fn expressions_match_these_times() {
    for (text, expected) in [
        ("* * * * *", vec!["1-1 0:00:00", "1-1 0:01:00"]),
        ("*/20 9-10 * * *", vec!["1-1 9:00:00", "1-1 9:20:00", "1-1 9:40:00", "1-1 10:00:00"]),
        ("5/25 0 * * *", vec!["1-1 0:05:00", "1-1 0:30:00", "1-1 0:55:00", "1-2 0:05:00"]),
        (
            "15,45 30 2 * * mon-fri",
            vec!["1-1 2:30:15", "1-1 2:30:45", "1-2 2:30:15", "1-2 2:30:45", "1-5 2:30:15"],
        ),
        ("14 16-23/24 * * *", vec!["1-1 16:14:00", "1-2 16:14:00"]),
        ("*/60 * * * MON/2", vec!["1-2 0:00:00", "1-2 1:00:00"]),
        ("0 0 * FEB,apr *", vec!["2-1 0:00:00", "2-2 0:00:00"]),
        ("0 0 L * *", vec!["1-31 0:00:00", "2-28 0:00:00", "3-31 0:00:00"]),
        ("0 0 1,L * *", vec!["1-1 0:00:00", "1-31 0:00:00", "2-1 0:00:00"]),
        ("0 0 * * friL", vec!["1-30 0:00:00", "2-27 0:00:00"]),
        ("0 0 * * 5#2,mon#5", vec!["1-9 0:00:00", "2-13 0:00:00", "3-13 0:00:00", "3-30 0:00:00"]),
        // Day or weekday must match. If either field starts with `*`, both must match.
        ("0 0 13 * fri", vec!["1-2 0:00:00", "1-9 0:00:00", "1-13 0:00:00"]),
        ("0 0 */2 * fri", vec!["1-9 0:00:00", "1-23 0:00:00"]),
        ("0 0 * * 0", vec!["1-4 0:00:00"]),
        ("0 0 * * 7", vec!["1-4 0:00:00"]),
        ("0 0 * * sat-sun", vec!["1-3 0:00:00", "1-4 0:00:00", "1-10 0:00:00"]),
        ("0 0 29 2 *", vec!["2-29 0:00:00"]),
    ] {
        assert_eq!(matches(text, NEW_YEAR, expected.len()), expected, "{text}");
    }
}

#[test]
fn errors_point_at_the_invalid_part() {
    for (text, piece, why) in [
        ("", "", "found 0"),
        ("* * * *", "* * * *", "found 4"),
        ("60 * * * *", "60", "`60` is not a valid minute: it must be from 0 to 59"),
        ("0 24 * * *", "24", "is not a valid hour"),
        ("0 0 0 * *", "0", "is not a valid day of the month: it must be from 1 to 31"),
        ("0 0 1 1,janury *", "janury", "is not a valid month: it must be from 1 to 12, or jan to dec"),
        ("0 0 * * mon-frei", "frei", "is not a valid weekday: it must be from 0 to 7, or sun to sat"),
        ("0 0 * * fri-tue", "fri-tue", "ends before it begins"),
        ("*/90 * * * *", "90", "is not a valid minute step: it must be from 1 to 60"),
        ("0 5 * * * Europe/Amsterdam", "Europe/Amsterdam", "pass its name as `zone`"),
        ("CRON_TZ=UTC 0 5 * * *", "CRON_TZ=UTC", "pass its name as `zone`"),
        ("*/0 * * * *", "0", "is not a valid minute step"),
        ("0 0 * * L", "L", "needs its weekday"),
        ("0 0 * * fri#6", "6", "from 1 to 5"),
        ("0 0 30 2 *", "30 2", "there is no such day: `30 2`"),
        ("0 0 ? * *", "?", "is not a valid day of the month"),
        ("+5 * * * *", "+5", "is not a valid minute"),
        ("1,,2 * * * *", "", "`` is not a valid minute"),
        ("99999999999 * * * *", "99999999999", "is not a valid minute"),
    ] {
        let mistake = Cron::parse(text).unwrap_err();
        assert_eq!(&text[mistake.at.clone()], piece, "{text}: {mistake}");
        assert!(mistake.why.contains(why), "{text}: {mistake}");
    }
}

#[test]
fn wildcard_hours_are_detected() {
    for (text, is) in
        [("0 * * * *", true), ("0 */2 * * *", true), ("0 0-23 * * *", true), ("* 2 * * *", false)]
    {
        assert_eq!(Cron::parse(text).unwrap().is_every_hour(), is, "{text}");
    }
}

proptest! {
    #[test]
    fn the_next_match_is_the_first_second_that_matches(
        fields in ("[0-9]{1,2}|\\*|\\*/7", "[0-9]|\\*|1-3", "[1-9]|L|\\*", "\\*|[1-9]", "\\*|[0-7]|monL|tue#2"),
        from in 0..2_000_000_000_i64,
    ) {
        let (minute, hour, day, month, weekday) = fields;
        let Ok(cron) = Cron::parse(&format!("{minute} {hour} {day} {month} {weekday}")) else { return Ok(()) };
        let found = cron.first_from(from).unwrap();
        prop_assert!(found >= from);
        prop_assert_eq!(cron.first_from(found), Some(found));
        // No earlier minute matches.
        for minute in (from.div_euclid(60) + 1..found.div_euclid(60)).take(300) {
            prop_assert_eq!(cron.first_from(minute * 60), Some(found));
        }
    }

    #[test]
    fn parsing_never_panics(text in "[-0-9*/,#LWa-z ?]{0,24}") {
        let _ = Cron::parse(&text);
    }
}
