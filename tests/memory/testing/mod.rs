//! The test support that users get: `queuey::testing` and the memory backend.

mod backend_inspection;
mod drain;
mod handlers_and_producers;
