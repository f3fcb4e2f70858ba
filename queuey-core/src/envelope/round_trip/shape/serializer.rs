//! Serializes a job into nothing but its marks.

use std::fmt::Display;

use serde::{Serialize, Serializer, ser};

use super::{
    BOOL, Doubt, EMPTY, FILLED, FLOAT, INTEGER, KEY, NULL, PAST_64_BITS, Parts, Place, TEXT, VARIANT, hash,
};
use crate::envelope::round_trip::difference::At;

/// What is longer is an array, and its entries are all alike.
const LONGEST_TUPLE: usize = 16;

impl ser::Error for Doubt {
    fn custom<T: Display>(_: T) -> Self {
        Doubt::Unclear
    }
}

macro_rules! kinds {
    ($($method:ident($type:ty) $kind:expr;)+) => {
        $(fn $method(self, _: $type) -> Result<u64, Doubt> {
            Ok($kind)
        })+
    };
}

impl<'a, 'k> Serializer for Place<'a, 'k> {
    type Ok = u64;
    type Error = Doubt;
    type SerializeSeq = Parts<'a, 'k>;
    type SerializeTuple = Parts<'a, 'k>;
    type SerializeTupleStruct = Parts<'a, 'k>;
    type SerializeTupleVariant = Parts<'a, 'k>;
    type SerializeMap = Parts<'a, 'k>;
    type SerializeStruct = Parts<'a, 'k>;
    type SerializeStructVariant = Parts<'a, 'k>;

    kinds! {
        serialize_bool(bool) BOOL;
        serialize_i8(i8) INTEGER;
        serialize_i16(i16) INTEGER;
        serialize_i32(i32) INTEGER;
        serialize_i64(i64) INTEGER;
        serialize_u8(u8) INTEGER;
        serialize_u16(u16) INTEGER;
        serialize_u32(u32) INTEGER;
        serialize_u64(u64) INTEGER;
        serialize_char(char) TEXT;
        serialize_unit_struct(&'static str) NULL;
    }

    fn serialize_i128(self, value: i128) -> Result<u64, Doubt> {
        Ok(if i64::try_from(value).is_ok() { INTEGER } else { PAST_64_BITS })
    }

    fn serialize_u128(self, value: u128) -> Result<u64, Doubt> {
        Ok(if u64::try_from(value).is_ok() { INTEGER } else { PAST_64_BITS })
    }

    fn serialize_f32(self, value: f32) -> Result<u64, Doubt> {
        self.serialize_f64(value.into())
    }

    fn serialize_f64(self, value: f64) -> Result<u64, Doubt> {
        if value.is_finite() { Ok(FLOAT) } else { Err(Doubt::NotFinite(At::default())) }
    }

    fn serialize_str(self, text: &str) -> Result<u64, Doubt> {
        Ok(if self.is_key { hash(text) } else { TEXT })
    }

    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Result<u64, Doubt> {
        // Only a key is worth writing out.
        Ok(if self.is_key { hash(&value.to_string()) } else { TEXT })
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result<u64, Doubt> {
        Ok(if bytes.is_empty() { EMPTY } else { FILLED })
    }

    fn serialize_none(self) -> Result<u64, Doubt> {
        Ok(NULL)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<u64, Doubt> {
        value.serialize(self)
    }

    fn serialize_unit(self) -> Result<u64, Doubt> {
        Ok(NULL)
    }

    fn serialize_unit_variant(self, _: &'static str, index: u32, _: &'static str) -> Result<u64, Doubt> {
        Ok(VARIANT | u64::from(index))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        value: &T,
    ) -> Result<u64, Doubt> {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        index: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<u64, Doubt> {
        let looked = self.variant(index, variant).look(0, value);
        looked.map_err(|doubt| doubt.within(|at| at.in_field(variant)))?;
        Ok(VARIANT | u64::from(index))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Parts<'a, 'k>, Doubt> {
        self.parts(false)
    }

    fn serialize_tuple(self, length: usize) -> Result<Parts<'a, 'k>, Doubt> {
        self.parts(length <= LONGEST_TUPLE)
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Parts<'a, 'k>, Doubt> {
        self.parts(true)
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        index: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Parts<'a, 'k>, Doubt> {
        self.variant(index, variant).parts(true)
    }

    /// Without a length these are the fields of a struct with `flatten`; a map knows how many entries it has.
    fn serialize_map(self, length: Option<usize>) -> Result<Parts<'a, 'k>, Doubt> {
        self.parts(length.is_none())
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<Parts<'a, 'k>, Doubt> {
        self.parts(true)
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        index: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Parts<'a, 'k>, Doubt> {
        self.variant(index, variant).parts(true)
    }
}

impl ser::SerializeMap for Parts<'_, '_> {
    type Ok = u64;
    type Error = Doubt;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Doubt> {
        let is_key = self.have_names;
        let Place { marks, hash, depth, .. } = &mut self.place;
        let kind = key.serialize(Place { marks, hash: *hash, depth: *depth, is_key, variant: "" })?;
        if is_key {
            self.step = kind;
        } else if kind != TEXT {
            marks.note(*hash, KEY | kind);
        }
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Doubt> {
        self.part(self.step, value)
    }

    fn serialize_entry<K: Serialize + ?Sized, V: Serialize + ?Sized>(
        &mut self,
        key: &K,
        value: &V,
    ) -> Result<(), Doubt> {
        self.serialize_key(key)?;
        let name = || serde_json::to_string(key).unwrap_or_default();
        self.serialize_value(value).map_err(|doubt| doubt.within(|at| at.in_field(name().trim_matches('"'))))
    }

    fn end(self) -> Result<u64, Doubt> {
        Ok(self.kind())
    }
}

macro_rules! lists {
    ($($trait:ident::$method:ident)+) => {
        $(impl ser::$trait for Parts<'_, '_> {
            type Ok = u64;
            type Error = Doubt;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Doubt> {
                self.item(value)
            }

            fn end(self) -> Result<u64, Doubt> {
                Ok(self.kind())
            }
        })+
    };
}

lists! {
    SerializeSeq::serialize_element
    SerializeTuple::serialize_element
    SerializeTupleStruct::serialize_field
    SerializeTupleVariant::serialize_field
}

macro_rules! structs {
    ($($trait:ident)+) => {
        $(impl ser::$trait for Parts<'_, '_> {
            type Ok = u64;
            type Error = Doubt;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), Doubt> {
                self.field(name, value)
            }

            fn end(self) -> Result<u64, Doubt> {
                Ok(self.kind())
            }
        })+
    };
}

structs! { SerializeStruct SerializeStructVariant }
