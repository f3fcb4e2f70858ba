//! Declares intake queues, their bindings, and exchanges on request. Nothing of another program is ever changed.

use lapin::{
    options::{ExchangeDeclareOptions, QueueBindOptions, QueueDeclareOptions},
    types::{AMQPValue, FieldTable, ShortString},
};
use queuey_core::{
    Error,
    backend::{Intake, IntakeOwner},
    events::{Binding, ExchangeKind},
};

use super::{
    arguments::intake_spec,
    queue_declare::{DeclareError, declare_queue, ensure_channel, local_refusal},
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
    mode: TopologyMode,
) -> Result<Vec<Error>, DeclareError> {
    if mode == TopologyMode::Assume {
        return Ok(Vec::new());
    }
    // Each call has a new channel, because lapin remembers every bind until its channel closes.
    let (mut channel, name) = (None, short_name(&intake.name).map_err(local_refusal)?);
    let (may_declare, failed) =
        (mode == TopologyMode::Declare, |error| DeclareError::of(error, &intake.name));
    if may_declare {
        refuse_new_without_exchange(&mut channel, channels, intake).await?;
    }
    if may_declare && intake.owner == IntakeOwner::Subscription {
        let spec = intake_spec(intake).map_err(local_refusal)?;
        declare_queue(ensure_channel(&mut channel, channels).await?, &spec).await?;
    } else {
        match ensure_channel(&mut channel, channels)
            .await?
            .declare_passive(name.clone())
            .await
            .map_err(failed)
        {
            Err(DeclareError::Refused { missing: true, .. })
                if may_declare && intake.owner == IntakeOwner::Either =>
            {
                let durable = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
                let opened = ensure_channel(&mut channel, channels).await?;
                opened.queue_declare(name.clone(), durable, arguments(intake)).await.map_err(failed)?;
            }
            Err(DeclareError::Refused { missing: true, .. }) => {
                return Err(local_refusal(intake.missing_queue()));
            }
            found => drop(found?),
        }
    }
    let mut errors = Vec::new();
    for binding in intake.bindings.iter().filter(|_| may_declare) {
        match bind(&mut channel, channels, intake, binding).await {
            Err(DeclareError::Refused { error, .. }) => errors.push(error),
            bound => bound?,
        }
    }
    Ok(errors)
}

/// Fails if the queue and one of its exchanges are missing. The queue must stay missing, so that the next start fails too.
async fn refuse_new_without_exchange(
    channel: &mut Option<Channel>,
    channels: &Channels,
    intake: &Intake,
) -> Result<(), DeclareError> {
    let is_missing =
        |error| matches!(DeclareError::of(error, &intake.name), DeclareError::Refused { missing: true, .. });
    let is_declared =
        |exchange| intake.bindings.iter().any(|it| it.exchange == exchange && it.declare.is_some());
    for binding in intake.bindings.iter().filter(|binding| !is_declared(binding.exchange.clone())) {
        let name = short_name(&intake.name).map_err(local_refusal)?;
        if !ensure_channel(channel, channels).await?.declare_passive(name).await.is_err_and(is_missing) {
            break;
        }
        let exchange = short_name(&binding.exchange).map_err(local_refusal)?;
        let passive = ExchangeDeclareOptions { passive: true, ..ExchangeDeclareOptions::default() };
        let opened = ensure_channel(channel, channels).await?;
        let found =
            opened.exchange_declare(exchange, lapin::ExchangeKind::Direct, passive, FieldTable::default());
        if found.await.is_err_and(is_missing) {
            return Err(local_refusal(intake.missing_exchange(binding)));
        }
    }
    Ok(())
}

async fn bind(
    channel: &mut Option<Channel>,
    channels: &Channels,
    intake: &Intake,
    binding: &Binding,
) -> Result<(), DeclareError> {
    if let Some(kind) = binding.declare {
        declare_exchange(channel, channels, &binding.exchange, kind).await?;
    }
    let [name, exchange, key] =
        [&*intake.name, &binding.exchange, &binding.key].map(|name| short_name(name).map_err(local_refusal));
    let opened = ensure_channel(channel, channels).await?;
    let bound = opened.queue_bind(name?, exchange?, key?, QueueBindOptions::default(), FieldTable::default());
    bound.await.map_err(|error| match DeclareError::of(error, &intake.name) {
        DeclareError::Refused { missing: true, .. } => local_refusal(intake.missing_exchange(binding)),
        other => other,
    })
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
    name: &str,
    kind: ExchangeKind,
) -> Result<(), DeclareError> {
    let exchange = short_name(name).map_err(local_refusal)?;
    let failed = |error| DeclareError::of(error, name);
    match request_exchange(ensure_channel(channel, channels).await?, &exchange, None).await.map_err(failed) {
        Err(DeclareError::Refused { missing: true, .. }) => {
            request_exchange(ensure_channel(channel, channels).await?, &exchange, Some(kind))
                .await
                .map_err(failed)
        }
        found => found,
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
