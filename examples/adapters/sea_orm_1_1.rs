// An adapter for SeaORM 1.1 on all three databases: `store.on(&mut Adapter(&transaction)).enqueue(&job)`.

use queuey::{BoxFuture, backend::format_error_chain};
use queuey_sqlx::Error;
use queuey_sqlx::connection::{Connection, Rows, Statement, Value};
use sea_orm::{ConnectionTrait, DatabaseTransaction, DbErr, QueryResult, RuntimeErr};
use std::borrow::Cow;

pub(crate) struct Adapter<'a>(pub(crate) &'a DatabaseTransaction);

/// Converts queuey's error. A failed statement gets its own error back.
pub(crate) fn to_sea_orm(error: Error) -> DbErr {
    error.into_library().unwrap_or_else(|other| DbErr::Custom(format_error_chain(&other)))
}

impl Connection for Adapter<'_> {
    fn has_transaction(&mut self) -> bool {
        true
    }

    fn script(&mut self, sql: String) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move { self.0.execute_unprepared(&sql).await.map(drop).map_err(wrap) })
    }

    fn execute<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(async { Ok(self.0.execute(bind(self.0, statement)).await.map_err(wrap)?.rows_affected()) })
    }

    fn query<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, Result<Box<dyn Rows>, Error>> {
        Box::pin(async {
            let rows = self.0.query_all(bind(self.0, statement)).await.map_err(wrap)?;
            Ok(Box::new(Fetched(rows)) as Box<dyn Rows>)
        })
    }
}

struct Fetched(Vec<QueryResult>);

impl Rows for Fetched {
    fn count(&self) -> usize {
        self.0.len()
    }

    fn integer(&self, row: usize, column: usize) -> Result<Option<i64>, Error> {
        self.0[row].try_get_by_index(column).map_err(wrap)
    }

    fn text(&self, row: usize, column: usize) -> Result<Option<Cow<'_, str>>, Error> {
        let text: Option<String> = self.0[row].try_get_by_index(column).map_err(wrap)?;
        Ok(text.map(Cow::Owned))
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
