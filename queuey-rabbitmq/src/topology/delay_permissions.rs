//! Checks at a worker's start that the broker accepts the queues in which delayed jobs wait.

use std::time::Duration;

use queuey_core::{Error, QueueConfig, QueueKind};
use queuey_syntax::auxiliary::LEVEL_INFIX;
use tracing::warn;

use super::{
    arguments::hold_queue_spec,
    levels::{LevelRoute, Levels, has_levels},
    names::{MIN_HOLD_MS, deferred_ttl_ms, delay_level_name},
    queue_declare::{DeclareError, declare_queue, ensure_channel, local_refusal},
    registry::Topology,
};
use crate::{
    amqp::channels::{Channel, Channels},
    error::{RefusalDuration, format_error_chain},
    options::TopologyMode,
};

impl Topology {
    /// Creates what the shortest delay of a queue needs: the lowest delay level, or a hold queue, which deletes
    /// itself. Also accepts the levels of an operator.
    ///
    /// # Errors
    ///
    /// A missing permission, any other refusal of the lowest level, or a lost connection. Other errors, such as a
    /// node that is down, are logged, and returned when a job is delayed.
    pub(crate) async fn check_delay_permissions(
        &self,
        channels: &Channels,
        config: &QueueConfig,
    ) -> Result<(), DeclareError> {
        let uses_levels = has_levels(config, &self.options);
        let mut channel = channels.take_idle();
        let tried = if uses_levels {
            self.try_lowest_level(&mut channel, channels, config).await
        } else {
            self.try_hold_queue(&mut channel, channels, config).await
        };
        let checked = match tried {
            // The error has its advice, and has closed the connection.
            Err(DeclareError::Refused { lasts: RefusalDuration::ForEver, .. }) if uses_levels => tried,
            Err(DeclareError::Refused { error, lasts, missing })
                if fails_start(&error, missing, uses_levels) =>
            {
                let may_change = uses_levels && config.shards.is_none();
                let has_hold_queues =
                    may_change && self.try_hold_queue(&mut channel, channels, config).await.is_ok();
                let error = self.with_advice(config, error, has_hold_queues);
                Err(DeclareError::Refused { error, lasts, missing })
            }
            Err(DeclareError::Refused { error, .. }) => {
                let error = format_error_chain(&error);
                warn!(queue = config.name, error, "cannot declare a delay queue; delays may fail");
                Ok(())
            }
            other => other,
        };
        channels.keep_idle(channel);
        checked
    }

    /// Declares the lowest level. Without the permission, accepts a full set of levels unless the mode is `Declare`.
    async fn try_lowest_level(
        &self,
        channel: &mut Option<Channel>,
        channels: &Channels,
        config: &QueueConfig,
    ) -> Result<(), DeclareError> {
        let opened = ensure_channel(channel, channels).await?;
        let declared = Levels::default().declare_for(opened, &config.name, LevelRoute::SHORTEST).await;
        let is_forbidden =
            matches!(&declared, Err(DeclareError::Refused { error: Error::AccessRefused { .. }, .. }));
        if !is_forbidden || self.options.topology == TopologyMode::Declare {
            return declared;
        }
        let opened = ensure_channel(channel, channels).await?;
        let has_shards = config.shards.is_some();
        Levels::default().verify(opened, &config.name, LevelRoute::LONGEST, has_shards).await.or(declared)
    }

    async fn try_hold_queue(
        &self,
        channel: &mut Option<Channel>,
        channels: &Channels,
        config: &QueueConfig,
    ) -> Result<(), DeclareError> {
        let ttl_ms = deferred_ttl_ms(Duration::ZERO, self.options.deferred_granularity);
        let spec =
            hold_queue_spec(config, ttl_ms.unwrap_or(MIN_HOLD_MS), &self.options).map_err(local_refusal)?;
        declare_queue(ensure_channel(channel, channels).await?, &spec).await
    }

    /// Adds the ways out to a refusal. Names hold queues only with `has_hold_queues`, if the broker has accepted one.
    fn with_advice(&self, config: &QueueConfig, refusal: Error, has_hold_queues: bool) -> Error {
        let choice = match config.kind {
            _ if !has_hold_queues => "",
            QueueKind::Classic => {
                "; or connect with `holds(Holds::AsQueue)`, with which a crash of the broker can lose delayed jobs"
            }
            _ => {
                "; or replace the queue by one with `kind = \"classic\"`, and connect with `holds(Holds::AsQueue)`, with which a crash of the broker can lose delayed jobs"
            }
        };
        let cause = match refusal {
            Error::AccessRefused { what } => {
                return Error::AccessRefused { what: self.permission_hint(config, &what) + choice };
            }
            Error::QueueMismatch { argument, .. } => {
                format!("it exists with another `{argument}`; delete it once it is empty")
            }
            Error::InvalidQueue { why, .. } if why.contains("limit") => {
                format!("{why}; raise that limit, or delete unused queues")
            }
            Error::InvalidQueue { why, .. } => why,
            other => format_error_chain(&other),
        };
        let why = format!(
            "jobs of queue `{}` can't be retried or delayed without it, and {cause}{choice}",
            config.name
        );
        Error::InvalidQueue { name: delay_level_name(&config.name, 0), why }
    }

    /// Returns an error message: `refusal`, followed by the permissions that the delay queues need.
    fn permission_hint(&self, config: &QueueConfig, refusal: &str) -> String {
        let queue = &config.name;
        let uses_levels = has_levels(config, &self.options);
        let holds = if uses_levels {
            format!("queues and exchanges `{queue}{LEVEL_INFIX}*`")
        } else {
            format!("hold queues `{queue}{}.*`", self.options.deferred_suffix)
        };
        let binding = if uses_levels { format!(", to write to `{queue}`") } else { String::new() };
        let option = if uses_levels { "" } else { " without `Holds::AsQueue`" };
        format!(
            "{refusal}: jobs of queue `{queue}` can't be delayed without the {holds}, which need the permissions to configure, read and write them{binding}, and to write to the default exchange; or run `queuey topology declare --delays`, and use `TopologyMode::Verify`{option}"
        )
    }
}

/// Returns `true` if a worker must not start after this refusal of its shortest delay queue.
///
/// A hold queue is temporary, so a limit of queues would fail each restart. `is_missing` means that an operator has
/// yet to create the work queue.
fn fails_start(refusal: &Error, is_missing: bool, is_level: bool) -> bool {
    match refusal {
        Error::AccessRefused { .. } => true,
        Error::Unavailable { .. } => false,
        _ => is_level && !is_missing,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_is_down_and_a_limit_on_hold_queues_do_not_fail_a_start() {
        let down = Error::Unavailable { queue: "q".into(), why: "down".into() };
        let invalid = Error::InvalidQueue { name: "q".into(), why: "limit".into() };
        assert!(fails_start(&invalid, false, true));
        assert!(!fails_start(&down, false, true));
        assert!(!fails_start(&invalid, true, true));
        assert!(!fails_start(&invalid, false, false));
    }
}
