//! Records frames and matches them against planned faults.

use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use super::frame::{Direction, Frame};

/// A network fault that the proxy injects at a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// Cuts the connection before the first byte of the frame.
    CutBefore,
    /// Cuts the connection after half of the frame.
    CutWithin,
    /// Forwards the frame, stops all later traffic in both directions, and cuts the connection once the
    /// receiver has had time to handle the frame.
    CutAfter,
    /// Delays the frame, and all later frames in its direction, by this duration.
    Stall(Duration),
}

/// Maximum number of recorded frames. Later frames are only counted, which bounds memory in long runs.
const LISTED: usize = 100_000;

/// Frames seen, and faults planned and injected, on all connections of a proxy.
#[derive(Debug, Default)]
pub(super) struct Record(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    frames: Vec<Frame>,
    counts: HashMap<(usize, Direction, &'static str), usize>,
    planned: HashMap<Frame, Fault>,
    struck: Vec<(Frame, Fault)>,
}

impl Record {
    pub(super) fn plan(&self, frame: Frame, fault: Fault) {
        self.known().planned.insert(frame, fault);
    }

    pub(super) fn frames(&self) -> Vec<Frame> {
        self.known().frames.clone()
    }

    pub(super) fn struck(&self) -> Vec<(Frame, Fault)> {
        self.known().struck.clone()
    }

    /// Records a frame, and takes the fault that is planned for it, if any.
    pub(super) fn meet(&self, connection: usize, direction: Direction, name: &'static str) -> Option<Fault> {
        let mut known = self.known();
        let count = known.counts.entry((connection, direction, name)).or_default();
        *count += 1;
        let frame = Frame { connection, direction, name, ordinal: *count };
        if known.frames.len() < LISTED {
            known.frames.push(frame);
        }
        let fault = known.planned.remove(&frame)?;
        known.struck.push((frame, fault));
        Some(fault)
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
