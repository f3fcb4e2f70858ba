//! Fault injection points and their text form.

use std::{collections::HashSet, fmt, str::FromStr, time::Duration};

use queuey_broker_tests::{Fault, Frame};

use crate::sweep::scenario::{Scenario, WAIT};

/// One fault at one frame of a scenario.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Point {
    pub(crate) scenario: String,
    pub(crate) frame: Frame,
    pub(crate) fault: Fault,
}

/// Three cuts and two stalls, one shorter and one longer than `WAIT`.
const FAULTS: [Fault; 5] = [
    Fault::CutAfter,
    Fault::CutBefore,
    Fault::CutWithin,
    Fault::Stall(Duration::from_millis(WAIT.as_millis() as u64 * 3 / 5)),
    Fault::Stall(Duration::from_millis(WAIT.as_millis() as u64 * 13 / 10)),
];

/// Returns the points for the recorded frames of each scenario: the fixed points, and `sample` of the others at
/// random. Heartbeats get no fault.
///
/// The first frame of each name, connection and direction is a fixed point, with one fault in rotation. A frame
/// that only sets up a connection, a channel or a queue is a fixed point in just one scenario. Events open
/// several more connections, whose setup is left to the random points.
pub(crate) fn points(recorded: &[(&Scenario, Vec<Frame>)], sample: usize) -> Vec<Point> {
    let (mut fixed, mut others, mut seen) = (Vec::new(), Vec::new(), HashSet::new());
    for (scenario, frames) in recorded {
        for frame in frames.iter().filter(|frame| frame.name != "heartbeat") {
            let scope = concerns_a_job(frame).then_some(scenario.name);
            let is_first = (scope.is_some() || !scenario.has_events())
                && seen.insert((scope, frame.connection, frame.direction, frame.name));
            let turn = is_first.then(|| FAULTS[fixed.len() % FAULTS.len()]);
            for fault in FAULTS {
                let point = Point { scenario: scenario.name.to_owned(), frame: *frame, fault };
                if turn == Some(fault) { fixed.push(point) } else { others.push(point) }
            }
        }
    }
    fastrand::shuffle(&mut others);
    fixed.extend(others.into_iter().take(sample));
    fixed
}

/// Returns true if the frame carries, confirms or settles a job.
fn concerns_a_job(frame: &Frame) -> bool {
    let is_setup = ["basic.qos", "basic.consume"].iter().any(|name| frame.name.starts_with(name));
    frame.name.starts_with("basic.") && !is_setup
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
