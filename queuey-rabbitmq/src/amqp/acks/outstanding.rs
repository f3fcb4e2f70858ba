//! Which frames end which deliveries: a run of acknowledgements is one frame, all else is one by one. Pure.

use std::collections::BTreeMap;

/// How a delivery ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AckMethod {
    /// It is done, or its successor is there.
    Ack,
    /// It goes back to its queue, which RabbitMQ 4.3 does not count on a quorum queue.
    NackRequeue,
    /// It goes back to its queue as one that nobody settled, which a quorum queue counts.
    RejectRequeue,
    /// It is rejected, for a dead-letter policy to take it.
    Reject,
}

impl AckMethod {
    /// Whether the broker hands the delivery out again.
    pub(super) fn requeues(self) -> bool {
        matches!(self, AckMethod::NackRequeue | AckMethod::RejectRequeue)
    }
}

/// A frame that ends one delivery, or with `multiple` every outstanding one up to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Frame {
    pub(super) tag: u64,
    pub(super) method: AckMethod,
    pub(super) multiple: bool,
}

impl Frame {
    fn one(tag: u64, method: AckMethod) -> Self {
        Frame { tag, method, multiple: false }
    }
}

/// The delivery tags of a channel that no frame has ended yet. The broker counts them up, so one that ends tells of all
/// below it; one that never ends, for the client library kept its delivery to itself, is outstanding for ever.
#[derive(Debug)]
pub(super) struct Outstanding {
    /// The last tag of each range, by its first. None is empty, so there are no more of them than deliveries out.
    ranges: BTreeMap<u64, u64>,
    /// The highest tag that is known.
    highest: u64,
    /// Acknowledged, and left for the next flush, in order. They are outstanding until then.
    postponed: Vec<u64>,
}

impl Outstanding {
    pub(super) fn new() -> Self {
        Outstanding { ranges: BTreeMap::new(), highest: 0, postponed: Vec::new() }
    }

    /// The frames for deliveries that have ended, in whatever order those did. All must be written before the next are
    /// asked for; among themselves their order makes no difference, for a run covers nothing but its own deliveries.
    ///
    /// An acknowledgement that is in no run `may_postpone` for the next flush: by then what was before it may have ended too, and
    /// one frame ends them all.
    pub(super) fn frames_for(
        &mut self,
        ended: impl IntoIterator<Item = (u64, AckMethod)>,
        may_postpone: bool,
    ) -> Vec<Frame> {
        let waited = std::mem::take(&mut self.postponed);
        let (mut acked, mut frames) = (waited.clone(), Vec::new());
        for (tag, method) in ended {
            self.track_up_to(tag);
            match method {
                AckMethod::Ack => acked.push(tag),
                method => frames.push(Frame::one(tag, method)),
            }
        }
        acked.sort_unstable();
        let run = self.tags().zip(&acked).take_while(|(outstanding, acked)| outstanding == *acked).count();
        let (run, stragglers) = acked.split_at(run);
        let written: Vec<u64>;
        (self.postponed, written) =
            stragglers.iter().partition(|tag| may_postpone && waited.binary_search(tag).is_err());
        frames.extend(written.into_iter().map(|tag| Frame::one(tag, AckMethod::Ack)));
        frames.iter().for_each(|frame| self.remove(frame.tag));
        run.iter().for_each(|tag| self.remove(*tag));
        frames.extend(run.last().map(|&tag| Frame { tag, method: AckMethod::Ack, multiple: run.len() > 1 }));
        frames
    }

    /// Whether any acknowledgement was left for the next flush.
    pub(super) fn has_postponed(&self) -> bool {
        !self.postponed.is_empty()
    }

    fn track_up_to(&mut self, tag: u64) {
        if tag > self.highest {
            self.ranges.insert(self.highest + 1, tag);
            self.highest = tag;
        }
    }

    /// All of them, from the lowest.
    fn tags(&self) -> impl Iterator<Item = u64> {
        self.ranges.iter().flat_map(|(&first, &last)| first..=last)
    }

    fn remove(&mut self, tag: u64) {
        let Some((&first, &last)) = self.ranges.range(..=tag).next_back() else { return };
        if tag > last {
            return;
        }
        self.ranges.remove(&first);
        if first < tag {
            self.ranges.insert(first, tag - 1);
        }
        if tag < last {
            self.ranges.insert(tag + 1, last);
        }
    }
}

#[cfg(test)]
mod tests;
