//! The type of a job's signal, without that type.

use serde::{Serialize, de::DeserializeOwned};

#[cfg(feature = "contract")]
use super::payload_type::PayloadType;

/// The type of a job's [signal](crate::Signalled), as [`Job::JOB_SIGNAL`](crate::Job::JOB_SIGNAL) names it.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct SignalType {
    #[cfg(feature = "contract")]
    pub(crate) payload: fn() -> PayloadType,
}

impl SignalType {
    /// Returns the description of `S`.
    pub const fn of<S: Serialize + DeserializeOwned>() -> Self {
        SignalType {
            #[cfg(feature = "contract")]
            payload: PayloadType::of_signal::<S>,
        }
    }
}
