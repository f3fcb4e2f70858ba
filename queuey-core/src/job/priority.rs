//! The priority that a job gets from its type or its queue.

use super::const_text::ConstText;
use crate::{Error, Job, QueueSet, Result};

/// The priorities to which a job falls back after its first run.
#[derive(Clone, Copy, Default)]
pub(crate) struct Priorities {
    pub(crate) of_job: u8,
    pub(crate) of_queue: u8,
}

impl Priorities {
    pub(crate) fn of<J: Job>(queue: &str) -> Self {
        Self::on::<J::Queue>(queue, J::NAME, J::JOB_PRIORITY)
    }

    fn on<Q: QueueSet>(queue: &str, job_type: &str, own: Option<u8>) -> Self {
        let Some(queue) = Q::from_name(queue) else { return Self::default() };
        Priorities {
            of_job: priority_on(queue, job_type, own).unwrap_or(0),
            of_queue: QueueSet::default_job_priority(&queue),
        }
    }
}

/// Returns the priority on `queue` of a job whose type has this `own` one. Fails if a hand-written type or set exceeds the queue's maximum.
#[inline]
pub(crate) fn priority_on(queue: impl QueueSet, job_type: &str, own: Option<u8>) -> Result<u8> {
    let priority = own.unwrap_or_else(|| QueueSet::default_job_priority(&queue));
    if priority > 0 && Some(priority) > queue.config().highest_priority() {
        let highest = queue.config().highest_priority().unwrap_or(0);
        let why =
            format!("its priority {priority} is above {highest}, the maximum of queue `{}`", queue.name());
        return Err(Error::InvalidOption { job_type: job_type.to_owned(), why });
    }
    Ok(priority)
}

/// Returns a compile error if the queue with this variant is known to lack the priority of `J`, and otherwise `None`.
pub const fn job_priority_error<J: Job>(variant: &str) -> Option<ConstText> {
    let mut queues = <J::Queue as QueueSet>::HIGHEST_PRIORITIES;
    while let ([(name, highest), rest @ ..], Some(priority)) = (queues, J::JOB_PRIORITY) {
        if are_equal(name.as_bytes(), variant.as_bytes()) {
            return priority_error(variant, priority, *highest);
        }
        queues = rest;
    }
    None
}

/// Returns a compile error if `priority` is above the `highest` of the queue with this variant, and otherwise `None`.
pub const fn priority_error(variant: &str, priority: u8, highest: u8) -> Option<ConstText> {
    if priority <= highest {
        return None;
    }
    let advice = if highest == 0 {
        "leave out `priority`, or use a queue with priorities"
    } else {
        "lower `priority`, or check the queue's `max_priority`"
    };
    let numbers = ConstText::EMPTY.text("priority ").number(priority).text(" is above ").number(highest);
    Some(numbers.text(", the maximum of queue `").text(variant).text("`: ").text(advice))
}

const fn are_equal(mut one: &[u8], mut other: &[u8]) -> bool {
    while let ([first, rest @ ..], [other_first, other_rest @ ..]) = (one, other)
        && *first == *other_first
    {
        one = rest;
        other = other_rest;
    }
    one.is_empty() && other.is_empty()
}
