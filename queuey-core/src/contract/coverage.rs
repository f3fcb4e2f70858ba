//! Checks that the samples of a type, which the generator can't see into, leave out no variant and no value.

use std::collections::BTreeSet;

use super::{
    json::{Json, Path, pointer},
    reading::reread,
};
use crate::job::{generate::TEXTS, payload_type::PayloadType};

/// A name that no variant has. serde's error for it lists the variants.
const NO_VARIANT: &str = "?";

/// Adds the payloads that follow from `samples`. The error describes the first part that still needs a sample.
pub(super) fn complete(of: PayloadType, samples: &mut Vec<Json>) -> Result<(), String> {
    add_variants(of, samples)?;
    add_values(of, samples)
}

/// Adds a payload for each variant that fits in the place of another.
fn add_variants(of: PayloadType, samples: &mut Vec<Json>) -> Result<(), String> {
    let mut places = Vec::new();
    for sample in samples.iter() {
        for (path, value) in sample.nodes() {
            let refusal =
                renamed(value, NO_VARIANT).and_then(|other| reread(of, &sample.with(&path, other)).err());
            let Some(list) =
                refusal.and_then(|why| Some(why.split_once("variant `?`, expected")?.1.to_owned()))
            else {
                continue;
            };
            places.push((list, sample.clone(), path));
        }
    }
    for (list, _, first_path) in places.iter().filter(first_of_each_enum()) {
        for name in list.split('`').skip(1).step_by(2) {
            let of_enum = || places.iter().filter(|(other, ..)| other == list);
            let payloads = of_enum().filter_map(|(_, sample, path)| {
                let value = renamed(sample.get(path)?, name)?;
                let is_own = sample.get(path) == Some(&value);
                let own = reread(of, &sample.with(path, value));
                Some((
                    is_own,
                    own.or_else(|_| reread(of, &sample.with(path, Json::Text(name.to_owned())))).ok()?,
                ))
            });
            match payloads.max_by_key(|(is_own, _)| *is_own) {
                Some((true, _)) => {}
                Some((false, payload)) => samples.push(payload),
                None => {
                    return Err(format!("no sample has the variant `{name}` at `{}`", pointer(first_path)));
                }
            }
        }
    }
    Ok(())
}

fn first_of_each_enum() -> impl FnMut(&&(String, Json, Path)) -> bool {
    let mut seen = BTreeSet::new();
    move |(list, ..)| seen.insert(list.clone())
}

/// Returns `value` with another name of a variant, or `None` if it can't be a variant.
fn renamed(value: &Json, name: &str) -> Option<Json> {
    match value {
        Json::Text(_) => Some(Json::Text(name.to_owned())),
        Json::Object(fields) if fields.len() == 1 => {
            Some(Json::Object(fields.values().map(|content| (name.to_owned(), content.clone())).collect()))
        }
        _ => None,
    }
}

/// Adds a payload for each field that is empty in all samples, and takes a simple value.
fn add_values(of: PayloadType, samples: &mut Vec<Json>) -> Result<(), String> {
    let fields = |sample| fields_of(sample).into_iter().map(move |field| (sample, field));
    let (empty, filled): (Vec<_>, Vec<_>) =
        samples.iter().flat_map(fields).partition(|(_, field)| field.is_empty);
    let mut filled: BTreeSet<_> = filled.into_iter().map(|(_, field)| field.identity).collect();
    let mut added = Vec::new();
    for (sample, Field { path, .. }) in
        empty.into_iter().filter(|(_, field)| filled.insert(field.identity.clone()))
    {
        let with = |value: &Json| reread(of, &sample.with(&path, value.clone()));
        let texts = TEXTS.map(|text| Json::Text(text.to_owned()));
        let simple = [Json::Bool(true), Json::Number("1".to_owned())].into_iter().chain(texts);
        let mut values = simple.flat_map(|value| [value.clone(), Json::List(vec![value])]);
        match values.find_map(|value| with(&value).ok()) {
            Some(payload) => added.push(payload),
            None if with(&Json::Bool(true)).is_err_and(|why| why.contains("expected unit")) => {}
            None => return Err(format!("no sample has a value in `{}`", pointer(&path))),
        }
    }
    samples.extend(added);
    Ok(())
}

struct Field {
    path: Path,
    /// The field's name and the names beside it. They recognize the field at any depth of a type that contains itself.
    identity: (String, Vec<String>),
    is_empty: bool,
}

fn fields_of(sample: &Json) -> Vec<Field> {
    let mut found = Vec::new();
    for (path, parent) in sample.nodes() {
        let Json::Object(fields) = parent else { continue };
        found.extend(fields.iter().map(|(name, value)| Field {
            path: [&path[..], std::slice::from_ref(name)].concat(),
            identity: (name.clone(), fields.keys().cloned().collect()),
            is_empty: *value == Json::Null || *value == Json::List(Vec::new()),
        }));
    }
    found
}
