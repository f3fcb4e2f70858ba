//! A deserializer that invents the values for which a type asks, to find payloads of any job type.
//!
//! Each option has a value and each collection has one element. A type that refuses a value gets the next candidate
//! in another run. serde buffers flattened fields and enums without an outer tag, so such a type reveals nothing.

use std::{
    any::type_name,
    cell::RefCell,
    collections::{BTreeMap, BTreeSet, VecDeque},
    panic::{AssertUnwindSafe, catch_unwind},
};

use serde::de::{
    self, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor,
    value::StrDeserializer,
};

/// Maximum number of generated payloads of one type.
const MAX_PAYLOADS: usize = 2_000;

/// Candidates for a string: any text, ids, times, addresses and numbers.
pub(crate) const TEXTS: [&str; 20] = [
    "text",
    "0190b2c0-0000-7000-8000-000000000001",
    "2024-02-29T12:30:45.123456789Z",
    "2024-02-29T12:30:45.123456789",
    "2024-02-29T12:30:45.123456789+01:00[Europe/Berlin]",
    "2024-02-29 12:30:45.123456789 +01:00:00",
    "2024-02-29 12:30:45.123456789",
    "2024-02-29",
    "12:30:45.123456789",
    "PT1H",
    "1234.5678",
    "1",
    "https://example.com/path",
    "ada@example.com",
    "192.0.2.1",
    "2001:db8::1",
    "192.0.2.1:443",
    "1.2.3",
    "UTC",
    "EUR",
];

const NUMBERS: [u8; 3] = [1, 100, 0];

/// The values with which a search starts. A type may omit a field that has one of them as its default.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) enum Values {
    /// `true` and 1.
    #[default]
    Usual,
    /// `false` and 100.
    Other,
}

/// The reason why a run has failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error("its type refuses all generated values ({0})")]
    Refused(String),
    /// The last field is an alias of an earlier field.
    #[error("it has a field twice")]
    Duplicate,
    #[error("its type contains itself")]
    Endless,
    #[error("serde doesn't reveal flattened fields, and the variants of a tagged or untagged enum")]
    Opaque,
}

impl de::Error for Failure {
    fn custom<T: std::fmt::Display>(message: T) -> Self {
        Failure::Refused(message.to_string())
    }

    fn duplicate_field(_: &'static str) -> Self {
        Failure::Duplicate
    }
}

/// The payloads of a type: one for each variant of each enum in it.
#[derive(Default)]
pub(crate) struct Generated {
    pub(crate) payloads: Vec<String>,
    /// Description of the first part of the type that no payload covers, if there is one.
    pub(crate) gap: Option<String>,
}

/// Choices and findings of the runs. A path names a place in the type, such as `/card/expiry`.
#[derive(Default)]
struct Search {
    values: Values,
    /// The variants that this payload must have.
    variants: BTreeMap<String, usize>,
    /// The candidates that the type has accepted so far.
    candidates: BTreeMap<String, usize>,
    aliases: BTreeSet<String>,
    /// The enums of this run, each with its number of variants.
    enums: BTreeMap<String, usize>,
    /// The latest place with candidates, and their number.
    last_value: Option<(String, usize)>,
    /// The same for the enums inside a type that contains itself.
    last_inner_enum: Option<(String, usize)>,
    last_field: String,
}

/// Finds the payloads of the type that `build` deserializes and serializes.
pub(crate) fn generate(build: fn(Generator<'_>) -> Result<String, Failure>, values: Values) -> Generated {
    let search = RefCell::new(Search { values, ..Search::default() });
    let mut generated = Generated::default();
    let mut open = VecDeque::from([BTreeMap::new()]);
    let mut seen = BTreeSet::new();
    while let Some(variants) = open.pop_front() {
        if generated.payloads.len() == MAX_PAYLOADS {
            generated.gap = Some(format!("it has more than {MAX_PAYLOADS} variants"));
            break;
        }
        search.borrow_mut().variants.clone_from(&variants);
        match find_payload(build, &search) {
            Ok(payload) => generated.payloads.push(payload),
            Err(gap) => _ = generated.gap.get_or_insert(gap),
        }
        for (path, count) in search.borrow().enums.iter().filter(|(path, _)| seen.insert((*path).clone())) {
            open.extend(
                (1..*count)
                    .map(|other| variants.clone().into_iter().chain([(path.clone(), other)]).collect()),
            );
        }
    }
    generated
}

/// Runs `build` with other candidates until it succeeds. The error describes the place that has none left.
fn find_payload(
    build: fn(Generator<'_>) -> Result<String, Failure>,
    search: &RefCell<Search>,
) -> Result<String, String> {
    loop {
        {
            let search = &mut *search.borrow_mut();
            search.enums.clear();
            search.last_value = None;
            search.last_inner_enum = None;
            search.last_field.clear();
        }
        let root = Generator { search, path: String::new(), types: Vec::new(), is_inner: false };
        let failure = match catch_unwind(AssertUnwindSafe(|| build(root))) {
            Ok(Ok(payload)) => return Ok(payload),
            Ok(Err(failure)) => failure,
            Err(_) => Failure::Refused("it panics".to_owned()),
        };
        let search = &mut *search.borrow_mut();
        let blamed = match failure {
            Failure::Duplicate if search.aliases.insert(search.last_field.clone()) => continue,
            Failure::Refused(_) => search.last_value.take(),
            Failure::Endless => search.last_inner_enum.take(),
            Failure::Duplicate | Failure::Opaque => None,
        };
        if let Some((path, count)) = blamed {
            let candidate = search.candidates.entry(path).or_default();
            *candidate = (*candidate + 1) % count;
            if *candidate > 0 {
                continue;
            }
        }
        return Err(match &*search.last_field {
            "" => failure.to_string(),
            field => format!("at `{field}`, {failure}"),
        });
    }
}

/// The deserializer of one place.
#[derive(Clone)]
pub(crate) struct Generator<'a> {
    search: &'a RefCell<Search>,
    path: String,
    /// The named types around this place.
    types: Vec<&'static str>,
    /// True inside the repetition of a type. Options and collections are then empty, so that the value ends.
    is_inner: bool,
}

impl<'a> Generator<'a> {
    fn child(&self, name: impl std::fmt::Display) -> Self {
        Generator { path: format!("{}/{name}", self.path), ..self.clone() }
    }

    fn enter(mut self, name: &'static str) -> Result<Self, Failure> {
        match self.types.iter().filter(|outer| **outer == name).count() {
            0 => {}
            1 => self.is_inner = true,
            _ => return Err(Failure::Endless),
        }
        self.types.push(name);
        Ok(self)
    }

    /// Returns the index of this place's current candidate.
    fn candidate(&self, count: usize) -> usize {
        let mut search = self.search.borrow_mut();
        search.last_value = Some((self.path.clone(), count));
        search.candidates.get(&self.path).map_or(0, |candidate| candidate % count)
    }

    fn elements(self, count: usize) -> Elements<'a> {
        Elements { parent: self, names: None, next: 0, count }
    }

    fn fields(self, names: &'static [&'static str]) -> Elements<'a> {
        Elements { parent: self, names: Some(names), next: 0, count: names.len() }
    }
}

macro_rules! generate_integers {
    ($($method:ident)+) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
            let first = usize::from(self.search.borrow().values == Values::Other);
            visitor.visit_u64(NUMBERS[(first + self.candidate(NUMBERS.len())) % NUMBERS.len()].into())
        })+
    };
}

macro_rules! generate_constants {
    ($($method:ident => $visit:ident($($value:expr)?),)+) => {
        $(fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
            visitor.$visit($($value)?)
        })+
    };
}

impl<'de> Deserializer<'de> for Generator<'_> {
    type Error = Failure;

    generate_integers!(deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128);
    generate_integers!(deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128);
    generate_constants! {
        deserialize_f32 => visit_f64(0.5),
        deserialize_f64 => visit_f64(0.5),
        deserialize_char => visit_char('c'),
        deserialize_bytes => visit_bytes(&[1]),
        deserialize_byte_buf => visit_bytes(&[1]),
        deserialize_unit => visit_unit(),
        deserialize_ignored_any => visit_unit(),
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        let values = self.search.borrow().values;
        visitor.visit_bool(values == Values::Usual)
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        // An untagged enum could accept the text, which would hide its other variants.
        let is_buffer = type_name::<V::Value>().contains("::content::Content");
        if is_buffer { Err(Failure::Opaque) } else { self.deserialize_str(visitor) }
    }

    /// Only a struct with flattened fields reads the keys of a map as identifiers.
    fn deserialize_identifier<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Failure> {
        Err(Failure::Opaque)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        visitor.visit_borrowed_str(TEXTS[self.candidate(TEXTS.len())])
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        self.deserialize_str(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        if self.is_inner { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Failure> {
        visitor.visit_unit()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Failure> {
        visitor.visit_newtype_struct(self.enter(type_name::<V::Value>())?)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        let count = usize::from(!self.is_inner);
        visitor.visit_seq(self.elements(count))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, count: usize, visitor: V) -> Result<V::Value, Failure> {
        visitor.visit_seq(self.elements(count))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &str,
        count: usize,
        visitor: V,
    ) -> Result<V::Value, Failure> {
        visitor.visit_seq(self.enter(type_name::<V::Value>())?.elements(count))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Failure> {
        let count = usize::from(!self.is_inner);
        visitor.visit_map(self.elements(count))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Failure> {
        visitor.visit_map(self.enter(type_name::<V::Value>())?.fields(names))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Failure> {
        let inner = self.enter(type_name::<V::Value>())?;
        let count = names.len().max(1);
        let index = {
            let mut search = inner.search.borrow_mut();
            if inner.is_inner {
                search.last_inner_enum = Some((inner.path.clone(), count));
                search.candidates.get(&inner.path).copied()
            } else {
                search.enums.insert(inner.path.clone(), count);
                search.variants.get(&inner.path).copied()
            }
        };
        let name = names.get(index.unwrap_or(0)).copied().unwrap_or_default();
        visitor.visit_enum(Variant { content: inner.child(name), name })
    }
}

/// The elements of a sequence, the entries of a map, or the fields with `names`.
struct Elements<'a> {
    parent: Generator<'a>,
    names: Option<&'static [&'static str]>,
    next: usize,
    count: usize,
}

impl<'de> SeqAccess<'de> for Elements<'_> {
    type Error = Failure;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Failure> {
        if self.next == self.count {
            return Ok(None);
        }
        self.next += 1;
        seed.deserialize(self.parent.child(self.next - 1)).map(Some)
    }
}

impl Elements<'_> {
    /// Advances to the next of these fields that is no alias, and returns its name.
    fn next_field(&mut self, names: &[&'static str]) -> Option<&'static str> {
        while let Some(name) = names.get(self.next) {
            self.next += 1;
            let path = self.parent.child(name).path;
            let mut search = self.parent.search.borrow_mut();
            if !search.aliases.contains(&path) {
                search.last_field = path;
                return Some(name);
            }
        }
        None
    }
}

impl<'de> MapAccess<'de> for Elements<'_> {
    type Error = Failure;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Failure> {
        let Some(names) = self.names else { return self.next_element_seed(seed) };
        match self.next_field(names) {
            Some(name) => Ok(Some(seed.deserialize(StrDeserializer::<Failure>::new(name))?)),
            None => Ok(None),
        }
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Failure> {
        seed.deserialize(self.parent.child(self.names.map_or("value", |names| names[self.next - 1])))
    }
}

struct Variant<'a> {
    name: &'static str,
    content: Generator<'a>,
}

impl<'de, 'a> EnumAccess<'de> for Variant<'a> {
    type Error = Failure;
    type Variant = Generator<'a>;

    fn variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<(T::Value, Generator<'a>), Failure> {
        Ok((seed.deserialize(StrDeserializer::<Failure>::new(self.name))?, self.content))
    }
}

impl<'de> VariantAccess<'de> for Generator<'_> {
    type Error = Failure;

    fn unit_variant(self) -> Result<(), Failure> {
        Ok(())
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Failure> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, count: usize, visitor: V) -> Result<V::Value, Failure> {
        visitor.visit_seq(self.elements(count))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Failure> {
        visitor.visit_map(self.fields(names))
    }
}
