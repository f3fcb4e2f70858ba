//! Whether a job comes back as it went: read by its own type, written again, and the texts compared.
//!
//! That takes longer than all the rest of an enqueue, so it is done only where a job shows something that no job of its
//! type has shown before.

use std::{
    any::TypeId,
    collections::HashMap,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, LazyLock, PoisonError, RwLock},
};

use serde_json::value::{RawValue, to_raw_value};

use crate::job::Job;

mod difference;
mod shape;

use difference::{JsonPath, first_difference};
use shape::{ShapeError, new_fingerprints};

/// Past so many marks, or bytes that were read back, a type is one whose keys are data: nothing is new about its jobs.
const MAX_FINGERPRINTS: usize = 4096;
const MAX_VERIFIED_BYTES: usize = 64 * 1024 * 1024;

/// What is known of each type of job. No code of a user runs while it is locked.
static VERIFIED_SHAPES: LazyLock<RwLock<HashMap<TypeId, Arc<VerifiedShapes>>>> =
    LazyLock::new(RwLock::default);

/// What jobs of a type have shown that came back as they went.
#[derive(Clone, Default)]
struct VerifiedShapes {
    /// Sorted.
    fingerprints: Vec<u64>,
    /// How many bytes were read back to learn them.
    verified_bytes: usize,
}

impl VerifiedShapes {
    fn of<J: Job>() -> Arc<Self> {
        let known = VERIFIED_SHAPES.read().unwrap_or_else(PoisonError::into_inner);
        known.get(&TypeId::of::<J>()).cloned().unwrap_or_default()
    }

    fn record<J: Job>(new: &[u64], verified_bytes: usize) {
        let mut known = VERIFIED_SHAPES.write().unwrap_or_else(PoisonError::into_inner);
        let known = Arc::make_mut(known.entry(TypeId::of::<J>()).or_default());
        known.verified_bytes = known.verified_bytes.saturating_add(verified_bytes);
        for fingerprint in new {
            match known.fingerprints.binary_search(fingerprint) {
                Err(index) if known.fingerprints.len() < MAX_FINGERPRINTS => {
                    known.fingerprints.insert(index, *fingerprint);
                }
                _ => {}
            }
        }
    }

    fn is_full(&self) -> bool {
        self.fingerprints.len() >= MAX_FINGERPRINTS || self.verified_bytes >= MAX_VERIFIED_BYTES
    }
}

/// Why a job does not come back as it went.
#[derive(Debug)]
pub(super) struct RoundTripError {
    pub(super) why: String,
    pub(super) source: Option<serde_json::Error>,
}

/// Makes sure that the job comes back as it went, unless that is known of one like it.
pub(super) fn check<J: Job>(job: &J, text: &RawValue) -> Result<(), RoundTripError> {
    let known = VerifiedShapes::of::<J>();
    // Its own code may take for certain what holds while it writes JSON only.
    let scanned = catch_unwind(AssertUnwindSafe(|| new_fingerprints(job, &known.fingerprints)));
    let new = match scanned.unwrap_or(Err(ShapeError::Inconclusive)) {
        Ok(new) if new.is_empty() || known.is_full() => return Ok(()),
        new => new,
    };
    // Else it would be copied to learn more.
    drop(known);
    // It panics in every worker as well, and there it costs an attempt each time.
    catch_unwind(AssertUnwindSafe(|| verify(job, text, new.as_ref().err()))).unwrap_or_else(|_| {
        Err(RoundTripError {
            why: "its own type panics when it reads back what it wrote".to_owned(),
            source: None,
        })
    })?;
    if let Ok(new) = new {
        VerifiedShapes::record::<J>(&new, text.get().len());
    }
    Ok(())
}

fn verify<J: Job>(job: &J, text: &RawValue, shape_error: Option<&ShapeError>) -> Result<(), RoundTripError> {
    let decoded: J = serde_json::from_str(text.get()).map_err(|error| unreadable_error(text.get(), error))?;
    if let Some(ShapeError::NotFinite(path)) = shape_error
        && !matches!(new_fingerprints(&decoded, &[]), Err(ShapeError::NotFinite(_)))
    {
        return Err(changed_error(path, "a float that is NaN or infinite is written as `null`"));
    }
    let reencoded = to_raw_value(&decoded).ok();
    match reencoded.and_then(|reencoded| first_difference(text.get(), reencoded.get())) {
        // A text that is another one each time, with the time of writing in it, says nothing about the reading.
        Some(path) if to_raw_value(job).is_ok_and(|same| same.get() == text.get()) => Err(changed_error(
            &path,
            "names, defaults and the variants of an untagged enum must be the same for writing and for reading",
        )),
        _ => Ok(()),
    }
}

fn changed_error(path: &JsonPath, advice: &str) -> RoundTripError {
    RoundTripError { why: format!("{path} comes back as something else; {advice}"), source: None }
}

fn unreadable_error(text: &str, error: serde_json::Error) -> RoundTripError {
    let lines = text.split_inclusive('\n').take(error.line().saturating_sub(1));
    let offset = lines.map(str::len).sum::<usize>() + error.column().saturating_sub(1);
    let message = error.to_string();
    let advice = ADVICE.iter().find(|(part, _)| message.contains(part)).map_or("", |(_, advice)| advice);
    RoundTripError {
        why: format!("its own type can't read {} back{advice}", JsonPath::at_offset(text, offset)),
        source: Some(error),
    }
}

/// What to change, by a part of what serde says.
const ADVICE: [(&str, &str); 7] = [
    (
        "missing field",
        "; a field that may be left out needs `#[serde(default)]`, and all of them the same name for writing and reading",
    ),
    ("unknown variant", "; a variant needs the same name for writing and reading"),
    (
        "unknown field",
        "; `deny_unknown_fields` goes with neither `flatten` nor `skip_deserializing` nor another name for writing",
    ),
    ("128 is not supported", "; 128-bit numbers have no place in a tagged, untagged or flattened type"),
    ("invalid type: string", "; in a tagged, untagged or flattened type a map needs keys of text"),
    ("invalid type: null", "; a float that is NaN or infinite is written as `null`"),
    ("recursion limit", "; there may be no more than 127 levels"),
];

#[cfg(test)]
mod tests;
