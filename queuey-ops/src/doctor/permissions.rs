//! Compares the permissions of a user with the table in `docs/operating/security.md`.

use std::collections::{BTreeSet, HashSet};

use queuey_core::{backend::shard_owner, cancel::cancel_stream_names, control::Problem};
use queuey_syntax::auxiliary::Auxiliary::{self, *};
use regex::Regex;

use super::finding::{Finding, Severity, finding};
use crate::broker::{
    intakes::owned_intakes,
    management::{Permissions, QueueSeen},
};

/// Name of the default exchange in permission patterns.
const DEFAULT_EXCHANGE: &str = "amq.default";

/// Names of permissions.
type Rights = &'static [&'static str];

const ALL: Rights = &["configure", "write", "read"];
const CONSUME: Rights = &["configure", "read"];
const BIND: Rights = &["read"];

/// Checks that the user has the permissions that workers need for the `listed` queues, and to bind intake queues
/// to `exchanges`.
pub(super) fn check(
    user: &str,
    granted: &Permissions,
    listed: &[QueueSeen],
    exchanges: &BTreeSet<String>,
    dead_suffix: &str,
) -> Vec<Finding> {
    let intakes = owned_intakes(listed);
    let others = || listed.iter().filter(|queue| !intakes.contains(&*queue.name));
    let existing = others().map(|queue| &*queue.name).collect();
    let patterns = [&granted.configure, &granted.write].map(|pattern| Regex::new(pattern).ok());
    let has_levels = |queue: &QueueSeen| has_levels(queue, &existing, &patterns);
    let mut needed: Vec<_> =
        others().flat_map(|queue| needs(queue, &existing, dead_suffix, has_levels)).collect();
    needed.extend(intakes.iter().map(|name| ((*name).to_owned(), ALL)));
    let mut lacking = Vec::new();
    let mut unseen = Vec::new();
    if needed.is_empty() {
        unseen.push("found no work queue to check the permissions against".to_owned());
    }
    needed.push((DEFAULT_EXCHANGE.to_owned(), &["write"]));
    needed.extend(exchanges.iter().map(|name| (name.clone(), BIND)));
    for (right, pattern) in
        [("configure", &*granted.configure), ("write", &*granted.write), ("read", &*granted.read)]
    {
        // In RabbitMQ, an empty pattern matches no name.
        let Ok(matcher) = Regex::new(if pattern.is_empty() { "^$" } else { pattern }) else {
            unseen.push(format!("the pattern `{pattern}` for `{right}` could not be read"));
            continue;
        };
        let refused = needed.iter().find(|(name, rights)| rights.contains(&right) && !matcher.is_match(name));
        lacking.extend(refused.map(|(name, _)| format!("`{right}` on `{name}`")));
    }
    if !lacking.is_empty() {
        let problem = Problem::from(format!("`{user}` lacks {}", lacking.join(", ")))
            .hence("grant it under Admin in the management UI, or with `rabbitmqctl set_permissions`");
        return vec![finding(Severity::Problem, "permissions", problem)];
    }
    if unseen.is_empty() {
        return vec![finding(
            Severity::Fine,
            "permissions",
            format!("`{user}` has all required permissions"),
        )];
    }
    unseen.into_iter().map(|why| finding(Severity::Unseen, "permissions", why)).collect()
}

/// Returns `true` if the delayed jobs of a work queue wait in delay levels, and `false` for hold queues.
fn has_levels(queue: &QueueSeen, existing: &HashSet<&str>, patterns: &[Option<Regex>]) -> bool {
    let [level, hold] = [Level(0), Hold(1_000)].map(|kind| kind.name(&queue.name));
    if queue.is_quorum() || existing.contains(&*level) {
        return true;
    }
    // The broker doesn't show `Holds::AsQueue`, so a hold queue and the user's patterns are the only evidence.
    let is_own_hold =
        |name: &&str| matches!(Auxiliary::parse(name), Some((owner, Hold(_))) if owner == queue.name);
    let allows_only_holds =
        patterns.iter().flatten().any(|pattern| pattern.is_match(&hold) && !pattern.is_match(&level));
    !allows_only_holds && !existing.iter().any(is_own_hold)
}

/// Returns the permissions that workers need on `queue`, and on the queues that they create for it on demand.
fn needs(
    queue: &QueueSeen,
    existing: &HashSet<&str>,
    dead_suffix: &str,
    has_levels: impl Fn(&QueueSeen) -> bool,
) -> Vec<(String, Rights)> {
    let name = &*queue.name;
    let own = |rights: Rights| vec![(name.to_owned(), rights)];
    let is_shard = |name: &str| shard_owner(name).is_some_and(|owner| existing.contains(owner));
    match Auxiliary::parse_with(name, dead_suffix) {
        Some((owner, DeadLetters)) if existing.contains(owner) => own(&["configure"]),
        Some((_, Hold(_) | Level(_) | KeyedLevel)) => own(ALL),
        _ if existing.contains(&*format!("{name}{dead_suffix}")) => {
            // Binding a queue to its delay levels needs the write permission on the queue. One delay queue stands
            // for all.
            let (rights, delays) = if has_levels(queue) { (ALL, Level(0)) } else { (CONSUME, Hold(1_000)) };
            vec![(name.to_owned(), rights), (delays.name(name), ALL)]
        }
        Some((owner, Schedules | Shard(..))) if existing.contains(owner) => own(ALL),
        Some((owner, Permits)) if existing.contains(owner) => own(CONSUME),
        Some((shard, ShardState)) if is_shard(shard) => own(CONSUME),
        Some((_, ControlLog)) if queue.is_stream() => {
            own(ALL).into_iter().chain(cancel_stream_names(name).map(|stream| (stream, CONSUME))).collect()
        }
        // These belong to another program, or have their own check.
        Some((_, DeadLetters | Schedules | Shard(..) | Permits | ShardState | ControlLog)) | None => {
            Vec::new()
        }
        Some((_, Intake(_) | FormerNames | CancelLog | CancelPacks)) => Vec::new(),
        // These are optional, or exist only for a moment.
        Some((_, ShardCounts | PauseMarker | RunLock(_) | Scan | NextScan | SlowLink)) => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::broker::intakes::tests::{plain, single};

    /// The documented minimum of the write permission for the queues of `examine`.
    const WRITE: &str =
        r"^(amq\.default|app\.(mails\.(deferred\..*|cron)|safe|safe\.(delay\..*|s1\.0)|control))$";

    fn examine(configure: &str, write: &str, read: &str) -> Finding {
        let queue = |name: &str, kind: &str| json!({ "name": format!("app.{name}"), "arguments": { "x-queue-type": kind } });
        let classic = ["mails", "mails.dead", "mails.cron", "mails.rate-permits", "other"];
        let quorum = ["safe", "safe.dead", "safe.s1.0", "safe.s1.0.state", "safe.shard-counts"];
        let queues = classic
            .map(|name| queue(name, "classic"))
            .into_iter()
            .chain(quorum.map(|name| queue(name, "quorum")));
        let listed: Vec<QueueSeen> =
            from_value(queues.chain([queue("control", "stream")]).collect()).unwrap();
        let granted = Permissions { configure: configure.into(), write: write.into(), read: read.into() };
        check("me", &granted, &listed, &BTreeSet::new(), ".dead").remove(0)
    }

    #[test]
    fn the_documented_minimum_is_enough() {
        let read = r"(mails|safe|cron|permits|0|state|control|cancel|packs)$";
        let found = examine(&format!("{read}|dead"), WRITE, read);
        assert_eq!(found.severity, Severity::Fine, "{found:?}");
    }

    #[test]
    fn a_missing_permission_is_reported_with_the_queue_name() {
        for (found, lacking) in [
            (examine(r"^app\.mails$", ".*", ".*"), "`configure` on `app.mails.delay.00`"),
            // An empty pattern matches nothing in RabbitMQ, but everything in the `regex` crate.
            (examine("", ".*", ".*"), "`configure` on `app.mails`"),
            (examine(".*", r"^app\.", ".*"), "`write` on `amq.default`"),
            (examine(".*", ".*", "mails|safe|control$"), "`read` on `app.control.cancel`"),
            (examine(".*", ".*", "[^s]$|mails$|packs"), "`read` on `app.mails.rate-permits`"),
        ] {
            assert!(found.detail.starts_with(&format!("`me` lacks {lacking}")), "{found:?}");
        }
    }

    #[test]
    fn a_classic_queue_needs_the_write_permission_only_with_delay_levels() {
        let write = r"default|\.(delay|deferred)\.".to_owned();
        let granted = Permissions { configure: ".*".into(), write, read: ".*".into() };
        for (listed, expected) in [
            (vec![plain("q"), plain("q.dead"), plain("q.deferred.5000")], "has all"),
            (vec![plain("q"), plain("q.dead")], "lacks `write` on `q`"),
            (
                vec![plain("q"), plain("q.dead"), plain("q.deferred.5000"), plain("q.delay.00")],
                "lacks `write` on `q`",
            ),
        ] {
            let found = check("me", &granted, &listed, &BTreeSet::new(), ".dead").remove(0);
            assert!(found.detail.contains(expected), "{found:?}");
        }
    }

    #[test]
    fn a_subscription_needs_all_permissions_on_its_intake_queue_and_read_on_its_exchange() {
        let listed = [plain("q"), single("q.intake.a"), single("foreign.intake.a")];
        let detail = |configure: &str, write: &str, read: &str| {
            let granted = Permissions { configure: configure.into(), write: write.into(), read: read.into() };
            check("me", &granted, &listed, &BTreeSet::from(["users".to_owned()]), ".dead").remove(0).detail
        };
        for (found, expected) in [
            (detail("^q", "^q|default", "^q|users"), "has all"),
            (detail("^q$", ".*", ".*"), "lacks `configure` on `q.intake.a`"),
            (detail(".*", "default", ".*"), "lacks `write` on `q.intake.a`"),
            (detail(".*", ".*", "users"), "lacks `read` on `q.intake.a`"),
            (detail(".*", ".*", "^q"), "lacks `read` on `users`"),
        ] {
            assert!(found.contains(expected), "{found}");
        }
    }

    #[test]
    fn an_unreadable_pattern_or_an_empty_broker_is_unseen() {
        assert_eq!(examine("(?!a)", ".*", ".*").severity, Severity::Unseen);
        let all = Permissions { configure: ".*".into(), write: ".*".into(), read: ".*".into() };
        assert_eq!(check("me", &all, &[], &BTreeSet::new(), ".dead")[0].severity, Severity::Unseen);
    }
}
