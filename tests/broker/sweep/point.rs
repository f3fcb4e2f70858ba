//! Fault injection points and their text form.

use std::{collections::HashSet, fmt, str::FromStr, time::Duration};

use queuey_broker_tests::{Fault, Frame};

use crate::scenario::{Scenario, WAIT};

/// One fault at one frame of a scenario.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Point {
    pub(crate) scenario: String,
    pub(crate) frame: Frame,
    pub(crate) fault: Fault,
}

/// Returns the points of a scenario. With `all`, each frame except heartbeats gets three cuts and two stalls,
/// one shorter and one longer than `WAIT`. Otherwise the first frame of each name, connection and direction
/// gets one of these faults, in rotation; with `retry_in_place` only the frames of AMQP 1.0 and of the class
/// `basic`, because other scenarios cover the rest.
pub(crate) fn points(scenario: &Scenario, frames: &[Frame], all: bool) -> Vec<Point> {
    let cuts = [Fault::CutAfter, Fault::CutBefore, Fault::CutWithin];
    let stalls = [Fault::Stall(WAIT * 3 / 5), Fault::Stall(WAIT * 13 / 10)];
    let point = |frame: &Frame, fault| Point { scenario: scenario.name.to_owned(), frame: *frame, fault };
    let frames = frames.iter().filter(|frame| frame.name != "heartbeat");
    if all {
        let faults = |frame| cuts.into_iter().chain(stalls).map(move |fault| point(frame, fault));
        return frames.flat_map(faults).collect();
    }
    let frames = frames.filter(|frame| {
        !scenario.in_place || frame.name.starts_with("amqp1.") || frame.name.starts_with("basic.")
    });
    let mut seen = HashSet::new();
    let first = frames.filter(|frame| seen.insert((frame.connection, frame.direction, frame.name)));
    let faults = cuts.into_iter().chain(stalls).cycle();
    // Scenarios begin with the same frames, so each starts the rotation elsewhere.
    let faults = faults.skip(if scenario.in_place { scenario.name.len() } else { 0 });
    first.zip(faults).map(|(frame, fault)| point(frame, fault)).collect()
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} ", self.scenario, self.frame)?;
        match self.fault {
            Fault::Stall(time) => write!(f, "Stall{}", time.as_millis()),
            cut => write!(f, "{cut:?}"),
        }
    }
}

impl FromStr for Point {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || format!("no point: {text:?}; one looks like retry 1>basic.publish#2 CutAfter");
        let [scenario, frame, fault] = text.split(' ').collect::<Vec<_>>()[..] else { return Err(wrong()) };
        let fault = match (fault, fault.strip_prefix("Stall").and_then(|ms| ms.parse().ok())) {
            ("CutBefore", _) => Fault::CutBefore,
            ("CutWithin", _) => Fault::CutWithin,
            ("CutAfter", _) => Fault::CutAfter,
            (_, Some(ms)) => Fault::Stall(Duration::from_millis(ms)),
            _ => return Err(wrong()),
        };
        let frame = frame.parse().map_err(|_| wrong())?;
        Ok(Point { scenario: scenario.to_owned(), frame, fault })
    }
}

#[test]
fn a_point_round_trips_through_text() {
    for text in ["retry 1>basic.publish#2 CutAfter", "a-delay 2<basic.ack#10 Stall600"] {
        assert_eq!(text.parse::<Point>().unwrap().to_string(), text);
    }
}
