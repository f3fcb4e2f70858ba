//! Declares intake queues, their bindings, and exchanges on request. Nothing of another program is ever changed.

use lapin::{
    options::{ExchangeDeclareOptions, QueueBindOptions, QueueDeclareOptions},
    types::{AMQPValue, FieldTable},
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
    let (mut channel, name) = (channels.take_spare(), short_name(&intake.name).map_err(local_refusal)?);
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
    channels.keep_spare(channel);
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
    let kind = match kind {
        ExchangeKind::Topic => lapin::ExchangeKind::Topic,
        ExchangeKind::Fanout => lapin::ExchangeKind::Fanout,
        _ => lapin::ExchangeKind::Direct,
    };
    for passive in [true, false] {
        let options = ExchangeDeclareOptions { passive, durable: true, ..ExchangeDeclareOptions::default() };
        let opened = ensure_channel(channel, channels).await?;
        let declared =
            opened.exchange_declare(exchange.clone(), kind.clone(), options, FieldTable::default()).await;
        match declared.map_err(|error| DeclareError::of(error, name)) {
            Err(DeclareError::Refused { missing: true, .. }) if passive => {}
            declared => return declared,
        }
    }
    Ok(())
}
