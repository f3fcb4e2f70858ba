//! A change of one job, with the way to its row. No I/O.

use std::sync::Arc;

use queuey_core::store::Application;
use uuid::Uuid;

use crate::{
    database::batcher::{RUNS, Request, STARTS},
    feature::status::{
        change::{Cause, Change, Start, Wish},
        identity::Identity,
        verdict::{EndVerdict, StartVerdict, Verdict},
    },
    table::{
        jobs::{
            job_row::Success,
            plain::{DeclaredNames, PlainChange},
        },
        key_id::KeyId,
        once::{
            names::RowName,
            unique_keys::{KeyChange, KeyEffect},
        },
    },
};

#[derive(Debug, Clone)]
pub(crate) struct StatusRequest {
    /// Id of the job, or of its row if that is known.
    pub(crate) id: Uuid,
    pub(crate) target: Target,
    pub(crate) change: Change,
    /// The change of the job's unique key that commits with this one.
    pub(crate) key_change: Option<KeyChange>,
    /// The row that would say that a newer job has replaced this one.
    pub(crate) replacement: Option<RowName>,
}

/// The row that a request changes.
#[derive(Debug, Clone)]
pub(crate) enum Target {
    /// The row with the request's id, if it exists.
    Row,
    /// That row, which a run of this job has.
    RunOf(Arc<Identity>),
    /// That row, if the cancellations of this application apply to it.
    RowOf(Arc<Application>),
    /// The row of this job. It is created if it is missing, as for a scheduled job.
    Job(Arc<Identity>),
}

impl StatusRequest {
    pub(crate) fn new(id: Uuid, target: Target, change: Change) -> Self {
        StatusRequest { id, target, change, key_change: None, replacement: None }
    }

    pub(crate) fn of_job(job: impl Into<Arc<Identity>>, change: Change) -> Self {
        let job = job.into();
        Self::new(job.job_id, Target::Job(job), change)
    }

    pub(crate) fn of_row(id: Uuid, change: Change) -> Self {
        Self::new(id, Target::Row, change)
    }

    pub(crate) fn job(&self) -> Option<&Identity> {
        if let Target::Job(job) = &self.target { Some(job) } else { None }
    }

    /// Returns the change for the shortcut, if the request has one.
    pub(crate) fn as_plain(&self) -> Option<(&DeclaredNames, PlainChange)> {
        let names = self.job()?.plain.as_ref()?;
        let change = match &self.change {
            _ if self.key_change.is_some() || self.replacement.is_some() => return None,
            &Change::Start(Start { wish: Wish::Run, attempt, replays, lease, .. }) => {
                PlainChange::Start { attempt, replays, lease }
            }
            Change::Succeed { by: Some(by), success }
                if by.progress.is_none() && *success == Success::default() =>
            {
                PlainChange::Succeed
            }
            _ => return None,
        };
        Some((names, change))
    }

    /// Returns the change of the unique key, unless the verdict rules it out.
    pub(crate) fn key_change_after(&self, verdict: Option<&Verdict>) -> Option<KeyChange> {
        let change = self.key_change?;
        let is_full = matches!(verdict, Some(Verdict::Start(StartVerdict::Full { .. })));
        let is_superseded = EndVerdict::of(verdict) == Some(EndVerdict::Superseded);
        match (&self.change, change.effect) {
            // The key of a held job still lapses with that job, unless the job may have run before.
            (Change::Start(start), KeyEffect::Keep(_)) if is_full => {
                (start.is_redelivery || self.job()?.has_run).then_some(change)
            }
            (Change::Start(_), _) if is_full => None,
            // The key belongs to the run that continues.
            (Change::End(_), _) if is_superseded => None,
            _ => Some(change),
        }
    }

    /// Returns the scope that owns the row after this request has changed it.
    pub(crate) fn owning_scope(&self) -> Option<&str> {
        match (&self.target, &self.change) {
            (Target::Job(job), _) => job.scope.as_deref(),
            (Target::RowOf(application), Change::Cancel(Cause::Id, _)) => Some(&application.scope),
            _ => None,
        }
    }
}

impl Request for StatusRequest {
    type Reply = Option<Verdict>;

    /// The jobs of a key share a writer, because two would wait for each other.
    fn affinity(&self) -> u8 {
        let (Target::Job(job) | Target::RunOf(job)) = &self.target else { return self.id.as_bytes()[15] };
        match (job.start_key().or(job.enqueued_key), &self.change) {
            (Some(key), _) => key.random_byte(),
            (None, Change::Enqueue { .. }) => job.job_id.as_bytes()[15],
            (None, Change::Start(_)) => STARTS,
            (None, _) => RUNS,
        }
    }

    fn has_shortcut(&self) -> bool {
        self.as_plain().is_some()
    }

    fn locks_key(&self) -> bool {
        self.key_change.is_some()
    }

    fn shared_row(&self) -> Option<Uuid> {
        let (Target::Job(job) | Target::RunOf(job)) = &self.target else { return None };
        job.start_key().map(KeyId::as_uuid).or(job.group)
    }
}
