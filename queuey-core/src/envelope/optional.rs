//! The envelope fields of optional features. They are stored with the unknown fields, so that other jobs pay
//! nothing for them.

use std::time::Duration;

use serde::{Serialize, de::DeserializeOwned};
use serde_json::value::to_raw_value;

use super::Envelope;
use crate::{QueueConfig, clock};

const OWN_PRIORITY: &str = "own_priority";
const EXPIRES_AFTER_MS: &str = "expires_after_ms";
const RUN_LOCK: &str = "run_lock";
const STARTED: &str = "started";
const MOVED: &str = "moved";

impl Envelope {
    /// Returns the priority with which the job was enqueued, also after a deferral has changed `priority`.
    pub(crate) fn own_priority(&self) -> u8 {
        self.field(OWN_PRIORITY).unwrap_or(self.priority)
    }

    /// Returns the priority of the enqueue on `queue`. Only with `retry_keeps_priority` has every earlier deferral recorded it.
    pub(crate) fn own_priority_on(&self, queue: &QueueConfig) -> u8 {
        if queue.retry_keeps_priority { self.own_priority() } else { self.replay_priority() }
    }

    /// Returns the priority with which the job returns to `queue` from a deferral.
    pub(crate) fn priority_after_deferral(&self, queue: &QueueConfig) -> u8 {
        if queue.deferral_keeps_priority { self.own_priority_on(queue) } else { queue.deferral_priority() }
    }

    /// Returns the priority of a replay. Without a record, the `priority` of a job that was deferred may be the top one.
    pub(super) fn replay_priority(&self) -> u8 {
        self.field(OWN_PRIORITY).unwrap_or(if self.deferrals == 0 { self.priority } else { 0 })
    }

    /// Stores the priority of the enqueue, unless the next run and a replay have it anyway.
    pub(crate) fn remember_priority(&mut self, own: u8) {
        if self.own_priority() != own || self.replay_priority() != own {
            self.set_field(OWN_PRIORITY, own);
        }
    }

    /// Returns the age at which the unstarted job expires. `of_type` applies unless the enqueue has set one.
    #[inline]
    pub(crate) fn expires_after(&self, of_type: Option<Duration>) -> Option<Duration> {
        self.field(EXPIRES_AFTER_MS).map(Duration::from_millis).or(of_type)
    }

    pub(crate) fn set_expires_after(&mut self, age: Duration) {
        self.set_field(EXPIRES_AFTER_MS, clock::millis(age));
    }

    /// Records that the job has started, for a requeue, whose counters don't show that.
    pub(crate) fn mark_started(&mut self) {
        self.set_field(STARTED, true);
    }

    #[doc(hidden)]
    pub fn has_started(&self) -> bool {
        self.attempt > 1 || self.deferrals > 0 || self.replays > 0 || self.is_marked_started()
    }

    pub(crate) fn is_marked_started(&self) -> bool {
        self.field(STARTED) == Some(true)
    }

    /// Returns `true` if a worker may drop the job while it has yet to start. `of_type` is as for `expires_after`.
    pub(crate) fn may_lapse(&self, of_type: Option<Duration>) -> bool {
        self.expires_after(of_type).is_some() || self.run_lock().is_some()
    }

    /// Returns the name of the lock that the job must hold while it runs, if it has one.
    #[inline]
    pub(crate) fn run_lock(&self) -> Option<String> {
        self.field(RUN_LOCK)
    }

    pub(crate) fn set_run_lock(&mut self, name: &str) {
        self.set_field(RUN_LOCK, name);
    }

    /// Records that a worker has sent the job on, because a release has moved its type to another queue.
    pub(crate) fn mark_moved(&mut self) {
        self.set_field(MOVED, true);
    }

    pub(crate) fn is_moved(&self) -> bool {
        self.field(MOVED) == Some(true)
    }

    /// Returns the value of a field, or `None` if it is missing or invalid.
    #[inline]
    pub(super) fn field<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        let (_, value) = self.unknown.iter().find(|(key, _)| key == name)?;
        serde_json::from_str(value.get()).ok()
    }

    pub(super) fn set_field(&mut self, name: &str, value: impl Serialize) {
        let value =
            to_raw_value(&value).unwrap_or_else(|error| unreachable!("a field is always JSON: {error}"));
        self.unknown.retain(|(key, _)| key != name);
        self.unknown.push((name.to_owned(), value));
    }
}
