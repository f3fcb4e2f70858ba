//! Implementations of serde's serializer traits that compute fingerprints.

use std::fmt::Display;

use serde::{Serialize, Serializer, ser};

use super::{
    BOOL, CompoundSerializer, EMPTY, FLOAT, INTEGER, NON_EMPTY, NON_STRING_KEY, NULL, STRING, ShapeError,
    ShapeSerializer, VARIANT, WIDE_INTEGER, hash,
};
use crate::envelope::round_trip::difference::JsonPath;

/// Maximum length of a tuple. serde also serializes arrays as tuples, so a longer one is treated as a list.
const MAX_TUPLE_LEN: usize = 16;

impl ser::Error for ShapeError {
    fn custom<T: Display>(_: T) -> Self {
        ShapeError::Inconclusive
    }
}

macro_rules! serialize_primitives {
    ($($method:ident($type:ty) $kind:expr;)+) => {
        $(fn $method(self, _: $type) -> Result<u64, ShapeError> {
            Ok($kind)
        })+
    };
}

impl<'a, 'k> Serializer for ShapeSerializer<'a, 'k> {
    type Ok = u64;
    type Error = ShapeError;
    type SerializeSeq = CompoundSerializer<'a, 'k>;
    type SerializeTuple = CompoundSerializer<'a, 'k>;
    type SerializeTupleStruct = CompoundSerializer<'a, 'k>;
    type SerializeTupleVariant = CompoundSerializer<'a, 'k>;
    type SerializeMap = CompoundSerializer<'a, 'k>;
    type SerializeStruct = CompoundSerializer<'a, 'k>;
    type SerializeStructVariant = CompoundSerializer<'a, 'k>;

    serialize_primitives! {
        serialize_bool(bool) BOOL;
        serialize_i8(i8) INTEGER;
        serialize_i16(i16) INTEGER;
        serialize_i32(i32) INTEGER;
        serialize_i64(i64) INTEGER;
        serialize_u8(u8) INTEGER;
        serialize_u16(u16) INTEGER;
        serialize_u32(u32) INTEGER;
        serialize_u64(u64) INTEGER;
        serialize_char(char) STRING;
        serialize_unit_struct(&'static str) NULL;
    }

    fn serialize_i128(self, value: i128) -> Result<u64, ShapeError> {
        Ok(if i64::try_from(value).is_ok() { INTEGER } else { WIDE_INTEGER })
    }

    fn serialize_u128(self, value: u128) -> Result<u64, ShapeError> {
        Ok(if u64::try_from(value).is_ok() { INTEGER } else { WIDE_INTEGER })
    }

    fn serialize_f32(self, value: f32) -> Result<u64, ShapeError> {
        self.serialize_f64(value.into())
    }

    fn serialize_f64(self, value: f64) -> Result<u64, ShapeError> {
        if value.is_finite() { Ok(FLOAT) } else { Err(ShapeError::NotFinite(JsonPath::default())) }
    }

    fn serialize_str(self, text: &str) -> Result<u64, ShapeError> {
        Ok(if self.is_key { hash(text) } else { STRING })
    }

    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Result<u64, ShapeError> {
        // Only the text of a field name affects the shape, so other values aren't formatted.
        Ok(if self.is_key { hash(&value.to_string()) } else { STRING })
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result<u64, ShapeError> {
        Ok(if bytes.is_empty() { EMPTY } else { NON_EMPTY })
    }

    fn serialize_none(self) -> Result<u64, ShapeError> {
        Ok(NULL)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<u64, ShapeError> {
        value.serialize(self)
    }

    fn serialize_unit(self) -> Result<u64, ShapeError> {
        Ok(NULL)
    }

    fn serialize_unit_variant(self, _: &'static str, index: u32, _: &'static str) -> Result<u64, ShapeError> {
        Ok(VARIANT | u64::from(index))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        value: &T,
    ) -> Result<u64, ShapeError> {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        index: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<u64, ShapeError> {
        let visited = self.variant(index, variant).visit_child(0, value);
        visited.map_err(|shape_error| shape_error.map_path(|path| path.prepend_field(variant)))?;
        Ok(VARIANT | u64::from(index))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<CompoundSerializer<'a, 'k>, ShapeError> {
        self.compound(false)
    }

    fn serialize_tuple(self, length: usize) -> Result<CompoundSerializer<'a, 'k>, ShapeError> {
        self.compound(length <= MAX_TUPLE_LEN)
    }

    fn serialize_tuple_struct(
        self,
        _: &'static str,
        _: usize,
    ) -> Result<CompoundSerializer<'a, 'k>, ShapeError> {
        self.compound(true)
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        index: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<CompoundSerializer<'a, 'k>, ShapeError> {
        self.variant(index, variant).compound(true)
    }

    /// Treats a map of unknown length as a struct, because serde serializes a struct with `flatten` that way.
    fn serialize_map(self, length: Option<usize>) -> Result<CompoundSerializer<'a, 'k>, ShapeError> {
        self.compound(length.is_none())
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<CompoundSerializer<'a, 'k>, ShapeError> {
        self.compound(true)
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        index: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<CompoundSerializer<'a, 'k>, ShapeError> {
        self.variant(index, variant).compound(true)
    }
}

impl ser::SerializeMap for CompoundSerializer<'_, '_> {
    type Ok = u64;
    type Error = ShapeError;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), ShapeError> {
        let is_key = self.has_fields;
        let ShapeSerializer { fingerprints, hash, depth, .. } = &mut self.serializer;
        let kind =
            key.serialize(ShapeSerializer { fingerprints, hash: *hash, depth: *depth, is_key, variant: "" })?;
        if is_key {
            self.segment = kind;
        } else if kind != STRING {
            fingerprints.record(*hash, NON_STRING_KEY | kind);
        }
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), ShapeError> {
        self.visit_element(self.segment, value)
    }

    fn serialize_entry<K: Serialize + ?Sized, V: Serialize + ?Sized>(
        &mut self,
        key: &K,
        value: &V,
    ) -> Result<(), ShapeError> {
        self.serialize_key(key)?;
        let name = || serde_json::to_string(key).unwrap_or_default();
        self.serialize_value(value)
            .map_err(|shape_error| shape_error.map_path(|path| path.prepend_field(name().trim_matches('"'))))
    }

    fn end(self) -> Result<u64, ShapeError> {
        Ok(self.finish())
    }
}

macro_rules! impl_sequences {
    ($($trait:ident::$method:ident)+) => {
        $(impl ser::$trait for CompoundSerializer<'_, '_> {
            type Ok = u64;
            type Error = ShapeError;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), ShapeError> {
                self.item(value)
            }

            fn end(self) -> Result<u64, ShapeError> {
                Ok(self.finish())
            }
        })+
    };
}

impl_sequences! {
    SerializeSeq::serialize_element
    SerializeTuple::serialize_element
    SerializeTupleStruct::serialize_field
    SerializeTupleVariant::serialize_field
}

macro_rules! impl_structs {
    ($($trait:ident)+) => {
        $(impl ser::$trait for CompoundSerializer<'_, '_> {
            type Ok = u64;
            type Error = ShapeError;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), ShapeError> {
                self.field(name, value)
            }

            fn end(self) -> Result<u64, ShapeError> {
                Ok(self.finish())
            }
        })+
    };
}

impl_structs! { SerializeStruct SerializeStructVariant }
