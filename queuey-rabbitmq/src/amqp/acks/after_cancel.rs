//! Joins the settlements that follow the cancel of their consumer.
//!
//! No [barrier](crate::amqp::barrier) is left for them, so they must stay below the channel's limit of pending commands. The
//! broker turns the acks of one transaction into one command.

use std::time::Duration;

use tokio::time::Instant;

use crate::amqp::{barrier::MAX_PENDING_COMMANDS, channels::Channel};

/// Number of frames that need no transaction.
const MAX_PLAIN_FRAMES: usize = MAX_PENDING_COMMANDS / 2;

/// Time after which a transaction commits. The commits reach the limit only if a queue applies nothing for seconds.
const COMMIT_DELAY: Duration = Duration::from_millis(250);

/// The frames of one channel since its cancel.
#[derive(Default)]
pub(super) struct AfterCancel {
    frames: usize,
    /// `None` unless frames wait for their commit.
    pub(super) commit_at: Option<Instant>,
}

impl AfterCancel {
    /// Prepares the channel for this number of further frames.
    pub(super) async fn add(&mut self, channel: &Channel, frames: usize) -> lapin::Result<()> {
        let was_plain = self.frames <= MAX_PLAIN_FRAMES;
        self.frames += frames;
        if frames == 0 || self.frames <= MAX_PLAIN_FRAMES {
            return Ok(());
        }
        if was_plain {
            channel.tx_select().await?;
        }
        self.commit_at.get_or_insert_with(|| Instant::now() + COMMIT_DELAY);
        Ok(())
    }
}
