//! Asks a store whether a job is cancelled, just before the job uses a rate.
//!
//! Layers run after the rates. Jobs that are replaced faster than the rate would use it up, and none of them would run.

use std::{sync::Arc, time::Duration};

use tokio::sync::oneshot::{self, error::TryRecvError};

use crate::{
    observe::StallReason,
    worker::{
        backlog::blocks::Block,
        delivery::{Execution, Screening},
        lease::Lease,
        settings::Settings,
        start::decide::{Skip, StartDecision},
    },
};

/// Decides on a job that may otherwise run. A reply counts once, because the job may return to the backlog.
#[inline]
pub(super) fn screen(job: &mut Execution, settings: &Settings) -> StartDecision {
    let Some(mut screening) = job.screening.take().or_else(|| ask(job, settings)) else {
        return StartDecision::Run;
    };
    match screening.is_cancelled.try_recv() {
        Ok(true) => StartDecision::Skip(Skip::Cancelled),
        Ok(false) | Err(TryRecvError::Closed) => StartDecision::Run,
        Err(TryRecvError::Empty) => {
            StartDecision::Wait(Block::Lease(job.screening.insert(screening).lease.reason))
        }
    }
}

/// Returns `None` if the job has no rate, or if no store doubts it.
fn ask(job: &Execution, Settings { queues, registry, layers, .. }: &Settings) -> Option<Box<Screening>> {
    if queues[job.queue].config.rate.is_none() && registry.get(job.handler?).rate.is_none() {
        return None;
    }
    let asking =
        tokio::spawn(layers.iter().find_map(|layer| layer.store()?.screen(job.delivery.envelope()))?);
    let ((reply, is_cancelled), lease) =
        (oneshot::channel(), Arc::new(Lease::new(Duration::ZERO, StallReason::Rate)));
    let screening = Screening { is_cancelled, lease: lease.clone() };
    tokio::spawn(async move {
        let _ = reply.send(asking.await.unwrap_or(false));
        lease.waive();
    });
    Some(Box::new(screening))
}
