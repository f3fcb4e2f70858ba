//! A requested delay, and its rounding for hold queues and delay levels.

use std::{sync::Arc, time::Duration};

use queuey_core::{Error, MAX_DELAY, QueueConfig, Result};

use crate::topology::{LevelRoute, MAX_LEVEL_DELAY, deferred_ttl_ms};

/// A wait for a queue.
#[derive(Debug, Clone)]
pub(crate) struct DelayRequest {
    pub(crate) config: Arc<QueueConfig>,
    pub(crate) delay: Duration,
    pub(crate) granularity: Duration,
    /// Whether it may take a little longer, where the hold queue of its time belongs to somebody else.
    pub(crate) may_be_longer: bool,
}

impl DelayRequest {
    /// What is held for, in milliseconds.
    ///
    /// # Errors
    ///
    /// [`Error::DelayTooLong`].
    pub(crate) fn ttl_ms(&self) -> Result<u32> {
        deferred_ttl_ms(self.delay, self.granularity)
            .ok_or(Error::DelayTooLong { delay: self.delay, max: MAX_DELAY })
    }

    /// The same through delay levels; of nothing it is one granularity.
    pub(super) fn route(&self) -> Result<LevelRoute> {
        let delay = if self.delay.is_zero() { self.granularity } else { self.delay };
        LevelRoute::of(delay).ok_or(Error::DelayTooLong { delay, max: MAX_LEVEL_DELAY })
    }

    /// The same with so many granularities more.
    pub(super) fn extended_ttl_ms(&self, times: u32) -> Result<u32> {
        let more = self.granularity.max(Duration::from_millis(1)).saturating_mul(times);
        DelayRequest { delay: self.delay.saturating_add(more), ..self.clone() }.ttl_ms()
    }
}
