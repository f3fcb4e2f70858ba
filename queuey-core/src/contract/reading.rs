//! Judges what a job type makes of the payloads of an earlier release.
//!
//! A renamed field with an alias has another name when it is written again, so comparing both texts says little.
//! Instead, a value is lost if changing it leaves the decoded job the same.

use std::collections::BTreeMap;

use super::{
    file::Shape,
    json::{Json, Path, pointer},
};
use crate::job::payload_type::PayloadType;

/// Returns the payload that a type writes for the job that it has read from `payload`.
pub(super) fn reread(of: PayloadType, payload: &Json) -> Result<Json, String> {
    Json::parse(&of.read(&payload.to_string())?.json).map_err(|error| error.to_string())
}

/// Describes each field of `shape` that the type refuses or misreads, with the safe way.
pub(super) fn find_flaws(of: PayloadType, shape: &Shape) -> Vec<String> {
    let mut flaws = BTreeMap::new();
    for (path, payload) in [(Path::new(), shape.example.clone())].into_iter().chain(shape.variations()) {
        match reread(of, &payload) {
            // All variations would repeat this flaw.
            Err(why) if payload == shape.example => return vec![describe_refusal(of, &payload, &path, &why)],
            Err(why) => {
                _ = flaws.entry(path.clone()).or_insert_with(|| describe_refusal(of, &payload, &path, &why));
            }
            Ok(read) => {
                for (path, value) in payload.nodes().into_iter().filter(|(own, _)| own.starts_with(&path)) {
                    if let Some(flaw) = find_loss(of, &payload, &read, &path, value) {
                        flaws.entry(path).or_insert(flaw);
                    }
                }
            }
        }
    }
    flaws.into_values().collect()
}

/// Describes the loss of `value`, if the job that was `read` from `payload` lacks it.
fn find_loss(of: PayloadType, payload: &Json, read: &Json, path: &[String], value: &Json) -> Option<String> {
    let found = read.get(path);
    if found.is_some_and(|found| found.means(value)) {
        return None;
    }
    let is_ignored = |other: Json| reread(of, &payload.with(path, other)).is_ok_and(|same| same == *read);
    let is_rounded = || {
        neighbours(value).into_iter().any(is_ignored)
            && !read.nodes().iter().any(|(_, kept)| kept.means(value))
    };
    let place = describe_place(path);
    match found {
        None if is_ignored(value.changed()?) => Some(format!(
            "a waiting job would run without the value of {place}; if the field was renamed, add `#[serde(alias = {:?})]`",
            lost_name(read, path)
        )),
        _ if is_ignored(value.changed()?) || is_rounded() => Some(format!(
            "{place} of a waiting job would change from {value} to {}; keep the former type or variant",
            found.map_or("another value".to_owned(), Json::to_string)
        )),
        _ => None,
    }
}

/// Returns the outermost name in `path` that `read` lacks.
fn lost_name<'a>(read: &Json, path: &'a [String]) -> &'a str {
    (0..path.len()).find(|end| read.get(&path[..=*end]).is_none()).map_or("", |end| &path[end])
}

/// Returns the nearest numbers, or none for another value.
fn neighbours(value: &Json) -> Vec<Json> {
    let Json::Number(digits) = value else { return Vec::new() };
    let nearest = match (digits.parse::<u128>(), digits.parse::<i128>(), digits.parse::<f64>()) {
        (Ok(number @ 1..), ..) => format!("{}", number - 1),
        (_, Ok(number), _) => format!("{}", number + 1),
        (.., Ok(number)) => format!("{:?}", number.next_down()),
        _ => return Vec::new(),
    };
    vec![Json::Number(nearest)]
}

fn describe_refusal(of: PayloadType, payload: &Json, varied: &[String], why: &str) -> String {
    let advice = if why.starts_with("missing field") {
        "give a new field `#[serde(default)]`, and a renamed field `#[serde(alias)]`"
    } else if why.starts_with("unknown variant") || why.starts_with("unknown field") {
        "keep it, or give its successor `#[serde(alias)]`"
    } else {
        "keep the former type, or add a new field with `#[serde(default)]`"
    };
    // A type reads the values in order and stops at the refused one, so that is the last whose change alters the error.
    let alters = |(path, value): &(Path, &Json)| {
        let other =
            if matches!(value, Json::Bool(_)) { Json::Number("1".to_owned()) } else { Json::Bool(true) };
        path.starts_with(varied) && reread(of, &payload.with(path, other)).err().as_deref() != Some(why)
    };
    let is_about_name = why.starts_with("missing field") || why.starts_with("unknown field");
    let nodes = payload.nodes().into_iter().filter(|_| !is_about_name);
    let culprit = nodes.filter(alters).map(|(path, _)| path).next_back();
    let place = describe_place(culprit.as_deref().unwrap_or(varied));
    format!("a waiting job would become a dead letter, because {place} doesn't fit ({why}); {advice}")
}

fn describe_place(path: &[String]) -> String {
    if path.is_empty() { "the payload".to_owned() } else { format!("`{}`", pointer(path)) }
}

/// Returns the part of `shape` that the type reads but no longer writes, or `None` if it writes all of it.
pub(super) fn outdated_part(of: PayloadType, shape: &Shape) -> Option<Shape> {
    let is_outdated = |path: &[String], payload: &Json| {
        reread(of, payload).is_ok_and(|read| read.get(path) != payload.get(path))
    };
    let outdated = shape.variations().filter(|(path, payload)| is_outdated(path, payload));
    let others: Vec<Json> = outdated.map(|(_, payload)| payload).collect();
    (!others.is_empty() || is_outdated(&[], &shape.example))
        .then(|| Shape::new(shape.example.clone(), others))
}
