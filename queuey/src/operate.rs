//! The number of ready jobs in a queue, without the feature `ops`: `backend.operate()?.level("shop.mails").await?`.

pub use queuey_core::operate::{Level, Operable, Operate};
