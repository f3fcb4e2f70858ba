//! The names that the control log of a queue set may have. No I/O.
//!
//! A set keeps the log that exists, because that has its pauses and cancellations. Only a new log is named by the prefix.

use queuey_syntax::auxiliary::Auxiliary;

use crate::{QueueSet, queue::identity::SetIdentity};

/// Prefix of the log's name if the queues have no common prefix.
const DEFAULT_PREFIX: &str = "queuey";

/// The names from which the control log of a queue set follows.
#[derive(Debug, Clone)]
pub struct SetNames {
    identity: SetIdentity,
    /// Each queue, with the queue that it drains.
    pub(crate) queues: Vec<(&'static str, Option<String>)>,
}

impl SetNames {
    /// Returns the names of the set `Q`.
    pub fn of<Q: QueueSet>() -> Self {
        let mut queues = Vec::new();
        for queue in Q::all() {
            queues.push((queue.name(), queue.config().drains));
        }
        SetNames { identity: SetIdentity::of::<Q>(), queues }
    }

    /// Returns the name of a new log.
    pub(crate) fn new_log(&self) -> String {
        log_of_prefix(self.identity.prefix, &self.current())
    }

    /// Returns the logs that the set may have used so far. The first that exists is its log.
    pub(crate) fn candidates(&self) -> Vec<String> {
        let current = self.current();
        let former = self.former();
        let new_log = self.new_log();
        let former_log = log_of_prefix(self.identity.former_prefix, &former);
        let mut all = vec![common_log(&current), common_log(&former), former_log.clone(), new_log.clone()];
        // The queues had a longer common prefix before one of them was added.
        for (queues, shortest) in [(&current, new_log), (&former, former_log)] {
            for queue in queues {
                all.extend(control_names(queue).into_iter().take_while(|log| *log != shortest));
            }
        }
        let mut candidates = Vec::new();
        for log in all {
            if !candidates.contains(&log) && !current.contains(&&*log) && !former.contains(&&*log) {
                candidates.push(log);
            }
        }
        candidates
    }

    /// Returns `true` unless `log` is the first of the candidates. Any other log must be recorded, because an earlier
    /// candidate may appear, and a later release may lack the name that leads to it.
    pub(crate) fn needs_record(&self, log: &str) -> bool {
        log != common_log(&self.current())
    }

    /// Returns `true` if only a record leads `queue` to `log` after the removal of `drains`.
    pub(crate) fn depends_on_record(&self, queue: &str, log: &str) -> bool {
        let is_renamed = self.queues.iter().any(|(name, drains)| *name == queue && drains.is_some());
        is_renamed && log != self.new_log()
    }

    fn current(&self) -> Vec<&str> {
        self.queues.iter().map(|(name, _)| *name).collect()
    }

    fn former(&self) -> Vec<&str> {
        self.queues.iter().map(|(name, drains)| drains.as_deref().unwrap_or(name)).collect()
    }
}

/// Returns the name of the control log that these queues suggest: their common dot-separated prefix plus `.control`.
/// [`find_log`](crate::control::find_log) returns the log that a queue set uses.
///
/// ```
/// use queuey_core::control::control_name;
///
/// assert_eq!(control_name(["myapp.emails", "myapp.reports"]), "myapp.control");
/// assert_eq!(control_name(["emails", "reports"]), "queuey.control");
/// ```
pub fn control_name<'a>(queues: impl IntoIterator<Item = &'a str>) -> String {
    let mut queues = queues.into_iter();
    let mut common = queues.next().and_then(SetIdentity::guess).unwrap_or_default();
    for queue in queues {
        while !SetIdentity::may_have(common, queue) && !common.is_empty() {
            common = SetIdentity::guess(common).unwrap_or_default();
        }
    }
    Auxiliary::ControlLog.name(if common.is_empty() { DEFAULT_PREFIX } else { common })
}

/// Returns the possible names of the control log for `queue`, the most likely first.
///
/// ```
/// use queuey_core::control::control_names;
///
/// assert_eq!(control_names("a.b.c"), ["a.b.control", "a.control", "queuey.control"]);
/// ```
pub fn control_names(queue: &str) -> Vec<String> {
    let prefixes = queue.rmatch_indices('.').map(|(end, _)| &queue[..end]).chain([DEFAULT_PREFIX]);
    prefixes.map(|prefix| Auxiliary::ControlLog.name(prefix)).collect()
}

/// Returns the log that `prefix` names, or that of the queues' common prefix unless they all begin with `prefix`.
fn log_of_prefix(prefix: &str, queues: &[&str]) -> String {
    if !prefix.is_empty() && queues.iter().all(|queue| SetIdentity::may_have(prefix, queue)) {
        Auxiliary::ControlLog.name(prefix)
    } else {
        common_log(queues)
    }
}

fn common_log(queues: &[&str]) -> String {
    control_name(queues.iter().copied())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_name_can_be_derived_from_each_queue() {
        for (queues, name) in [
            (vec!["a.b"], "a.control"),
            (vec!["a.b.x", "a.b.y"], "a.b.control"),
            (vec!["a.b.x", "a.bc"], "a.control"),
            (vec!["a.b", "c.d"], "queuey.control"),
            (vec!["a.b", "a"], "queuey.control"),
            (vec![], "queuey.control"),
        ] {
            assert_eq!(control_name(queues.iter().copied()), name, "{queues:?}");
            assert!(queues.iter().all(|queue| control_names(queue).contains(&name.to_owned())), "{queues:?}");
        }
    }

    /// Builds a set. `new<old` is a queue that drains another.
    fn set(prefix: &'static str, former_prefix: &'static str, queues: &'static str) -> SetNames {
        let split = |queue: &'static str| match queue.split_once('<') {
            Some((new, old)) => (new, Some(old.to_owned())),
            None => (queue, None),
        };
        let identity = SetIdentity::with_prefixes(prefix, former_prefix);
        SetNames { identity, queues: queues.split(' ').map(split).collect() }
    }

    #[test]
    fn a_set_tries_the_logs_of_its_earlier_forms_and_none_above_its_prefix() {
        for (set, new_log, candidates) in [
            (set("s", "s", "s.a s.b"), "s", "s"),
            (set("s", "s", "s.m.high s.m.low"), "s", "s.m s"),
            (set("s", "s", "s.m.high s.reports"), "s", "s s.m"),
            (set("s", "s", "s.m.v2<s.m"), "s", "s.m s"),
            (set("s", "old", "s.m.a<old.m.a"), "s", "s.m old.m old s"),
            (set("s", "", "s.m<m"), "s", "s queuey"),
            (set("", "", "app.mails"), "app", "app"),
            (set("", "", "m.v2<m"), "m", "m queuey"),
            (set("other", "other", "app.mails"), "app", "app"),
            (set("s", "s", "s.m.control s.m.a"), "s", "s"),
        ] {
            assert_eq!(set.new_log(), format!("{new_log}.control"), "{set:?}");
            assert_eq!(set.candidates().join(" ").replace(".control", ""), candidates, "{set:?}");
        }
    }

    #[test]
    fn each_log_but_the_first_candidate_is_recorded() {
        assert!(!set("s", "s", "s.a s.b").needs_record("s.control"));
        assert!(!set("s", "s", "s.m.v2<s.m").needs_record("s.m.control"));
        assert!(set("s", "s", "s.m.high s.m.low").needs_record("s.control"));
        assert!(set("s", "s", "s.m.high s.reports").needs_record("s.m.control"));
    }

    #[test]
    fn only_a_renamed_queue_whose_prefix_names_another_log_depends_on_the_record() {
        assert!(!set("s", "s", "s.m.v2<s.m").depends_on_record("s.m.v2", "s.control"));
        assert!(!set("s", "s", "s.m.high s.reports").depends_on_record("s.reports", "s.m.control"));
        assert!(set("s", "old", "s.m<old.m").depends_on_record("s.m", "old.control"));
        assert!(set("", "", "m.v2<m").depends_on_record("m.v2", "queuey.control"));
    }
}
