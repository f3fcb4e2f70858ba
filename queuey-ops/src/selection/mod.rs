//! Selects ready, delayed and dead jobs by the same conditions. No I/O.

pub(crate) mod letter;
pub(crate) mod delay_kind;
pub(crate) mod search;
pub(crate) mod reasons;
pub(crate) mod filter;
