//! Checks the ledger that the processes of `program.rs` and the workers of events write.

use std::collections::{HashMap, HashSet};

use crate::program::KEYS;

/// Error of a saved due time, which has whole milliseconds.
const CLOCK_PRECISION_MICROS: u64 = 2_000;

/// The number of a job, its attempt and its deferrals.
type Turn = (u32, u32, u32);

/// The state after the lines of a ledger.
#[derive(Default)]
pub(crate) struct Ledger<'a> {
    pub(crate) enqueued: usize,
    /// Line of the last success of each job.
    pub(crate) succeeded: HashMap<u32, usize>,
    /// Pairs of workers of which the second has run a retry or a deferral of the first.
    pub(crate) handovers: HashSet<(&'a str, &'a str)>,
    /// The last worker of each turn that has started.
    workers: HashMap<Turn, &'a str>,
    /// The earliest start of each retry or deferral, and the worker that caused it.
    due: HashMap<Turn, (u64, &'a str)>,
    /// The worker that runs a job of each key.
    running: HashMap<u32, &'a str>,
    killed: HashSet<&'a str>,
    stopping: HashSet<&'a str>,
}

impl<'a> Ledger<'a> {
    /// Reads all complete lines, and panics at the first line that breaks a promise.
    pub(crate) fn check(text: &'a str) -> Self {
        let mut ledger = Ledger::default();
        let lines = Vec::from_iter(text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')));
        for (index, line) in lines.iter().enumerate() {
            if let Err(problem) = ledger.add(index, line) {
                let is_related = |other: &&&str| key_of(other).is_none_or(|key| Some(key) == key_of(line));
                let mut timeline = Vec::from_iter(lines[..=index].iter().rev().filter(is_related).take(30));
                timeline.reverse();
                panic!("{problem}: {timeline:#?}");
            }
        }
        ledger
    }

    pub(crate) fn has_started_a_job(&self, worker: &str) -> bool {
        self.workers.values().any(|other| *other == worker)
    }

    /// Returns a job that has succeeded again after the last success of the next job of its key.
    pub(crate) fn find_late_repetition(&self) -> Option<u32> {
        let is_late =
            |job: &u32| self.succeeded.get(&(job + KEYS)).is_some_and(|next| *next < self.succeeded[job]);
        self.succeeded.keys().copied().find(is_late)
    }

    fn add(&mut self, index: usize, line: &'a str) -> Result<(), &'static str> {
        let words = Vec::from_iter(line.split(' '));
        let [process, micros, event, ref rest @ ..] = words[..] else { return Err("a broken line") };
        let micros: u64 = micros.parse().unwrap();
        match (event, &Vec::from_iter(rest.iter().map(|word| word.parse::<u32>().unwrap()))[..]) {
            ("enqueued", _) => self.enqueued += 1,
            ("killed", _) => _ = self.killed.insert(process),
            ("stopping", _) => _ = self.stopping.insert(process),
            ("started", &[job, attempt, deferrals]) => {
                self.start(process, micros, (job, attempt, deferrals))?;
            }
            // A job without a key has no order.
            ("handled", &[job]) => {
                self.workers.insert((job, 1, 0), process);
                if self.succeeded.insert(job, index).is_some() {
                    return Err("a job runs twice");
                }
            }
            (_, &[job, attempt, deferrals, delay]) => {
                if self.running.remove(&(job % KEYS)) != Some(process) {
                    return Err("two jobs of a key have run at once");
                }
                // A shutdown requeues a job that fails, and doesn't count the attempt.
                if event == "failed" && self.stopping.contains(process) {
                    self.workers.remove(&(job, attempt, deferrals));
                }
                let due = (micros + u64::from(delay), process);
                match event {
                    "failed" => _ = self.due.entry((job, attempt + 1, deferrals)).or_insert(due),
                    "deferred" => _ = self.due.entry((job, attempt, deferrals + 1)).or_insert(due),
                    _ => _ = self.succeeded.insert(job, index),
                }
            }
            _ => return Err("a broken line"),
        }
        Ok(())
    }

    fn start(&mut self, worker: &'a str, micros: u64, turn: Turn) -> Result<(), &'static str> {
        let (job, attempt, deferrals) = turn;
        if self.running.insert(job % KEYS, worker).is_some_and(|other| !self.killed.contains(other)) {
            return Err("two jobs of a key run at once");
        }
        if job >= KEYS && !self.succeeded.contains_key(&(job - KEYS)) {
            return Err("a job overtakes the previous job of its key");
        }
        if self.workers.insert(turn, worker).is_some_and(|other| !self.killed.contains(other)) {
            return Err("an attempt runs again without a kill");
        }
        if attempt + deferrals > 1 {
            let &(due, previous) = self.due.get(&turn).ok_or("an attempt is skipped")?;
            if micros + CLOCK_PRECISION_MICROS < due {
                return Err("a retry or a deferral runs early");
            }
            self.handovers.insert((previous, worker));
        }
        Ok(())
    }
}

/// Returns the key of a line's job, or `None` for a line without a job.
fn key_of(line: &str) -> Option<u32> {
    Some(line.split(' ').nth(3)?.parse::<u32>().ok()? % KEYS)
}

#[test]
fn the_ledger_finds_each_broken_promise() {
    let problem = |lines: &'static str| {
        let mut ledger = Ledger::default();
        lines.split("; ").enumerate().find_map(|(index, line)| ledger.add(index, line).err())
    };
    for (lines, expected) in [
        ("a 0 started 0 1 0; b 1 started 0 1 0", Some("two jobs of a key run at once")),
        ("a 0 started 0 1 0; a 0 killed; b 1 started 0 1 0", None),
        ("a 0 started 0 1 0; a 0 stopping; a 1 failed 0 1 0 9000; b 2 started 0 1 0", None),
        ("a 0 started 24 1 0", Some("a job overtakes the previous job of its key")),
        ("a 0 handled 0; b 1 handled 0", Some("a job runs twice")),
        ("a 0 started 0 2 0", Some("an attempt is skipped")),
        (
            "a 0 started 0 1 0; a 1 failed 0 1 0 9000; b 9001 started 0 1 0",
            Some("an attempt runs again without a kill"),
        ),
        (
            "a 0 started 0 1 0; a 1 deferred 0 1 0 9000; b 5000 started 0 1 1",
            Some("a retry or a deferral runs early"),
        ),
    ] {
        assert_eq!(problem(lines), expected, "{lines}");
    }
}
