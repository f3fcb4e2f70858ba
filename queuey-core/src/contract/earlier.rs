//! Selects the payloads of earlier releases that a contract keeps.

use super::{
    file::Shape,
    json::{Json, Path},
    reading::Reading,
};

/// Returns the part of `shape` that the type reads but no longer writes, or `None` if it writes all of it.
pub(super) fn outdated_part(reading: &Reading<'_>, shape: &Shape) -> Option<Shape> {
    let reread = |payload: &Json| reading.of.reread(payload).ok();
    let is_outdated = |path: &[String], payload: &Json| {
        reread(payload).is_some_and(|read| read.get(path) != payload.get(path))
    };
    let outdated = shape.variations().filter(|(path, payload)| is_outdated(path, payload));
    let others: Vec<Json> = outdated.map(|(_, payload)| payload).collect();
    let omitted = shape.omitted().filter(|(path, payload)| reread(payload) != Some(payload.without(path)));
    let omitted: Vec<_> = omitted.collect();
    (!others.is_empty() || !omitted.is_empty() || is_outdated(&[], &shape.example))
        .then(|| Shape::new(shape.example.clone(), others, omitted))
}

/// Returns `shape` without its flaws, because the jobs that an accepted change doesn't harm may still wait. `None`
/// if the change harms all jobs.
pub(super) fn unharmed_part(reading: &Reading<'_>, shape: &Shape) -> Option<Shape> {
    let mut payloads = shape.payloads().filter_map(|payload| remove_flaws(reading, payload));
    let omitted = shape.omitted().filter_map(|(path, payload)| Some((path, remove_flaws(reading, payload)?)));
    let is_kept = |(path, payload): &(Path, Json)| {
        payload.get(path).is_some() && reading.of.reads_alike(payload, &payload.without(path))
    };
    Some(Shape::new(payloads.next()?, payloads, omitted.filter(is_kept)))
}

/// Removes each lost field, and replaces each other flawed value with that of the current example. `None` if a
/// flaw remains.
fn remove_flaws(reading: &Reading<'_>, mut payload: Json) -> Option<Json> {
    for _ in 0..=payload.nodes().len() {
        let Some((path, _)) = reading.find_payload_flaws(&payload, &[]).into_iter().next() else {
            return Some(payload);
        };
        let mut outer = (1..=path.len()).map(|end| &path[..end]);
        payload = match outer.find(|field| reading.is_undeclared(&payload, field)) {
            Some(field) => payload.without(field),
            None if path.is_empty() => return None,
            None => payload.with(&path, reading.current.example.get(&path)?.clone()),
        };
    }
    None
}
