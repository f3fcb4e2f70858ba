//! A worker whose backend refuses, hangs or loses deliveries.

mod failed_settlements;
mod refusals_and_hangs;
mod subscribing;
