//! The pause state that all workers share. No I/O.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::Pause;

/// Format version of a serialized state. Later versions may only add fields.
const FORMAT_VERSION: u32 = 1;

/// The queues that are paused for all workers.
///
/// The state with the highest revision wins. Among equal revisions the first in the log wins, because the
/// authors of the others had not seen it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ControlState {
    v: u32,
    /// Revision, incremented by every change.
    pub rev: u64,
    /// Pauses by queue name. Expired pauses remain until the next change.
    #[serde(default)]
    pub paused: BTreeMap<String, Pause>,
    /// Author of this revision.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub by: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    starts: Option<PauseStarts>,
    /// The queue that each queue drains. Both have one pause, which is stored under both names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    drains: BTreeMap<String, String>,
    /// The records of the clears that have paused queues, by the reasons of their pauses. An earlier version would drop a further
    /// field of a pause.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    clears: BTreeMap<String, Value>,
    /// Unknown fields from newer versions, preserved when the state is republished.
    #[serde(flatten)]
    rest: Map<String, Value>,
}

/// The times at which the pauses began. An earlier version passes them on unchanged when it pauses or resumes a queue, so they
/// apply only to their own revision.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct PauseStarts {
    rev: u64,
    since_ms: BTreeMap<String, u64>,
}

impl Default for ControlState {
    fn default() -> Self {
        ControlState {
            v: FORMAT_VERSION,
            rev: 0,
            paused: BTreeMap::new(),
            by: String::new(),
            starts: None,
            drains: BTreeMap::new(),
            clears: BTreeMap::new(),
            rest: Map::new(),
        }
    }
}

/// A change to the [`ControlState`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Change {
    /// Pauses these queues.
    Pause(Vec<String>, Pause),
    /// Pauses these queues for a clear, and keeps the record of that clear as long as the pause.
    PauseForClear(Vec<String>, Pause, Value),
    /// Resumes these queues.
    Resume(Vec<String>),
    /// Names the queue that a queue drains, so that a pause or a resume of either applies to both. With `None`, the queue
    /// keeps their pause for itself.
    Drains(String, Option<String>),
}

impl Change {
    /// Returns the affected queues.
    fn queues(&self) -> &[String] {
        match self {
            Change::Pause(queues, _) | Change::PauseForClear(queues, ..) | Change::Resume(queues) => queues,
            Change::Drains(queue, _) => std::slice::from_ref(queue),
        }
    }
}

impl ControlState {
    /// Returns true if the state lists no pauses.
    pub fn is_idle(&self) -> bool {
        self.paused.is_empty()
    }

    /// Adopts `received` if its revision is higher. Returns true if it was adopted.
    pub fn hear(&mut self, received: ControlState) -> bool {
        let is_newer = received.rev > self.rev;
        if is_newer {
            *self = received;
        }
        is_newer
    }

    /// Returns the next revision, with `change` applied, `by` as its author and expired pauses removed.
    #[must_use]
    pub fn changed(&self, change: &Change, by: &str, now_ms: u64) -> Self {
        let mut next = ControlState { rev: self.rev.saturating_add(1), by: by.to_owned(), ..self.clone() };
        next.paused.retain(|_, pause| pause.lasts(now_ms));
        match change {
            Change::Pause(queues, pause) | Change::PauseForClear(queues, pause, _) => {
                let names = queues.iter().flat_map(|queue| self.names_of(queue));
                next.paused.extend(names.map(|name| (name.to_owned(), pause.clone())));
            }
            Change::Resume(queues) => {
                for name in queues.iter().flat_map(|queue| self.names_of(queue)) {
                    next.paused.remove(name);
                }
            }
            Change::Drains(queue, former) => next.set_drains(queue, former.as_deref()),
        }
        if let Change::PauseForClear(_, pause, record) = change {
            next.clears.insert(pause.why.clone(), record.clone());
        }
        next.clears.retain(|why, _| next.paused.values().any(|pause| pause.why == *why));
        let since = |queue: &String| {
            let has_lasted = self.paused.get(queue).is_some_and(|pause| pause.lasts(now_ms));
            let known = if has_lasted { self.paused_since_ms(queue) } else { None };
            (queue.clone(), known.unwrap_or(now_ms))
        };
        let since_ms = BTreeMap::from_iter(next.paused.keys().map(since));
        next.starts = (!since_ms.is_empty()).then_some(PauseStarts { rev: next.rev, since_ms });
        next
    }

    /// Returns the pause of a queue, which may have expired. During a rename, that is the longer one of both its names.
    pub fn pause_of(&self, queue: &str) -> Option<&Pause> {
        let pauses = self.names_of(queue).filter_map(|name| self.paused.get(name));
        pauses.reduce(|longest, other| if longest.outlasts(other) { longest } else { other })
    }

    /// Returns the record of the clear that has this pause. Returns `None` for another pause, and for a clear of an earlier version.
    pub fn clear_of(&self, pause: &Pause) -> Option<&Value> {
        self.clears.get(&pause.why)
    }

    /// Returns the queue that `queue` drains, as its workers have last stated.
    pub(crate) fn drained_by(&self, queue: &str) -> Option<&str> {
        self.drains.get(queue).map(String::as_str)
    }

    /// Returns a time since which `queue` has been paused, in milliseconds since the Unix epoch. Returns `None` without a
    /// pause, and if an earlier version has made the last change.
    pub fn paused_since_ms(&self, queue: &str) -> Option<u64> {
        self.starts.as_ref().filter(|starts| starts.rev == self.rev)?.since_ms.get(queue).copied()
    }

    /// Returns true if `change` can be retried: each of its queues is unchanged since `before`, or is already
    /// as the change leaves it. An expired pause counts as no pause, because any change removes it.
    pub(crate) fn can_reapply(&self, change: &Change, before: &Self, now_ms: u64) -> bool {
        let wanted = before.changed(change, "", now_ms);
        change.queues().iter().all(|queue| {
            let [current, before, wanted] = [self, before, &wanted]
                .map(|state| state.paused.get(queue).filter(|pause| pause.lasts(now_ms)));
            current == before || current == wanted
        })
    }

    /// Returns true if `queue` is already paused until the end of `pause`, with `pause.spread_ms` as
    /// tolerance.
    pub fn covers(&self, queue: &str, pause: &Pause) -> bool {
        let shorter = Pause {
            until_ms: pause.until_ms.map(|until| until.saturating_sub(pause.spread_ms)),
            ..pause.clone()
        };
        self.pause_of(queue).is_some_and(|known| known.outlasts(&shorter))
    }

    /// Returns `queue`, and its other name during a rename.
    fn names_of<'a>(&'a self, queue: &'a str) -> impl Iterator<Item = &'a str> {
        let successors = self.drains.iter().filter(move |(_, former)| *former == queue);
        [queue].into_iter().chain(self.drained_by(queue)).chain(successors.map(|(name, _)| name.as_str()))
    }

    /// Ends the earlier renames of both queues, and begins this one.
    fn set_drains(&mut self, queue: &str, former: Option<&str>) {
        for name in [queue].into_iter().chain(former) {
            let pause = self.pause_of(name).cloned();
            if let Some(ended) = self.drains.remove(name) {
                self.paused.remove(&ended);
                self.paused.extend(pause.map(|pause| (name.to_owned(), pause)));
            }
        }
        self.drains.extend(former.map(|former| (queue.to_owned(), former.to_owned())));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_pause_keeps_its_beginning_until_it_ends_or_an_earlier_version_makes_a_change() {
        let pause = |until_ms| Change::Pause(vec!["q".to_owned()], Pause::new("", "").until_ms(until_ms));
        let mut extended = ControlState::default().changed(&pause(10), "", 1).changed(&pause(20), "", 5);
        assert_eq!(extended.paused_since_ms("q"), Some(1));
        assert_eq!(extended.changed(&pause(40), "", 30).paused_since_ms("q"), Some(30));
        extended.rev += 1;
        assert_eq!(extended.paused_since_ms("q"), None);
    }

    #[test]
    fn both_names_of_a_renamed_queue_have_one_pause_which_the_new_name_keeps() {
        let drains = |former: Option<&str>| Change::Drains("new".to_owned(), former.map(str::to_owned));
        let pause = |queue: &str| Change::Pause(vec![queue.to_owned()], Pause::new("", ""));
        let resume = |queue: &str| Change::Resume(vec![queue.to_owned()]);
        let old = drains(Some("old"));
        for (changes, paused) in [
            (vec![old.clone(), pause("new")], "new old"),
            (vec![pause("old"), old.clone(), resume("new")], ""),
            (vec![pause("old"), old.clone(), drains(None)], "new"),
            (vec![old.clone(), drains(None), pause("old")], "old"),
            (vec![pause("old"), old, Change::Drains("newer".to_owned(), Some("new".to_owned()))], "new"),
        ] {
            let state = changes.iter().fold(ControlState::default(), |state, it| state.changed(it, "", 0));
            assert_eq!(Vec::from_iter(state.paused.into_keys()).join(" "), paused, "{changes:?}");
        }
    }

    #[test]
    fn a_state_preserves_unknown_fields() {
        let text =
            r#"{"v":1,"rev":7,"paused":{"myapp.emails":{"until_ms":5,"by":"ana@host","why":"w"}},"new":[1]}"#;
        let state: ControlState = serde_json::from_str(text).unwrap();
        assert_eq!(state.paused["myapp.emails"], Pause::new("ana@host", "w").until_ms(5));
        assert_eq!(serde_json::to_string(&state).unwrap(), text);
        let next = state.changed(&Change::Resume(vec![]), "", 5);
        assert_eq!(serde_json::to_string(&next).unwrap(), r#"{"v":1,"rev":8,"paused":{},"new":[1]}"#);
    }

    fn queue() -> impl Strategy<Value = String> {
        "[ab]"
    }

    fn change() -> impl Strategy<Value = Change> {
        let pause = (queue(), prop::option::of(0..50_u64)).prop_map(|(queue, until_ms)| {
            Change::Pause(vec![queue], Pause { until_ms, ..Pause::new("", "") })
        });
        prop_oneof![pause, queue().prop_map(|queue| Change::Resume(vec![queue]))]
    }

    proptest! {
        #[test]
        fn all_readers_of_a_log_reach_the_same_state(
            steps in prop::collection::vec((change(), 0..3_usize, any::<bool>()), 0..40), late in 0..40_usize,
        ) {
            // Three clients write. Each is up to date or one message behind.
            let (mut log, mut tools) = (Vec::<ControlState>::new(), vec![(ControlState::default(), 0); 3]);
            for (change, tool, is_behind) in steps {
                let (state, heard) = &mut tools[tool];
                let known = log.len().saturating_sub(usize::from(is_behind));
                for received in log.iter().take(known).skip(*heard) {
                    state.hear(received.clone());
                }
                *heard = known.max(*heard);
                log.push(state.changed(&change, "", 0));
            }
            let read = |from: usize, state: ControlState| {
                log.iter().skip(from).fold(state, |mut state, received| { state.hear(received.clone()); state })
            };
            let all = read(0, ControlState::default());
            for (state, heard) in tools {
                prop_assert_eq!(&read(heard, state), &all);
            }
            // Reading messages again after a reconnect leaves the state unchanged.
            prop_assert_eq!(&read(late.min(log.len()), all.clone()), &all);
        }

        #[test]
        fn a_change_keeps_other_active_pauses(change in change(), before in change(), now in 0..60_u64) {
            let state = ControlState::default().changed(&before, "", 0);
            let next = state.changed(&change, "", now);
            for queue in ["a", "b"].into_iter().filter(|queue| !change.queues().contains(&(*queue).to_owned())) {
                let lasting = state.paused.get(queue).filter(|pause| pause.lasts(now));
                prop_assert_eq!(next.paused.get(queue), lasting);
            }
            prop_assert_eq!(next.rev, state.rev + 1);
        }
    }
}
