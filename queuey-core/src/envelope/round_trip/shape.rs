//! The shape of a job: the fields that are present and the kind of value in each.
//!
//! A serializer without output computes the shape, for two reasons. It takes a seventh of the instructions of
//! a round trip. It also sees more than the JSON text shows: `Some(NaN)` and `None` are both written as
//! `null`, so a comparison of texts would miss that one becomes the other.

use std::fmt::Display;

use serde::{Serialize, Serializer, ser};

use super::difference::{JsonPath, MAX_DEPTH};

/// Maximum length of a tuple. serde also serializes arrays as tuples, so a longer one is treated as a list.
const MAX_TUPLE_LEN: usize = 16;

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
/// Kind of a `Some` whose content is written as `null`.
const SOME_NULL: u64 = 10;
/// Flag that marks a value as an enum variant in a fingerprint. The low 32 bits hold the variant index.
const VARIANT: u64 = 1 << 32;

/// Path segment shared by all entries of a list or a map.
const ENTRY_SEGMENT: u64 = 1 << 33;

/// Flag that marks a non-string map key in a fingerprint. The other bits hold the kind of the key.
const NON_STRING_KEY: u64 = 1 << 34;

type Result<T> = std::result::Result<T, ShapeError>;

/// A reason to check a job's round trip regardless of its fingerprints.
#[derive(Debug, thiserror::Error)]
pub(super) enum ShapeError {
    #[error("JSON has no such float, it is written as `null`")]
    NotFinite(JsonPath),
    /// The job is nested too deeply, or its `Serialize` failed or panicked while the shape was computed.
    #[error("the shape of the job can't be determined")]
    Inconclusive,
}

/// The result of [`scan`].
#[derive(Default)]
pub(super) struct Scanned {
    /// The fingerprints that were unknown.
    pub(super) new: Vec<u64>,
    /// The paths of the values such as `Some(None)`, whose JSON is that of `None`.
    pub(super) some_nulls: Vec<JsonPath>,
}

/// Finds the fingerprints of `job` that are missing from `known`, which must be sorted.
///
/// A fingerprint hashes one path with its kind of value or its set of fields. So a type has few fingerprints,
/// however its values are combined. The exception is a type with dynamic field names.
pub(super) fn scan(job: &impl Serialize, known: &[u64]) -> Result<Scanned> {
    let mut fingerprints = Fingerprints { known, found: Scanned::default() };
    let kind = job.serialize(&mut Shape::new(&mut fingerprints, 0, 0))?;
    fingerprints.record(0, kind);
    Ok(fingerprints.found)
}

/// Collector of the structure hashes of one job that are missing from `known`.
struct Fingerprints<'a> {
    known: &'a [u64],
    found: Scanned,
}

impl Fingerprints<'_> {
    #[inline]
    fn record(&mut self, path_hash: u64, kind: u64) {
        let fingerprint = mix(path_hash, kind);
        if self.known.binary_search(&fingerprint).is_err() && self.found.new.len() < MAX_NEW_FINGERPRINTS {
            self.found.new.push(fingerprint);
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
struct Shape<'a, 'k> {
    fingerprints: &'a mut Fingerprints<'k>,
    path_hash: u64,
    depth: usize,
    /// True if the value is a field name. Its kind is then the hash of the name.
    is_field_name: bool,
    /// Name of the value's enum variant, otherwise empty. Used in error paths.
    variant: &'static str,
    /// True if each child has its own path, as in a struct. False if all share [`ENTRY_SEGMENT`].
    has_fields: bool,
    /// Order-independent hash of the children's paths so far.
    field_set_hash: u64,
    children: usize,
    /// Kind of the last map key.
    key: u64,
}

impl<'a, 'k> Shape<'a, 'k> {
    fn new(fingerprints: &'a mut Fingerprints<'k>, path_hash: u64, depth: usize) -> Self {
        Shape {
            fingerprints,
            path_hash,
            depth,
            is_field_name: false,
            variant: "",
            has_fields: false,
            field_set_hash: 0,
            children: 0,
            key: 0,
        }
    }

    /// Begins a list, tuple, map or struct. Fails if the value is nested too deeply.
    fn begin(&mut self, has_fields: bool) -> Result<&mut Self> {
        self.has_fields = has_fields;
        // Going deeper could overflow the stack, and serde_json couldn't deserialize the job anyway.
        if self.depth >= MAX_DEPTH { Err(ShapeError::Inconclusive) } else { Ok(self) }
    }

    /// Begins the content of an enum variant. Fails if the content is nested too deeply.
    fn begin_variant(&mut self, index: u32, variant: &'static str) -> Result<&mut Self> {
        self.path_hash = mix(self.path_hash, VARIANT | u64::from(index));
        self.depth += 1;
        self.variant = variant;
        self.begin(true)
    }

    fn field(&mut self, name: &'static str, value: impl Serialize) -> Result<()> {
        // Hashing the address of a static name is faster than hashing its bytes.
        self.child(mix(name.as_ptr().addr() as u64, name.len() as u64), value, |path| {
            path.prepend_field(name)
        })
    }

    fn item(&mut self, value: impl Serialize) -> Result<()> {
        let index = self.children;
        self.child(index as u64, value, |path| path.prepend_index(index))
    }

    /// Records the fingerprints of a child. `prepend` adds the child's name or index to the path in an error.
    fn child(
        &mut self,
        field: u64,
        value: impl Serialize,
        prepend: impl Fn(JsonPath) -> JsonPath,
    ) -> Result<()> {
        let path_hash = mix(self.path_hash, if self.has_fields { field } else { ENTRY_SEGMENT });
        let earlier = self.fingerprints.found.some_nulls.len();
        let kind = value.serialize(&mut Shape::new(self.fingerprints, path_hash, self.depth + 1));
        let variant = self.variant;
        let prepend =
            |path| if variant.is_empty() { prepend(path) } else { prepend(path).prepend_field(variant) };
        let kind = kind.map_err(|error| match error {
            ShapeError::NotFinite(path) => ShapeError::NotFinite(prepend(path)),
            ShapeError::Inconclusive => error,
        })?;
        for path in &mut self.fingerprints.found.some_nulls[earlier..] {
            *path = prepend(std::mem::take(path));
        }
        self.fingerprints.record(path_hash, kind);
        self.field_set_hash = self.field_set_hash.wrapping_add(path_hash);
        self.children += 1;
        Ok(())
    }

    /// Records the set of fields, if the value has fields, and returns the kind of the value.
    fn finish(&mut self) -> u64 {
        if self.has_fields {
            self.fingerprints.record(self.path_hash, self.field_set_hash);
            return FIELDS;
        }
        if self.children == 0 { EMPTY } else { NON_EMPTY }
    }
}

/// Implements the serializer's methods for values without children, from a table of their kinds.
macro_rules! leaves {
    ($($method:ident($($argument:tt: $type:ty),*) => $kind:expr;)+) => {
        $(fn $method(self, $($argument: $type),*) -> Result<u64> {
            Ok($kind)
        })+
    };
}

impl Serializer for &mut Shape<'_, '_> {
    type Ok = u64;
    type Error = ShapeError;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    leaves! {
        serialize_bool(_: bool) => BOOL;
        serialize_i8(_: i8) => INTEGER;
        serialize_i16(_: i16) => INTEGER;
        serialize_i32(_: i32) => INTEGER;
        serialize_i64(_: i64) => INTEGER;
        serialize_u8(_: u8) => INTEGER;
        serialize_u16(_: u16) => INTEGER;
        serialize_u32(_: u32) => INTEGER;
        serialize_u64(_: u64) => INTEGER;
        serialize_i128(value: i128) => i64::try_from(value).map_or(WIDE_INTEGER, |_| INTEGER);
        serialize_u128(value: u128) => u64::try_from(value).map_or(WIDE_INTEGER, |_| INTEGER);
        serialize_char(_: char) => STRING;
        serialize_bytes(bytes: &[u8]) => if bytes.is_empty() { EMPTY } else { NON_EMPTY };
        serialize_none() => NULL;
        serialize_unit() => NULL;
        serialize_unit_struct(_: &str) => NULL;
        serialize_unit_variant(_: &str, index: u32, _: &str) => VARIANT | u64::from(index);
    }

    fn serialize_f32(self, value: f32) -> Result<u64> {
        self.serialize_f64(value.into())
    }

    fn serialize_f64(self, value: f64) -> Result<u64> {
        if value.is_finite() { Ok(FLOAT) } else { Err(ShapeError::NotFinite(JsonPath::default())) }
    }

    #[inline]
    fn serialize_str(self, text: &str) -> Result<u64> {
        Ok(if self.is_field_name { hash(text) } else { STRING })
    }

    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Result<u64> {
        // Only the text of a field name affects the shape, so other values aren't formatted.
        Ok(if self.is_field_name { hash(&value.to_string()) } else { STRING })
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<u64> {
        let kind = value.serialize(&mut *self)?;
        if kind != NULL {
            return Ok(kind);
        }
        self.fingerprints.found.some_nulls.push(JsonPath::default());
        Ok(SOME_NULL)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Result<u64> {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T>(self, _: &str, index: u32, name: &'static str, value: &T) -> Result<u64>
    where
        T: Serialize + ?Sized,
    {
        self.begin_variant(index, name)?.child(0, value, |path| path)?;
        Ok(VARIANT | u64::from(index))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self> {
        self.begin(false)
    }

    fn serialize_tuple(self, length: usize) -> Result<Self> {
        self.begin(length <= MAX_TUPLE_LEN)
    }

    fn serialize_tuple_struct(self, _: &str, _: usize) -> Result<Self> {
        self.begin(true)
    }

    fn serialize_tuple_variant(self, _: &str, index: u32, name: &'static str, _: usize) -> Result<Self> {
        self.begin_variant(index, name)
    }

    /// Treats a map of unknown length as a struct, because serde serializes a struct with `flatten` that way.
    fn serialize_map(self, length: Option<usize>) -> Result<Self> {
        self.begin(length.is_none())
    }

    fn serialize_struct(self, _: &str, _: usize) -> Result<Self> {
        self.begin(true)
    }

    fn serialize_struct_variant(self, _: &str, index: u32, name: &'static str, _: usize) -> Result<Self> {
        self.begin_variant(index, name)
    }
}

impl ser::SerializeMap for &mut Shape<'_, '_> {
    type Ok = u64;
    type Error = ShapeError;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        let shape = Shape::new(self.fingerprints, self.path_hash, self.depth);
        self.key = key.serialize(&mut Shape { is_field_name: self.has_fields, ..shape })?;
        if !self.has_fields && self.key != STRING {
            self.fingerprints.record(self.path_hash, NON_STRING_KEY | self.key);
        }
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.child(self.key, value, |path| path)
    }

    fn serialize_entry<K: Serialize + ?Sized, V: Serialize + ?Sized>(
        &mut self,
        key: &K,
        value: &V,
    ) -> Result<()> {
        self.serialize_key(key)?;
        let name = || serde_json::to_string(key).unwrap_or_default();
        self.child(self.key, value, |path| path.prepend_field(name().trim_matches('"')))
    }

    fn end(self) -> Result<u64> {
        Ok(self.finish())
    }
}

/// Implements serde's traits for lists, tuples and structs by forwarding each child to a method of [`Shape`].
macro_rules! compounds {
    ($($trait:ident::$method:ident($($name:ident)?) => $target:ident;)+) => {
        $(impl ser::$trait for &mut Shape<'_, '_> {
            type Ok = u64;
            type Error = ShapeError;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: &'static str,)? value: &T) -> Result<()> {
                self.$target($($name,)? value)
            }

            fn end(self) -> Result<u64> {
                Ok(self.finish())
            }
        })+
    };
}

compounds! {
    SerializeSeq::serialize_element() => item;
    SerializeTuple::serialize_element() => item;
    SerializeTupleStruct::serialize_field() => item;
    SerializeTupleVariant::serialize_field() => item;
    SerializeStruct::serialize_field(name) => field;
    SerializeStructVariant::serialize_field(name) => field;
}

impl ser::Error for ShapeError {
    fn custom<T: Display>(_: T) -> Self {
        ShapeError::Inconclusive
    }
}
