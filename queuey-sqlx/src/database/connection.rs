//! The interface to one connection of a database library. It needs only texts and integers.

use std::{borrow::Cow, time::Duration};

use queuey_core::{BoxFuture, store::sql_millis as millis};
use uuid::Uuid;

use crate::{Error, Result};

/// The application's connection or transaction, in the database of its [`Store`](crate::Store).
///
/// Wrap each error of the library with [`Error::of_library`](crate::Error::of_library). The repository has tested
/// implementations to copy, in `examples/adapters`.
pub trait Connection: Send {
    /// Returns `true` inside a transaction.
    fn has_transaction(&mut self) -> bool;

    /// Returns `true` if [`has_transaction`](Self::has_transaction) doesn't know of a transaction that raw SQL began. The store
    /// then asks the server before it begins and commits its own. Default: `false`.
    fn misses_raw_transactions(&self) -> bool {
        false
    }

    /// Begins a transaction for one call outside any, because its statements must commit together. Default: refuses the call.
    fn begin_own(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async { Err(Error::NoTransaction) })
    }

    /// Commits the transaction of [`begin_own`](Self::begin_own), or rolls it back.
    fn end_own(&mut self, commits: bool) -> BoxFuture<'_, Result<()>> {
        self.script(if commits { "commit" } else { "rollback" }.to_owned())
    }

    /// Runs one or several statements without preparing them.
    fn script(&mut self, sql: String) -> BoxFuture<'_, Result<()>>;

    /// Runs a statement, and returns the number of affected rows. On MySQL, that must include the rows that were found but
    /// not changed.
    fn execute<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, Result<u64>>;

    /// Runs a query, and returns its rows.
    fn query<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, Result<Box<dyn Rows>>>;
}

/// The result of a query. Rows and columns count from zero.
pub trait Rows: Send {
    /// Returns the number of rows.
    fn count(&self) -> usize;

    /// Reads a 64-bit integer, or `None` for a null.
    fn integer(&self, row: usize, column: usize) -> Result<Option<i64>>;

    /// Reads a text, or `None` for a null.
    fn text(&self, row: usize, column: usize) -> Result<Option<Cow<'_, str>>>;
}

/// The argument of [`Store::on`](crate::Store::on): a [`Connection`], a connection of diesel-async, or a transaction or an executor of
/// SeaORM. `Library` only
/// distinguishes the implementations, and is always inferred.
#[diagnostic::on_unimplemented(
    message = "queuey can't run statements on `{Self}`",
    label = "expected `&mut` of a transaction or a connection",
    note = "a shared reference doesn't work, because no other statement may run during the call",
    note = "without a transaction, call `store.enqueue(&job)`",
    note = "otherwise, enable the feature `diesel-async` or `sea-orm` of queuey-sqlx, and check the library's version; or implement `Connection`"
)]
pub trait AsConnection<Library> {
    /// Borrows the value as a connection.
    fn as_connection(&mut self) -> Box<dyn Connection + '_>;
}

impl<C: Connection + ?Sized> AsConnection<()> for C {
    fn as_connection(&mut self) -> Box<dyn Connection + '_> {
        Box::new(self)
    }
}

impl<C: Connection + ?Sized> Connection for &mut C {
    fn has_transaction(&mut self) -> bool {
        C::has_transaction(self)
    }

    fn misses_raw_transactions(&self) -> bool {
        C::misses_raw_transactions(self)
    }

    fn begin_own(&mut self) -> BoxFuture<'_, Result<()>> {
        C::begin_own(self)
    }

    fn end_own(&mut self, commits: bool) -> BoxFuture<'_, Result<()>> {
        C::end_own(self, commits)
    }

    fn script(&mut self, sql: String) -> BoxFuture<'_, Result<()>> {
        C::script(self, sql)
    }

    fn execute<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, Result<u64>> {
        C::execute(self, statement)
    }

    fn query<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, Result<Box<dyn Rows>>> {
        C::query(self, statement)
    }
}

/// A statement in the dialect of its connection.
#[derive(Debug)]
#[non_exhaustive]
pub struct Statement<'a> {
    /// The text, which consists only of this crate's constants, integers and ids.
    pub sql: String,
    /// The parameters, for `$1` and so on with PostgreSQL, and otherwise for each `?`.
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
    pub(crate) fn into_owned(self) -> Value<'static> {
        match self {
            Value::Integer(integer) => Value::Integer(integer),
            Value::Text(text) => text.into_owned().into(),
        }
    }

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
