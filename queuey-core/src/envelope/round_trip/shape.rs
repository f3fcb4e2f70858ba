//! What a job looks like, whatever its values: which fields are there, and what kind of thing stands in each.
//!
//! The job is serialized into nothing for it. That tells more than the text does, a `NaN` from a `null`, a variant from a
//! word and a field from the key of a map, and costs less than to read it.

use serde::Serialize;

use super::difference::{JsonPath, MAX_DEPTH};

mod serializer;

/// The most new marks that are taken from one job; what is beyond them is new again in the next.
const MAX_NEW_FINGERPRINTS: usize = 1024;

// The kinds of things. A variant has its number below the bit.
const NULL: u64 = 1;
const BOOL: u64 = 2;
const INTEGER: u64 = 3;
const WIDE_INTEGER: u64 = 4;
const FLOAT: u64 = 5;
const STRING: u64 = 6;
const EMPTY: u64 = 7;
const NON_EMPTY: u64 = 8;
const FIELDS: u64 = 9;
const VARIANT: u64 = 1 << 32;

/// The way from a list or a map to each of its entries.
const ENTRY_SEGMENT: u64 = 1 << 33;

/// What stands as a key in a map, where that is no text.
const NON_STRING_KEY: u64 = 1 << 34;

/// Why a job has to be read back, whatever it looks like.
#[derive(Debug, thiserror::Error)]
pub(super) enum ShapeError {
    #[error("JSON has no such float, it is written as `null`")]
    NotFinite(JsonPath),
    /// It is nested deeper than is read, or is not serialized a second time.
    #[error("unclear")]
    Inconclusive,
}

/// The marks of a job that are not among the `known`, which are sorted.
///
/// A mark is one kind of thing at one place, or one set of fields at one place. So a type has only as many as there is to
/// write in it, however its values are combined; those with fields of any name have more.
pub(super) fn new_fingerprints(job: &impl Serialize, known: &[u64]) -> Result<Vec<u64>, ShapeError> {
    let mut fingerprints = Fingerprints { known, new: Vec::new() };
    let serializer =
        ShapeSerializer { fingerprints: &mut fingerprints, hash: 0, depth: 0, is_key: false, variant: "" };
    let kind = job.serialize(serializer)?;
    fingerprints.record(0, kind);
    Ok(fingerprints.new)
}

struct Fingerprints<'a> {
    known: &'a [u64],
    new: Vec<u64>,
}

impl Fingerprints<'_> {
    fn record(&mut self, path_hash: u64, kind: u64) {
        let fingerprint = mix(path_hash, kind);
        if self.known.binary_search(&fingerprint).is_err() && self.new.len() < MAX_NEW_FINGERPRINTS {
            self.new.push(fingerprint);
        }
    }
}

/// Multiplies to twice the width and folds it, so that every bit counts.
fn mix(one: u64, other: u64) -> u64 {
    let wide = u128::from(one ^ 0x9e37_79b9_7f4a_7c15) * u128::from(other ^ 0x243f_6a88_85a3_08d3);
    (wide >> 64) as u64 ^ wide as u64
}

fn hash(text: &str) -> u64 {
    text.as_bytes().chunks(8).fold(text.len() as u64, |hash, chunk| {
        let mut word = [0; 8];
        word[..chunk.len()].copy_from_slice(chunk);
        mix(hash, u64::from_le_bytes(word))
    })
}

/// A place in a job. Serializing into it gives the kind of what stands there.
struct ShapeSerializer<'a, 'k> {
    fingerprints: &'a mut Fingerprints<'k>,
    hash: u64,
    depth: usize,
    /// Whether the name of a field stands here, which is its own kind.
    is_key: bool,
    /// The variant whose content stands here; empty for anything else.
    variant: &'static str,
}

impl<'a, 'k> ShapeSerializer<'a, 'k> {
    /// Looks at what is one step further in, and gives the place it is at.
    fn visit_child<T: Serialize + ?Sized>(&mut self, segment: u64, value: &T) -> Result<u64, ShapeError> {
        // To go further takes stack, and nobody could read it back.
        if self.depth >= MAX_DEPTH {
            return Err(ShapeError::Inconclusive);
        }
        let hash = mix(self.hash, segment);
        let (fingerprints, depth) = (&mut *self.fingerprints, self.depth + 1);
        let inner = ShapeSerializer { fingerprints, hash, depth, is_key: false, variant: "" };
        let kind = value.serialize(inner)?;
        self.fingerprints.record(hash, kind);
        Ok(hash)
    }

    fn variant(self, index: u32, variant: &'static str) -> Self {
        ShapeSerializer {
            hash: mix(self.hash, VARIANT | u64::from(index)),
            depth: self.depth + 1,
            variant,
            ..self
        }
    }

    fn compound(self, has_fields: bool) -> Result<CompoundSerializer<'a, 'k>, ShapeError> {
        if self.depth >= MAX_DEPTH {
            return Err(ShapeError::Inconclusive);
        }
        Ok(CompoundSerializer {
            serializer: self,
            has_fields,
            field_set_hash: 0,
            count: 0,
            segment: ENTRY_SEGMENT,
        })
    }
}

/// What stands in a list, a map or a struct.
struct CompoundSerializer<'a, 'k> {
    serializer: ShapeSerializer<'a, 'k>,
    /// Whether these are fields, and not entries that are all alike.
    has_fields: bool,
    /// Which fields there are, in any order.
    field_set_hash: u64,
    count: usize,
    /// The way to the next value.
    segment: u64,
}

impl CompoundSerializer<'_, '_> {
    fn field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), ShapeError> {
        // Where a literal stands tells it from others sooner than its letters do.
        self.visit_element(mix(name.as_ptr().addr() as u64, name.len() as u64), value)
            .map_err(|shape_error| self.add_parent_path(shape_error, |path| path.prepend_field(name)))
    }

    fn item<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), ShapeError> {
        let index = self.count;
        let segment = if self.has_fields { index as u64 } else { ENTRY_SEGMENT };
        self.visit_element(segment, value)
            .map_err(|shape_error| self.add_parent_path(shape_error, |path| path.prepend_index(index)))
    }

    fn add_parent_path(
        &self,
        shape_error: ShapeError,
        prepend: impl FnOnce(JsonPath) -> JsonPath,
    ) -> ShapeError {
        let shape_error = shape_error.map_path(prepend);
        if self.serializer.variant.is_empty() {
            shape_error
        } else {
            shape_error.map_path(|path| path.prepend_field(self.serializer.variant))
        }
    }

    fn visit_element<T: Serialize + ?Sized>(&mut self, segment: u64, value: &T) -> Result<(), ShapeError> {
        self.count += 1;
        self.field_set_hash = self.field_set_hash.wrapping_add(self.serializer.visit_child(segment, value)?);
        Ok(())
    }

    fn finish(self) -> u64 {
        if self.has_fields {
            self.serializer.fingerprints.record(self.serializer.hash, self.field_set_hash);
            return FIELDS;
        }
        if self.count == 0 { EMPTY } else { NON_EMPTY }
    }
}

impl ShapeError {
    fn map_path(self, map: impl FnOnce(JsonPath) -> JsonPath) -> Self {
        match self {
            ShapeError::NotFinite(path) => ShapeError::NotFinite(map(path)),
            ShapeError::Inconclusive => ShapeError::Inconclusive,
        }
    }
}
