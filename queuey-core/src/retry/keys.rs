//! The keys of a retry policy, with their defaults.
//!
//! The `retry(...)` attribute expands to calls of [`RetryKeys`], and configuration is deserialized into it,
//! so a key means the same in both. Only validation is duplicated in the macros, because a compile error must
//! point at its token.

use std::time::Duration;

use queuey_syntax::retry::{BACKOFFS, DEFAULT_BACKOFF};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::{
    Backoff, DEFAULT_ATTEMPTS, DEFAULT_BASE_DELAY, DEFAULT_FACTOR, DEFAULT_MAX_DELAY, Jitter, MIN_DELAY,
    RetryPolicy,
};
use crate::{
    config_keys::config_keys,
    duration::{ConfigDuration, format_exact},
};

config_keys! {
    "the keys of a retry policy",
    /// The keys of `retry(...)`, in an attribute or a configuration, before defaults are filled in.
    pub struct RetryKeys {
        max_attempts: Option<u32>,
        backoff: Option<String>,
        delay: Option<ConfigDuration>,
        base: Option<ConfigDuration>,
        factor: Option<f64>,
        max: Option<ConfigDuration>,
        delays: Option<Vec<ConfigDuration>>,
        jitter: Option<JitterKey>,
        give_up_after: Option<ConfigDuration>,
    }
}

/// Value of the `jitter` key: a boolean that switches full jitter on or off, or a fraction of the delay.
#[derive(Debug, Clone, Copy)]
struct JitterKey(Jitter);

impl Serialize for JitterKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Jitter::Proportional(fraction) if fraction.is_nan() => serializer.serialize_f64(0.0),
            Jitter::Proportional(fraction) => serializer.serialize_f64(fraction.clamp(0.0, 1.0)),
            jitter => serializer.serialize_bool(jitter == Jitter::Full),
        }
    }
}

impl<'de> Deserialize<'de> for JitterKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl<'de> de::Visitor<'de> for Visitor {
            type Value = JitterKey;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a `jitter` of true, false or a fraction such as 0.2")
            }

            fn visit_bool<E>(self, full: bool) -> Result<JitterKey, E> {
                Ok(JitterKey(full.into()))
            }

            fn visit_f64<E>(self, fraction: f64) -> Result<JitterKey, E> {
                Ok(JitterKey(fraction.into()))
            }

            /// With its feature `arbitrary_precision`, serde_json passes a fraction as a map.
            fn visit_map<A: de::MapAccess<'de>>(self, map: A) -> Result<JitterKey, A::Error> {
                let number = serde_json::Number::deserialize(de::value::MapAccessDeserializer::new(map));
                match number.ok().and_then(|number| number.as_f64()) {
                    Some(fraction) => self.visit_f64(fraction),
                    None => Err(de::Error::invalid_type(de::Unexpected::Map, &self)),
                }
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

/// Setters for the code that the `retry(...)` attribute generates.
#[allow(missing_docs, reason = "called by expansions only; the attribute documents the keys")]
impl RetryKeys {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn max_attempts(self, runs: u32) -> Self {
        Self { max_attempts: Some(runs), ..self }
    }

    pub fn backoff(self, kind: &str) -> Self {
        Self { backoff: Some(kind.to_owned()), ..self }
    }

    pub fn delay(self, delay: Duration) -> Self {
        Self { delay: Some(ConfigDuration(delay)), ..self }
    }

    pub fn base(self, base: Duration) -> Self {
        Self { base: Some(ConfigDuration(base)), ..self }
    }

    pub fn factor(self, factor: f64) -> Self {
        Self { factor: Some(factor), ..self }
    }

    pub fn max(self, max: Duration) -> Self {
        Self { max: Some(ConfigDuration(max)), ..self }
    }

    pub fn delays(self, delays: &[Duration]) -> Self {
        Self { delays: Some(delays.iter().copied().map(ConfigDuration).collect()), ..self }
    }

    pub fn jitter(self, jitter: impl Into<Jitter>) -> Self {
        Self { jitter: Some(JitterKey(jitter.into())), ..self }
    }

    pub fn give_up_after(self, age: Duration) -> Self {
        Self { give_up_after: Some(ConfigDuration(age)), ..self }
    }

    /// Builds the policy with defaults for the missing keys, without validation.
    pub fn policy(self) -> RetryPolicy {
        let base = self.base.map_or(DEFAULT_BASE_DELAY, |key| key.0);
        let backoff = match self.backoff.as_deref() {
            Some("none") => Backoff::None,
            Some("fixed") => Backoff::Fixed(self.delay.map_or(DEFAULT_BASE_DELAY, |key| key.0)),
            Some("steps") => {
                Backoff::Steps(self.delays.unwrap_or_default().into_iter().map(|step| step.0).collect())
            }
            _ => Backoff::Exponential {
                base,
                factor: self.factor.unwrap_or(DEFAULT_FACTOR),
                max: self.max.map_or(DEFAULT_MAX_DELAY.max(base), |key| key.0),
            },
        };
        let attempts = if self.give_up_after.is_some() { u32::MAX } else { DEFAULT_ATTEMPTS };
        let policy = RetryPolicy::new(self.max_attempts.unwrap_or(attempts), backoff);
        let jitter = self.jitter.map_or(policy.jitter, |key| key.0);
        RetryPolicy { jitter, give_up_after: self.give_up_after.map(|key| key.0), ..policy }
    }

    /// Returns an empty prefix, because only the enclosing configuration knows the policy's owner.
    fn error_prefix(&self) -> &'static str {
        ""
    }

    /// Applies the checks of the `retry(...)` attribute. Deserialization has already rejected zero durations.
    fn validate(&self) -> Result<(), String> {
        let kind = self.backoff.as_deref().unwrap_or(DEFAULT_BACKOFF);
        let require_backoff = |key: &str, given: bool, of: &str| {
            if given && kind != of {
                return Err(format!("`{key}` belongs to backoff \"{of}\", not to \"{kind}\""));
            }
            Ok(())
        };
        if !BACKOFFS.contains(&kind) {
            return Err(format!("backoff \"{kind}\" is unknown: use none, fixed, exponential or steps"));
        }
        require_backoff("delay", self.delay.is_some(), "fixed")?;
        require_backoff("base", self.base.is_some(), "exponential")?;
        require_backoff("factor", self.factor.is_some(), "exponential")?;
        require_backoff("max", self.max.is_some(), "exponential")?;
        require_backoff("delays", self.delays.is_some(), "steps")?;
        if kind == "fixed" && self.delay.is_none() {
            return Err("backoff \"fixed\" needs a `delay`".to_owned());
        }
        if kind == "steps" && self.delays.as_ref().is_none_or(Vec::is_empty) {
            return Err("backoff \"steps\" needs `delays` with at least one entry".to_owned());
        }
        if self.max_attempts == Some(0) {
            return Err("`max_attempts` counts the first run too, so it is at least 1".to_owned());
        }
        if self.factor.is_some_and(|factor| !(factor.is_finite() && factor > 0.0)) {
            return Err("`factor` must be a number above zero".to_owned());
        }
        let base = self.base.map_or(DEFAULT_BASE_DELAY, |key| key.0);
        if self.max.is_some_and(|max| base > max.0) {
            return Err(format!("`base` ({}) is longer than `max`", format_exact(base)));
        }
        match self.jitter {
            Some(JitterKey(Jitter::Proportional(fraction))) if !(0.0..=1.0).contains(&fraction) => {
                Err("`jitter` is true, false or a fraction from 0 to 1".to_owned())
            }
            _ => Ok(()),
        }
    }
}

/// A retry policy in the configuration of a queue.
#[derive(Debug, Serialize)]
#[serde(transparent)]
pub(crate) struct ConfigRetry {
    pub(crate) policy: RetryPolicy,
    /// False if both `max_attempts` and `give_up_after` are missing.
    #[serde(skip)]
    pub(crate) has_limit: bool,
}

impl<'de> Deserialize<'de> for ConfigRetry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let keys = RetryKeys::deserialize(deserializer)?;
        keys.validate().map_err(de::Error::custom)?;
        Ok(ConfigRetry {
            has_limit: keys.max_attempts.is_some() || keys.give_up_after.is_some(),
            policy: keys.policy(),
        })
    }
}

impl Serialize for RetryPolicy {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Serialize the effective values, because deserialization rejects zero.
        let non_zero = |delay: Duration| delay.max(MIN_DELAY);
        let keys = RetryKeys::new().max_attempts(self.max_attempts.max(1));
        let keys = match &self.backoff {
            Backoff::None => keys.backoff("none"),
            Backoff::Fixed(delay) => keys.backoff("fixed").delay(non_zero(*delay)),
            Backoff::Exponential { base, factor, max } => {
                keys.backoff("exponential").base(non_zero(*base.min(max))).factor(*factor).max(non_zero(*max))
            }
            Backoff::Steps(delays) if delays.is_empty() => {
                keys.backoff("steps").delays(&[DEFAULT_BASE_DELAY])
            }
            Backoff::Steps(delays) => {
                keys.backoff("steps").delays(&delays.iter().copied().map(non_zero).collect::<Vec<_>>())
            }
        };
        let give_up_after = self.give_up_after.map(non_zero).map(ConfigDuration);
        RetryKeys { give_up_after, ..keys.jitter(self.jitter) }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for RetryPolicy {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        ConfigRetry::deserialize(deserializer).map(|retry| retry.policy)
    }
}
