//! The features that a scenario uses, and how often each pair of them has met.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    application::Application,
    scenario::{Behavior, Fault, Shape, Step, Tracking},
};

/// Pairs of features that `build()` refuses, or that exclude each other.
const IMPOSSIBLE: &[[&str; 2]] = &[
    ["classic", "overtake"],
    ["key rate", "overtake"],
    ["overtake", "ttl"],
    ["ack timeout", "classic"],
    ["ack timeout", "key rate"],
    ["ack timeout", "defaults"],
    ["ack timeout", "ttl"],
    ["batch", "key rate"],
    ["batch", "late calls"],
    ["batch", "shared rate"],
    ["classic", "new shards"],
    ["classic", "quorum"],
    ["classic", "shards"],
    ["key rate", "new shards"],
    ["key rate", "shards"],
    ["late calls", "own rate"],
    ["new shards", "ttl"],
    ["own rate", "shared rate"],
    ["shards", "ttl"],
];

/// Features that only a scenario with a database has, and those that it lacks.
const WITH_DATABASE: &[&str] = &[
    "concurrency per key",
    "cursors",
    "excepted job",
    "groups",
    "imports",
    "outbox",
    "paused concurrency key",
    "replayed holder",
    "signals",
    "tracked",
    "unique",
    "unique keys",
];
const WITHOUT_DATABASE: &[&str] = &["late calls", "question"];

fn features(Application { scenario, features }: &Application) -> BTreeSet<&'static str> {
    let (queue, release) = (&scenario.queue, &scenario.release);
    let joins = scenario
        .steps
        .iter()
        .filter_map(|(_, step)| if let Step::Join { round_trip } = step { Some(round_trip) } else { None });
    let settings = [
        (if queue.is_quorum { "quorum" } else { "classic" }, true),
        ("shards", release.shards.is_some()),
        (if queue.shares_rate { "shared rate" } else { "own rate" }, release.rate.is_some()),
        ("key rate", queue.key_rate.is_some()),
        ("late calls", queue.late_call_ms.is_some()),
        ("overtake", queue.overtakes),
        ("outbox", scenario.outbox.is_some()),
        ("batch", queue.batch.is_some()),
        ("schedule", queue.schedule_ms.is_some()),
        ("ttl", queue.ttl_ms.is_some()),
        ("ack timeout", queue.ack_timeout_ms.is_some()),
        ("expiry", queue.expires_ms.is_some()),
        ("defaults", queue.has_defaults),
        ("control", queue.has_control),
        ("slow link", scenario.workers.iter().chain(joins).any(|round_trip| *round_trip >= 100)),
        ("new prefetch", scenario.releases().any(|other| other.prefetch != release.prefetch)),
        ("auto prefetch", scenario.releases().any(|release| release.is_auto)),
        ("new shards", scenario.releases().any(|other| other.shards != release.shards)),
    ];
    let steps = scenario.steps.iter().flat_map(|(_, step)| of_step(step)).flatten();
    let settings = settings.into_iter().filter_map(|(name, is_used)| is_used.then_some(name));
    settings.chain(steps).chain(features.iter().flat_map(|feature| feature.names())).collect()
}

fn of_step(step: &Step) -> [Option<&'static str>; 3] {
    let name = match step {
        Step::Enqueue(burst) => {
            return [of_behavior(burst.behavior), of_shape(burst.shape), of_tracking(burst.tracking)];
        }
        Step::Join { .. } => "join",
        Step::Stop { .. } => "stop",
        Step::Deploy { .. } => "deploy",
        Step::Fault { fault: Fault::Kill, .. } => "kill",
        Step::Fault { fault: Fault::Cut, .. } => "cut",
        Step::Fault { fault: Fault::HalfOpen { .. }, .. } => "half open",
        Step::Fault { fault: Fault::Freeze { .. }, .. } => "freeze",
        Step::Alarm { .. } => "alarm",
        Step::PauseAll { .. } | Step::PauseOne { .. } => "pause",
        Step::Cancel { .. } | Step::CancelTag => "cancel",
        Step::Replay => "replay",
    };
    [Some(name), None, None]
}

fn of_tracking(tracking: Tracking) -> Option<&'static str> {
    match tracking {
        Tracking::Off => None,
        Tracking::Jobs => Some("tracked"),
        Tracking::Groups { .. } => Some("groups"),
    }
}

fn of_behavior(behavior: Behavior) -> Option<&'static str> {
    Some(match behavior {
        Behavior::Succeed | Behavior::Discard => return None,
        Behavior::RunLong { .. } => "long job",
        Behavior::FailOnce | Behavior::PanicOnce => "retry",
        Behavior::FailAlways | Behavior::Fatal => "dead letter",
        Behavior::Defer { .. } => "deferral",
        Behavior::RateLimited { .. } | Behavior::KeyLimited { .. } => "rate limited",
    })
}

fn of_shape(shape: Shape) -> Option<&'static str> {
    Some(match shape {
        Shape::Plain => return None,
        Shape::Urgent => "priority",
        Shape::Tagged => "tag",
        Shape::Delayed { .. } => "delay",
        Shape::Chain => "chain",
        Shape::Question { .. } => "question",
        Shape::NewType => "new type",
        Shape::Unique { .. } => "unique",
    })
}

/// Returns the number of scenarios for each possible pair of their features, the rarest pair first.
pub(crate) fn count_pairs(
    applications: impl Iterator<Item = Application>,
) -> Vec<(usize, [&'static str; 2])> {
    let (mut counts, mut all) = (BTreeMap::<_, usize>::new(), BTreeSet::new());
    for used in applications.map(|application| features(&application)) {
        pairs(&used).for_each(|pair| *counts.entry(pair).or_default() += 1);
        all.extend(used);
    }
    let has = |list: &[&str], pair: &[&str; 2]| pair.iter().any(|name| list.contains(name));
    let possible = pairs(&all).filter(|pair| !IMPOSSIBLE.contains(pair));
    let possible = possible.filter(|pair| !(has(WITH_DATABASE, pair) && has(WITHOUT_DATABASE, pair)));
    let mut counted = Vec::from_iter(possible.map(|pair| (counts.get(&pair).copied().unwrap_or(0), pair)));
    counted.sort_unstable();
    counted
}

fn pairs(names: &BTreeSet<&'static str>) -> impl Iterator<Item = [&'static str; 2]> {
    names.iter().flat_map(|one| names.range(*one..).skip(1).map(move |other| [*one, *other]))
}
