//! Compares a release with the contract of earlier releases. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    earlier::{outdated_part, unharmed_part},
    file::{Format, JobEntry, KeyEntry, QueueEntry, Release, Shape, SignalEntry, Subscription},
    json::{Json, Path},
    reader::Reader,
    reading::Reading,
    shape::{find_key, find_unique},
};
use crate::{
    control::{SetNames, control_name},
    job::payload_type::PayloadType,
    raw_json::pointer,
};

/// The type that reads each job name and alias, with the job's current name.
pub(super) type Readers = BTreeMap<&'static str, (&'static str, PayloadType)>;

/// A change that would strand, reject or misread a waiting job.
pub(super) struct Break {
    /// `queue`, `job` or `control log`.
    pub(super) kind: &'static str,
    /// The name by which the user accepts the change.
    pub(super) name: String,
    pub(super) detail: String,
}

/// Returns all breaks. Adds the payloads of `old` that only earlier releases write to `new`, and keeps its unchanged keys.
pub(super) fn judge(old: &Release, new: &mut Release, readers: &Readers) -> Vec<Break> {
    let mut breaks = Vec::new();
    let mut add = |kind, name: &str, detail| breaks.push(Break { kind, name: name.to_owned(), detail });
    for (name, queue) in &old.queues {
        judge_queue(name, queue, new).into_iter().for_each(|detail| add("queue", name, detail));
        if let Some(drained) = queue.drains.as_ref().filter(|drained| !is_consumed(drained, new)) {
            add("queue", drained, format!("no queue drains it any more; keep `drains` on `{name}`"));
        }
    }
    for (name, job) in &old.jobs {
        for lost in [name].into_iter().chain(&job.aliases).filter(|name| !readers.contains_key(name.as_str()))
        {
            let detail = format!(
                "no type has this name any more, so a waiting job would become a dead letter; keep the type, or give its successor `#[job(alias = {lost:?})]`"
            );
            add("job", lost, detail);
        }
        job.subscription
            .iter()
            .flat_map(|old| judge_subscription(old, new))
            .for_each(|detail| add("job", name, detail));
        let Some(&(current, payload)) = readers.get(name.as_str()) else { continue };
        let reader = Reader { payload, format: new.format() };
        let mut flaws = BTreeSet::from_iter(judge_key(job, reader));
        flaws.extend(judge_unique(job, reader));
        flaws.extend(judge_moves(job, &new.jobs[current], new));
        let entry = new.jobs.get_mut(current).expect("each reader has an entry");
        let shapes = job.earlier.iter().chain([&job.payload]);
        flaws.extend(judge_payloads(shapes, old.format(), (&entry.payload, &mut entry.earlier), reader));
        flaws.extend(job.signal.iter().flat_map(|old| judge_signal(old, entry.signal.as_mut(), payload)));
        keep_key(job.key.as_ref(), entry.key.as_mut());
        keep_key(job.unique.as_ref().map(|old| &old.key), entry.unique.as_mut().map(|new| &mut new.key));
        flaws.into_iter().for_each(|detail| add("job", name, detail));
    }
    breaks
}

/// Returns a break if workers would no longer find the control log of `old`.
pub(super) fn judge_log(old: &Release, set: &SetNames) -> Option<Break> {
    let name = old.control_log.clone().unwrap_or_else(|| control_name(old.queues.keys().map(String::as_str)));
    let new_log = set.new_log();
    if name == new_log || set.candidates().contains(&name) {
        return None;
    }
    let detail = format!(
        "workers would use `{new_log}` instead, so cancelled jobs and those of paused queues would run; keep the names of the queues, and name their common start in the set's `prefix`"
    );
    Some(Break { kind: "control log", name, detail })
}

/// Keeps the entry of an unchanged key, so that a file without its variations needs no update.
fn keep_key(old: Option<&KeyEntry>, new: Option<&mut KeyEntry>) {
    if let (Some(old), Some(new)) = (old, new)
        && old.is_kept_by(new)
    {
        new.clone_from(old);
    }
}

/// Names the queues and jobs that differ, each job with the first field that differs.
pub(super) fn name_changes(old: &Release, new: &Release) -> Vec<String> {
    let queues = BTreeSet::from_iter(old.queues.keys().chain(new.queues.keys()));
    let queues = queues.into_iter().filter(|name| old.queues.get(*name) != new.queues.get(*name));
    let jobs = BTreeSet::from_iter(old.jobs.keys().chain(new.jobs.keys()));
    let jobs = jobs.into_iter().filter(|name| old.jobs.get(*name) != new.jobs.get(*name)).map(|name| {
        let old = values_of(old.jobs.get(name));
        let new = values_of(new.jobs.get(name));
        let field = old.symmetric_difference(&new).find(|(path, _)| !path.is_empty());
        match field.filter(|_| !old.is_empty() && !new.is_empty()) {
            Some((path, _)) => format!("job `{name}` at `{}`", pointer(path)),
            None => format!("job `{name}`"),
        }
    });
    let log = (old.control_log != new.control_log).then(|| "the name of the control log".to_owned());
    queues.map(|name| format!("queue `{name}`")).chain(jobs).chain(log).collect()
}

/// Returns the innermost values of all payloads of a job.
fn values_of(job: Option<&JobEntry>) -> BTreeSet<(Path, Json)> {
    let mut values = BTreeSet::new();
    for payload in job.into_iter().flat_map(|job| job.payload.payloads()) {
        let leaves = payload.nodes().into_iter().filter(|(_, node)| node.children().is_empty());
        values.extend(leaves.map(|(path, value)| (path, value.clone())));
    }
    values
}

/// Describes the flaws in the values of a signal, or its removal.
fn judge_signal(old: &SignalEntry, new: Option<&mut SignalEntry>, job: PayloadType) -> Vec<String> {
    let Some((new, payload)) = new.zip(job.signal()) else {
        return vec![
            "it no longer has a `signal`, so no worker would run its waiting jobs; keep that key".to_owned(),
        ];
    };
    let reader = Reader { payload, format: Format::Current };
    let shapes = old.earlier.iter().chain([&old.value]);
    let flaws = judge_payloads(shapes, Format::Current, (&new.value, &mut new.earlier), reader);
    flaws.iter().map(|flaw| format!("in its signal, {flaw}")).collect()
}

/// Describes the flaws in the `old` payloads, and adds those that only earlier releases write to `earlier`.
fn judge_payloads<'a>(
    old: impl Iterator<Item = &'a Shape>,
    format: Format,
    (new, earlier): (&Shape, &mut Vec<Shape>),
    reader: Reader,
) -> Vec<String> {
    let reading = Reading::new(reader, new);
    let mut flaws = Vec::new();
    for shape in old {
        let found = reading.find_flaws(shape, format);
        let kept = if found.is_empty() { Some(shape.clone()) } else { unharmed_part(&reading, shape) };
        let outdated = kept.filter(|kept| kept != new).and_then(|kept| outdated_part(&reading, &kept));
        let outdated = outdated.filter(|part| !earlier.contains(part));
        earlier.extend(outdated);
        flaws.extend(found);
    }
    flaws
}

/// Describes each queue that a job with a key leaves. A queue that one of the job's queues drains is not left.
fn judge_moves(old: &JobEntry, new: &JobEntry, release: &Release) -> Vec<String> {
    let drained = new.queues.iter().filter_map(|queue| release.queues.get(queue)?.drains.as_ref());
    let kept = BTreeSet::from_iter(new.queues.iter().chain(drained));
    let left =
        old.queues.iter().filter(|queue| old.key.is_some() && new.key.is_some() && !kept.contains(queue));
    let describe = |queue| {
        format!(
            "it has a `key` and leaves the queue `{queue}`, so new jobs could overtake waiting jobs; keep its `queue`, or add a new job type"
        )
    };
    left.map(describe).collect()
}

/// Describes the bindings that would stay on the broker, because workers never unbind.
fn judge_subscription(old: &Subscription, release: &Release) -> Vec<String> {
    let intake = &old.intake;
    let is_successor =
        |new: &&Subscription| new.intake == *intake || is_renamed(intake, &new.intake, release);
    let Some(new) = release.jobs.values().flat_map(|job| &job.subscription).find(is_successor) else {
        return vec![format!(
            "no job consumes its intake queue `{intake}` any more, which would fill up; keep the job's name and queue, or unbind that queue and empty it with `Source::queue`"
        )];
    };
    let all = old.bindings.iter().flat_map(|(exchange, keys)| keys.iter().map(move |key| (exchange, key)));
    let stale =
        all.filter(|(exchange, key)| new.bindings.get(*exchange).is_none_or(|keys| !keys.contains(*key)));
    let describe = |(exchange, key)| {
        format!(
            "events with the key `{key}` of exchange `{exchange}` would still run it; unbind them from `{intake}`"
        )
    };
    stale.map(describe).collect()
}

/// Returns `true` if two names of an auxiliary queue differ only by a rename of its work queue.
fn is_renamed(old: &str, new: &str, release: &Release) -> bool {
    release.queues.iter().any(|(name, entry)| {
        let suffix = entry.drains.as_ref().and_then(|drained| old.strip_prefix(drained));
        suffix.is_some() && suffix == new.strip_prefix(name)
    })
}

fn is_consumed(queue: &str, release: &Release) -> bool {
    release.queues.iter().any(|(name, entry)| name == queue || entry.drains.as_deref() == Some(queue))
}

/// Describes the break of a queue, if any. Workers finish the jobs of a former number of shards by themselves.
fn judge_queue(name: &str, old: &QueueEntry, release: &Release) -> Option<String> {
    let Some(new) = release.queues.get(name) else {
        return match old.shards {
            Some(_) => Some(
                "it is gone, and `drains` doesn't reach its shards; keep its variant until they are empty".to_owned(),
            ),
            None if is_consumed(name, release) => None,
            None => Some(
                "it is gone, so no worker would consume its jobs; keep its `name`, or name it in the `drains` of its successor or in `drains_prefix`".to_owned(),
            ),
        };
    };
    let value = |queue: &QueueEntry, argument: &str| {
        queue.arguments.get(argument).map_or("none".to_owned(), String::clone)
    };
    let kind = value(old, "x-queue-type");
    if kind != value(new, "x-queue-type") {
        return Some(format!(
            "the broker refuses to change its kind, so no worker would start; keep it with `kind = \"{kind}\"`, or give the queue a new `name`, and name this one in its `drains`"
        ));
    }
    let arguments: BTreeSet<&String> = old.arguments.keys().chain(new.arguments.keys()).collect();
    let changes =
        arguments.into_iter().map(|argument| (argument, value(old, argument), value(new, argument)));
    let changes = changes
        .filter(|(_, old, new)| old != new)
        .map(|(argument, old, new)| format!("{argument} from {old} to {new}"));
    let changes = changes.reduce(|all, next| format!("{all}, {next}"))?;
    Some(format!(
        "the broker refuses to change {changes}, so no worker would start; give the queue a new `name`, and name this one in its `drains`"
    ))
}

/// Describes a change of the key. A job type may gain or lose its key, because then only one release keeps an order.
fn judge_key(old: &JobEntry, reader: Reader) -> Option<String> {
    let old_key = old.key.as_ref()?;
    let new_key = find_key(reader, &old.payload.example)?;
    if old_key.is_kept_by(&new_key) {
        return None;
    }
    // An entry has its fields sorted by name, so printing them would suggest a wrong order.
    let change = if old_key.fields != new_key.fields {
        format!(
            "from {:?} of {:?} to {:?} of {:?}",
            old_key.example, old_key.fields, new_key.example, new_key.fields
        )
    } else if old_key.example != new_key.example {
        format!("from {:?} to {:?}", old_key.example, new_key.example)
    } else {
        "the order of its fields".to_owned()
    };
    Some(format!(
        "its `key` changes {change}, so new jobs could overtake waiting jobs; keep the key, or add a new job type"
    ))
}

/// Describes a change of the unique key. With `until_started`, a further run is harmless.
fn judge_unique(old: &JobEntry, reader: Reader) -> Option<String> {
    let new = find_unique(reader, &old.payload.example).filter(|new| !new.until_started)?;
    let old = old.unique.as_ref()?;
    (old.until_started || !old.key.is_kept_by(&new.key)).then(|| {
        "its unique key changes, so a new job could join an equal one that waits or runs; keep `unique` and the key's fields, in their order"
            .to_owned()
    })
}
