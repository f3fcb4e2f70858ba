//! Declares intake queues, their bindings, and exchanges on request. Nothing of another program is ever changed.
//!
//! The broker logs an error for the passive declare of a missing name, and for a declare with other settings. So a backend
//! begins with a declare, and afterwards checks first.

use std::collections::BTreeSet;

use lapin::{
    options::{ExchangeDeclareOptions, QueueBindOptions, QueueDeclareOptions},
    types::{AMQPValue, FieldTable, ShortString},
};
use queuey_core::{
    backend::{BindFailure, Intake, IntakeOwner},
    events::{Binding, ExchangeKind},
};

use super::{
    arguments::intake_spec,
    queue_declare::{DeclareError, declare_queue, ensure_channel, local_refusal},
    registry::Topology,
};
use crate::{
    amqp::{
        channels::{Channel, Channels},
        message::short_name,
    },
    error::{PRECONDITION_FAILED, Refusal},
    options::TopologyMode,
};

/// Declares an intake queue with its bindings. Only checks that the queue exists in the mode `Verify`. Returns
/// the errors of single bindings.
pub(crate) async fn declare_intake(
    channels: &Channels,
    intake: &Intake,
    topology: &Topology,
) -> Result<Vec<BindFailure>, DeclareError> {
    // Each call has a new channel, because lapin remembers every bind until its channel closes.
    let channel = &mut None;
    let mut errors = Vec::new();
    match topology.options.topology {
        TopologyMode::Assume => return Ok(errors),
        TopologyMode::Verify => return require_queue(channel, channels, intake).await.map(|()| errors),
        TopologyMode::Declare => refuse_new_without_exchange(channel, channels, intake).await?,
    }
    match intake.owner {
        IntakeOwner::Subscription if !intake.is_former => {
            let spec = intake_spec(intake).map_err(local_refusal)?;
            declare_queue(ensure_channel(channel, channels).await?, &spec).await?;
        }
        IntakeOwner::Either => declare_source(channel, channels, topology, intake).await?,
        _ => require_queue(channel, channels, intake).await?,
    }
    for binding in &intake.bindings {
        match bind(channel, channels, topology, intake, binding).await {
            Err(DeclareError::Refused { missing: true, .. }) => {
                errors.push(BindFailure::MissingExchange(intake.missing_exchange(binding)));
            }
            Err(DeclareError::Refused { error, .. }) => errors.push(BindFailure::Refused(error)),
            bound => bound?,
        }
    }
    Ok(errors)
}

/// Creates the queue of a source if it is missing. An existing queue may have any settings.
async fn declare_source(
    channel: &mut Option<Channel>,
    channels: &Channels,
    topology: &Topology,
    intake: &Intake,
) -> Result<(), DeclareError> {
    let is_first = topology.tried_sources.lock().insert(intake.name.clone());
    if !is_first && has_queue(channel, channels, &intake.name).await? {
        return Ok(());
    }
    let name = short_name(&intake.name).map_err(local_refusal)?;
    let durable = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
    let declared =
        ensure_channel(channel, channels).await?.queue_declare(name, durable, arguments(intake)).await;
    match declared {
        Err(error) if !has_queue(channel, channels, &intake.name).await? => {
            Err(DeclareError::of(error, &intake.name))
        }
        _ => Ok(()),
    }
}

async fn require_queue(
    channel: &mut Option<Channel>,
    channels: &Channels,
    intake: &Intake,
) -> Result<(), DeclareError> {
    if has_queue(channel, channels, &intake.name).await? {
        Ok(())
    } else {
        Err(local_refusal(intake.missing_queue()))
    }
}

/// Fails if the queue and one of its exchanges are missing. The queue must stay missing, so that the next start fails too.
async fn refuse_new_without_exchange(
    channel: &mut Option<Channel>,
    channels: &Channels,
    intake: &Intake,
) -> Result<(), DeclareError> {
    let declared = intake.bindings.iter().filter(|binding| binding.declare.is_some());
    let mut checked = BTreeSet::from_iter(declared.map(|binding| &*binding.exchange));
    for binding in &intake.bindings {
        if checked.insert(&binding.exchange)
            && matches!(has_exchange(channel, channels, &binding.exchange).await, Ok(false))
            && matches!(has_queue(channel, channels, &intake.name).await, Ok(false))
        {
            return Err(local_refusal(intake.missing_exchange(binding)));
        }
    }
    Ok(())
}

async fn has_queue(
    channel: &mut Option<Channel>,
    channels: &Channels,
    name: &str,
) -> Result<bool, DeclareError> {
    let queue = short_name(name).map_err(local_refusal)?;
    is_found(ensure_channel(channel, channels).await?.declare_passive(queue).await, name)
}

async fn has_exchange(
    channel: &mut Option<Channel>,
    channels: &Channels,
    name: &str,
) -> Result<bool, DeclareError> {
    let exchange = short_name(name).map_err(local_refusal)?;
    is_found(request_exchange(ensure_channel(channel, channels).await?, &exchange, None).await, name)
}

/// Converts the reply to a passive declare.
fn is_found<T>(reply: lapin::Result<T>, name: &str) -> Result<bool, DeclareError> {
    match reply.map_err(|error| DeclareError::of(error, name)) {
        Err(DeclareError::Refused { missing: true, .. }) => Ok(false),
        found => found.map(|_| true),
    }
}

async fn bind(
    channel: &mut Option<Channel>,
    channels: &Channels,
    topology: &Topology,
    intake: &Intake,
    binding: &Binding,
) -> Result<(), DeclareError> {
    if let Some(kind) = binding.declare {
        declare_exchange(channel, channels, topology, &binding.exchange, kind).await?;
    }
    let [name, exchange, key] =
        [&*intake.name, &binding.exchange, &binding.key].map(|name| short_name(name).map_err(local_refusal));
    let opened = ensure_channel(channel, channels).await?;
    let bound = opened.queue_bind(name?, exchange?, key?, QueueBindOptions::default(), FieldTable::default());
    bound.await.map_err(|error| DeclareError::of(error, &intake.name))
}

fn arguments(intake: &Intake) -> FieldTable {
    let mut table = FieldTable::default();
    for (name, value) in &intake.arguments {
        let text = || value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let plain = value.as_bool().map(AMQPValue::Boolean).or(value.as_i64().map(AMQPValue::LongLongInt));
        if let Ok(name) = short_name(name) {
            table.insert(name, plain.unwrap_or_else(|| AMQPValue::LongString(text().into())));
        }
    }
    table
}

/// Creates a durable exchange if it is missing. An existing exchange may have any settings.
pub(crate) async fn declare_exchange(
    channel: &mut Option<Channel>,
    channels: &Channels,
    topology: &Topology,
    name: &str,
    kind: ExchangeKind,
) -> Result<(), DeclareError> {
    let is_first = topology.tried_exchanges.lock().insert(name.to_owned());
    if !is_first && has_exchange(channel, channels, name).await? {
        return Ok(());
    }
    let exchange = short_name(name).map_err(local_refusal)?;
    let declared = request_exchange(ensure_channel(channel, channels).await?, &exchange, Some(kind)).await;
    match declared {
        Err(error) if !has_exchange(channel, channels, name).await? => Err(DeclareError::of(error, name)),
        _ => Ok(()),
    }
}

/// Returns whether an exchange is a fanout, or `None` if it is missing or the user may not configure it.
///
/// Only a declare reveals the kind. The broker compares the kind before all other settings, and a refusal names it.
pub(crate) async fn is_fanout(
    channel: &Channel,
    exchange: &ShortString,
    expected: ExchangeKind,
) -> lapin::Result<Option<bool>> {
    if exchange.as_str().starts_with("amq.") {
        return Ok(Some(exchange.as_str() == "amq.fanout"));
    }
    let declaring = async {
        request_exchange(channel, exchange, None).await?;
        request_exchange(channel, exchange, Some(expected)).await
    };
    let Err(error) = declaring.await else { return Ok(Some(expected == ExchangeKind::Fanout)) };
    match Refusal::of(&error) {
        Some(Refusal { code: PRECONDITION_FAILED, text }) if text.contains("arg 'type'") => {
            Ok(Some(text.contains("current is 'fanout'")))
        }
        Some(Refusal { code: PRECONDITION_FAILED, .. }) => Ok(Some(expected == ExchangeKind::Fanout)),
        Some(refusal) if refusal.is_forbidden() || refusal.is_missing() => Ok(None),
        _ => Err(error),
    }
}

/// Declares a durable exchange. Without a `kind`, only checks that the exchange exists.
async fn request_exchange(
    channel: &Channel,
    name: &ShortString,
    kind: Option<ExchangeKind>,
) -> lapin::Result<()> {
    let options = ExchangeDeclareOptions {
        passive: kind.is_none(),
        durable: true,
        ..ExchangeDeclareOptions::default()
    };
    let kind = match kind {
        Some(ExchangeKind::Topic) => lapin::ExchangeKind::Topic,
        Some(ExchangeKind::Fanout) => lapin::ExchangeKind::Fanout,
        _ => lapin::ExchangeKind::Direct,
    };
    channel.exchange_declare(name.clone(), kind, options, FieldTable::default()).await
}
