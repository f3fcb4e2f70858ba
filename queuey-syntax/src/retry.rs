//! The values and limits of the keys of `retry(…)`.

/// Values of the key `backoff`.
pub const BACKOFFS: [&str; 4] = ["none", "fixed", "exponential", "steps"];

/// Default of the key `backoff`.
pub const DEFAULT_BACKOFF: &str = "exponential";

/// Default of the key `base`, in milliseconds.
pub const DEFAULT_BASE_MS: u64 = 1_000;

/// Maximum delay in milliseconds. The expiry of a hold queue is twice its delay and must fit in 32 bits.
pub const MAX_DELAY_MS: u64 = u32::MAX as u64 / 2;
