//! The `Serialize` and `Deserialize` of a job type, without the type.

use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::{Serialize, de::DeserializeOwned};

use super::{Job, payload::read_payload, uniqueness::unique_key};
use crate::payload_probes::{
    generate::{Failure, Generator},
    variants::{Variants, find_variants},
};

/// Functions on the payloads of one job type.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PayloadType {
    /// Builds a job from generated values, and returns its JSON.
    pub(crate) generate: fn(Generator<'_>) -> Result<String, Failure>,
    pub(crate) priority: Option<u8>,
    pub(crate) ignored_fields: &'static [&'static str],
    pub(crate) unique: Option<super::Uniqueness>,
    /// Returns the same functions for the job's signal, if it has one.
    signal: Option<fn() -> PayloadType>,
    read: fn(&str) -> serde_json::Result<Reading>,
    variants: fn(serde_json::Value) -> Vec<Variants>,
}

/// The job that a type has made of a payload.
pub(crate) struct Reading {
    /// The job, serialized again.
    pub(crate) json: String,
    pub(crate) key: Option<String>,
    pub(crate) unique_key: Option<String>,
}

impl PayloadType {
    pub(crate) const fn of<J: Job>() -> Self {
        PayloadType {
            generate: generate_json::<J>,
            signal: if let Some(signal) = J::JOB_SIGNAL { Some(signal.payload) } else { None },
            read: |text| {
                let job: J = read_payload(text)?;
                let json = serde_json::value::to_raw_value(&job)?;
                let unique_key =
                    if const { J::JOB_UNIQUE.is_some() } { Some(unique_key(&job, &json)) } else { None };
                Ok(Reading { json: json.to_string(), unique_key, key: J::order_key(&job) })
            },
            priority: J::JOB_PRIORITY,
            ignored_fields: J::IGNORED_FIELDS,
            unique: J::JOB_UNIQUE,
            variants: find_variants::<J>,
        }
    }

    pub(super) fn of_signal<S: Serialize + DeserializeOwned>() -> Self {
        PayloadType {
            generate: generate_json::<S>,
            signal: None,
            read: |text| {
                let json = serde_json::to_string(&serde_json::from_str::<S>(text)?)?;
                Ok(Reading { json, unique_key: None, key: None })
            },
            priority: None,
            ignored_fields: &[],
            unique: None,
            variants: find_variants::<S>,
        }
    }

    /// Returns the type of the job's signal, if it has one. The job's `ignores` applies to that too.
    pub(crate) fn signal(self) -> Option<Self> {
        Some(PayloadType { ignored_fields: self.ignored_fields, ..self.signal?() })
    }

    /// Returns the variants of each enum that refuses the name `?` in the payload.
    pub(crate) fn variants(self, text: &str) -> Vec<Variants> {
        let payload = serde_json::from_str(text).unwrap_or_default();
        catch_unwind(AssertUnwindSafe(|| (self.variants)(payload))).unwrap_or_default()
    }

    /// Reads a payload as a worker does. The error is serde's message, without its position.
    pub(crate) fn read(self, text: &str) -> Result<Reading, String> {
        let read = catch_unwind(AssertUnwindSafe(|| (self.read)(text))).map_err(|_| "its type panics")?;
        read.map_err(|error| {
            let message = error.to_string();
            message.rsplit_once(" at line ").map_or(&*message, |(cause, _)| cause).to_owned()
        })
    }
}

fn generate_json<T: Serialize + DeserializeOwned>(generator: Generator<'_>) -> Result<String, Failure> {
    serde_json::to_string(&T::deserialize(generator)?).map_err(serde::de::Error::custom)
}
