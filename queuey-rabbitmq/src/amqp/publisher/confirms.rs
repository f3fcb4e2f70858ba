//! Which publish on a channel a return belongs to, and when a publish is known to have arrived. Pure.
//!
//! The broker sends the return of a message before its confirm, and returns in the order of the publishes. The client
//! library hands each return out with the confirm that happens to resolve next, so a confirm alone says nothing: the
//! return of its own message may come with another one.
//!
//! What is certain: at the moment when a confirm resolves, its message's return, where there is one, has been received. It
//! has come out with a confirm that had resolved by then, or it still waits behind others, all of which came earlier; one of
//! these belongs to a publish whose confirm had not resolved, for each confirm that does resolve takes a return along.
//!
//! The library resolves confirms one after the other and wakes for each before it goes on to the next. So once nobody is
//! awake any more, every confirm that had resolved before one that was seen was seen as well, and the rule can be applied: a
//! publish that has its confirm has arrived, when no return is known of it, nor of any publish without a confirm.

use std::cmp::Reverse;

/// What has become of a publish.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PublishOutcome {
    /// It is in its queue.
    Arrived,
    /// There is no such queue.
    Returned,
    /// The broker would not have it.
    Refused,
    /// The channel died with it; it may have arrived.
    Unknown,
}

/// What a look at a confirm shows.
#[derive(Debug)]
pub(super) enum ConfirmPoll<R> {
    Pending,
    /// It has resolved, and a return came out with it: of whichever publish.
    Confirmed {
        acked: bool,
        returned: Option<R>,
    },
    /// It will never resolve. Where the message is known to be returned, the doubt stays for ever.
    Lost,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConfirmState {
    Pending,
    Acked,
    Nacked,
    Lost,
}

#[derive(Debug)]
struct Publish<T> {
    value: T,
    /// Counts up, so that the order of the publishes is known.
    number: u64,
    confirm: ConfirmState,
    returned: bool,
    reported: bool,
}

/// The publishes of one channel that are not settled, each in a place of its own.
#[derive(Debug)]
pub(super) struct ConfirmTracker<T> {
    slots: Vec<Option<Publish<T>>>,
    free: Vec<usize>,
    published: u64,
    pending: usize,
    /// How many are known to be returned and have no confirm.
    unconfirmed_returns: usize,
    /// The places about which something is new, or was new while there was doubt.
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

    /// Adds a publish, and gives its place.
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

    /// How many have no confirm.
    pub(super) fn pending(&self) -> usize {
        self.pending
    }

    /// The publish at a place whose confirm has not been seen.
    pub(super) fn pending_mut(&mut self, index: usize) -> Option<&mut T> {
        let publish = self.slots.get_mut(index)?.as_mut()?;
        (publish.confirm == ConfirmState::Pending).then_some(&mut publish.value)
    }

    /// Those that have no confirm.
    pub(super) fn all_pending(&mut self) -> impl Iterator<Item = &mut T> {
        let pending =
            self.slots.iter_mut().flatten().filter(|publish| publish.confirm == ConfirmState::Pending);
        pending.map(|publish| &mut publish.value)
    }

    /// Those that may have arrived or not: without a confirm, and where none will come.
    pub(super) fn all_in_doubt(&mut self) -> impl Iterator<Item = &mut T> {
        let is_in_doubt =
            |publish: &&mut Publish<T>| matches!(publish.confirm, ConfirmState::Pending | ConfirmState::Lost);
        self.slots.iter_mut().flatten().filter(is_in_doubt).map(|publish| &mut publish.value)
    }

    /// Notes what a look at the confirm of [`pending_mut`](Self::pending_mut) showed; `matches_return` finds the publish of a return.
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

    fn mark_returned(&mut self, matches_return: impl Fn(&T) -> bool) {
        // Messages that others made may look the same: each return is that of another one.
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

    /// Tells the verdicts that are certain and were not told yet, once nobody is awake any more. Gives what is settled, with
    /// its place, which is free.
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
            // Looked at again when the doubt is over.
            outcome.is_none() && has_confirm
        });
        self.changed = changed;
    }

    /// Tells all verdicts that were not told yet, where no open confirm will be looked at any more. Gives what is left, in
    /// the order of the publishes.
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
