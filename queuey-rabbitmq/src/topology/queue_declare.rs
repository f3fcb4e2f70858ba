//! One declare on one channel, and what the broker says to it.

use lapin::options::QueueDeclareOptions;
use queuey_core::{Error, Result};

use super::arguments::QueueSpec;
use crate::{
    amqp::channels::{Channel, Channels},
    error::{Refusal, RefusalDuration, describe, format_error_chain},
};

/// Why a declare was not answered with yes.
#[derive(Debug)]
pub(crate) enum DeclareError {
    /// The connection broke or the broker did not answer; asking again may help.
    Lost(lapin::Error),
    /// The broker said no.
    Refused { error: Error, lasts: RefusalDuration, missing: bool },
}

impl DeclareError {
    pub(crate) fn of(error: lapin::Error, queue: &str) -> Self {
        // What closes a connection is no answer to a declare: a broker that shuts down has a code for it as well.
        match Refusal::of(&error).filter(|_| error.is_amqp_soft_error()) {
            Some(refusal) => DeclareError::Refused {
                error: refusal.declare_error(queue),
                lasts: refusal.duration(),
                missing: refusal.is_missing(),
            },
            None => DeclareError::Lost(error),
        }
    }

    /// What is said of it.
    pub(crate) fn why(&self) -> String {
        match self {
            DeclareError::Lost(error) => describe(error),
            DeclareError::Refused { error, .. } => format_error_chain(error),
        }
    }

    /// The same with the value that was asked for: the broker leaves it out where the name of the queue is long. A queue that is
    /// not durable may be denied altogether.
    fn for_spec(error: lapin::Error, spec: &QueueSpec) -> Self {
        if let Some(denied) = Refusal::of(&error).filter(|refusal| !spec.durable && refusal.is_denied()) {
            let why = format!(
                "it is not durable, and this broker refuses such queues, as RabbitMQ 4.3 does by default; set `durable = true` ({})",
                denied.text.lines().next().unwrap_or_default()
            );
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

/// A refusal of our own, before the broker is asked.
pub(super) fn local_refusal(error: Error) -> DeclareError {
    DeclareError::Refused { error, lasts: RefusalDuration::ForNow, missing: false }
}

/// A channel that is open: the one at hand, or a new one after a refusal has closed that.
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

/// Declares one queue.
pub(crate) async fn declare_queue(channel: &Channel, spec: &QueueSpec) -> Result<(), DeclareError> {
    let declared = channel.queue_declare(spec.name.clone(), spec.options(), spec.arguments.clone()).await;
    declared.map(drop).map_err(|error| DeclareError::for_spec(error, spec))
}

/// Looks whether a queue is there.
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
    fn only_a_queue_that_is_not_durable_is_denied_with_a_feature() {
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
        // All that was asked on the connection has the same answer.
        assert!(matches!(answered(true, denied), DeclareError::Lost(_)));
        assert!(matches!(answered(false, "INTERNAL_ERROR"), DeclareError::Lost(_)));
    }
}
