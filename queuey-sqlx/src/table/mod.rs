//! The second floor: one module for each table, with its typed rows and its statements.
//!
//! The floors above see no SQL and no stored encoding. Some columns have several meanings, which
//! these modules turn into enums. Add no further such value: new state gets a column or a table.

pub(crate) mod time;
pub(crate) mod clock;
pub(crate) mod owner;
pub(crate) mod key_id;
pub(crate) mod once;
pub(crate) mod outbox;
pub(crate) mod leaders;
pub(crate) mod relay_files;
pub(crate) mod tags;
pub(crate) mod cursors;
pub(crate) mod limits;
pub(crate) mod jobs;
pub(crate) mod signals;
pub(crate) mod groups;
pub(crate) mod due_work;
