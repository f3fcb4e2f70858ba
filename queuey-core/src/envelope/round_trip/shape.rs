//! The shape of a job: the fields that are present and the kind of value in each.
//!
//! A serializer without output computes the shape. That is faster than scanning the JSON text. It also
//! distinguishes `NaN` from `null`, a variant from a string and a field from a map key, which the text can't.

use serde::Serialize;

use super::difference::{JsonPath, MAX_DEPTH};

mod serializer;

/// Maximum number of new fingerprints collected from one job. The rest count as new in the next job.
const MAX_NEW_FINGERPRINTS: usize = 1024;

// Kinds of values. The kind of an enum variant is `VARIANT | index`.
const NULL: u64 = 1;
const BOOL: u64 = 2;
const INTEGER: u64 = 3;
/// Kind of an integer that needs more than 64 bits.
const WIDE_INTEGER: u64 = 4;
const FLOAT: u64 = 5;
const STRING: u64 = 6;
/// Kind of an empty list or map.
const EMPTY: u64 = 7;
/// Kind of a list or map with entries.
const NON_EMPTY: u64 = 8;
/// Kind of a struct or tuple.
const FIELDS: u64 = 9;
/// Flag that marks a value as an enum variant in a fingerprint. The low 32 bits hold the variant index.
const VARIANT: u64 = 1 << 32;

/// Path segment shared by all entries of a list or a map.
const ENTRY_SEGMENT: u64 = 1 << 33;

/// Flag that marks a non-string map key in a fingerprint. The other bits hold the kind of the key.
const NON_STRING_KEY: u64 = 1 << 34;

/// A reason to check a job's round trip regardless of its fingerprints.
#[derive(Debug, thiserror::Error)]
pub(super) enum ShapeError {
    #[error("JSON has no such float, it is written as `null`")]
    NotFinite(JsonPath),
    /// The job is nested too deeply, or its `Serialize` failed or panicked while the shape was computed.
    #[error("the shape of the job can't be determined")]
    Inconclusive,
}

/// Returns the fingerprints of `job` that are missing from `known`, which must be sorted.
///
/// A fingerprint hashes one path with its kind of value or its set of fields. So a type has few fingerprints,
/// however its values are combined. The exception is a type with dynamic field names.
pub(super) fn new_fingerprints(job: &impl Serialize, known: &[u64]) -> Result<Vec<u64>, ShapeError> {
    let mut fingerprints = Fingerprints { known, new: Vec::new() };
    let serializer =
        ShapeSerializer { fingerprints: &mut fingerprints, hash: 0, depth: 0, is_key: false, variant: "" };
    let kind = job.serialize(serializer)?;
    fingerprints.record(0, kind);
    Ok(fingerprints.new)
}

/// Collector of the structure hashes of one job that are missing from `known`.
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

/// Combines two hashes with a folded 128-bit multiplication, so that every input bit affects the result.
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

/// Serializer for the value at one path. Returns the value's kind and records the fingerprints of its
/// children.
struct ShapeSerializer<'a, 'k> {
    fingerprints: &'a mut Fingerprints<'k>,
    hash: u64,
    depth: usize,
    /// True if the value is a field name. Its kind is then the hash of the name.
    is_key: bool,
    /// Name of the enum variant that directly contains the value, otherwise empty. Used in error paths.
    variant: &'static str,
}

impl<'a, 'k> ShapeSerializer<'a, 'k> {
    /// Records the fingerprints of the child at `segment`, and returns the hash of the child's path.
    fn visit_child<T: Serialize + ?Sized>(&mut self, segment: u64, value: &T) -> Result<u64, ShapeError> {
        // Going deeper could overflow the stack, and serde_json couldn't deserialize the job anyway.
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

    /// Returns the serializer for the content of an enum variant.
    fn variant(self, index: u32, variant: &'static str) -> Self {
        ShapeSerializer {
            hash: mix(self.hash, VARIANT | u64::from(index)),
            depth: self.depth + 1,
            variant,
            ..self
        }
    }

    /// Returns the serializer for the elements of this value. Fails if the value is nested too deeply.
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

/// Serializer for the elements of a list, tuple, map or struct.
struct CompoundSerializer<'a, 'k> {
    serializer: ShapeSerializer<'a, 'k>,
    /// True if each element has its own path, as in a struct. False if all share [`ENTRY_SEGMENT`].
    has_fields: bool,
    /// Order-independent hash of the fields so far.
    field_set_hash: u64,
    count: usize,
    /// Path segment of the next map value.
    segment: u64,
}

impl CompoundSerializer<'_, '_> {
    fn field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), ShapeError> {
        // Hashing the address of a static name is faster than hashing its bytes.
        self.visit_element(mix(name.as_ptr().addr() as u64, name.len() as u64), value)
            .map_err(|shape_error| self.add_parent_path(shape_error, |path| path.prepend_field(name)))
    }

    fn item<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), ShapeError> {
        let index = self.count;
        let segment = if self.has_fields { index as u64 } else { ENTRY_SEGMENT };
        self.visit_element(segment, value)
            .map_err(|shape_error| self.add_parent_path(shape_error, |path| path.prepend_index(index)))
    }

    /// Prepends the element's name or index to the path in an error, and then the enclosing variant, if any.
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

    /// Records the set of fields, if the value has fields, and returns the kind of the value.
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
