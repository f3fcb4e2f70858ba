//! The lowest floor: the way to a database.

pub(crate) mod schema;
pub(crate) mod text;
