//! Construction and validation of queue names.

use std::collections::HashMap;

use heck::ToSnakeCase;
use proc_macro2::Span;
use queuey_syntax::{
    auxiliary::{Auxiliary, DEAD_SUFFIX, HOLD_SUFFIX},
    queue::companion_role,
};
use syn::ext::IdentExt;

use crate::{errors::Errors, keys::Key};

use super::parse::{Queue, QueueSet};

/// Maximum length of a queue name: AMQP's 255 bytes minus the longest hold queue suffix.
const MAX_NAME_BYTES: usize = 255 - HOLD_SUFFIX.len() - ".4294967295".len();

/// Default name suffixes of dead-letter queues and hold queues.
const SUFFIXES: (&str, &str) = (DEAD_SUFFIX, HOLD_SUFFIX);

impl QueueSet<'_> {
    /// Returns the full name of `queue`, including the prefix.
    pub(super) fn broker_name(&self, queue: &Queue<'_>) -> String {
        let last = queue.unprefixed_name();
        match self.prefix.value() {
            Some(prefix) => format!("{prefix}.{last}"),
            None => last,
        }
    }

    /// Returns the queue's previous full name, from `drains_prefix` and `drains`. An absent key defaults to
    /// the current prefix or name. Returns `None` if both are absent.
    pub(super) fn drained_name(&self, queue: &Queue<'_>) -> Option<String> {
        if self.drains_prefix.is_absent() && queue.drains.is_absent() {
            return None;
        }
        let prefix = self.drains_prefix.value().or(self.prefix.value()).filter(|prefix| !prefix.is_empty());
        let last = queue.drains.value().cloned().unwrap_or_else(|| queue.unprefixed_name());
        Some(match prefix {
            Some(prefix) => format!("{prefix}.{last}"),
            None => last,
        })
    }

    /// Checks the previous queue names given by `drains` and `drains_prefix`. Reports names that are invalid,
    /// given twice, or used by a current queue or its auxiliary queues, such as the dead-letter queue.
    fn check_drained_names(&self, names: &[ValidName], errors: &mut Errors) {
        let prefix = self.drains_prefix.given();
        if let Some(prefix) = prefix.filter(|prefix| !prefix.value.is_empty())
            && let Some(error) = prefix_error("drains_prefix", &prefix.value)
        {
            return errors.push_at(prefix.span, error);
        }
        let mut drained = HashMap::new();
        for queue in &self.queues {
            let Some(old) = self.drained_name(queue) else { continue };
            let Some(span) =
                queue.drains.given().map(|drains| drains.span).or(prefix.map(|prefix| prefix.span))
            else {
                continue;
            };
            let error = queue
                .drains
                .value()
                .and_then(|name| name_error("drains", name, true))
                .or_else(|| length_error(&old));
            let taken = names.iter().find_map(|name| {
                let variant = &name.variant;
                if name.broker_name == old {
                    return Some(format!(
                        "\"{old}\" is the queue of `{variant}` now: use the previous name, or remove the key"
                    ));
                }
                let role = companion_role(&old, &name.broker_name, SUFFIXES)?;
                Some(format!("\"{old}\" is a {role} queue of `{variant}`: use the previous queue name"))
            });
            let twice = drained.insert(old.clone(), &queue.variant.ident).map(|other| {
                let variant = other.unraw();
                format!("\"{old}\" is drained by `{variant}` too: its jobs can only go to one queue")
            });
            accept_or_report(span, error.or(taken).or(twice), errors);
        }
    }

    pub(super) fn check_names(&self, errors: &mut Errors) {
        let prefix_is_valid = match self.prefix.given() {
            Some(prefix) => accept_or_report(prefix.span, prefix_error("prefix", &prefix.value), errors),
            None => self.prefix.is_absent(),
        };
        let mut names = Vec::new();
        for queue in &self.queues {
            let Some(span) = queue.name_span() else { continue };
            let broker_name = self.broker_name(queue);
            let mut error = self.queue_name_error(queue);
            if error.is_none() && prefix_is_valid {
                error = length_error(&broker_name);
            }
            if accept_or_report(span, error, errors) {
                names.push(ValidName { span, variant: queue.variant.ident.unraw().to_string(), broker_name });
            }
        }
        reject_duplicates(&names, errors);
        self.check_drained_names(&names, errors);
        reject_companion_names(&names, errors);
        if let Some(prefix) = self.prefix.value() {
            let log = Auxiliary::ControlLog.name(prefix);
            errors.push_if(
                names.iter().find(|name| name.broker_name == log).map(|name| name.span),
                format!(
                    "queue name \"{log}\" is used by the control log of the set: choose another with `#[queue(name = \"…\")]`"
                ),
            );
        }
    }

    /// Validates the explicit or derived name of `queue`. Returns an error message, or `None` if it is valid.
    fn queue_name_error(&self, queue: &Queue<'_>) -> Option<String> {
        let last = queue.unprefixed_name();
        match queue.name {
            Key::Given(_) => name_error("name", &last, !self.prefix.is_absent()),
            _ if last.is_empty() => {
                Some("cannot derive a queue name from this variant: add `#[queue(name = \"…\")]`".to_owned())
            }
            _ => None,
        }
    }
}

impl Queue<'_> {
    fn unprefixed_name(&self) -> String {
        self.name.value().cloned().unwrap_or_else(|| self.variant.ident.unraw().to_string().to_snake_case())
    }

    /// Returns the span of the `name` value, or of the variant if the key is absent. `None` if the value is
    /// invalid.
    fn name_span(&self) -> Option<Span> {
        match &self.name {
            Key::Absent => Some(self.variant.ident.span()),
            Key::Invalid(_) => None,
            Key::Given(name) => Some(name.span),
        }
    }
}

/// A well-formed queue name that may still collide with others.
struct ValidName {
    span: Span,
    variant: String,
    broker_name: String,
}

/// Reports `error`, if any. Returns `true` if there was no error.
fn accept_or_report(span: Span, error: Option<String>, errors: &mut Errors) -> bool {
    error.map(|error| errors.push_at(span, error)).is_none()
}

/// Validates the prefix in the attribute `key`. Returns an error message, or `None` if the prefix is valid.
fn prefix_error(key: &str, prefix: &str) -> Option<String> {
    if prefix.trim().is_empty() {
        Some(format!("`{key}` is blank: set a prefix or remove the key"))
    } else if prefix.ends_with('.') {
        Some(format!("`{key}` ends in `.`: remove the dot, because it is added automatically"))
    } else if prefix == "amq" || prefix.starts_with("amq.") {
        Some(format!("`{key}` makes names that begin with `amq.`, which the broker reserves"))
    } else {
        // The shortest full name adds a dot and one letter to the prefix.
        control_character_error(key, prefix).or_else(|| length_error(&format!("{prefix}.q")))
    }
}

/// Validates a queue name in the attribute `key`. Returns an error message, or `None` if the name is valid.
fn name_error(key: &str, name: &str, has_prefix: bool) -> Option<String> {
    if name.trim().is_empty() {
        Some(format!("`{key}` is blank: leave it out to name the queue after its variant"))
    } else if name.starts_with("amq.") {
        Some(format!("`{key}` begins with `amq.`, which the broker reserves"))
    } else if has_prefix && name.starts_with('.') {
        Some(format!("`{key}` begins with `.`: remove the dot, because it is added automatically"))
    } else {
        control_character_error(key, name)
    }
}

fn control_character_error(key: &str, text: &str) -> Option<String> {
    let found = text.chars().find(|c| c.is_control())?;
    Some(format!("`{key}` has the control character {found:?}: the broker may store a different name"))
}

fn length_error(name: &str) -> Option<String> {
    let bytes = name.len();
    (bytes > MAX_NAME_BYTES).then(|| {
        format!("queue name of {bytes} bytes, expected at most {MAX_NAME_BYTES}: its hold queues add 20 and must fit in 255")
    })
}

fn reject_duplicates(names: &[ValidName], errors: &mut Errors) {
    for (index, ValidName { span, broker_name, .. }) in names.iter().enumerate() {
        let mut others = names.iter().enumerate().filter(|(other, _)| *other != index).map(|(_, name)| name);
        if let Some(other) = others.find(|other| other.broker_name == *broker_name) {
            let variant = &other.variant;
            errors.push_at(
                *span,
                format!("queue name \"{broker_name}\" is used by `{variant}` too: change one `name`"),
            );
        }
    }
}

/// Reports names that collide with another queue's dead-letter, schedule, pause marker or hold queue.
fn reject_companion_names(names: &[ValidName], errors: &mut Errors) {
    for ValidName { span, broker_name, .. } in names {
        for other in names {
            let Some(role) = companion_role(broker_name, &other.broker_name, SUFFIXES) else { continue };
            let variant = &other.variant;
            errors.push_at(
                *span,
                format!(
                    "queue name \"{broker_name}\" is used by a {role} queue of `{variant}`: choose another"
                ),
            );
        }
    }
}
