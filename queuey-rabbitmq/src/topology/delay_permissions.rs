//! Checks whether the user may create the queues in which delayed jobs wait.

use std::time::Duration;

use queuey_core::{Error, QueueConfig};
use tracing::warn;

use super::{
    arguments::hold_shape,
    levels::{LevelRoute, Levels, has_levels, may_do_without_levels, warn_of_missing_levels},
    names::{MIN_HOLD_MS, deferred_ttl_ms},
    queue_declare::{DeclareError, make, open, refused},
    registry::Topology,
};
use crate::{amqp::channels::Channels, error::with_sources};

impl Topology {
    /// Creates what the shortest delay of a queue needs, to check the user's permissions: a hold queue, which deletes
    /// itself, or the lowest delay level.
    ///
    /// # Errors
    ///
    /// A missing permission or a lost connection. Other errors are logged, and returned when a job is delayed.
    pub(crate) async fn try_hold(
        &self,
        channels: &Channels,
        config: &QueueConfig,
    ) -> Result<(), DeclareError> {
        let mut channel = channels.take_spare();
        let mut tried = Ok(());
        if has_levels(config, &self.options) {
            let opened = open(&mut channel, channels).await?;
            tried = Levels::default().make_for(opened, &config.name, LevelRoute::SHORTEST).await;
        }
        let is_forbidden =
            matches!(&tried, Err(DeclareError::Refused { error: Error::AccessRefused { .. }, .. }));
        if !has_levels(config, &self.options) || is_forbidden && may_do_without_levels(config, &self.options)
        {
            let ttl_ms = deferred_ttl_ms(Duration::ZERO, self.options.deferred_granularity);
            let shape = hold_shape(config, ttl_ms.unwrap_or(MIN_HOLD_MS), &self.options).map_err(refused)?;
            let held = make(open(&mut channel, channels).await?, &shape).await;
            if held.is_ok() && is_forbidden {
                warn_of_missing_levels(&config.name);
            }
            // If both are refused, the refusal of the levels names the permission that is missing.
            tried = if is_forbidden { held.or(tried) } else { held };
        }
        channels.keep_spare(channel);
        match tried {
            Err(DeclareError::Refused { error: Error::AccessRefused { what }, lasts, missing }) => {
                let error = Error::AccessRefused { what: self.needed_to_wait(config, &what) };
                Err(DeclareError::Refused { error, lasts, missing })
            }
            Err(DeclareError::Refused { error, .. }) => {
                let error = with_sources(&error);
                warn!(queue = config.name, error, "a hold queue can't be declared: jobs can't wait in it");
                Ok(())
            }
            other => other,
        }
    }

    fn needed_to_wait(&self, config: &QueueConfig, said: &str) -> String {
        let queue = &config.name;
        let holds = match has_levels(config, &self.options) {
            true => format!("queues and exchanges `{queue}.delay.*`"),
            false => format!("hold queues `{queue}{}.*`", self.options.deferred_suffix),
        };
        format!(
            "{said}: jobs of queue `{queue}` can't wait without their {holds}, which need the permissions to configure, read and write them, and to write to the default exchange"
        )
    }
}
