use croner::Cron as Other;
use jiff::{Timestamp, ZonedDateTime, civil};
use proptest::prelude::*;

use super::*;

const ZONES: [&str; 4] = ["Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "Asia/Kolkata"];

fn ms(text: &str) -> u64 {
    u64::try_from(text.parse::<Timestamp>().unwrap().as_millisecond()).unwrap()
}

/// Returns the due times of one day in the zone's local time.
fn day(expression: &str, zone: &str, date: &str) -> Vec<String> {
    let rule = Recurrence::cron(expression, zone).unwrap();
    let start = date.parse::<civil::Date>().unwrap().in_tz(zone).unwrap();
    let end = start.tomorrow().unwrap().timestamp().as_millisecond();
    let mut at = u64::try_from(start.timestamp().as_millisecond()).unwrap() - 1;
    let mut found = Vec::new();
    while let Some(next) = rule.next_after(at)
        && i64::try_from(next).unwrap() < end
    {
        let time = Timestamp::from_millisecond(i64::try_from(next).unwrap()).unwrap().in_tz(zone).unwrap();
        found.push(time.strftime("%H:%M%:z").to_string());
        at = next;
    }
    found
}

/// Checks the table of clock changes in the guide.
#[test]
fn clock_changes_neither_duplicate_nor_lose_a_run() {
    for (zone, date, expression, expected) in [
        // An hour is missing.
        ("Europe/Berlin", "2026-03-29", "30 2 * * *", vec!["03:30+02:00"]),
        ("Europe/Berlin", "2026-03-29", "15,45 2,3 * * *", vec!["03:15+02:00", "03:45+02:00"]),
        (
            "Europe/Berlin",
            "2026-03-29",
            "30 */2 * * *",
            vec![
                "00:30+01:00",
                "04:30+02:00",
                "06:30+02:00",
                "08:30+02:00",
                "10:30+02:00",
                "12:30+02:00",
                "14:30+02:00",
                "16:30+02:00",
                "18:30+02:00",
                "20:30+02:00",
                "22:30+02:00",
            ],
        ),
        ("America/New_York", "2026-03-08", "0 2 * * *", vec!["03:00-04:00"]),
        ("Australia/Lord_Howe", "2026-10-04", "15 2 * * *", vec!["02:45+11:00"]),
        // An hour comes twice; in Lord Howe it is half an hour.
        ("Europe/Berlin", "2026-10-25", "30 2 * * *", vec!["02:30+02:00"]),
        ("Europe/Berlin", "2026-10-25", "0,30 2 * * *", vec!["02:00+02:00", "02:30+02:00"]),
        ("America/New_York", "2026-11-01", "30 1 * * *", vec!["01:30-04:00"]),
        ("Australia/Lord_Howe", "2026-04-05", "45 1 * * *", vec!["01:45+11:00"]),
        // A zone whose clocks are never changed.
        ("Asia/Kolkata", "2026-03-29", "30 2 * * *", vec!["02:30+05:30"]),
    ] {
        assert_eq!(day(expression, zone, date), expected, "{expression} {zone} {date}");
    }
    for (zone, date, fixed, ticks) in [
        ("Europe/Berlin", "2026-03-29", "03:30+02:00", 23),
        ("Europe/Berlin", "2026-10-25", "02:30+02:00", 25),
        ("America/New_York", "2026-03-08", "03:30-04:00", 23),
        ("America/New_York", "2026-11-01", "02:30-05:00", 25),
        ("Australia/Lord_Howe", "2026-10-04", "02:30+11:00", 24),
        ("Australia/Lord_Howe", "2026-04-05", "02:30+10:30", 25),
        ("Asia/Kolkata", "2026-03-29", "02:30+05:30", 24),
    ] {
        assert_eq!(day("30 2 * * *", zone, date), [fixed], "{zone} {date}");
        assert_eq!(day("30 * * * *", zone, date).len(), ticks, "{zone} {date}");
    }
    // Samoa left out a whole day.
    let rule = Recurrence::cron("30 2 * * *", "Pacific/Apia").unwrap();
    assert_eq!(rule.next_after(ms("2011-12-29T12:30:00Z")), Some(ms("2011-12-30T12:30:00Z")));
}

/// The only expected difference: `croner` moves a skipped local time to the end of the gap, whereas queuey
/// shifts it by the gap's length.
#[test]
fn due_times_match_croner_for_a_year_in_four_zones() {
    let expressions = [
        "30 2 * * *",
        "0 * * * *",
        "*/15 */3 * * *",
        "45 1 * * mon-fri",
        "0 9 L * *",
        "0 0 * * fri#2",
        "5 4 1 */2 *",
    ];
    for zone in ZONES {
        for expression in expressions {
            let rule = Recurrence::cron(expression, zone).unwrap();
            let other: Other = expression.parse().unwrap();
            let (start, end) = (ms("2025-12-31T23:59:59Z"), ms("2027-01-01T00:00:00Z"));
            let ours: Vec<u64> = ticks(&rule, start).take_while(|tick| *tick < end).collect();
            let from: ZonedDateTime =
                Timestamp::from_millisecond(i64::try_from(start).unwrap()).unwrap().in_tz(zone).unwrap();
            let theirs: Vec<u64> = other
                .iter_after(from)
                .map(|time| u64::try_from(time.timestamp().as_millisecond()).unwrap())
                .take_while(|tick| *tick < end)
                .collect();
            assert_eq!(ours.len(), theirs.len(), "{expression} {zone}");
            let differing: Vec<_> = ours.iter().zip(&theirs).filter(|(one, other)| one != other).collect();
            let hour = 3_600_000;
            assert!(differing.len() <= 1, "{expression} {zone}: {differing:?}");
            assert!(
                differing.iter().all(|(ours, theirs)| *ours - *theirs < hour),
                "{expression} {zone}: {differing:?}"
            );
        }
    }
}

fn ticks(rule: &Recurrence, after: u64) -> impl Iterator<Item = u64> {
    std::iter::successors(rule.next_after(after), |last| rule.next_after(*last))
}

#[test]
fn intervals_are_counted_from_the_epoch() {
    let rule = Recurrence::Every(900_000);
    assert_eq!(rule.next_after(ms("2026-01-01T10:00:00Z")), Some(ms("2026-01-01T10:15:00Z")));
    assert_eq!(rule.next_after(ms("2026-01-01T10:14:59.999Z")), Some(ms("2026-01-01T10:15:00Z")));
    assert_eq!(rule.text(), "every 15m");
    assert_eq!(Recurrence::Every(u64::MAX).next_after(u64::MAX), None);
}

#[test]
fn an_invalid_expression_or_zone_is_named_in_the_error() {
    for (expression, zone, why) in [
        ("61 * * * *", "UTC", "`61 * * * *`: `61` is not a valid minute"),
        ("* * * * *", "Europe/Berlln", "there is no time zone `Europe/Berlln`"),
    ] {
        let said = Recurrence::cron(expression, zone).unwrap_err();
        assert!(said.starts_with(why), "{said}");
    }
    assert_eq!(Recurrence::cron(" 0  0 * * MON", "UTC").unwrap().text(), "0 0 * * mon utc");
}

proptest! {
    #[test]
    fn ticks_strictly_increase_and_none_is_left_out(
        fields in ("[0-9]|\\*/20|5,50", "[0-5]|\\*|1-3|\\*/2", "\\*|[1-9]", "\\*", "\\*|sun"),
        zone in prop::sample::select(&["Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "Pacific/Apia", "Africa/Casablanca"][..]),
        start in 1_000_000_000_000_u64..1_900_000_000_000,
        between in 1..100_000_000_u64,
    ) {
        let (minute, hour, day, month, weekday) = fields;
        let rule = Recurrence::cron(&format!("{minute} {hour} {day} {month} {weekday}"), zone).unwrap();
        let mut last = start;
        for tick in ticks(&rule, start).take(30) {
            prop_assert!(tick > last);
            // Every instant between two runs yields the later run.
            let asked = last + between % (tick - last);
            prop_assert_eq!(rule.next_after(asked), Some(tick));
            last = tick;
        }
    }
}

#[test]
fn a_tick_that_was_fired_with_other_time_zone_data_is_recognized() {
    let rule = Recurrence::cron("30 2 * * *", "Europe/Berlin").unwrap();
    for (fired, expected) in [
        ("2026-06-01T00:30:00Z", "2026-06-01T00:30:00Z"),
        // A worker without summer time is an hour late, one with double summer time an hour early.
        ("2026-06-01T01:30:00Z", "2026-06-01T01:30:00Z"),
        ("2026-05-31T23:30:00Z", "2026-06-01T00:30:00Z"),
        // Too far from the next run.
        ("2026-05-31T12:30:00Z", "2026-05-31T12:30:00Z"),
    ] {
        assert_eq!(rule.tick_fired_at(ms(fired)), ms(expected), "{fired}");
    }
    let often = Recurrence::cron("0 * * * *", "Europe/Berlin").unwrap();
    let between = ms("2026-06-01T01:20:00Z");
    assert_eq!(often.tick_fired_at(between), between, "the tick before is nearer");
}
