//! Reads the keys of a configuration. What is wrong with a value is told with its key, and with the queue where that is known:
//! a parser says where in a file it is, but not whose.

use serde::{
    Deserialize,
    de::{Error, MapAccess},
};

/// Reads the value of a key into its place.
pub(crate) fn read<'de, T, A>(map: &mut A, place: &mut Option<T>, path: &str) -> Result<(), A::Error>
where
    T: Deserialize<'de>,
    A: MapAccess<'de>,
{
    if place.is_some() {
        return Err(Error::custom(format_args!("{path}: it is there twice")));
    }
    *place = map.next_value::<Option<T>>().map_err(|error| Error::custom(format_args!("{path}: {error}")))?;
    Ok(())
}

/// Implements `Deserialize` for a struct of options, whose `path()` says where they belong as far as they are read.
macro_rules! configured {
    ($keys:ident { $($key:ident),+ $(,)? } $what:literal) => {
        impl<'de> serde::Deserialize<'de> for $keys {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                struct Visitor;
                impl<'de> serde::de::Visitor<'de> for Visitor {
                    type Value = $keys;

                    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                        f.write_str($what)
                    }

                    fn visit_map<A: serde::de::MapAccess<'de>>(self, mut map: A) -> Result<$keys, A::Error> {
                        let mut keys = $keys::default();
                        while let Some(key) = map.next_key::<String>()? {
                            let path = format!("{}`{key}`", keys.path());
                            match key.as_str() {
                                $(stringify!($key) => {
                                    $crate::config_keys::read(&mut map, &mut keys.$key, &path)?;
                                })+
                                _ => {
                                    let all = [$(stringify!($key)),+].join(", ");
                                    let why = format_args!("{path}: it is unknown; the keys are {all}");
                                    return Err(serde::de::Error::custom(why));
                                }
                            }
                        }
                        Ok(keys)
                    }
                }
                deserializer.deserialize_map(Visitor)
            }
        }
    };
}
pub(crate) use configured;
