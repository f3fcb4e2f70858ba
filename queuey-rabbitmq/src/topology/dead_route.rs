//! The destination of a queue's dead letters: `{queue}.dead`, or the queue and exchange that its settings name.

use lapin::{
    ExchangeKind,
    options::ExchangeDeclareOptions,
    types::{FieldTable, ShortString},
};
use queuey_core::{Error, QueueConfig};

use super::{
    names::dead_queue_name,
    queue_declare::{DeclareError, ensure_channel, local_refusal},
};
use crate::{
    amqp::{
        channels::{Channel, Channels},
        message::short_name,
    },
    options::{DeadLetterMode, RabbitMqOptions},
};

/// The address to which dead letters are published.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DeadRoute {
    /// Empty for the default exchange.
    pub(crate) exchange: String,
    pub(crate) key: String,
    /// True if workers reject dead letters, and leave their route to a policy.
    pub(crate) is_rejected: bool,
}

impl DeadRoute {
    pub(crate) fn of(config: &QueueConfig, options: &RabbitMqOptions) -> Self {
        match config.dead_letter_route() {
            Some((exchange, key)) => {
                DeadRoute { exchange: exchange.to_owned(), key: key.to_owned(), is_rejected: false }
            }
            None => DeadRoute {
                exchange: String::new(),
                key: dead_queue_name(&config.name, &options.dead_suffix),
                is_rejected: options.dead_letters == DeadLetterMode::Reject,
            },
        }
    }
}

/// Checks that the dead-letter queue and exchange that `config` names exist. The broker may refuse the check to
/// a user without permissions on them, which counts as success.
pub(super) async fn check_named(
    channel: &mut Option<Channel>,
    channels: &Channels,
    config: &QueueConfig,
) -> Result<(), DeclareError> {
    let judge = |found: lapin::Result<()>, key: &str, name: &ShortString| match found
        .map_err(|error| DeclareError::of(error, name.as_str()))
    {
        Err(DeclareError::Refused { missing: true, .. }) => {
            let why =
                format!("its `{key}`, `{name}`, is missing on the broker; create it, or correct the name");
            Err(local_refusal(Error::InvalidQueue { name: config.name.clone(), why }))
        }
        Err(DeclareError::Refused { error: Error::AccessRefused { .. }, .. }) => Ok(()),
        other => other,
    };
    if let Some(queue) = &config.dead_letter_queue {
        let name = short_name(queue).map_err(local_refusal)?;
        let found = ensure_channel(channel, channels).await?.declare_passive(name.clone()).await;
        judge(found.map(drop), "dead_letter_queue", &name)?;
    }
    if let Some(exchange) = &config.dead_letter_exchange {
        let name = short_name(exchange).map_err(local_refusal)?;
        let passive = ExchangeDeclareOptions { passive: true, ..ExchangeDeclareOptions::default() };
        let opened = ensure_channel(channel, channels).await?;
        let found =
            opened.exchange_declare(name.clone(), ExchangeKind::Direct, passive, FieldTable::default());
        judge(found.await, "dead_letter_exchange", &name)?;
    }
    Ok(())
}
