//! Declares the streams of a cancel log.

use lapin::types::{AMQPValue, FieldTable};
use queuey_core::cancel::CANCEL_RETENTION;

use super::{
    arguments::control_log_spec,
    queue_declare::{DeclareError, declare_passive, declare_queue, local_refusal},
    registry::Topology,
};
use crate::{amqp::channels::Channels, options::TopologyMode};

/// Size of a stream's files. The broker removes expired messages only in whole files.
const SEGMENT_BYTES: i64 = 5_000_000;

impl Topology {
    /// Declares a stream in `TopologyMode::Declare`. Checks that it exists in the other modes.
    pub(crate) async fn declare_cancel_stream(
        &self,
        channels: &Channels,
        name: &str,
    ) -> Result<(), DeclareError> {
        let mut spec = control_log_spec(name).map_err(local_refusal)?;
        spec.arguments = stream_arguments();
        let channel = channels.open().await.map_err(DeclareError::Lost)?;
        match self.options.topology {
            TopologyMode::Declare => declare_queue(&channel, &spec).await,
            _ => declare_passive(&channel, &spec).await,
        }
    }
}

fn stream_arguments() -> FieldTable {
    let max_age = format!("{}D", CANCEL_RETENTION.as_secs() / 86_400);
    let mut arguments = FieldTable::default();
    arguments.insert("x-queue-type".into(), AMQPValue::LongString("stream".into()));
    arguments.insert("x-max-age".into(), AMQPValue::LongString(max_age.into()));
    arguments.insert("x-stream-max-segment-size-bytes".into(), AMQPValue::LongLongInt(SEGMENT_BYTES));
    arguments
}
