//! [`Connection`] for the transactions of SeaORM.

use std::borrow::Cow;

use queuey_core::{BoxFuture, backend::format_error_chain};
use sea_orm::{ConnectionTrait, DatabaseTransaction, DbErr, QueryResult, RuntimeErr};

use crate::{
    Error, Result,
    database::connection::{AsConnection, Connection, Rows, Statement, Value},
};

impl Connection for &DatabaseTransaction {
    fn has_transaction(&mut self) -> bool {
        true
    }

    fn script(&mut self, sql: String) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move { self.execute_unprepared(&sql).await.map(drop).map_err(wrap) })
    }

    fn execute<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, Result<u64>> {
        Box::pin(async { Ok(self.execute_raw(bind(self, statement)).await.map_err(wrap)?.rows_affected()) })
    }

    fn query<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, Result<Box<dyn Rows>>> {
        Box::pin(async {
            Ok(Box::new(self.query_all_raw(bind(self, statement)).await.map_err(wrap)?) as Box<dyn Rows>)
        })
    }
}

impl AsConnection<DatabaseTransaction> for DatabaseTransaction {
    fn as_connection(&mut self) -> Box<dyn Connection + '_> {
        Box::new(&*self)
    }
}

impl Rows for Vec<QueryResult> {
    fn count(&self) -> usize {
        self.len()
    }

    fn integer(&self, row: usize, column: usize) -> Result<Option<i64>> {
        self[row].try_get_by_index(column).map_err(wrap)
    }

    fn text(&self, row: usize, column: usize) -> Result<Option<Cow<'_, str>>> {
        Ok(self[row].try_get_by_index::<Option<String>>(column).map_err(wrap)?.map(Cow::Owned))
    }
}

/// A failed statement gets its own error back.
impl From<Error> for DbErr {
    fn from(error: Error) -> Self {
        error.into_library().unwrap_or_else(|other| DbErr::Custom(format_error_chain(&other)))
    }
}

fn bind(transaction: &DatabaseTransaction, statement: Statement<'_>) -> sea_orm::Statement {
    let values = statement.values.iter().map(|value| match value {
        Value::Integer(integer) => (*integer).into(),
        Value::Text(text) => text.to_string().into(),
    });
    sea_orm::Statement::from_sql_and_values(transaction.get_database_backend(), statement.sql, values)
}

fn wrap(error: DbErr) -> Error {
    let state = match &error {
        DbErr::Exec(RuntimeErr::SqlxError(cause)) | DbErr::Query(RuntimeErr::SqlxError(cause)) => {
            cause.as_database_error().and_then(|refusal| refusal.code()).map(Cow::into_owned)
        }
        _ => None,
    };
    Error::of_library(error, state)
}
