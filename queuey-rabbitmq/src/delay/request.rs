//! A requested delay, and its rounding for hold queues and delay levels.

use std::{sync::Arc, time::Duration};

use queuey_core::{Error, MAX_DELAY, QueueConfig, Result};

use crate::topology::{LevelRoute, MAX_LEVEL_DELAY, deferred_ttl_ms};

/// A delay, its rounding step, and the queue that receives the job afterwards.
#[derive(Debug, Clone)]
pub(crate) struct DelayRequest {
    pub(crate) config: Arc<QueueConfig>,
    pub(crate) delay: Duration,
    pub(crate) granularity: Duration,
    /// Allows a slightly longer delay if the hold queue for this delay exists with other arguments.
    pub(crate) may_be_longer: bool,
}

impl DelayRequest {
    /// Returns the TTL of the hold queue: the delay in milliseconds, rounded up to the granularity.
    ///
    /// # Errors
    ///
    /// [`Error::DelayTooLong`].
    pub(crate) fn ttl_ms(&self) -> Result<u32> {
        deferred_ttl_ms(self.delay, self.granularity)
            .ok_or(Error::DelayTooLong { delay: self.delay, max: MAX_DELAY })
    }

    /// Returns the route through the delay levels. A zero delay counts as one granularity.
    pub(super) fn route(&self) -> Result<LevelRoute> {
        let delay = if self.delay.is_zero() { self.granularity } else { self.delay };
        LevelRoute::of(delay).ok_or(Error::DelayTooLong { delay, max: MAX_LEVEL_DELAY })
    }

    /// Returns the delay in milliseconds, rounded up.
    pub(super) fn delay_ms(&self) -> u64 {
        u64::try_from(self.delay.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
    }

    /// Returns the TTL for a delay that is `times` granularities longer.
    pub(super) fn extended_ttl_ms(&self, times: u32) -> Result<u32> {
        let more = self.granularity.max(Duration::from_millis(1)).saturating_mul(times);
        DelayRequest { delay: self.delay.saturating_add(more), ..self.clone() }.ttl_ms()
    }
}
