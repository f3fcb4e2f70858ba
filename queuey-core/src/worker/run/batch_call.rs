//! The task that calls a batch handler.
//!
//! Each job of a batch has its own runner, so its span, layers and settlement work as for any job. In place of
//! the handler, the runner sends the job to this task and waits for the result.

use std::{future::poll_fn, panic::AssertUnwindSafe, pin::pin, sync::Arc, time::Duration};

use futures_util::FutureExt;
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};
use tracing::{Instrument, info_span};

use crate::{
    JobBatch, JobError, JobResult,
    handler::batch::call_batch,
    observe::Observation,
    worker::{
        handlers::{
            batch::BatchMember,
            registry::{DecodedJob, RegisteredHandler},
        },
        panic::panic_message,
        run::attempt::{cancellation_time, count_late_requeue, poll_and_warn, run_with_timeout},
        shared::WorkerShared,
    },
};

/// Maximum time that a call waits for the next job to pass its layers. A layer with a semaphore admits more
/// jobs only after the call, so an unlimited wait would deadlock.
const LAYER_TIMEOUT: Duration = Duration::from_millis(100);

/// Calls the handler with the jobs of one batch. Jobs that a layer has delayed get a further call.
pub(super) async fn run_calls(
    shared: Arc<WorkerShared>,
    handler: usize,
    mut joining: mpsc::Receiver<BatchMember>,
) {
    let has_layers = !shared.settings.layers.is_empty();
    while let Some(first) = joining.recv().await {
        let mut members = vec![first];
        while let Some(member) = next_member(&mut joining, has_layers).await {
            members.push(member);
        }
        // A crash would duplicate each copy of a redelivery whose original lacks its ack.
        if members.iter().any(|member| member.ctx.redeliveries > 0) {
            shared.prepare_for_crash().await;
        }
        members.retain(|member| !member.reply.is_closed());
        members.sort_unstable_by_key(|member| member.position);
        let Some(first) = members.first() else { continue };
        let span = info_span!(parent: &first.span, "batch", size = members.len());
        // A filter may disable the new span and keep the span of the job's trace.
        let span = if span.is_disabled() { first.span.clone() } else { span };
        call(&shared, shared.settings.registry.get(handler), members).instrument(span).await;
    }
}

/// Returns `None` if all jobs have joined or ended, or if the rest is delayed by layers.
async fn next_member(joining: &mut mpsc::Receiver<BatchMember>, has_layers: bool) -> Option<BatchMember> {
    if has_layers { timeout(LAYER_TIMEOUT, joining.recv()).await.ok()? } else { joining.recv().await }
}

/// Makes one call with at least one job, and replies to each job. Drops the call if all jobs are aborted.
async fn call(shared: &WorkerShared, registered: &RegisteredHandler, members: Vec<BatchMember>) {
    let subject = members[0].ctx.subject();
    let deadline = registered.timeout.map(cancellation_time);
    registered.observers.tell(&Observation::BatchStarted { job: subject, size: members.len() });
    let split = |BatchMember { job, ctx, reply, .. }| ((job, ctx.with_soft_deadline(deadline)), reply);
    let (jobs, mut replies): (Vec<_>, Vec<_>) = members.into_iter().map(split).unzip();
    let mut run = pin!(call_batch(jobs, |jobs| run_handler(registered, jobs)));
    let results = tokio::select! {
        biased;
        results = poll_fn(|cx| poll_and_warn(shared, &subject, run.as_mut(), cx)) => results,
        () = all_closed(&mut replies) => return,
    };
    for (reply, result) in replies.into_iter().zip(results) {
        let result = match registered.timeout.zip(deadline) {
            Some((limit, deadline)) => count_late_requeue(result, limit, deadline),
            None => result,
        };
        let _ = reply.send(result);
    }
}

/// Runs the handler with its timeout, and turns a panic into an error. The threads of any job keep the whole batch waiting.
async fn run_handler(registered: &RegisteredHandler, jobs: JobBatch<Box<dyn DecodedJob>>) -> JobResult {
    let members = Vec::from_iter((0..jobs.len()).map(|index| jobs.context(index).signals.clone()));
    let run = AssertUnwindSafe(async move {
        let batch = registered.batch.as_ref().expect("only a batch handler gets batches");
        let first = jobs.context(0).clone();
        let run = (batch.call)(jobs);
        match registered.timeout {
            Some(limit) => run_with_timeout(limit, first, |_| run).await,
            None => run.await,
        }
    });
    let result = run.catch_unwind().await;
    for member in members {
        member.join_threads().await;
    }
    result.unwrap_or_else(|panic| Err(JobError::panicked(panic_message(panic))))
}

async fn all_closed(replies: &mut [oneshot::Sender<JobResult>]) {
    for reply in replies {
        reply.closed().await;
    }
}
