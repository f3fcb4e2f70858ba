//! Queues that are there beside how they would be declared.

use queuey_core::{
    __private::{Difference, mismatch},
    Error, QueueConfig, Result,
};

use super::{
    arguments::{QueueSpec, dead_shape, work_shape},
    differences::DifferenceSearch,
    queue_declare::{DeclareError, make, open},
    registry::Topology,
};
use crate::amqp::channels::Channels;

impl Topology {
    /// The same error with all that differ, where it is a mismatch of one of these queues. Each question costs a channel, so
    /// this is for those who read the answer, and not for what is tried again and again.
    pub(crate) async fn tell_all(&self, channels: &Channels, configs: &[QueueConfig], error: Error) -> Error {
        let Error::QueueMismatch { queue, .. } = &error else { return error };
        let shapes = configs.iter().filter_map(|config| self.shapes(config).ok()).flatten();
        let Some(declared) = shapes.into_iter().find(|shape| shape.name.as_str() == queue) else {
            return error;
        };
        let mut differences = DifferenceSearch::new(&declared);
        if differences.learn(Err(&error)) {
            // What was learnt until the connection breaks is told.
            let _ = ask(channels, &mut differences).await;
        }
        mismatch(queue, &differences.told)
    }

    /// Returns how an existing queue differs from its declaration, and the drawback of a queue that can be used all the
    /// same. A missing queue has neither.
    pub(crate) async fn differences(
        &self,
        channels: &Channels,
        shape: &QueueSpec,
    ) -> Result<(Vec<Difference>, Option<&'static str>), DeclareError> {
        let mut differences = DifferenceSearch::new(shape);
        ask(channels, &mut differences).await?;
        if let (Some(other), false) = (&shape.or, differences.told.is_empty()) {
            let mut others = DifferenceSearch::new(other);
            ask(channels, &mut others).await?;
            if others.told.is_empty() {
                return Ok((Vec::new(), other.drawback));
            }
        }
        Ok((differences.told, None))
    }

    /// How a queue and its dead-letter queue would be made.
    pub(crate) fn both_shapes(&self, config: &QueueConfig) -> Result<[QueueSpec; 2]> {
        Ok([work_shape(config, &self.options)?, dead_shape(&config.name, config.kind, &self.options)?])
    }
}

/// Asks the broker until all is known that differs.
///
/// # Errors
///
/// The state of the connection, or a missing permission to configure the queue: the broker then compares nothing.
async fn ask(channels: &Channels, differences: &mut DifferenceSearch) -> Result<(), DeclareError> {
    let mut more = true;
    while more {
        let mut channel = None;
        let opened = open(&mut channel, channels).await?;
        more = match make(opened, &differences.question()).await {
            Ok(()) => differences.learn(Ok(())),
            Err(DeclareError::Refused { error, .. }) if !matches!(error, Error::AccessRefused { .. }) => {
                differences.learn(Err(&error))
            }
            Err(error) => return Err(error),
        };
    }
    Ok(())
}
