//! Finds the payloads that a job type can write: its variants, its extreme numbers and its empty values.

use std::collections::BTreeSet;

use super::{
    coverage::complete,
    file::{KeyEntry, Shape},
    json::{Json, pointer},
    reading::reread,
};
use crate::job::{generate::generate, payload_type::PayloadType};

/// Series of numbers. Of each series, the first that a field keeps unchanged becomes a variation.
const INTEGERS: [&[&str]; 2] = [
    &[
        "340282366920938463463374607431768211455",
        "170141183460469231731687303715884105727",
        "18446744073709551615",
        "9223372036854775807",
        "4294967295",
        "2147483647",
        "65535",
        "32767",
        "255",
        "127",
    ],
    &[
        "-170141183460469231731687303715884105728",
        "-9223372036854775808",
        "-2147483648",
        "-32768",
        "-128",
        "0",
    ],
];
const FLOATS: [&[&str]; 2] = [&["0.1234567890123456", "0.123456"], &["-0.5"]];

/// Returns the shape of a type's payloads. The error describes a part for which `samples` lacks an example.
pub(super) fn find_shape(of: PayloadType, samples: &[Json]) -> Result<Shape, String> {
    let generated = generate(of.generate);
    let mut seeds: Vec<Json> = generated.payloads.iter().filter_map(|text| Json::parse(text).ok()).collect();
    seeds.extend_from_slice(samples);
    for seed in &seeds {
        reread(of, seed).map_err(|why| format!("its type can't read its own payload {seed}: {why}"))?;
    }
    match generated.gap {
        Some(gap) if samples.is_empty() => return Err(gap),
        Some(_) => complete(of, &mut seeds)?,
        None => {}
    }
    let (example, mut payloads) = (seeds[0].clone(), BTreeSet::new());
    for seed in seeds {
        let own = seed.difference(&example);
        for (path, value) in seed.nodes().into_iter().filter(|(path, _)| path.starts_with(&own)) {
            payloads.extend(vary(of, &seed, &path, value));
        }
        payloads.insert(seed);
    }
    Ok(Shape::new(example, payloads))
}

/// Returns the payloads that the type writes with an extreme or empty value at `path`.
fn vary(of: PayloadType, payload: &Json, path: &[String], value: &Json) -> Vec<Json> {
    let written =
        |value: Json| reread(of, &payload.with(path, value)).ok().filter(|own| reread(of, own).is_ok());
    let first_kept = |series: &[&str], place: &dyn Fn(&str) -> Json| {
        let kept = |digits: &&str| written(place(digits)).filter(|own| own.get(path) == Some(&place(digits)));
        series.iter().find_map(kept)
    };
    let number = |digits: &str| Json::Number(digits.to_owned());
    // A type may leave out a field with its default.
    let omitted = |default| written(default).filter(|own| own.get(path).is_none());
    let mut payloads = vec![written(Json::Null).filter(|_| !path.is_empty())];
    match value {
        Json::Number(digits) => {
            let series = if digits.contains(['.', 'e', 'E']) { FLOATS } else { INTEGERS };
            payloads.extend(series.map(|series| first_kept(series, &number)));
            payloads.push(omitted(number("0")));
        }
        Json::Bool(value) => payloads.push(omitted(Json::Bool(!value))),
        Json::Text(_) => payloads.push(written(Json::Text(String::new()))),
        Json::List(_) => payloads.push(written(Json::List(Vec::new()))),
        Json::Object(fields) => {
            payloads.push(omitted(Json::Object([].into())));
            if let Some((_, entry)) = fields.first_key_value().filter(|(key, _)| key.parse::<i128>().is_ok())
            {
                let with_key = |digits: &str| Json::Object([(digits.to_owned(), entry.clone())].into());
                payloads.extend(INTEGERS.map(|series| first_kept(series, &with_key)));
            }
        }
        Json::Null => {}
    }
    payloads.into_iter().flatten().collect()
}

/// Returns the key that a type takes from `example`, or `None` if it takes none.
pub(super) fn find_key(of: PayloadType, example: &Json) -> Option<KeyEntry> {
    let key_of = |payload: &Json| of.read(&payload.to_string()).ok()?.key;
    let key = key_of(example)?;
    let matters = |path: &[String], value: &Json| Some(key_of(&example.with(path, value.changed()?))? != key);
    let fields = example.nodes().into_iter().filter(|(path, value)| matters(path, value) == Some(true));
    Some(KeyEntry { fields: fields.map(|(path, _)| pointer(&path)).collect(), example: key })
}
