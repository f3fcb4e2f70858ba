// An adapter for sqlx 0.8 on PostgreSQL: `store.on(&mut Adapter(&mut tx)).enqueue(&job)`.

use queuey::BoxFuture;
use queuey_sqlx::connection::{Connection, Rows, Statement, Value};
use queuey_sqlx::{Error, Result};
use sqlx::postgres::{PgArguments, PgRow};
use sqlx::{Executor, Postgres, Row, Transaction, query::Query};
use std::borrow::Cow;

pub(crate) struct Adapter<'a, 't>(pub(crate) &'a mut Transaction<'t, Postgres>);

impl Connection for Adapter<'_, '_> {
    fn has_transaction(&mut self) -> bool {
        true
    }

    fn script(&mut self, sql: String) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move { self.0.execute(sql.as_str()).await.map(drop).map_err(wrap) })
    }

    fn execute<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, Result<u64>> {
        Box::pin(async move { Ok(self.0.execute(bind(&statement)).await.map_err(wrap)?.rows_affected()) })
    }

    fn query<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, Result<Box<dyn Rows>>> {
        Box::pin(async move {
            let rows = self.0.fetch_all(bind(&statement)).await.map_err(wrap)?;
            Ok(Box::new(Fetched(rows)) as Box<dyn Rows>)
        })
    }
}

struct Fetched(Vec<PgRow>);

impl Rows for Fetched {
    fn count(&self) -> usize {
        self.0.len()
    }

    fn integer(&self, row: usize, column: usize) -> Result<Option<i64>> {
        self.0[row].try_get(column).map_err(wrap)
    }

    fn text(&self, row: usize, column: usize) -> Result<Option<Cow<'_, str>>> {
        self.0[row].try_get(column).map_err(wrap)
    }
}

fn bind<'a>(statement: &'a Statement<'_>) -> Query<'a, Postgres, PgArguments> {
    let query = sqlx::query(&statement.sql).persistent(statement.is_cached);
    statement.values.iter().fold(query, |query, value| match value {
        Value::Integer(integer) => query.bind(integer),
        Value::Text(text) => query.bind(&**text),
    })
}

fn wrap(error: sqlx::Error) -> Error {
    let state = error.as_database_error().and_then(|refusal| refusal.code()).map(Cow::into_owned);
    Error::of_library(error, state)
}
