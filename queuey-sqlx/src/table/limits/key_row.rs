//! A row of `queuey_limits`, and the texts of its lists. No I/O.

use std::{collections::BTreeMap, fmt::Write};

use uuid::Uuid;

use crate::table::key_id::{LINES, Line};

/// Start of the entry in `places` that has [`KeyRow::dismissed_until`]. Earlier versions keep it as the place of an ended job.
const DISMISSED: &str = "00000000-0000-0000-0000-000000000000:-1:";

/// A row of `queuey_limits`, without its names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct KeyRow {
    /// The limit of the job type, as the latest start knew it.
    pub(crate) job_limit: u32,
    /// The limit that replaces it, if any.
    pub(crate) own_limit: Option<u32>,
    /// The line at each position that has a held row.
    pub(crate) lines: Lines,
    /// Lifetime of new reservations. It follows the wait on the broker, or a slow queue would draw in the held jobs.
    pub(crate) patience: i64,
    pub(crate) places: Places,
    /// End of the time that the jobs which have ended while they were held use up on their way to the broker.
    pub(crate) dismissed_until: i64,
    /// End of the pause that a handler has requested, during which the key has no place.
    pub(crate) paused_until: i64,
    /// Time at which a sweep visits the key.
    pub(crate) check_at: i64,
    /// Time at which the row was read.
    pub(crate) now: i64,
}

pub(crate) type Lines = [Option<Line>; LINES];

/// The places of a key. A run has the id of its status, and the others have that of their job.
pub(crate) type Places = BTreeMap<(Uuid, Stage), KeyPlace>;

/// The use that a job makes of its place.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    /// The job's reservation has expired.
    Late,
    /// The job is on the broker.
    Reserved,
    /// The run with this number has a lease.
    Running(i64),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct KeyPlace {
    pub(crate) since: i64,
    pub(crate) until: i64,
    /// `None` for a run.
    pub(crate) line: Option<Line>,
    pub(crate) is_firm: bool,
    /// The highest priority that the place keeps back. Earlier versions store none, and keep all back.
    pub(crate) priority: u8,
}

/// Returns the column `held_lines`, which is empty if no job is held.
pub(super) fn write_lines(lines: &Lines) -> String {
    if lines.iter().all(Option::is_none) {
        return String::new();
    }
    lines.map(|line| line.map_or(0, Line::get).to_string()).join(" ")
}

pub(super) fn parse_lines(text: &str) -> Lines {
    let mut lines = text.split(' ');
    std::array::from_fn(|_| lines.next()?.parse().ok())
}

pub(super) fn write_places(key: &KeyRow) -> String {
    let mut text = String::new();
    if key.dismissed_until > key.now {
        let _ = write!(text, "{DISMISSED}{0}:{0}:0:0 ", key.dismissed_until);
    }
    for ((id, stage), KeyPlace { since, until, line, is_firm, priority }) in &key.places {
        let run = match stage {
            Stage::Late => -2,
            Stage::Reserved => 0,
            Stage::Running(run) => *run,
        };
        let _ =
            write!(text, "{id}:{run}:{since}:{until}:{}:{}", line.map_or(0, Line::get), u8::from(*is_firm));
        if *priority < u8::MAX {
            let _ = write!(text, ":{priority}");
        }
        text.push(' ');
    }
    text
}

pub(super) fn parse_dismissed_until(places: &str) -> i64 {
    places
        .split(' ')
        .find_map(|place| place.strip_prefix(DISMISSED)?.split(':').next()?.parse().ok())
        .unwrap_or(0)
}

/// Reads the column `places`, and leaves out any malformed place.
pub(super) fn parse_places(text: &str) -> Places {
    let parse = |place: &str| {
        let mut parts = place.split(':');
        let id = parts.next()?.parse().ok()?;
        let stage = match parts.next()?.parse().ok()? {
            // Earlier versions store -1 for an ended job on its way to a worker, which keeps nothing back either.
            ..0 => Stage::Late,
            0 => Stage::Reserved,
            run => Stage::Running(run),
        };
        let place = KeyPlace {
            since: parts.next()?.parse().ok()?,
            until: parts.next()?.parse().ok()?,
            line: Line::new(parts.next()?.parse().ok()?),
            is_firm: parts.next() == Some("1"),
            priority: parts.next().map_or(Ok(u8::MAX), str::parse).ok()?,
        };
        Some(((id, stage), place))
    };
    text.split(' ').filter(|place| !place.starts_with(DISMISSED)).filter_map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_texts_never_change() {
        let id = Uuid::max();
        let text = format!("{DISMISSED}9:9:0:0 {id}:-2:1:2:7:1 {id}:0:1:2:7:0:5 {id}:3:1:2:0:0 ");
        let places = parse_places(&text);
        assert_eq!(
            Vec::from_iter(places.keys().map(|(_, stage)| *stage)),
            [Stage::Late, Stage::Reserved, Stage::Running(3)]
        );
        assert_eq!(
            places[&(id, Stage::Late)],
            KeyPlace { since: 1, until: 2, line: Line::new(7), is_firm: true, priority: u8::MAX }
        );
        let key = KeyRow { places, dismissed_until: parse_dismissed_until(&text), ..KeyRow::default() };
        assert_eq!(write_places(&key), text);
        let earlier = parse_places(&format!("{id}:-1:1:2:7:0 {id}:0:1:2:7:0 "));
        assert!(earlier.into_keys().eq([(id, Stage::Late), (id, Stage::Reserved)]));
        for text in ["", "0 7 0 0 0 0 0 9"] {
            assert_eq!(write_lines(&parse_lines(text)), text);
        }
    }
}
