//! The runs of jobs that keep being redelivered. No I/O.
//!
//! A crashed worker can report nothing. So a worker notes such a run in the control log before its start, and again at its end. A
//! start that is followed by the start of a later delivery, without an end in between, shows that a worker has died with the job.

use std::{cmp::Reverse, collections::BTreeMap};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Maximum number of jobs with an unended run that a reader remembers. The oldest is forgotten.
const MAX_JOBS: usize = 1_024;

/// Time after its latest start for which a job is suspected. No worker notes the end of a job that an operator has moved.
const SUSPICION_MS: u64 = 10 * 60_000;

/// A worker's note on the run of a job that was redelivered at least twice.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RunNote {
    /// Id of the job.
    pub id: Uuid,
    /// The job's name. Untrusted: any client of the broker can publish a note.
    #[serde(rename = "type")]
    pub job_type: String,
    /// The queue that the job was consumed from.
    pub queue: String,
    /// Redelivery count of the job.
    pub redeliveries: u32,
    /// Time of the note, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// `false` before the run, and `true` once a worker has outlived the run, or has ended the job without one.
    pub has_ended: bool,
    /// `true` if the job has ended because it was cancelled, or as a dead letter.
    pub is_removed: bool,
}

/// The jobs whose latest note is a start.
#[derive(Debug, Default)]
pub(crate) struct UnendedRuns(BTreeMap<Uuid, Unended>);

#[derive(Debug)]
struct Unended {
    start: RunNote,
    standing: Standing,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Standing {
    /// No crash is known.
    Started,
    /// An earlier run has no end either.
    Suspected,
    /// A suspect was removed during this run, and explains it if the run has no end.
    Cleared,
}

impl UnendedRuns {
    /// Returns `false` for a start that is known, and for an end without a start.
    pub(crate) fn is_news(&self, note: &RunNote) -> bool {
        match self.0.get(&note.id) {
            Some(known) => note.has_ended || note.redeliveries != known.start.redeliveries,
            None => !note.has_ended,
        }
    }

    pub(crate) fn hear(&mut self, note: RunNote) {
        if !self.is_news(&note) {
            return;
        }
        let earlier = self.0.remove(&note.id).map(|run| run.standing);
        if note.is_removed && earlier == Some(Standing::Suspected) {
            self.0.values_mut().for_each(|run| run.standing = Standing::Cleared);
        }
        if note.has_ended {
            return;
        }
        if self.0.len() >= MAX_JOBS
            && let Some(oldest) = self.0.values().min_by_key(|run| run.start.at_ms).map(|run| run.start.id)
        {
            self.0.remove(&oldest);
        }
        let standing = match earlier {
            None | Some(Standing::Cleared) => Standing::Started,
            Some(Standing::Started | Standing::Suspected) => Standing::Suspected,
        };
        self.0.insert(note.id, Unended { start: note, standing });
    }

    /// Returns the latest starts of the jobs that were in a worker at the most crashes, the highest count first.
    pub(crate) fn suspects(&self, now_ms: u64) -> Vec<RunNote> {
        let is_recent = |run: &&Unended| now_ms.saturating_sub(run.start.at_ms) < SUSPICION_MS;
        let crashed = self.0.values().filter(|run| run.standing == Standing::Suspected).filter(is_recent);
        let mut starts = Vec::from_iter(crashed.map(|run| run.start.clone()));
        starts.sort_by_key(|start| Reverse(start.redeliveries));
        // The culprit may have yet to start after the latest crash.
        let lowest = starts.first().map_or(0, |first| first.redeliveries.saturating_sub(1));
        starts.retain(|start| start.redeliveries >= lowest);
        starts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: bool = false;
    const END: bool = true;

    fn suspects(notes: &[(u128, u32, bool)], now_ms: u64) -> Vec<u128> {
        let mut runs = UnendedRuns::default();
        for &(id, redeliveries, has_ended) in notes {
            runs.hear(RunNote { id: Uuid::from_u128(id), redeliveries, has_ended, ..RunNote::default() });
        }
        runs.suspects(now_ms).iter().map(|start| start.id.as_u128()).collect()
    }

    #[test]
    fn only_a_run_without_an_end_before_a_later_delivery_makes_a_suspect() {
        let crashed = [(1, 2, START), (1, 3, START)];
        assert_eq!(suspects(&crashed, SUSPICION_MS - 1), [1]);
        assert_eq!(suspects(&crashed, SUSPICION_MS), [0; 0]);
        assert_eq!(suspects(&[(1, 2, START), (1, 3, START), (1, 3, START)], 0), [1]);
        for innocent in [
            &[(1, 3, START), (1, 3, START)][..],
            &[(1, 2, START), (1, 2, END), (1, 3, START)],
            &[(1, 2, START), (1, 3, START), (1, 3, END)],
        ] {
            assert_eq!(suspects(innocent, 0), [0; 0], "{innocent:?}");
        }
    }

    #[test]
    fn a_job_that_has_missed_two_crashes_is_no_suspect() {
        let notes = [(1, 3), (2, 4), (3, 5)].map(|(id, count)| [(id, 2, START), (id, count, START)]);
        assert_eq!(suspects(notes.as_flattened(), 0), [3, 2]);
    }
}
