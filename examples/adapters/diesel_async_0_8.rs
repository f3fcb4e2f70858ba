// An adapter for diesel-async 0.8 on PostgreSQL: `store.on(&mut Adapter(connection)).enqueue(&job)`.

use diesel::deserialize::{self, QueryableByName};
use diesel::query_builder::{BoxedSqlQuery, SqlQuery};
use diesel::result::{DatabaseErrorKind, Error as DieselError};
use diesel::sql_types::{BigInt, Binary, Nullable, Text};
use diesel::{QueryResult, pg::Pg, row::NamedRow, sql_query};
use diesel_async::{
    AnsiTransactionManager, AsyncPgConnection, RunQueryDsl, SimpleAsyncConnection, TransactionManager,
};
use queuey::BoxFuture;
use queuey_sqlx::connection::{Connection, Rows, Statement, Value};
use queuey_sqlx::{Error, Result};
use std::borrow::Cow;

pub(crate) struct Adapter<'a>(pub(crate) &'a mut AsyncPgConnection);

/// Converts queuey's error. A failed statement gets its own error back.
pub(crate) fn to_diesel(error: Error) -> DieselError {
    error.into_library().unwrap_or_else(|other| DieselError::QueryBuilderError(other.into()))
}

impl Connection for Adapter<'_> {
    fn has_transaction(&mut self) -> bool {
        let status = AnsiTransactionManager::transaction_manager_status_mut(self.0);
        matches!(status.transaction_depth(), Ok(Some(_)))
    }

    fn misses_raw_transactions(&self) -> bool {
        true
    }

    fn begin_own(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async { AnsiTransactionManager::begin_transaction(self.0).await.map_err(wrap) })
    }

    fn end_own(&mut self, commits: bool) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            if commits {
                AnsiTransactionManager::commit_transaction(self.0).await.map_err(wrap)
            } else {
                AnsiTransactionManager::rollback_transaction(self.0).await.map_err(wrap)
            }
        })
    }

    fn script(&mut self, sql: String) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move { self.0.batch_execute(&sql).await.map_err(wrap) })
    }

    fn execute<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, Result<u64>> {
        Box::pin(async { Ok(bind(statement).execute(self.0).await.map_err(wrap)? as u64) })
    }

    fn query<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, Result<Box<dyn Rows>>> {
        Box::pin(async {
            let rows = bind(statement).load(self.0).await.map_err(wrap)?;
            Ok(Box::new(Fetched(rows)) as Box<dyn Rows>)
        })
    }
}

struct Fetched(Vec<Columns>);

/// The bytes of each column, because diesel reads a row before its types are known.
struct Columns(Vec<Option<Vec<u8>>>);

impl QueryableByName<Pg> for Columns {
    fn build<'a>(row: &impl NamedRow<'a, Pg>) -> deserialize::Result<Self> {
        let columns = (0..row.field_count()).map(|column| row.get_value::<Nullable<Binary>, _, _>(column));
        Ok(Columns(columns.collect::<deserialize::Result<_>>()?))
    }
}

impl Rows for Fetched {
    fn count(&self) -> usize {
        self.0.len()
    }

    fn integer(&self, row: usize, column: usize) -> Result<Option<i64>> {
        let Some(bytes) = self.0[row].0[column].as_deref() else { return Ok(None) };
        let bytes = bytes.try_into().map_err(|error| Error::of_library(error, None))?;
        Ok(Some(i64::from_be_bytes(bytes)))
    }

    fn text(&self, row: usize, column: usize) -> Result<Option<Cow<'_, str>>> {
        Ok(self.0[row].0[column].as_deref().map(String::from_utf8_lossy))
    }
}

fn bind(statement: Statement<'_>) -> BoxedSqlQuery<'static, Pg, SqlQuery> {
    statement.values.iter().fold(sql_query(statement.sql).into_boxed(), |query, value| match value {
        Value::Integer(integer) => query.bind::<BigInt, _>(*integer),
        Value::Text(text) => query.bind::<Text, _>(text.to_string()),
    })
}

fn wrap(error: DieselError) -> Error {
    let state = sqlstate(&error).map(str::to_owned);
    Error::of_library(error, state)
}

/// Restores the SQLSTATE from diesel's kind of error. Returns `None` unless the server has refused a statement.
fn sqlstate(error: &DieselError) -> Option<&'static str> {
    let DieselError::DatabaseError(kind, _) = error else { return None };
    match kind {
        DatabaseErrorKind::UnableToSendCommand | DatabaseErrorKind::ClosedConnection => None,
        DatabaseErrorKind::NotNullViolation => Some("23502"),
        DatabaseErrorKind::ForeignKeyViolation => Some("23503"),
        DatabaseErrorKind::UniqueViolation => Some("23505"),
        DatabaseErrorKind::CheckViolation => Some("23514"),
        DatabaseErrorKind::ReadOnlyTransaction => Some("25006"),
        DatabaseErrorKind::SerializationFailure => Some("40001"),
        _ => Some("HY000"),
    }
}
