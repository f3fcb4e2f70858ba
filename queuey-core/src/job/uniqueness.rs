//! The rule that a job type has one job for each key.

use std::{collections::BTreeMap, marker::PhantomData};

use serde_json::value::{RawValue, to_raw_value};

use crate::Job;

/// Metadata entry with the name of the unique key that a job releases.
pub const UNIQUE_METADATA: &str = "queuey.unique";

/// Metadata entry of a job that releases its key at its start. It has the name that the job shares with equal jobs, if any.
pub const UNTIL_STARTED_METADATA: &str = "queuey.until-started";

/// The time for which a job holds its unique key. Usually set with `#[job(unique)]` or `#[job(unique = "until_started")]`.
///
/// Only a store can obey the rule: call `store.enqueue(&job)`, `store.on(transaction).enqueue(&job)` or one of their
/// variants. A producer, a chain, a group, a schedule or a source with such a job fails to build.
///
/// The build's error shows your call in the note "while instantiating", for one call of each job type at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Uniqueness {
    /// Until the job succeeds, is discarded or becomes a dead letter.
    UntilEnded,
    /// Until the job starts, so that a run follows each enqueue.
    UntilStarted,
}

/// Returns the unique key of a job with this payload.
pub fn unique_key<J: Job>(job: &J, payload: &RawValue) -> String {
    J::job_unique_key(job).unwrap_or_else(|| with_sorted_maps(payload).get().to_owned())
}

/// The check of a function that can't take the key of a job with [`Job::JOB_UNIQUE`].
///
/// Start each public function with `let () = NotUnique::<J>::CHECK;`, even if it calls another one that has the check.
/// The compiler shows only the direct caller of the first function that names the constant.
#[derive(Debug)]
pub struct NotUnique<J>(PhantomData<J>);

impl<J: Job> NotUnique<J> {
    /// A constant that fails to build if `J` is unique. `cargo check` doesn't evaluate it.
    pub const CHECK: () = assert!(
        J::JOB_UNIQUE.is_none(),
        "this call can't take the key of a job with `unique`: call `store.enqueue(&job)` or \
         `store.on(transaction).enqueue(&job)`; give a chain, a group, a schedule or a source another job that does so"
    );
}

/// Keeps the text of each number, because large ones would otherwise become equal.
fn with_sorted_maps(json: &RawValue) -> Box<RawValue> {
    let sorted = match json.get().as_bytes().first() {
        Some(b'{') => serde_json::from_str::<BTreeMap<String, &RawValue>>(json.get()).and_then(|map| {
            to_raw_value(&BTreeMap::from_iter(
                map.into_iter().map(|(key, value)| (key, with_sorted_maps(value))),
            ))
        }),
        Some(b'[') => serde_json::from_str::<Vec<&RawValue>>(json.get())
            .and_then(|list| to_raw_value(&Vec::from_iter(list.into_iter().map(with_sorted_maps)))),
        _ => return json.to_owned(),
    };
    sorted.unwrap_or_else(|_| json.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_keys_never_change() {
        let json = r#"{"b":[2,{"z":"é","y":null},1],"a":340282366920938463463374607431768211455}"#;
        assert_eq!(
            with_sorted_maps(serde_json::from_str(json).unwrap()).get(),
            r#"{"a":340282366920938463463374607431768211455,"b":[2,{"y":null,"z":"é"},1]}"#
        );
    }
}
