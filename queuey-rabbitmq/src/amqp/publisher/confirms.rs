//! Matches returned messages to publishes, and decides when a publish has certainly arrived. No I/O.
//!
//! The broker sends returns in publish order, each before the confirm of its message. lapin attaches each
//! return to whichever confirm resolves next. So an ack alone proves nothing: the message's return may be
//! attached to another confirm.
//!
//! When a confirm resolves, lapin has already received any return of that message. Either the return is
//! attached to a resolved confirm, or it is queued behind earlier returns. Each resolved confirm takes one
//! return, so in the second case an earlier return belongs to a publish that is still unconfirmed.
//!
//! lapin resolves confirms one by one, and calls each waker before it resolves the next confirm. So after all
//! woken confirms are polled, no earlier confirm is missing, and this rule holds: an acked publish has
//! arrived unless a return is known for that publish or for any unconfirmed publish.

use std::cmp::Reverse;

/// Final result of a publish.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PublishOutcome {
    /// The message is in its queue.
    Arrived,
    /// The broker returned the message as unroutable.
    Returned,
    /// The broker nacked the message.
    Refused,
    /// The channel closed first. The message may have arrived.
    Unknown,
}

/// Result of polling a publisher confirm.
#[derive(Debug)]
pub(super) enum ConfirmPoll<R> {
    Pending,
    /// The broker acked or nacked the publish. `returned` may belong to another publish.
    Confirmed {
        acked: bool,
        returned: Option<R>,
    },
    /// The confirm failed. If the broker also returned the message, later acks on the channel no longer prove
    /// that their messages were routed.
    Lost,
}

/// The broker's confirm for one publish. `Lost` means that the confirm failed without an ack or a nack.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConfirmState {
    Pending,
    Acked,
    Nacked,
    Lost,
}

/// A tracked publish, with the state of its confirm and its `basic.return`.
#[derive(Debug)]
struct Publish<T> {
    value: T,
    /// Sequence number of the publish on its channel.
    number: u64,
    confirm: ConfirmState,
    returned: bool,
    /// True once the outcome was reported.
    reported: bool,
}

/// The publishes of one channel, each in a slot until it is confirmed and its outcome is reported.
#[derive(Debug)]
pub(super) struct ConfirmTracker<T> {
    slots: Vec<Option<Publish<T>>>,
    /// Indexes of empty slots.
    free: Vec<usize>,
    published: u64,
    pending: usize,
    /// Number of publishes with a `basic.return` but no confirm. While it is above zero, an acked message may
    /// still turn out to be unroutable.
    unconfirmed_returns: usize,
    /// Slots for `report_outcomes` to check: changed since the last call, or acked but in doubt.
    changed: Vec<usize>,
}

impl<T> ConfirmTracker<T> {
    pub(super) fn new() -> Self {
        ConfirmTracker {
            slots: Vec::new(),
            free: Vec::new(),
            published: 0,
            pending: 0,
            unconfirmed_returns: 0,
            changed: Vec::new(),
        }
    }

    /// Adds a publish and returns its slot index.
    pub(super) fn push(&mut self, value: T) -> usize {
        let publish = Publish {
            value,
            number: self.published,
            confirm: ConfirmState::Pending,
            returned: false,
            reported: false,
        };
        self.published += 1;
        self.pending += 1;
        match self.free.pop() {
            Some(index) => {
                self.slots[index] = Some(publish);
                index
            }
            None => {
                self.slots.push(Some(publish));
                self.slots.len() - 1
            }
        }
    }

    /// Returns the number of publishes whose confirm is pending.
    pub(super) fn pending(&self) -> usize {
        self.pending
    }

    /// Returns the publish in a slot. `None` unless its confirm is pending.
    pub(super) fn pending_mut(&mut self, index: usize) -> Option<&mut T> {
        let publish = self.slots.get_mut(index)?.as_mut()?;
        (publish.confirm == ConfirmState::Pending).then_some(&mut publish.value)
    }

    /// Returns the publishes whose confirm is pending.
    pub(super) fn all_pending(&mut self) -> impl Iterator<Item = &mut T> {
        let pending =
            self.slots.iter_mut().flatten().filter(|publish| publish.confirm == ConfirmState::Pending);
        pending.map(|publish| &mut publish.value)
    }

    /// Returns the publishes whose confirm is pending or lost.
    pub(super) fn all_in_doubt(&mut self) -> impl Iterator<Item = &mut T> {
        let is_in_doubt =
            |publish: &&mut Publish<T>| matches!(publish.confirm, ConfirmState::Pending | ConfirmState::Lost);
        self.slots.iter_mut().flatten().filter(is_in_doubt).map(|publish| &mut publish.value)
    }

    /// Records the ack, nack or loss of the pending publish in slot `index`. Ignores `ConfirmPoll::Pending`.
    ///
    /// A confirm may carry the `basic.return` of another publish. `matches_return` finds the returned
    /// publish.
    pub(super) fn record_poll<R>(
        &mut self,
        index: usize,
        polled: ConfirmPoll<R>,
        matches_return: impl Fn(&T, &R) -> bool,
    ) {
        let (confirm, returned) = match polled {
            ConfirmPoll::Pending => return,
            ConfirmPoll::Confirmed { acked: true, returned } => (ConfirmState::Acked, returned),
            ConfirmPoll::Confirmed { acked: false, returned } => (ConfirmState::Nacked, returned),
            ConfirmPoll::Lost => (ConfirmState::Lost, None),
        };
        let Some(publish) = &mut self.slots[index] else { return };
        publish.confirm = confirm;
        self.pending -= 1;
        self.unconfirmed_returns -= usize::from(publish.returned && confirm != ConfirmState::Lost);
        self.changed.push(index);
        if let Some(returned) = returned {
            self.mark_returned(|value| matches_return(value, &returned));
        }
    }

    /// Records a `basic.return` on the first matching publish that has no return yet.
    fn mark_returned(&mut self, matches_return: impl Fn(&T) -> bool) {
        // Foreign messages may look identical, so each return marks a different publish.
        let is_it = |publish: &Publish<T>| !publish.returned && matches_return(&publish.value);
        let found = |publish: &Option<Publish<T>>| publish.as_ref().is_some_and(is_it);
        if let Some(index) = self.slots.iter().position(found)
            && let Some(publish) = &mut self.slots[index]
        {
            self.unconfirmed_returns +=
                usize::from(matches!(publish.confirm, ConfirmState::Pending | ConfirmState::Lost));
            publish.returned = true;
            self.changed.push(index);
        }
    }

    /// Reports each outcome that has become certain. Frees the slots that are both reported and confirmed,
    /// and passes them to `settled`. Call this only after polling all woken confirms.
    pub(super) fn report_outcomes(
        &mut self,
        mut report_outcome: impl FnMut(&mut T, PublishOutcome),
        mut settled: impl FnMut(usize, T),
    ) {
        let (doubt, mut changed) = (self.unconfirmed_returns > 0, std::mem::take(&mut self.changed));
        changed.retain(|index| {
            let Some(publish) = &mut self.slots[*index] else { return false };
            let outcome = publish.outcome(doubt);
            if let Some(outcome) = outcome
                && !std::mem::replace(&mut publish.reported, true)
            {
                report_outcome(&mut publish.value, outcome);
            }
            let has_confirm = matches!(publish.confirm, ConfirmState::Acked | ConfirmState::Nacked);
            if publish.reported
                && has_confirm
                && let Some(publish) = self.slots[*index].take()
            {
                self.free.push(*index);
                settled(*index, publish.value);
            }
            // An ack that is in doubt is checked again in the next call.
            outcome.is_none() && has_confirm
        });
        self.changed = changed;
    }

    /// Returns the remaining publishes in publish order. The iterator reports each unreported outcome, as
    /// `Unknown` if the outcome is uncertain.
    pub(super) fn finish(
        self,
        mut report_outcome: impl FnMut(&mut T, PublishOutcome),
    ) -> impl Iterator<Item = T> {
        let doubt = self.unconfirmed_returns > 0;
        let mut left: Vec<_> = self.slots.into_iter().flatten().collect();
        left.sort_unstable_by_key(|publish| Reverse(publish.number));
        std::iter::from_fn(move || left.pop()).map(move |mut publish| {
            if !publish.reported {
                let outcome = publish.outcome(doubt).unwrap_or(PublishOutcome::Unknown);
                report_outcome(&mut publish.value, outcome);
            }
            publish.value
        })
    }
}

impl<T> Publish<T> {
    /// Returns the outcome, or `None` while it is uncertain. With `doubt`, an ack doesn't prove arrival.
    fn outcome(&self, doubt: bool) -> Option<PublishOutcome> {
        match self.confirm {
            _ if self.returned => Some(PublishOutcome::Returned),
            ConfirmState::Nacked => Some(PublishOutcome::Refused),
            ConfirmState::Acked if !doubt => Some(PublishOutcome::Arrived),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests;
