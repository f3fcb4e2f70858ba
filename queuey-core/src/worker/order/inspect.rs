//! Shows the jobs that a sequencer holds back to an inquiry.

use std::collections::HashMap;

use super::{
    delivery::ShardJob,
    lanes::{Keyed, Lanes},
    shard::Shard,
};
use crate::{
    Envelope, OnRetry,
    control::{BlockedKey, JobReport},
    observe::StallReason,
    worker::{
        inquiry::{Inquiry, Position, WaitingJobs},
        settings::ConsumedQueue,
    },
};

/// Shows the delayed jobs, the jobs behind the owner of their key, and the jobs of a handover.
pub(super) fn answer<'a>(
    mut inquiry: Inquiry,
    queue: &ConsumedQueue,
    lanes: &Lanes<ShardJob>,
    shards: impl Iterator<Item = &'a Shard>,
) {
    let mut waiting = WaitingJobs::default();
    let mut delayed_owners = HashMap::new();
    for Keyed { key, job, .. } in lanes.delayed_with_keys() {
        let position =
            Position { due_ms: job.not_before_ms, ..Position::waiting(job.received_at, delay_of(job)) };
        inquiry.show(&*job.delivery, queue.name, position);
        waiting.delayed += 1;
        if queue.config.on_retry == OnRetry::Wait {
            delayed_owners.insert(key, job);
        }
    }
    for (key, followers) in lanes.followers().filter(|(_, followers)| !followers.is_empty()) {
        let owner = delayed_owners.get(key);
        let detail = match owner {
            Some(owner) => {
                format!("job {} of its key comes first, and is delayed", owner.delivery.envelope().job_id)
            }
            None => "an earlier job of its key is unfinished".to_owned(),
        };
        for Keyed { job, .. } in followers {
            inquiry.show(&*job.delivery, queue.name, Position::waiting(job.received_at, ("key", &detail)));
        }
        let due_ms = followers.iter().map(|keyed| first_due_ms(keyed.job.delivery.envelope()));
        waiting.oldest_due_ms = due_ms.chain(waiting.oldest_due_ms).min();
        let blocked = owner.map(|owner| BlockedKey {
            key: JobReport::shorten(key),
            job: owner.delivery.envelope().job_id,
            due_ms: owner.not_before_ms,
            waiting: followers.len() as u64,
        });
        waiting.blocked = waiting.blocked.into_iter().chain(blocked).max_by_key(|it| (it.waiting, it.job));
    }
    for shard in shards {
        let reason = match shard.handover {
            Some(_) => StallReason::Handover.label_and_detail(),
            None => ("slot", "other keys of its shard run first"),
        };
        for Keyed { job, .. } in &shard.held {
            inquiry.show(&*job.delivery, queue.name, Position::waiting(job.received_at, reason));
        }
    }
    inquiry.findings.queues.insert(queue.name, waiting);
    inquiry.reply();
}

/// Returns the label and the words of the reason for a job's delay.
fn delay_of(job: &ShardJob) -> (&'static str, &'static str) {
    match job.delivery.envelope().unhandled_since_ms {
        Some(_) => ("handler", "the worker has no handler for it"),
        None => ("delay", "an ordered job waits in the worker for its retry or deferral"),
    }
}

fn first_due_ms(job: &Envelope) -> u64 {
    job.due_at_ms.unwrap_or(job.enqueued_at_ms)
}
