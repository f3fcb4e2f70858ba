//! Enqueues a question and waits for its answer.

use std::{sync::Arc, time::Duration};

use serde::de::DeserializeOwned;
use tokio::time::{sleep_until, timeout_at};

use crate::{
    BoxFuture, EnqueueOptions, Envelope, Error, Producer, Question, QueueSet, Result, SameSet, Unanswered,
    backend::{Reply, Unexpectable},
    clock,
    envelope::Asker,
    error::redact_values,
    job::uniqueness::NotUnique,
    monitoring::observe::{Observation, QuestionOutcome},
    producer::{options::PublishMode, publisher::Publisher},
};

impl<Q: QueueSet> Producer<Q> {
    /// Enqueues a job, and returns the answer of its handler. `limit` counts from the first poll, and covers
    /// the enqueue and all attempts. A worker discards the job if it would start later, or under overload if
    /// it would probably end later.
    ///
    /// A worker is overloaded if other jobs wait in it, and in the last ten seconds a question of this type
    /// expired or ended within the margin before its limit. The margin is a tenth of the limit, and at most
    /// 250 ms. The worker then discards a question whose time left is below two margins plus 1.5 times the
    /// recent run time, and below nine tenths of the limit. A question waits for its batch to fill for at
    /// most half of its remaining time.
    ///
    /// The metric `queuey_questions_total` counts a discarded question as `expired`, a late or unpublished answer as `dropped`,
    /// and a dropped future as `abandoned`. If the broker itself drops or dead-letters the job, the call times out.
    ///
    /// # Errors
    ///
    /// [`Error::Unanswered`] with the [reason](Unanswered), or an [error of the enqueue](Producer#errors).
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the job may still start within `limit`. Its answer is dropped.
    pub fn ask<J>(&self, job: &J, limit: Duration) -> BoxFuture<'static, Result<J::Answer>>
    where
        J: Question,
        J::Queue: SameSet<Q>,
    {
        let () = NotUnique::<J>::CHECK;
        self.ask_with(job, limit, EnqueueOptions::now())
    }

    /// Asks like [`ask`](Self::ask), with options. An id or a tag lets the asker [cancel](Self::cancel) the
    /// question while it waits. A delay counts towards `limit`.
    ///
    /// # Errors
    ///
    /// As [`ask`](Self::ask). [`Error::InvalidOption`] if the delay reaches `limit`, or if a question with the
    /// same id is open on this backend.
    ///
    /// # Cancel safety
    ///
    /// See [`ask`](Self::ask).
    pub fn ask_with<J>(
        &self,
        job: &J,
        limit: Duration,
        options: EnqueueOptions,
    ) -> BoxFuture<'static, Result<J::Answer>>
    where
        J: Question,
        J::Queue: SameSet<Q>,
    {
        let () = NotUnique::<J>::CHECK;
        let queue = J::queue_of(job).name();
        let publisher = self.publisher.clone();
        let (envelope, mode) = self.publisher.prepare(job, options);
        Box::pin(async move {
            let envelope = envelope?;
            let job_id = envelope.job_id;
            let mut guard = AbandonGuard { publisher: &publisher, queue: Some(queue) };
            let reply = request(&publisher, envelope, mode, limit).await;
            guard.disarm();
            decode(&reply?).map_err(|why| Error::Unanswered { job_id, why })
        })
    }
}

/// Publishes the question, and returns the body of its reply.
async fn request(
    publisher: &Arc<Publisher>,
    mut envelope: Envelope,
    mode: PublishMode,
    limit: Duration,
) -> Result<Vec<u8>> {
    let invalid = |job: &Envelope, why: &str| Error::InvalidOption {
        job_type: job.job_type.clone(),
        why: why.to_owned(),
    };
    if matches!(mode, PublishMode::After(delay) | PublishMode::Deferred(delay) if delay >= limit) {
        return Err(invalid(&envelope, "its delay must be shorter than the time limit of the question"));
    }
    let deadline_ms = clock::now_ms_floor() + clock::millis(limit.min(clock::FAR_FUTURE));
    let job_id = envelope.job_id;
    let deadline = clock::deadline_after(limit);
    let unanswered = |why| Error::Unanswered { job_id, why };
    let opened = timeout_at(deadline, publisher.backend.reply_inbox()).await;
    let inbox = opened.map_err(|_| unanswered(Unanswered::TimedOut))??;
    let mut expected = inbox.expect_reply(job_id).map_err(|refusal| match refusal {
        Unexpectable::Closed => Error::NotConnected,
        Unexpectable::Duplicate => invalid(&envelope, "a question with the same id waits for its answer"),
    })?;
    envelope.set_asker(&Asker { reply_to: inbox.address().to_owned(), deadline_ms });
    let mut publishing = publisher.clone().publish(Ok(envelope), mode);
    let mut is_published = false;
    let refusal = async {
        let published = (&mut publishing).await;
        is_published = true;
        // An unconfirmed job may still be answered.
        published.err().filter(|error| !matches!(error, Error::Unconfirmed { .. }))
    };
    let body = tokio::select! {
        biased;
        Some(error) = refusal => return Err(error),
        body = &mut expected.body => body.map_err(|_| unanswered(Unanswered::ConnectionLost))?,
        () = sleep_until(deadline) => return Err(unanswered(Unanswered::TimedOut)),
    };
    // A reply can overtake the confirm, which waits for the disk. The observers still need that confirm.
    if !is_published && !publisher.observers.is_empty() {
        tokio::spawn(timeout_at(deadline, publishing));
    }
    Ok(body)
}

fn decode<A: DeserializeOwned>(body: &[u8]) -> Result<A, Unanswered> {
    let undecodable = |error: serde_json::Error| Unanswered::Unusable {
        reason: format!("its answer can't be decoded: {}", redact_values(&error.to_string())),
    };
    match serde_json::from_slice(body).map_err(undecodable)? {
        Reply::Answer(answer) => serde_json::from_str(answer.get()).map_err(undecodable),
        Reply::Dead { cause, reason } => Err(Unanswered::DeadLetter { cause, reason }),
        Reply::Discarded { reason } => Err(Unanswered::Discarded { reason }),
        Reply::Unusable { reason } => Err(Unanswered::Unusable { reason }),
    }
}

/// Guard that reports a question as abandoned if its future is dropped.
struct AbandonGuard<'a> {
    publisher: &'a Publisher,
    /// `None` after the question has ended.
    queue: Option<&'static str>,
}

impl AbandonGuard<'_> {
    fn disarm(&mut self) {
        self.queue = None;
    }
}

impl Drop for AbandonGuard<'_> {
    fn drop(&mut self) {
        if let Some(queue) = self.queue
            && let Some(observers) = self.publisher.observers.get(queue)
        {
            observers.tell(&Observation::QuestionEnded { queue, outcome: QuestionOutcome::Abandoned });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_of_replies_is_fixed() {
        let reason = || "r".to_owned();
        for (body, expected) in [
            (r#"{"answer":7}"#, Ok(Some(7))),
            (r#"{"answer":null}"#, Ok(None)),
            (
                r#"{"dead":{"cause":"c","reason":"r"}}"#,
                Err(Unanswered::DeadLetter { cause: "c".into(), reason: reason() }),
            ),
            (r#"{"discarded":{"reason":"r"}}"#, Err(Unanswered::Discarded { reason: reason() })),
            (r#"{"unusable":{"reason":"r"}}"#, Err(Unanswered::Unusable { reason: reason() })),
        ] {
            assert_eq!(decode::<Option<u8>>(body.as_bytes()), expected);
        }
        let text = decode::<u8>(br#"{"answer":"secret"}"#).unwrap_err().to_string();
        assert!(text.contains("can't be decoded") && !text.contains("secret"), "{text}");
    }
}
