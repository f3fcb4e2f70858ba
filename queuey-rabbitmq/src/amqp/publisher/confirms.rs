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
    what: T,
    /// Counts up, so that the order of the publishes is known.
    number: u64,
    confirm: ConfirmState,
    returned: bool,
    told: bool,
}

/// The publishes of one channel that are not settled, each in a place of its own.
#[derive(Debug)]
pub(super) struct ConfirmTracker<T> {
    places: Vec<Option<Publish<T>>>,
    free: Vec<usize>,
    published: u64,
    open: usize,
    /// How many are known to be returned and have no confirm.
    doubts: usize,
    /// The places about which something is new, or was new while there was doubt.
    news: Vec<usize>,
}

impl<T> ConfirmTracker<T> {
    pub(super) fn new() -> Self {
        ConfirmTracker {
            places: Vec::new(),
            free: Vec::new(),
            published: 0,
            open: 0,
            doubts: 0,
            news: Vec::new(),
        }
    }

    /// Adds a publish, and gives its place.
    pub(super) fn push(&mut self, what: T) -> usize {
        let publish = Publish {
            what,
            number: self.published,
            confirm: ConfirmState::Pending,
            returned: false,
            told: false,
        };
        self.published += 1;
        self.open += 1;
        match self.free.pop() {
            Some(place) => {
                self.places[place] = Some(publish);
                place
            }
            None => {
                self.places.push(Some(publish));
                self.places.len() - 1
            }
        }
    }

    /// How many have no confirm.
    pub(super) fn open(&self) -> usize {
        self.open
    }

    /// The publish at a place whose confirm has not been seen.
    pub(super) fn at(&mut self, place: usize) -> Option<&mut T> {
        let publish = self.places.get_mut(place)?.as_mut()?;
        (publish.confirm == ConfirmState::Pending).then_some(&mut publish.what)
    }

    /// Those that have no confirm.
    pub(super) fn all_open(&mut self) -> impl Iterator<Item = &mut T> {
        let open =
            self.places.iter_mut().flatten().filter(|publish| publish.confirm == ConfirmState::Pending);
        open.map(|publish| &mut publish.what)
    }

    /// Those that may have arrived or not: without a confirm, and where none will come.
    pub(super) fn all_in_doubt(&mut self) -> impl Iterator<Item = &mut T> {
        let is_in_doubt =
            |publish: &&mut Publish<T>| matches!(publish.confirm, ConfirmState::Pending | ConfirmState::Lost);
        self.places.iter_mut().flatten().filter(is_in_doubt).map(|publish| &mut publish.what)
    }

    /// Notes what a look at the confirm of [`at`](Self::at) showed; `is` finds the publish of a return.
    pub(super) fn see<R>(&mut self, place: usize, seen: ConfirmPoll<R>, is: impl Fn(&T, &R) -> bool) {
        let (confirm, returned) = match seen {
            ConfirmPoll::Pending => return,
            ConfirmPoll::Confirmed { acked: true, returned } => (ConfirmState::Acked, returned),
            ConfirmPoll::Confirmed { acked: false, returned } => (ConfirmState::Nacked, returned),
            ConfirmPoll::Lost => (ConfirmState::Lost, None),
        };
        let Some(publish) = &mut self.places[place] else { return };
        publish.confirm = confirm;
        self.open -= 1;
        self.doubts -= usize::from(publish.returned && confirm != ConfirmState::Lost);
        self.news.push(place);
        if let Some(returned) = returned {
            self.is_returned(|what| is(what, &returned));
        }
    }

    fn is_returned(&mut self, is: impl Fn(&T) -> bool) {
        // Messages that others made may look the same: each return is that of another one.
        let is_it = |publish: &Publish<T>| !publish.returned && is(&publish.what);
        let found = |publish: &Option<Publish<T>>| publish.as_ref().is_some_and(is_it);
        if let Some(place) = self.places.iter().position(found)
            && let Some(publish) = &mut self.places[place]
        {
            self.doubts += usize::from(matches!(publish.confirm, ConfirmState::Pending | ConfirmState::Lost));
            publish.returned = true;
            self.news.push(place);
        }
    }

    /// Tells the verdicts that are certain and were not told yet, once nobody is awake any more. Gives what is settled, with
    /// its place, which is free.
    pub(super) fn tell(
        &mut self,
        mut tell: impl FnMut(&mut T, PublishOutcome),
        mut settled: impl FnMut(usize, T),
    ) {
        let (doubt, mut news) = (self.doubts > 0, std::mem::take(&mut self.news));
        news.retain(|place| {
            let Some(publish) = &mut self.places[*place] else { return false };
            let verdict = publish.verdict(doubt);
            if let Some(verdict) = verdict
                && !std::mem::replace(&mut publish.told, true)
            {
                tell(&mut publish.what, verdict);
            }
            let has_confirm = matches!(publish.confirm, ConfirmState::Acked | ConfirmState::Nacked);
            if publish.told
                && has_confirm
                && let Some(publish) = self.places[*place].take()
            {
                self.free.push(*place);
                settled(*place, publish.what);
            }
            // Looked at again when the doubt is over.
            verdict.is_none() && has_confirm
        });
        self.news = news;
    }

    /// Tells all verdicts that were not told yet, where no open confirm will be looked at any more. Gives what is left, in
    /// the order of the publishes.
    pub(super) fn end(self, mut tell: impl FnMut(&mut T, PublishOutcome)) -> impl Iterator<Item = T> {
        let doubt = self.doubts > 0;
        let mut left: Vec<_> = self.places.into_iter().flatten().collect();
        left.sort_unstable_by_key(|publish| Reverse(publish.number));
        std::iter::from_fn(move || left.pop()).map(move |mut publish| {
            if !publish.told {
                let verdict = publish.verdict(doubt).unwrap_or(PublishOutcome::Unknown);
                tell(&mut publish.what, verdict);
            }
            publish.what
        })
    }
}

impl<T> Publish<T> {
    fn verdict(&self, doubt: bool) -> Option<PublishOutcome> {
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
