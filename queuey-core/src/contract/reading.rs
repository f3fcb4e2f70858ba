//! Judges what a job type makes of the payloads of an earlier release.
//!
//! A renamed field with an alias has another name when it is written again, so comparing both texts says little.
//! Instead, a value is lost if changing it leaves the decoded job the same.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    file::{Format, Shape},
    json::{Json, Path},
    reader::Reader,
    refusal::{Refusal, RefusalKind},
};
use crate::raw_json::pointer;

/// A job type as the reader of earlier payloads.
pub(super) struct Reading<'a> {
    pub(super) of: Reader,
    /// The payloads that the type writes.
    pub(super) current: &'a Shape,
    /// The paths of the objects in `current` that have a declared field.
    structs: BTreeSet<Path>,
    /// The keys of the flattened maps in `current`.
    keys: BTreeSet<String>,
}

impl<'a> Reading<'a> {
    pub(super) fn new(of: Reader, current: &'a Shape) -> Self {
        let mut structs = BTreeSet::new();
        let mut keys = BTreeSet::new();
        for (varied, payload) in
            [(Path::new(), current.example.clone())].into_iter().chain(current.variations())
        {
            let paths = payload.nodes().into_iter().map(|(path, _)| path);
            for path in paths.filter(|path| path.starts_with(&varied) && payload.has_field(path)) {
                let Some((name, parent)) = path.split_last() else { continue };
                if of.declares(&payload, &path) {
                    structs.insert(parent.to_vec());
                } else {
                    keys.insert((parent.to_vec(), name.clone()));
                }
            }
        }
        let keys =
            keys.into_iter().filter(|(parent, _)| structs.contains(parent)).map(|(_, name)| name).collect();
        Reading { of, current, structs, keys }
    }

    /// Describes each field of `shape` that the type refuses or misreads, with the safe way. `format` is that of
    /// the file that has `shape`.
    pub(super) fn find_flaws(&self, shape: &Shape, format: Format) -> Vec<String> {
        let mut flaws = self.find_payload_flaws(&shape.example, &[]);
        // All variations would repeat a refusal of the example.
        if self.of.reread(&shape.example).is_ok() {
            flaws.extend(
                shape.variations().flat_map(|(path, payload)| self.find_payload_flaws(&payload, &path)),
            );
            flaws.extend(find_changed_defaults(self.of, shape));
            if format == Format::First && self.of.format != Format::First {
                flaws.extend(find_unrecorded_defaults(self.of, shape));
            }
        }
        // The first flaw of a path stays.
        BTreeMap::from_iter(flaws.into_iter().rev()).into_values().collect()
    }

    /// Returns the flaws of `payload` within the path `varied`, each with its path.
    pub(super) fn find_payload_flaws(&self, payload: &Json, varied: &[String]) -> Vec<(Path, String)> {
        let read = match self.of.reread(payload) {
            Ok(read) => read,
            Err(why) => return vec![describe_refusal(self.of, payload, varied, &why)],
        };
        let find = |(path, value): (Path, &Json)| {
            let flaw = find_loss(self.of, payload, &read, &path, value)
                .or_else(|| find_lost_duplicate(self.of, payload, &read, &path))
                .or_else(|| self.find_captured_field(payload, &read, &path))?;
            Some((path, flaw))
        };
        payload.nodes().into_iter().filter(|(path, _)| path.starts_with(varied)).filter_map(find).collect()
    }

    /// Returns `true` for a field that the type ignores, or that only a flattened map keeps.
    pub(super) fn is_undeclared(&self, payload: &Json, path: &[String]) -> bool {
        payload.has_field(path)
            && !self.of.declares(payload, path)
            && (self.is_ignored(payload, path) || self.is_unknown_key(payload, path))
    }

    fn is_ignored(&self, payload: &Json, path: &[String]) -> bool {
        self.of.reads_alike(payload, &payload.without(path))
    }

    /// Returns `true` if the field is in a struct, and no flattened map in `current` has its name as a key.
    fn is_unknown_key(&self, payload: &Json, path: &[String]) -> bool {
        let Some((name, parent)) = path.split_last() else { return false };
        let mut siblings = payload.get(parent).map(Json::children).into_iter().flatten();
        let is_declared = |(name, _)| self.of.declares(payload, &[parent, &[name]].concat());
        !self.keys.contains(name) && (self.structs.contains(parent) || siblings.any(is_declared))
    }

    /// Describes a field that only a flattened map keeps. The job has its value, but in another place.
    fn find_captured_field(&self, payload: &Json, read: &Json, path: &[String]) -> Option<String> {
        if self.of.format == Format::First {
            return None;
        }
        let name = path.last()?;
        let is_captured = self.is_undeclared(payload, path)
            && !self.is_ignored(payload, path)
            && read.nodes().iter().any(|(written, _)| written.last() == Some(name));
        is_captured.then(|| {
            format!(
                "the test can't tell whether {} of a waiting job belongs in the flattened map that now gets it; if the field was renamed, add `#[serde(alias = {name:?})]`, and otherwise give a sample whose map has that key",
                describe_place(path)
            )
        })
    }
}

/// Describes each omitted field that the type reads as another value than the recorded one.
fn find_changed_defaults(of: Reader, shape: &Shape) -> impl Iterator<Item = (Path, String)> {
    shape.omitted().filter_map(move |(path, payload)| {
        let short = payload.without(&path);
        let value = payload.get(&path)?;
        let is_changed = of.reread(&short).is_ok() && !of.reads_alike(&payload, &short);
        is_changed.then(|| describe_default(path, &format!("no longer be {value}")))
    })
}

/// Describes each omitted field that the type reads as the value of the example. The earlier type wrote that value,
/// so its omission stood for another one.
fn find_unrecorded_defaults(of: Reader, shape: &Shape) -> impl Iterator<Item = (Path, String)> {
    let example = &shape.example;
    let payloads = BTreeSet::from_iter(shape.payloads());
    example.nodes().into_iter().filter_map(move |(path, value)| {
        let short = example.without(&path);
        let is_changed = payloads.contains(&short)
            && example.has_field(&path)
            && of.declares(example, &path)
            && of.reads_alike(example, &short);
        is_changed.then(|| describe_default(path, &format!("become {value}")))
    })
}

fn describe_default(path: Path, change: &str) -> (Path, String) {
    let place = describe_place(&path);
    (path, format!("{place} of a waiting job that omits it would {change}; keep the former default"))
}

/// Describes a list whose last element the type drops as a duplicate.
fn find_lost_duplicate(of: Reader, payload: &Json, read: &Json, path: &[String]) -> Option<String> {
    let Json::List(items) = payload.get(path).filter(|list| read.get(path) != Some(list))? else {
        return None;
    };
    if of.format == Format::First {
        return None;
    }
    let (last, others) = items.split_last()?;
    let is_same = |items: &[Json]| of.reads_alike(payload, &payload.with(path, Json::List(items.to_vec())));
    (others.contains(last) && is_same(others) && !is_same(&[])).then(|| {
        format!("{} of a waiting job would lose its duplicates; keep the former type", describe_place(path))
    })
}

/// Describes the loss of `value`, if the job that was `read` from `payload` lacks it.
fn find_loss(of: Reader, payload: &Json, read: &Json, path: &[String], value: &Json) -> Option<String> {
    let found = read.get(path);
    if found.is_some_and(|found| found.means(value)) {
        return None;
    }
    let is_ignored = |other: Json| of.reads_alike(payload, &payload.with(path, other));
    let is_rounded = || {
        neighbours(value).into_iter().any(is_ignored)
            && !read.nodes().iter().any(|(_, kept)| kept.means(value))
    };
    let place = describe_place(path);
    match found {
        None if is_ignored(value.changed()?) => {
            let name = lost_name(read, path);
            (!of.payload.ignored_fields.contains(&name)).then(|| format!(
                "a waiting job would lose the value of {place}; if the field was renamed, add `#[serde(alias = {name:?})]`, and if the job may run without it, add `ignores = {name:?}` to `#[job(…)]`"
            ))
        }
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

fn describe_refusal(of: Reader, payload: &Json, varied: &[String], why: &Refusal) -> (Path, String) {
    let advice = match why.kind() {
        RefusalKind::MissingField => {
            "give a new field `#[serde(default)]`, and a renamed field `#[serde(alias)]`"
        }
        RefusalKind::UnknownField | RefusalKind::UnknownVariant => {
            "keep it, or give its successor `#[serde(alias)]`"
        }
        RefusalKind::Other => "keep the former type, or add a new field with `#[serde(default)]`",
    };
    // A type reads the values in order and stops at the refused one, so that is the last whose change alters the error.
    let alters = |(path, value): &(Path, &Json)| {
        let other =
            if matches!(value, Json::Bool(_)) { Json::Number("1".to_owned()) } else { Json::Bool(true) };
        path.starts_with(varied) && of.reread(&payload.with(path, other)).err().as_ref() != Some(why)
    };
    let refused = match why.kind() {
        RefusalKind::MissingField | RefusalKind::UnknownField => None,
        RefusalKind::UnknownVariant | RefusalKind::Other => payload.nodes().into_iter().rfind(alters),
    };
    let culprit = refused.map_or_else(|| varied.to_vec(), |(path, _)| path);
    let place = describe_place(&culprit);
    (
        culprit,
        format!("a waiting job would become a dead letter, because {place} doesn't fit ({why}); {advice}"),
    )
}

fn describe_place(path: &[String]) -> String {
    if path.is_empty() { "the payload".to_owned() } else { format!("`{}`", pointer(path)) }
}
