//! Deserialization of configuration keys. Errors name the key and, if known, the queue, because a parser
//! reports only the position in the file.

use serde::{
    Deserialize,
    de::{Error, MapAccess},
};

/// Reads the next value of `map` into `field`. Fails if `field` is already set. Errors start with `path`.
pub(crate) fn read_value<'de, T, A>(map: &mut A, field: &mut Option<T>, path: &str) -> Result<(), A::Error>
where
    T: Deserialize<'de>,
    A: MapAccess<'de>,
{
    if field.is_some() {
        return Err(Error::custom(format_args!("{path}: duplicate key")));
    }
    *field = map.next_value::<Option<T>>().map_err(|error| Error::custom(format_args!("{path}: {error}")))?;
    Ok(())
}

/// Defines a struct of `Option` fields with its serde form, which omits absent keys and rejects unknown and
/// duplicate keys. The struct needs an `error_prefix()` method, which builds the start of an error from the
/// keys read so far.
macro_rules! config_keys {
    ($expecting:literal, $(#[$doc:meta])* $visibility:vis struct $keys:ident { $($key:ident: $type:ty,)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Default, serde::Serialize)]
        $visibility struct $keys {
            $(#[serde(skip_serializing_if = "Option::is_none")] $key: $type,)+
        }

        impl<'de> serde::Deserialize<'de> for $keys {
            /// Deserializes the whole struct from a map.
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                /// Visitor that reads each map entry into the field of the same name.
                struct Visitor;
                impl<'de> serde::de::Visitor<'de> for Visitor {
                    type Value = $keys;

                    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                        f.write_str($expecting)
                    }

                    fn visit_map<A: serde::de::MapAccess<'de>>(self, mut map: A) -> Result<$keys, A::Error> {
                        let mut keys = $keys::default();
                        while let Some(key) = map.next_key::<String>()? {
                            let path = format!("{}`{key}`", keys.error_prefix());
                            match key.as_str() {
                                $(stringify!($key) => {
                                    $crate::config_keys::read_value(&mut map, &mut keys.$key, &path)?;
                                })+
                                _ => {
                                    let all = [$(stringify!($key)),+].join(", ");
                                    let why = format_args!("{path}: unknown key; the keys are {all}");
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
pub(crate) use config_keys;
