//! The names of the rows in `queuey_once`, and the queue sets that own them. No I/O.
//!
//! Each [`Purpose`] has its own row. So a leftover claim can't be read as a success, and renewing a claim
//! doesn't conflict with the handler's transaction.

use queuey_core::{Job, QueueSet};
use uuid::Uuid;

/// Condition for the rows of unique keys. It uses the primary key under every collation.
pub(crate) const UNIQUE_NAMES: &str = "name >= 'un' and name < 'uo'";

/// The meaning of a row.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Purpose {
    /// A worker runs the job.
    Claim,
    /// The job has succeeded or was discarded.
    Done,
    /// The handler has committed its transaction.
    Effect,
    /// A unique job exists.
    Unique,
    /// A unique job has yet to start. A holder in another mode could be running or finished.
    Unstarted,
}

/// Returns the name and the aliases of a job type, in the order in which all releases lock their rows.
pub(crate) fn sorted_names<'a>(name: &'a str, aliases: &[&'a str]) -> Vec<&'a str> {
    let mut names = [&[name], aliases].concat();
    names.sort_unstable();
    names
}

/// A key as the application sees it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Subject<'a> {
    /// Empty without a scope.
    pub(crate) scope: &'a str,
    pub(crate) job_type: &'a str,
    pub(crate) key: &'a str,
}

impl Subject<'_> {
    /// Returns the name of the key's row. A hash makes it independent of length limits and collations.
    pub(crate) fn name(self, purpose: Purpose) -> String {
        self.name_within(self.namespace(), purpose)
    }

    /// Returns the name of the row that `owner` uses while another queue set holds the first row.
    pub(crate) fn spare_name(self, purpose: Purpose, owner: Owner) -> String {
        let set = format!("\0{}", prefix(owner.queue).unwrap_or(owner.queue));
        self.name_within(Uuid::new_v5(&self.namespace(), set.as_bytes()), purpose)
    }

    fn namespace(self) -> Uuid {
        if self.scope.is_empty() { Uuid::nil() } else { Uuid::new_v5(&Uuid::max(), self.scope.as_bytes()) }
    }

    fn name_within(self, namespace: Uuid, purpose: Purpose) -> String {
        let prefix = match purpose {
            Purpose::Claim => "claim",
            Purpose::Done => "done",
            Purpose::Effect => "effect",
            Purpose::Unique => "unique",
            Purpose::Unstarted => "unstarted",
        };
        let namespace = Uuid::new_v5(&namespace, self.job_type.as_bytes());
        format!("{prefix}:{}", Uuid::new_v5(&namespace, self.key.as_bytes()))
    }
}

/// The queue set of a job.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Owner {
    /// The job's queue.
    pub(crate) queue: &'static str,
    /// Returns `true` if the set has or drains a queue.
    has_queue: fn(&str) -> bool,
    /// Returns further queues by which another release may know the set.
    aliases: fn() -> Vec<String>,
}

impl Owner {
    pub(crate) fn of<J: Job>() -> Self {
        let has_queue = |name: &str| {
            let is_named =
                |queue: &J::Queue| queue.name() == name || queue.config().drains.as_deref() == Some(name);
            J::Queue::all().iter().any(is_named)
        };
        let aliases = || {
            let first = J::Queue::all().first().filter(|first| first.name() != J::QUEUE.name());
            J::QUEUE.config().drains.into_iter().chain(first.map(|first| first.name().to_owned())).collect()
        };
        Owner { queue: J::QUEUE.name(), has_queue, aliases }
    }

    /// Returns the owner of a job on `queue`, whose set is `set` if that is known.
    pub(crate) fn on(queue: &'static str, set: Option<Owner>) -> Self {
        Owner { queue, ..set.unwrap_or(Owner { queue, has_queue: |_| false, aliases: Vec::new }) }
    }

    /// Returns the queues that a key records, one per line.
    pub(crate) fn queues(self) -> String {
        [vec![self.queue.to_owned()], (self.aliases)()].concat().join("\n")
    }

    /// Returns `true` if a key with these [queues](Self::queues) is one of this set. A job may have moved from a queue
    /// that is gone, so a common prefix suffices. An earlier version records no queue, and shares its keys with all sets.
    pub(crate) fn owns(self, queues: &str) -> bool {
        let is_sibling = |queue| prefix(queue).is_some_and(|other| prefix(self.queue) == Some(other));
        queues.is_empty()
            || queues.lines().any(|queue| queue == self.queue || is_sibling(queue) || (self.has_queue)(queue))
    }
}

fn prefix(queue: &str) -> Option<&str> {
    Some(queue.rsplit_once('.')?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHOP: Owner =
        Owner { queue: "shop.mails", has_queue: |queue| queue == "former", aliases: Vec::new };

    #[test]
    fn stored_names_never_change() {
        let subject = Subject { scope: "", job_type: "reindex", key: "7" };
        let names = [Purpose::Claim, Purpose::Done, Purpose::Effect, Purpose::Unique, Purpose::Unstarted]
            .map(|purpose| subject.name(purpose));
        assert_eq!(
            names,
            ["claim", "done", "effect", "unique", "unstarted"]
                .map(|prefix| format!("{prefix}:b158162a-995c-59c9-9d2b-03ed9d6ba586"))
        );
        assert_eq!(
            Subject { scope: "eu", ..subject }.name(Purpose::Done),
            "done:448ddf88-b6ae-5416-9dd8-dd7ea2eac794"
        );
        assert_eq!(subject.spare_name(Purpose::Done, SHOP), "done:4ccb8349-b72d-552d-a5cb-45fc53be626d");
    }

    #[test]
    fn a_set_owns_the_keys_of_its_prefix_and_of_its_former_queues() {
        for queue in ["", "shop.mails", "shop.gone", "former", "store.mails\nshop.mails"] {
            assert!(SHOP.owns(queue), "{queue}");
        }
        for queue in ["billing.mails", "shop", "shop.eu.mails", "mails"] {
            assert!(!SHOP.owns(queue), "{queue}");
        }
        assert!(!Owner { queue: "mails", ..SHOP }.owns("reports"));
    }
}
