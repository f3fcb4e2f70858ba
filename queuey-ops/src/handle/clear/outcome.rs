//! The result of one round of a clear, and its gaps. No I/O.

use std::fmt;

use crate::Gap;

/// The jobs that a round has left.
#[derive(Default)]
pub(super) struct Round {
    /// The reason why no further round may follow.
    pub(super) halt: Option<Halt>,
    /// Number of the jobs whose row or key was locked.
    pub(super) locked: u64,
    /// The shards that workers have yet to hand over.
    pub(super) busy_shards: Vec<String>,
    /// True if the broker has counted consumers on the queue itself. Those of running jobs are harmless.
    pub(super) has_consumers: bool,
    /// The queues on the broker that may hide jobs.
    pub(super) unconfirmed: Vec<String>,
    pub(super) gaps: Vec<Gap>,
}

pub(super) enum Halt {
    Stopped,
    NoDatabase,
    WorkersRun,
    JobsKeepArriving,
    /// Reading on would harm the jobs that stay.
    Harm(String),
}

impl Round {
    /// Returns `true` if a later round may reach jobs that this one has left.
    pub(super) fn has_waiting_jobs(&self) -> bool {
        self.locked > 0 || !self.busy_shards.is_empty() || !self.unconfirmed.is_empty()
    }

    pub(super) fn into_gaps(self) -> Vec<Gap> {
        let mut texts = Vec::from_iter(self.halt.map(|halt| halt.to_string()));
        if let jobs @ 1.. = self.locked {
            texts.push(format!(
                "an open transaction has locked some jobs; repeat the clear after its end (jobs: {jobs})"
            ));
        }
        for shard in self.busy_shards {
            texts
                .push(format!("a running job keeps `{shard}` in its worker; repeat the clear after its end"));
        }
        if !self.unconfirmed.is_empty() {
            texts.push(describe_unconfirmed(&self.unconfirmed));
        }
        texts.into_iter().map(Gap::new).chain(self.gaps).collect()
    }
}

impl fmt::Display for Halt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Halt::Stopped => "the clear was stopped",
            Halt::NoDatabase => {
                "jobs with a status, a unique key or a group need their database: take the handle from the store, or pass \
                 `--database` to the command"
            }
            Halt::WorkersRun => "the queue was resumed during the clear, or a worker that ignores the control log has started",
            Halt::JobsKeepArriving => "jobs from before the cut-off keep arriving, probably from chains or from a producer whose clock is behind",
            Halt::Harm(why) => why,
        })
    }
}

pub(super) fn describe_unconfirmed(queues: &[String]) -> String {
    let more = match queues.len() {
        ..2 => String::new(),
        all => format!(" and {} more of its queues", all - 1),
    };
    format!(
        "`{}`{more} may still have jobs, for lack of a leader or because an unknown consumer has them; run `queuey doctor`, and \
         repeat the clear",
        queues.first().map_or("", String::as_str)
    )
}
