//! Publishes the outcome of a question to its asker.

use serde_json::value::RawValue;

use crate::{
    Envelope, Error, Result, Settlement,
    backend::Reply,
    clock,
    envelope::Asker,
    error::{format_error_chain, truncate_for_log},
    observe::{Observation, QuestionOutcome},
    worker::{log::log, settle::context::DeliveryContext},
};

/// Returns `true` if the settlement delays a question beyond its time limit.
pub(super) fn outlasts_question(envelope: &Envelope, settlement: &Settlement) -> bool {
    let (Settlement::Retry { delay, .. } | Settlement::Defer { delay, .. }) = settlement else {
        return false;
    };
    envelope.asker().is_some_and(|asker| asker.time_left(clock::now_ms()).is_none_or(|left| left <= *delay))
}

/// Returns the reply to a question that has succeeded.
pub(super) fn success_reply(answer: Option<Result<Box<RawValue>, String>>) -> Reply {
    match answer {
        Some(Ok(answer)) => Reply::Answer(answer),
        Some(Err(why)) => Reply::Unusable { reason: format!("its answer does not survive JSON: {why}") },
        None => Reply::Unusable { reason: "its handler set no answer".to_owned() },
    }
}

/// Returns the asker and the reply if the settlement ends a question as a failure within its time limit.
pub(super) fn failure_reply(
    envelope: &Envelope,
    settlement: &Settlement,
    reason: &str,
) -> Option<Box<(Asker, Reply)>> {
    let asker = || envelope.asker().filter(|asker| asker.time_left(clock::now_ms()).is_some());
    let reason = || truncate_for_log(reason).to_string();
    Some(Box::new(match settlement {
        Settlement::DeadLetter { cause, .. } => {
            (asker()?, Reply::Dead { cause: cause.to_string(), reason: reason() })
        }
        Settlement::Discard => (asker()?, Reply::Discarded { reason: reason() }),
        _ => return None,
    }))
}

/// Publishes a reply, and reports it as replied or dropped. The job's outcome is the same in both cases.
pub(super) async fn reply_to(context: &DeliveryContext<'_>, asker: &Asker, reply: &Reply) {
    let mut published = publish(context, asker, reply).await;
    if let Err(Error::TooLarge { size, limit }) = published {
        let reason = format!("its answer of {size} bytes is larger than the limit of {limit} bytes");
        published = publish(context, asker, &Reply::Unusable { reason }).await;
    }
    let outcome = match published {
        Ok(true) => QuestionOutcome::Replied,
        Ok(false) => {
            log!(info, context.job, "answer dropped, because the asker has stopped waiting");
            QuestionOutcome::Dropped
        }
        Err(error) => {
            let error = format_error_chain(&error);
            log!(warn, context.job, error, "cannot publish the answer; the asker will time out");
            QuestionOutcome::Dropped
        }
    };
    report_question(context, outcome);
}

pub(crate) fn report_question(context: &DeliveryContext<'_>, outcome: QuestionOutcome) {
    context.observers.tell(&Observation::QuestionEnded { queue: context.queue.name, outcome });
}

/// Publishes a reply until the asker's deadline. Returns `false` if the asker has stopped waiting.
async fn publish(context: &DeliveryContext<'_>, asker: &Asker, reply: &Reply) -> Result<bool> {
    let Some(time_left) = asker.time_left(clock::now_ms()) else { return Ok(false) };
    let backend = context.shared.backend().ok_or(Error::ShutDown)?;
    let publishing = backend.publish_reply(&asker.reply_to, context.job.job_id, reply.to_bytes());
    tokio::time::timeout(time_left, publishing).await.unwrap_or(Ok(false))
}
