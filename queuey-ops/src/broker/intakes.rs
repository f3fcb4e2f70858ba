//! Finds the intake queues, in which messages of other services wait for a worker to move them to a queue.

use std::collections::BTreeSet;

use queuey_core::{QueueConfig, backend::Intake};
use queuey_syntax::auxiliary::Auxiliary;

use crate::broker::{management::QueueSeen, queue_role::QueuesByRole};

impl QueuesByRole {
    /// Groups all queues of a virtual host.
    pub(crate) fn of_listed(listed: &[QueueSeen], dead_suffix: &str) -> Self {
        let names = listed.iter().map(|queue| queue.name.clone()).collect();
        Self::with_intakes(names, &owned_intakes(listed), dead_suffix)
    }
}

impl QueueSeen {
    /// Returns the queue of jobs that this queue is an intake queue of. `None` for any other queue. `listed` has
    /// all queues, because the name of a queue of jobs may contain `.intake.` too.
    pub fn intake_owner(&self, listed: &[QueueSeen]) -> Option<&str> {
        let name = self.name.as_str();
        let (first, _) = Intake::split_name(name)?;
        self.argument("x-single-active-consumer")?;
        // Queues of jobs and of dead letters lack the argument. Another intake queue may have such a name.
        let exists = |name: &str| {
            listed.iter().any(|seen| seen.name == name && seen.argument("x-single-active-consumer").is_none())
        };
        let elects =
            |kind: Auxiliary<'_>| kind.has_single_consumer() && !matches!(kind, Auxiliary::Intake(_));
        let serves = Auxiliary::parse(name).filter(|(_, kind)| elects(*kind)).map(|(owner, _)| owner);
        if serves.is_some_and(exists) || exists(&Auxiliary::DeadLetters.name(name)) {
            return None;
        }
        let owners = name.rmatch_indices('.').map(|(end, _)| name.split_at(end));
        let mut owners = owners.filter(|(_, rest)| matches!(Intake::split_name(rest), Some(("", _))));
        let existing = owners.find(|(owner, _)| exists(owner)).map(|(owner, _)| owner);
        existing.or(serves.is_none().then_some(first))
    }
}

/// Returns the intake queues of `queue` that the management API lists. If `queue` is `known`, adds those of this
/// program's jobs, which may be missing on the broker.
pub fn find_intakes(queue: &str, known: &[QueueConfig], listed: &[QueueSeen]) -> BTreeSet<String> {
    let defined = known.iter().filter(|known| known.name == queue).flat_map(Intake::of_queue);
    let seen = listed.iter().filter(|seen| seen.name.starts_with(queue));
    let seen = seen.filter(|seen| seen.intake_owner(listed) == Some(queue));
    defined.map(|intake| intake.name).chain(seen.map(|seen| seen.name.clone())).collect()
}

/// Returns the names of the intake queues whose queue of jobs exists. Others may belong to another library.
pub(crate) fn owned_intakes(listed: &[QueueSeen]) -> BTreeSet<&str> {
    let exists = |owner: &str| listed.iter().any(|seen| seen.name == owner);
    let owned = listed.iter().filter(|seen| seen.intake_owner(listed).is_some_and(exists));
    owned.map(|seen| &*seen.name).collect()
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::json;

    use super::*;

    pub(crate) fn plain(name: &str) -> QueueSeen {
        QueueSeen { name: name.to_owned(), ..QueueSeen::default() }
    }

    /// Returns an idle queue with a single active consumer.
    pub(crate) fn single(name: &str) -> QueueSeen {
        let arguments = json!({ "x-single-active-consumer": true }).as_object().cloned();
        QueueSeen { arguments, messages_unacknowledged: Some(0), ..plain(name) }
    }

    #[test]
    fn an_intake_queue_is_told_from_queues_with_a_similar_name() {
        let listed = ["q", "app.intake", "app.intake.orders", "app.intake.orders.dead"].map(plain);
        for (queue, owner) in [
            (single("q.intake.welcome"), Some("q")),
            (single("q.intake.daily.cron"), Some("q")),
            (single("gone.intake.welcome"), Some("gone")),
            (single("gone.intake.mark.dead"), Some("gone")),
            (single("gone.intake.virus.scan"), Some("gone")),
            (single("app.intake.orders.intake.welcome"), Some("app.intake.orders")),
            (single("app.intake.intake.welcome"), Some("app.intake")),
            (plain("q.intake.foreign"), None),
            (single("app.intake.orders"), None),
            (single("app.intake.cron"), None),
            (single("app.intake.orders.s2.0"), None),
            (single("app.intake.gone.cron"), None),
        ] {
            assert_eq!(queue.intake_owner(&listed), owner, "{}", queue.name);
        }
    }

    #[test]
    fn an_intake_queue_is_no_auxiliary_queue_of_another_intake_queue() {
        let intakes = ["", ".cron", ".dead", ".rate-permits", ".s1.0"].map(|end| format!("q.intake.a{end}"));
        let listed = Vec::from_iter(intakes.iter().map(|name| single(name)).chain([plain("q")]));
        assert_eq!(find_intakes("q", &[], &listed), BTreeSet::from(intakes));
    }

    #[test]
    fn a_queue_has_only_its_own_intake_queues() {
        let listed = [plain("q"), single("q.intake.a"), plain("q2"), single("q2.intake.a")];
        assert_eq!(find_intakes("q", &[], &listed), BTreeSet::from(["q.intake.a".to_owned()]));
    }
}
