//! Declares a single queue and classifies the errors.

use lapin::options::{ChannelFlowOptions, QueueDeclareOptions};
use queuey_core::{Error, Result};

use super::arguments::QueueSpec;
use crate::{
    amqp::channels::{Channel, Channels},
    error::{Refusal, RefusalDuration, describe, format_error_chain},
};

/// The settings with which a program needs no quorum queue, as the end of an error message.
pub(crate) const WITHOUT_QUORUM_QUEUES: &str = "give the queues `kind = \"classic\"` and no `shards`, and connect with `holds(Holds::AsQueue)`, with which a crash of the broker can lose delayed jobs";

/// Failure of a declare, bind or subscribe.
#[derive(Debug)]
pub(crate) enum DeclareError {
    /// The connection broke or the broker did not answer. A retry may succeed.
    Lost(lapin::Error),
    /// The broker or a local check refused the request. `missing` means that a queue or exchange is absent.
    Refused { error: Error, lasts: RefusalDuration, missing: bool },
}

impl DeclareError {
    pub(crate) fn of(error: lapin::Error, queue: &str) -> Self {
        // Only channel errors are refusals. A broker that shuts down also sends a reply code.
        match Refusal::of(&error) {
            Some(refusal) if error.is_amqp_soft_error() => DeclareError::refused(&refusal, queue),
            _ => DeclareError::Lost(error),
        }
    }

    pub(crate) fn refused(refusal: &Refusal, queue: &str) -> Self {
        DeclareError::Refused {
            error: refusal.declare_error(queue),
            lasts: refusal.duration(),
            missing: refusal.is_missing(),
        }
    }

    /// Returns the error of a refusal, or converts a lost connection with `lost`.
    pub(crate) fn into_error(self, lost: impl FnOnce(lapin::Error) -> Error) -> Error {
        match self {
            DeclareError::Lost(error) => lost(error),
            DeclareError::Refused { error, .. } => error,
        }
    }

    /// Returns the error message, including its sources.
    pub(crate) fn why(&self) -> String {
        match self {
            DeclareError::Lost(error) => describe(error),
            DeclareError::Refused { error, .. } => format_error_chain(error),
        }
    }

    /// Classifies a failed declare of `spec`. A denied non-durable or quorum queue is a permanent refusal. A mismatch
    /// gets its wanted value from `spec`, because the broker truncates the reply for long queue names.
    fn for_spec(error: lapin::Error, spec: &QueueSpec) -> Self {
        if let Some(denied) = Refusal::of(&error).filter(|refusal| !spec.durable && refusal.is_denied()) {
            let why = format!(
                "it is not durable, and this broker refuses such queues, as RabbitMQ 4.3 does by default; set `durable = true` ({})",
                denied.text.lines().next().unwrap_or_default()
            );
            let error = Error::InvalidQueue { name: spec.name.to_string(), why };
            return DeclareError::Refused { error, lasts: RefusalDuration::ForEver, missing: false };
        }
        if Refusal::of(&error).is_some_and(|refusal| refusal.disables_quorum_queue(spec.name.as_str())) {
            let why =
                format!("the broker has disabled quorum queues; enable them, or {WITHOUT_QUORUM_QUEUES}");
            let error = Error::InvalidQueue { name: spec.name.to_string(), why };
            return DeclareError::Refused { error, lasts: RefusalDuration::ForEver, missing: false };
        }
        let mut error = DeclareError::of(error, spec.name.as_str());
        if let DeclareError::Refused { error: Error::QueueMismatch { argument, wanted, .. }, .. } = &mut error
        {
            *wanted = spec.value_of(argument);
        }
        error
    }
}

/// Wraps an error of local validation as a refusal.
pub(super) fn local_refusal(error: Error) -> DeclareError {
    DeclareError::Refused { error, lasts: RefusalDuration::ForNow, missing: false }
}

/// Returns `channel` if it is open, and otherwise replaces it with a new one. Refusals close channels.
pub(super) async fn ensure_channel<'a>(
    channel: &'a mut Option<Channel>,
    channels: &Channels,
) -> Result<&'a Channel, DeclareError> {
    let usable = channel.take().filter(|channel| channel.status().connected());
    let usable = match usable {
        Some(usable) => usable,
        None => channels.open().await.map_err(DeclareError::Lost)?,
    };
    Ok(channel.insert(usable))
}

/// Declares one queue. If that may have created a quorum queue, the first publishes to it wait.
pub(crate) async fn declare_queue(channel: &Channel, spec: &QueueSpec) -> Result<(), DeclareError> {
    let declaring = channel.queue_declare(spec.name.clone(), spec.options(), spec.arguments.clone());
    let probe = || channel.channel_flow(ChannelFlowOptions { active: true });
    let declared =
        if spec.is_quorum() { channel.new_queues().watch(declaring, probe).await } else { declaring.await };
    declared.map(drop).map_err(|error| DeclareError::for_spec(error, spec))
}

/// Declares a queue, or accepts an existing queue that matches its fallback. Returns the spec that applies.
pub(crate) async fn declare_either<'a>(
    channel: &mut Option<Channel>,
    channels: &Channels,
    spec: &'a QueueSpec,
) -> Result<&'a QueueSpec, DeclareError> {
    let refused = match declare_queue(ensure_channel(channel, channels).await?, spec).await {
        Err(refused @ DeclareError::Refused { error: Error::QueueMismatch { .. }, .. }) => refused,
        made => return made.map(|()| spec),
    };
    let Some(other) = &spec.fallback else { return Err(refused) };
    match declare_queue(ensure_channel(channel, channels).await?, other).await {
        Err(DeclareError::Refused { .. }) => Err(refused),
        made => made.map(|()| &**other),
    }
}

/// Checks that a queue exists, without creating it.
pub(super) async fn declare_passive(channel: &Channel, spec: &QueueSpec) -> Result<(), DeclareError> {
    let passive = QueueDeclareOptions { passive: true, ..spec.options() };
    let found = channel.queue_declare(spec.name.clone(), passive, Default::default()).await;
    found.map(drop).map_err(|error| DeclareError::of(error, spec.name.as_str()))
}

#[cfg(test)]
mod tests {
    use lapin::{
        ErrorKind,
        protocol::{AMQPError, AMQPErrorKind, AMQPHardError},
    };
    use queuey_core::QueueKind;

    use super::*;
    use crate::{options::RabbitMqOptions, topology::arguments::work_queue_spec};

    #[test]
    fn a_denied_feature_is_a_refusal_only_for_a_non_durable_queue() {
        let answered = |durable, text: &str| {
            let closed = AMQPError::new(AMQPErrorKind::Hard(AMQPHardError::INTERNALERROR), text.into());
            let config = queuey_core::QueueConfig::new("q").kind(QueueKind::Classic).durable(durable);
            let spec = work_queue_spec(&config, &RabbitMqOptions::default()).unwrap();
            DeclareError::for_spec(ErrorKind::ProtocolError(closed).into(), &spec)
        };
        let denied = "INTERNAL_ERROR - Feature `transient_nonexcl_queues` is deprecated.";
        assert!(matches!(
            answered(false, denied),
            DeclareError::Refused { lasts: RefusalDuration::ForEver, .. }
        ));
        // All pending declares on the connection get the same reply.
        assert!(matches!(answered(true, denied), DeclareError::Lost(_)));
        assert!(matches!(answered(false, "INTERNAL_ERROR"), DeclareError::Lost(_)));
    }
}
