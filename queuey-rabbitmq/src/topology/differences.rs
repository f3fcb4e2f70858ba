//! Finds all arguments in which an existing queue differs from its spec. This module does no I/O.
//!
//! The broker reports one mismatch per declare. So the search repeats the declare, each time with the values
//! that the broker has reported so far.

use queuey_core::{Error, backend::Difference};

use super::arguments::{ARG_DELIVERY_LIMIT, ARG_MAX_PRIORITY, ARG_QUEUE_TYPE, QueueSpec};

/// Maximum number of differences to find. Each probe closes a channel.
const MAX_DIFFERENCES: usize = 8;

/// The broker's notation for an absent argument.
const NONE: &str = "none";

/// State of the search for the differences of one queue.
pub(super) struct DifferenceSearch {
    declared: QueueSpec,
    /// The declared spec, updated with the actual values found so far.
    known: QueueSpec,
    pub(super) found_so_far: Vec<Difference>,
}

impl DifferenceSearch {
    pub(super) fn new(declared: &QueueSpec) -> Self {
        DifferenceSearch { declared: declared.clone(), known: declared.clone(), found_so_far: Vec::new() }
    }

    /// Records the broker's reply to a declare. Returns `true` if another probe may find more.
    pub(super) fn record_reply(&mut self, answer: Result<(), &Error>) -> bool {
        let Err(Error::QueueMismatch { argument, found, .. }) = answer else {
            if answer.is_ok() {
                self.confirm_absent();
            }
            return false;
        };
        if *argument == self.invalid_argument() {
            // The broker compares only arguments that the queue supports, so it is of the other kind.
            let other = if self.declares_quorum() { "classic" } else { "quorum" };
            self.record(ARG_QUEUE_TYPE, Some(other));
            return false;
        }
        match self.found_so_far.last_mut() {
            Some(last) if last.argument == *argument => {
                if last.found.is_some() || found.is_none() {
                    // No progress: a probe can't express the value, or the reply always truncates it.
                    return false;
                }
                last.found.clone_from(found);
            }
            _ => {
                self.confirm_absent();
                self.record(argument, found.as_deref());
            }
        }
        // If the value was truncated, omit the argument. That leaves more room in the next reply.
        self.known = self.known.with_value(argument, found.as_deref().unwrap_or(NONE));
        argument != ARG_QUEUE_TYPE && self.found_so_far.len() < MAX_DIFFERENCES
    }

    /// Records the last argument as absent if its value is unknown: the broker accepted a probe without it.
    fn confirm_absent(&mut self) {
        if let Some(last) = self.found_so_far.last_mut() {
            last.found.get_or_insert_with(|| NONE.to_owned());
        }
    }

    /// Returns the next spec to declare. It has an invalid argument, which the broker ignores for an existing
    /// queue and refuses for a new one. So a probe can't recreate a queue that was just deleted.
    pub(super) fn next_probe(&self) -> QueueSpec {
        self.known.with_value(self.invalid_argument(), "1")
    }

    fn record(&mut self, argument: &str, found: Option<&str>) {
        self.found_so_far.push(Difference {
            argument: argument.to_owned(),
            found: found.map(str::to_owned),
            wanted: self.declared.value_of(argument),
        });
    }

    /// Returns an argument that the declared kind of queue doesn't support.
    fn invalid_argument(&self) -> &'static str {
        if self.declares_quorum() { ARG_MAX_PRIORITY } else { ARG_DELIVERY_LIMIT }
    }

    fn declares_quorum(&self) -> bool {
        self.declared.value_of(ARG_QUEUE_TYPE) == "quorum"
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use queuey_core::{QueueConfig, QueueKind, backend::queue_mismatch_error};

    use super::*;
    use crate::{options::RabbitMqOptions, topology::arguments::work_queue_spec};

    fn spec(config: &QueueConfig) -> QueueSpec {
        work_queue_spec(config, &RabbitMqOptions::default()).expect("a shape")
    }

    /// Simulates the broker: reports the first differing argument that the existing queue supports.
    fn answer(existing: &QueueSpec, asked: &QueueSpec) -> Result<(), Error> {
        let quorum = existing.value_of(ARG_QUEUE_TYPE) == "quorum";
        let own = if quorum { ARG_DELIVERY_LIMIT } else { ARG_MAX_PRIORITY };
        let compared = ["durable", "x-message-ttl", own, "x-dead-letter-routing-key", ARG_QUEUE_TYPE];
        let differs = |argument: &&&str| existing.value_of(argument) != asked.value_of(argument);
        let Some(argument) = compared.iter().find(differs) else { return Ok(()) };
        Err(queue_mismatch_error(
            "q",
            &[Difference {
                argument: (*argument).to_owned(),
                found: Some(existing.value_of(argument)),
                wanted: asked.value_of(argument),
            }],
        ))
    }

    #[test]
    fn the_search_finds_all_differing_arguments() {
        let plain = QueueConfig::new("q").kind(QueueKind::Classic);
        let quorum = || plain.clone().kind(QueueKind::Quorum);
        let ttl = Duration::from_secs(5);
        for (existing, declared, found_so_far) in [
            (plain.clone().max_priority(3), plain.clone(), vec!["x-max-priority 3 10"]),
            (
                plain.clone().max_priority(3).durable(false).dead_letter_expired(true),
                plain.clone().message_ttl(ttl).dead_letter_expired(false),
                vec![
                    "durable false true",
                    "x-message-ttl none 5000",
                    "x-max-priority 3 10",
                    "x-dead-letter-routing-key q.dead none",
                ],
            ),
            (quorum().redelivery_limit(3), quorum(), vec!["x-delivery-limit 6 40"]),
            (
                quorum().message_ttl(ttl),
                plain.clone(),
                vec!["x-message-ttl 5000 none", "x-queue-type quorum classic"],
            ),
            (
                plain.clone().message_ttl(ttl),
                quorum(),
                vec!["x-message-ttl 5000 none", "x-queue-type classic quorum"],
            ),
        ] {
            let existing = spec(&existing);
            let declared = spec(&declared);
            let mut differences = DifferenceSearch::new(&declared);
            let mut answered = answer(&existing, &declared);
            while differences.record_reply(answered.as_ref().copied()) {
                answered = answer(&existing, &differences.next_probe());
            }
            let found = |difference: &Difference| difference.found.clone().unwrap_or_default();
            let all = differences.found_so_far.iter();
            let all: Vec<_> =
                all.map(|one| format!("{} {} {}", one.argument, found(one), one.wanted)).collect();
            assert_eq!(all, found_so_far);
        }
    }

    /// With the argument in the declare, the broker's reply is too long to include the actual value.
    #[test]
    fn a_value_that_was_cut_off_is_asked_for_without_the_argument() {
        let answer = |found: Option<&str>| {
            let found = found.map(str::to_owned);
            queue_mismatch_error(
                "q",
                &[Difference { argument: "durable".into(), found, wanted: "another value".into() }],
            )
        };
        let other = queue_mismatch_error(
            "q",
            &[Difference { argument: "x".into(), found: Some("1".into()), wanted: "2".into() }],
        );
        for (second, more, found) in [
            (Ok(()), false, Some("none")),
            (Err(answer(Some("false"))), true, Some("false")),
            (Err(answer(None)), false, None),
            (Err(other), true, Some("none")),
            (Err(Error::NotConnected), false, None),
        ] {
            let mut differences = DifferenceSearch::new(&spec(&QueueConfig::new("q")));
            assert!(differences.record_reply(Err(&answer(None))));
            assert_eq!(differences.record_reply(second.as_ref().copied()), more, "{second:?}");
            let found_so_far = &differences.found_so_far[0];
            assert_eq!((found_so_far.found.as_deref(), &*found_so_far.wanted), (found, "true"), "{second:?}");
        }
    }
}
