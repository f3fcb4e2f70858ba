//! Deserializes a job from the arguments of a function call in another language.

use std::collections::BTreeMap;

use serde::{
    Deserialize, Deserializer,
    de::{
        DeserializeSeed, Error as _, IntoDeserializer, MapAccess, Visitor,
        value::{SeqDeserializer, StrDeserializer, U64Deserializer},
    },
    forward_to_deserialize_any,
};
use serde_ignored::Path;
use serde_json::{Error, value::RawValue};

use super::payload::OnIgnored;

/// Positional arguments fill the fields of a struct in their order, and named arguments fill them by name.
pub(crate) struct Arguments<'a> {
    pub(crate) positional: &'a [Box<RawValue>],
    pub(crate) named: &'a BTreeMap<String, Box<RawValue>>,
}

impl<'a> Arguments<'a> {
    /// Deserializes a job. Fails for an argument without a field, whose value would be lost.
    pub(crate) fn read<J: Deserialize<'a>>(self) -> Result<J, Error> {
        let mut ignored = None;
        let job = serde_ignored::deserialize(self, &mut note_first(&mut ignored) as OnIgnored<'_>)?;
        match ignored {
            Some(name) => Err(without_field(&name)),
            None => Ok(job),
        }
    }

    /// Returns the arguments as the fields of a struct with this number of fields.
    fn fields(&self, count: usize) -> Result<Fields<'a>, Error> {
        self.check_count(count)?;
        let positional =
            self.positional.iter().zip(0..).map(|(value, index)| (Key::Position(index), &**value));
        let named = self.named.iter().map(|(name, value)| (Key::Name(name), &**value));
        Ok(Fields { rest: Vec::from_iter(positional.chain(named)).into_iter(), value: None })
    }

    fn check_count(&self, max: usize) -> Result<(), Error> {
        match self.positional.len() {
            count if count > max => {
                Err(Error::custom(format!("it has {count} positional arguments, and the job takes {max}")))
            }
            _ => Ok(()),
        }
    }

    fn check_unnamed(&self) -> Result<(), Error> {
        self.named.keys().next().map_or(Ok(()), |name| Err(without_field(name)))
    }
}

fn note_first(ignored: &mut Option<String>) -> impl FnMut(Path<'_>) {
    |path| {
        if let Path::Map { parent: Path::Root, key } = path {
            ignored.get_or_insert(key);
        }
    }
}

fn without_field(argument: &str) -> Error {
    Error::custom(format!("the job has no field for the argument `{argument}`"))
}

impl<'de> Deserializer<'de> for Arguments<'de> {
    type Error = Error;

    /// A type that doesn't reveal its fields, such as an enum or a struct with flattened fields, needs names.
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_struct("", &[], visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: &[&str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_map(self.fields(fields.len())?)
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        self.check_count(0).and_then(|()| self.check_unnamed())?;
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_tuple_struct("", 1, visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &str,
        count: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.check_count(count).and_then(|()| self.check_unnamed())?;
        visitor.visit_seq(SeqDeserializer::new(self.positional.iter().map(|value| Argument(value))))
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit seq tuple map
        enum identifier ignored_any
    }
}

struct Argument<'a>(&'a RawValue);

impl<'de> IntoDeserializer<'de, Error> for Argument<'de> {
    type Deserializer = &'de RawValue;

    fn into_deserializer(self) -> &'de RawValue {
        self.0
    }
}

enum Key<'a> {
    Position(u64),
    Name(&'a str),
}

struct Fields<'a> {
    rest: std::vec::IntoIter<(Key<'a>, &'a RawValue)>,
    value: Option<&'a RawValue>,
}

impl<'de> MapAccess<'de> for Fields<'de> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Error> {
        let Some((key, value)) = self.rest.next() else { return Ok(None) };
        self.value = Some(value);
        match key {
            Key::Position(index) => seed.deserialize(U64Deserializer::new(index)).map(Some),
            Key::Name(name) => seed.deserialize(StrDeserializer::new(name)).map(Some),
        }
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(self.value.take().unwrap_or(RawValue::NULL))
    }
}
