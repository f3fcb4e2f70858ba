//! Checks whether the user may create the queues in which delayed jobs wait.

use std::time::Duration;

use queuey_core::{Error, QueueConfig};
use queuey_syntax::auxiliary::LEVEL_INFIX;
use tracing::warn;

use super::{
    arguments::hold_queue_spec,
    levels::{LevelRoute, Levels, has_levels},
    names::{MIN_HOLD_MS, deferred_ttl_ms},
    queue_declare::{DeclareError, declare_queue, ensure_channel, local_refusal},
    registry::Topology,
};
use crate::{amqp::channels::Channels, error::format_error_chain, options::TopologyMode};

impl Topology {
    /// Creates what the shortest delay of a queue needs, to check the user's permissions: a hold queue, which
    /// deletes itself, or the lowest delay level. Also accepts the levels of an operator.
    ///
    /// # Errors
    ///
    /// A missing permission or a lost connection. Other errors are logged, and returned when a job is
    /// delayed.
    pub(crate) async fn check_delay_permissions(
        &self,
        channels: &Channels,
        config: &QueueConfig,
    ) -> Result<(), DeclareError> {
        let mut channel = channels.take_idle();
        let mut tried = Ok(());
        if has_levels(config, &self.options) {
            let opened = ensure_channel(&mut channel, channels).await?;
            tried = Levels::default().declare_for(opened, &config.name, LevelRoute::SHORTEST).await;
        }
        let is_forbidden =
            matches!(&tried, Err(DeclareError::Refused { error: Error::AccessRefused { .. }, .. }));
        if is_forbidden && self.options.topology != TopologyMode::Declare {
            let opened = ensure_channel(&mut channel, channels).await?;
            let mut levels = Levels::default();
            if levels.verify(opened, &config.name, LevelRoute::LONGEST, config.shards.is_some()).await.is_ok()
            {
                channels.keep_idle(channel);
                return Ok(());
            }
        }
        if !has_levels(config, &self.options) {
            let ttl_ms = deferred_ttl_ms(Duration::ZERO, self.options.deferred_granularity);
            let spec = hold_queue_spec(config, ttl_ms.unwrap_or(MIN_HOLD_MS), &self.options)
                .map_err(local_refusal)?;
            tried = declare_queue(ensure_channel(&mut channel, channels).await?, &spec).await;
        }
        channels.keep_idle(channel);
        match tried {
            Err(DeclareError::Refused { error: Error::AccessRefused { what }, lasts, missing }) => {
                let error = Error::AccessRefused { what: self.permission_hint(config, &what) };
                Err(DeclareError::Refused { error, lasts, missing })
            }
            Err(DeclareError::Refused { error, .. }) => {
                let error = format_error_chain(&error);
                warn!(queue = config.name, error, "cannot declare a delay queue; delays may fail");
                Ok(())
            }
            other => other,
        }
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
