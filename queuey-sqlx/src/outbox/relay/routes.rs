//! Finds the present queue and shard of a stored job. No I/O.

use queuey_core::{Envelope, QueueConfig, store::readdress};

use crate::table::outbox::selection::label;

/// The queues that a relay knows. If a name occurs twice, the first applies.
pub(super) struct Routes(pub(super) Vec<QueueConfig>);

impl Routes {
    /// Addresses a job to the queue that has replaced its queue, and to the present shards.
    ///
    /// A job that is in order with others keeps the shards of its enqueue until they fail. During a deploy, relays
    /// with both numbers of shards would otherwise send a key back and forth.
    pub(super) fn readdress(&self, job: &mut Envelope, has_failed: bool) {
        if let Some(config) = self.find(|name| name == job.queue)
            && (has_failed || job.due_at_ms.is_some() || config.name != job.queue || config.shards.is_none())
        {
            readdress(job, &config.name, config.shards);
        }
    }

    /// Returns the *lane* of a row: the label of the queue that its job goes to.
    pub(super) fn lane(&self, row_label: &str) -> String {
        self.find(|name| label(name) == row_label)
            .map_or_else(|| row_label.to_owned(), |config| label(&config.name))
    }

    /// Returns the labels of the rows in a lane.
    pub(super) fn labels(&self, lane: &str) -> Vec<String> {
        let config = self.0.iter().find(|config| label(&config.name) == lane);
        let former = config.and_then(|config| config.drains.as_deref()).map(label);
        [lane.to_owned()].into_iter().chain(former.filter(|former| self.lane(former) == lane)).collect()
    }

    /// Returns the labels of the rows whose queues have shards.
    pub(super) fn ordered_labels(&self) -> impl Iterator<Item = String> {
        self.0
            .iter()
            .filter(|config| config.shards.is_some())
            .flat_map(|config| self.labels(&label(&config.name)))
    }

    /// Returns the queue that replaces the named queue, or otherwise that queue itself. After a rollback, two queues
    /// may drain each other, and then each keeps its jobs.
    fn find(&self, is_named: impl Fn(&str) -> bool) -> Option<&QueueConfig> {
        let own = self.0.iter().find(|config| is_named(&config.name));
        let successor = self.0.iter().find(|config| config.drains.as_deref().is_some_and(&is_named));
        successor
            .filter(|successor| own.is_none_or(|own| own.drains.as_ref() != Some(&successor.name)))
            .or(own)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_former_queue_shares_the_lane_of_its_successor_unless_they_drain_each_other() {
        let queue = |name: &str, former: &str| QueueConfig::new(name).drains(former);
        let routes =
            Routes(vec![QueueConfig::new("old"), queue("new", "old"), queue("a", "b"), queue("b", "a")]);
        assert_eq!(
            ["old", "new", "a", "b", "other"].map(|row| routes.lane(row)),
            ["new", "new", "a", "b", "other"]
        );
        assert_eq!([routes.labels("new"), routes.labels("a")], [vec!["new", "old"], vec!["a"]]);
    }
}
