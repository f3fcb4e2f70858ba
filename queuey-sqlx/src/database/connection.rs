//! The interface to one connection of a database library. It needs only texts and integers.

use std::{borrow::Cow, time::Duration};

use queuey_core::{BoxFuture, store::sql_millis as millis};
use uuid::Uuid;

use crate::database::dialect::Dialect;

/// A connection, which may be inside a transaction.
pub trait Connection: Send {
    /// Returns the kind of the database.
    fn dialect(&self) -> Dialect;

    /// Runs statements without preparing them.
    fn script(&mut self, sql: String) -> BoxFuture<'_, sqlx::Result<()>>;

    /// Runs a statement, and returns the number of affected rows.
    fn execute(&mut self, statement: Statement<'_>) -> BoxFuture<'_, sqlx::Result<u64>>;

    /// Runs a query, and returns its rows.
    fn query(&mut self, statement: Statement<'_>) -> BoxFuture<'_, sqlx::Result<Box<dyn Rows>>>;
}

/// The result of a query.
pub trait Rows: Send {
    /// Returns the number of rows.
    fn count(&self) -> usize;

    /// Reads an integer, or `None` for a null.
    fn integer(&self, row: usize, column: usize) -> sqlx::Result<Option<i64>>;

    /// Reads a text, or `None` for a null.
    fn text(&self, row: usize, column: usize) -> sqlx::Result<Option<&str>>;
}

/// A statement in the dialect of its connection.
#[derive(Debug)]
pub struct Statement<'a> {
    /// The text, which consists only of this crate's constants, integers and ids.
    pub sql: String,
    /// The parameters.
    pub values: &'a [Value<'a>],
    /// False if the statement deserves no place in the connection's cache, which the application shares.
    pub is_cached: bool,
}

/// A parameter of a statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value<'a> {
    /// A 64-bit integer.
    Integer(i64),
    /// A string.
    Text(Cow<'a, str>),
}

/// Returns an array of [`Value`]s.
macro_rules! values {
    ($($value:expr),* $(,)?) => { [$($crate::database::Value::from($value)),*] };
}
pub(crate) use values;

impl Value<'_> {
    pub(crate) fn borrowed(&self) -> Value<'_> {
        match self {
            Value::Integer(integer) => Value::Integer(*integer),
            Value::Text(text) => Value::from(&**text),
        }
    }
}

impl From<i64> for Value<'_> {
    fn from(integer: i64) -> Self {
        Value::Integer(integer)
    }
}

impl From<u64> for Value<'_> {
    fn from(number: u64) -> Self {
        Value::Integer(number.try_into().unwrap_or(i64::MAX))
    }
}

impl From<Duration> for Value<'_> {
    fn from(duration: Duration) -> Self {
        Value::Integer(millis(duration))
    }
}

impl<'a> From<&'a str> for Value<'a> {
    fn from(text: &'a str) -> Self {
        Value::Text(Cow::Borrowed(text))
    }
}

impl<'a> From<&'a String> for Value<'a> {
    fn from(text: &'a String) -> Self {
        Value::Text(Cow::Borrowed(text))
    }
}

impl From<String> for Value<'_> {
    fn from(text: String) -> Self {
        Value::Text(Cow::Owned(text))
    }
}

impl From<Uuid> for Value<'_> {
    fn from(id: Uuid) -> Self {
        Value::from(id.to_string())
    }
}

/// A missing id is stored as an empty text.
impl From<Option<Uuid>> for Value<'_> {
    fn from(id: Option<Uuid>) -> Self {
        id.map_or(Value::from(""), Value::from)
    }
}
