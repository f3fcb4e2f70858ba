//! The JSON round-trip check: deserializes a payload, serializes it again and compares both texts.
//!
//! Checking every job would double the cost of an enqueue. So a job is checked only if its [`shape`] has a
//! fingerprint that is new for its type. [`Job`] documents the check for users.

use std::{
    any::TypeId,
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use parking_lot::RwLock;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::value::{RawValue, to_raw_value};

use crate::{Error, Job, Result};

mod difference;
mod shape;

use difference::{JsonPath, first_difference};
use shape::{Scanned, ShapeError};

/// Maximum number of fingerprints (hashes of payload structure) per job type. A type that reaches it probably
/// uses data as field names, so new fingerprints no longer trigger a check.
const MAX_FINGERPRINTS: usize = 4096;
/// Total size of checked payloads per job type after which a new payload structure no longer triggers a
/// check.
const MAX_VERIFIED_BYTES: usize = 64 * 1024 * 1024;

/// Cache of the payload structures (fields and kinds of values) that passed the round-trip check, by job
/// type. User code must never run while the lock is held.
static VERIFIED_SHAPES: RwLock<BTreeMap<TypeId, Arc<VerifiedShapes>>> = RwLock::new(BTreeMap::new());

/// Payload structures of one job type that passed the round-trip check.
#[derive(Clone, Default)]
struct VerifiedShapes {
    /// Hashes from [`shape::scan`], sorted for binary search.
    fingerprints: Vec<u64>,
    /// Total size of the checked payloads.
    verified_bytes: usize,
}

impl VerifiedShapes {
    /// Returns a snapshot of the cache for a type, which is empty before the first check.
    fn of(id: TypeId) -> Arc<Self> {
        let known = VERIFIED_SHAPES.read();
        known.get(&id).cloned().unwrap_or_default()
    }

    /// Adds the fingerprints and the size of a payload that passed the check to the cache for its type.
    fn record(id: TypeId, new: &[u64], verified_bytes: usize) {
        let mut known = VERIFIED_SHAPES.write();
        let known = Arc::make_mut(known.entry(id).or_default());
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

/// Serializes `job` and checks its round trip. Fails with [`Error::Serde`].
pub(super) fn serialize<J: Job>(job: &J) -> Result<Box<RawValue>> {
    checked(J::NAME, to_raw_value(job), &|text| check(job, text))
}

/// Turns the failure of a serialization or of its `check` into the error of the job.
fn checked(
    job_type: &str,
    text: serde_json::Result<Box<RawValue>>,
    check: &dyn Fn(&RawValue) -> Result<(), Flaw>,
) -> Result<Box<RawValue>> {
    let refusal = |why, source| Error::Serde { job_type: job_type.to_owned(), why, source };
    let text = text.map_err(|error| refusal("it can't be serialized".to_owned(), Some(error)))?;
    match check(&text) {
        Ok(()) => Ok(text),
        Err(Flaw::Changed(why)) => Err(refusal(why, None)),
        Err(Flaw::Unreadable(why, source)) => Err(refusal(why, source)),
    }
}

/// Describes a value of `answer` that its JSON `text` changes, or returns `None`. An unreadable text is left to
/// the asker, whose type may differ.
pub(crate) fn find_change<A: Serialize + DeserializeOwned + 'static>(
    answer: &A,
    text: &RawValue,
) -> Option<String> {
    match check(answer, text) {
        Err(Flaw::Changed(why)) => Some(why),
        Ok(()) | Err(Flaw::Unreadable(..)) => None,
    }
}

/// A failed round trip, with its description.
#[derive(Debug)]
enum Flaw {
    Changed(String),
    Unreadable(String, Option<serde_json::Error>),
}

/// Checks the round trip of `job`, whose JSON is `text`. `Ok` means that the check passed or was skipped.
fn check<J: Serialize + DeserializeOwned + 'static>(job: &J, text: &RawValue) -> Result<(), Flaw> {
    let scan = |known: &[u64]| shape::scan(job, known);
    let write = || to_raw_value(job);
    check_erased(TypeId::of::<J>(), text, &scan, &|scanned| verify(text, scanned, &write, decode::<J>))
}

/// A value of any type that was deserialized from its own JSON.
trait Decoded {
    fn write(&self) -> serde_json::Result<Box<RawValue>>;

    fn scan(&self) -> Result<Scanned, ShapeError>;
}

impl<J: Serialize> Decoded for J {
    fn write(&self) -> serde_json::Result<Box<RawValue>> {
        to_raw_value(self)
    }

    fn scan(&self) -> Result<Scanned, ShapeError> {
        shape::scan(self, &[])
    }
}

fn decode<J: Serialize + DeserializeOwned + 'static>(text: &str) -> serde_json::Result<Box<dyn Decoded>> {
    Ok(Box::new(serde_json::from_str::<J>(text)?))
}

/// A function that returns the fingerprints of a value, except the given ones.
type Scan<'a> = &'a dyn Fn(&[u64]) -> Result<Scanned, ShapeError>;

/// A function that checks the round trip of a value, given the result of its scan.
type Verify<'a> = &'a dyn Fn(&Result<Scanned, ShapeError>) -> Result<(), Flaw>;

/// Does the work of [`check`], and is compiled once for all types.
fn check_erased(id: TypeId, text: &RawValue, scan: Scan<'_>, verify: Verify<'_>) -> Result<(), Flaw> {
    let known = VerifiedShapes::of(id);
    // A custom `Serialize` may unwrap results that never fail with serde_json, but do fail here.
    let scanned = catch_unwind(AssertUnwindSafe(|| scan(&known.fingerprints)));
    let scanned = match scanned.unwrap_or(Err(ShapeError::Inconclusive)) {
        Ok(found) if found.new.is_empty() || known.is_full() && found.some_nulls.is_empty() => return Ok(()),
        scanned => scanned,
    };
    // Otherwise `Arc::make_mut` in `record` would clone the fingerprints.
    drop(known);
    // A `Deserialize` that panics here would also panic in the worker on every attempt, so reject the job.
    catch_unwind(AssertUnwindSafe(|| verify(&scanned))).map_err(|_| {
        Flaw::Unreadable("its type panics when it deserializes its own JSON".to_owned(), None)
    })??;
    if let Ok(found) = scanned {
        VerifiedShapes::record(id, &found.new, text.get().len());
    }
    Ok(())
}

/// Deserializes `text` and serializes the result again. Fails if `text` is unreadable or a value changes.
fn verify(
    text: &RawValue,
    scanned: &Result<Scanned, ShapeError>,
    write_again: &dyn Fn() -> serde_json::Result<Box<RawValue>>,
    decode: fn(&str) -> serde_json::Result<Box<dyn Decoded>>,
) -> Result<(), Flaw> {
    let decoded = decode(text.get()).map_err(|error| unreadable_error(text.get(), error))?;
    if let Err(ShapeError::NotFinite(path)) = scanned
        && !matches!(decoded.scan(), Err(ShapeError::NotFinite(_)))
    {
        return Err(changed_error(path, "a float that is NaN or infinite is written as `null`"));
    }
    if let Some(path) = scanned.as_ref().ok().and_then(|sent| find_lost_some(sent, &*decoded)) {
        let advice = "a value such as `Some(None)` is written as `null`, which is read as `None`: use an enum, or a `deserialize_with` that keeps the `Some`";
        return Err(changed_error(path, advice));
    }
    let reencoded = decoded.write().ok();
    match reencoded.and_then(|reencoded| first_difference(text.get(), reencoded.get())) {
        // A difference counts only if serialization is deterministic. It could write the current time, for
        // example.
        Some(path) if write_again().is_ok_and(|same| same.get() == text.get()) => Err(changed_error(
            &path,
            "names, defaults and the variants of an untagged enum must be the same for writing and for reading",
        )),
        _ => Ok(()),
    }
}

/// Returns the path of a value such as `Some(None)` that the decoded job lacks.
fn find_lost_some<'a>(sent: &'a Scanned, decoded: &dyn Decoded) -> Option<&'a JsonPath> {
    if sent.some_nulls.is_empty() {
        return None;
    }
    let kept = decoded.scan().ok()?.some_nulls;
    // The paths in a hash set may differ, so the number decides.
    if kept.len() >= sent.some_nulls.len() {
        return None;
    }
    sent.some_nulls.iter().find(|path| !kept.contains(path))
}

/// Builds the error for a value at `path` that the round trip changed.
fn changed_error(path: &JsonPath, advice: &str) -> Flaw {
    Flaw::Changed(format!("{path} comes back as something else; {advice}"))
}

/// Builds the error for a payload that its own job type can't deserialize.
fn unreadable_error(text: &str, error: serde_json::Error) -> Flaw {
    let lines = text.split_inclusive('\n').take(error.line().saturating_sub(1));
    let offset = lines.map(str::len).sum::<usize>() + error.column().saturating_sub(1);
    let message = error.to_string();
    let advice = ADVICE.iter().find(|(part, _)| message.contains(part)).map_or("", |(_, advice)| advice);
    let path = JsonPath::at_offset(text, offset);
    Flaw::Unreadable(format!("its own type can't read {path} back{advice}"), Some(error))
}

/// Fragments of serde's error messages, each with the advice to append.
const ADVICE: [(&str, &str); 8] = [
    (
        "missing field",
        "; a field that may be left out needs `#[serde(default)]`, and every field needs the same name for writing and reading",
    ),
    ("unknown variant", "; a variant needs the same name for writing and reading"),
    (
        "unknown field",
        "; `deny_unknown_fields` can't be combined with `flatten`, `skip_deserializing` or a different name for writing",
    ),
    ("128 is not supported", "; 128-bit numbers are not supported in a tagged, untagged or flattened type"),
    ("invalid type: string", "; in a tagged, untagged or flattened type a map needs string keys"),
    (
        "invalid type: map, expected f",
        "; if any crate turns on serde_json's `arbitrary_precision`, a tagged, untagged or flattened type needs `serde_json::Number` in place of a float",
    ),
    ("invalid type: null", "; a float that is NaN or infinite is written as `null`"),
    ("recursion limit", "; nesting is limited to 127 levels"),
];

#[cfg(test)]
mod tests;
