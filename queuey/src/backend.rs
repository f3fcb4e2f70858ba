//! Details of a [`Backend`](crate::Backend), for tests and for adapters of database libraries.

pub use queuey_core::{AckKind, backend::format_error_chain};
