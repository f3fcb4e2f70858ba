//! A run that releases or removes the matches of a scan.

use queuey_core::Rate;
use queuey_ops::{DelayKind, DelayedJobs, OperationProgress, Ticket};
use serde::Serialize;
use uuid::Uuid;

use crate::{
    audit::{Change, Operator},
    failure::{Failure, Result},
    params::Params,
};

/// The jobs of a scan that an operator has confirmed.
pub(crate) struct RunRequest {
    pub(crate) queue: String,
    pub(super) scan: u64,
    pub(super) choice: Choice,
    pub(super) effect: Effect,
    rate: Option<Rate>,
}

#[derive(Clone, Copy)]
pub(super) enum Choice {
    Kind(DelayKind),
    Job(Uuid),
    Cancelled,
}

/// The effect of a run on its jobs.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Effect {
    Release,
    Remove,
}

#[derive(Clone, Serialize)]
pub(crate) struct Run {
    pub(crate) started_ms: u64,
    pub(crate) by: String,
    pub(crate) selected: u64,
    pub(crate) effect: Effect,
    pub(crate) released: u64,
    pub(crate) removed: u64,
    /// The filter of its scan.
    #[serde(skip)]
    pub(crate) params: Params,
    pub(crate) finished_ms: Option<u64>,
    pub(crate) problems: Vec<String>,
    #[serde(skip)]
    pub(super) progress: OperationProgress,
}

impl RunRequest {
    pub(crate) fn parse(form: &str, effect: Effect) -> Result<Self> {
        Params::read(form, |params| {
            let queue = params.require("queue")?;
            let scan = params.require("scan")?;
            let (rate, cancelled) = match effect {
                Effect::Release => (params.take("rate")?, None),
                Effect::Remove => (None, params.take("cancelled")?),
            };
            let choice = match (params.take("kind")?, params.take("id")?, cancelled) {
                (Some(kind), None, None) => Choice::Kind(kind),
                (None, Some(id), None) => Choice::Job(id),
                (None, None, Some(true)) => Choice::Cancelled,
                _ => return Err(Failure::invalid("the request needs either a `kind` or an `id`")),
            };
            Ok(RunRequest { queue, scan, choice, effect, rate })
        })
    }

    /// Starts the event for the log of changes. `filter` is that of the scan.
    pub(super) fn to_change(&self, by: &Operator, filter: &Params) -> Change {
        let mut subject = Vec::from_iter(filter.0.iter().map(|(name, value)| format!("{name}: {value}")));
        subject.push(match self.choice {
            Choice::Kind(kind) => format!("all {}", kind.noun(0)),
            Choice::Job(id) => format!("job {id}"),
            Choice::Cancelled => "all cancelled jobs".to_owned(),
        });
        let action = match self.effect {
            Effect::Release => "delayed run",
            Effect::Remove => "delayed rm",
        };
        Change::new(by, action, &subject.join("; "))
    }

    /// Returns the result in words, and the problems.
    pub(super) async fn carry_out(&self, jobs: &DelayedJobs, tickets: &[Ticket]) -> (String, Vec<String>) {
        if self.effect == Effect::Release {
            let report = jobs.run(tickets, self.rate).await;
            let problems = report.gaps.into_iter().map(|gap| gap.text).collect();
            return (format!("{} of {} released", report.released, tickets.len()), problems);
        }
        let report = jobs.remove(tickets).await;
        let mut problems = Vec::from_iter(report.gaps.into_iter().map(|gap| gap.text));
        if report.only_cancelled > 0 {
            problems.push(format!(
                "{} more are cancelled, unless they had already started",
                report.only_cancelled
            ));
        }
        if report.missed > 0 {
            problems.push(format!("{} were missed, and may still run", report.missed));
        }
        (format!("{} of {} removed", report.removed, tickets.len()), problems)
    }
}

impl Run {
    pub(super) fn with_progress(self) -> Self {
        match self.effect {
            Effect::Release => Run { released: self.progress.done(), ..self },
            Effect::Remove => Run { removed: self.progress.done(), ..self },
        }
    }
}
