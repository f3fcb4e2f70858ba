//! [`Connection`] for the three databases of sqlx.

use std::borrow::Cow;

use queuey_core::BoxFuture;
use sqlx::{AssertSqlSafe, Encode, Executor, Row, Type, query::Query};

use crate::database::{
    connection::{Connection, Rows, Statement, Value},
    dialect::Dialect,
    driver::{Database, Driver},
};

macro_rules! impl_driver {
    ($database:ident, $connection:ty, $row:ty $(, $listen:path)?) => {
        impl Database for sqlx::$database {}

        impl super::sealed::Dialect for sqlx::$database {
            const QUEUEY_DIALECT: Dialect = Dialect::$database;
        }

        impl Driver for sqlx::$database {
            fn erase_connection(connection: &mut $connection) -> &mut dyn Connection {
                connection
            }

            fn fetch_script(connection: &mut $connection, sql: String) -> BoxFuture<'_, crate::Result<Box<dyn Rows>>> {
                let running = connection.fetch_all(sqlx::raw_sql(AssertSqlSafe(sql)));
                Box::pin(async { Ok(Box::new(running.await?) as Box<dyn Rows>) })
            }

            $(fn listen_for_commits<'a>(
                pool: &'a sqlx::Pool<Self>,
                commits: super::Commits<'a>,
            ) -> BoxFuture<'a, crate::Result<()>> {
                Box::pin($listen(pool, commits))
            })?
        }

        impl Connection for $connection {
            fn has_transaction(&mut self) -> bool {
                sqlx::Connection::is_in_transaction(self)
            }

            fn script(&mut self, sql: String) -> BoxFuture<'_, crate::Result<()>> {
                let running = Executor::execute(self, sqlx::raw_sql(AssertSqlSafe(sql)));
                Box::pin(async { Ok(running.await.map(drop)?) })
            }

            fn execute<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, crate::Result<u64>> {
                let running = Executor::execute(self, bind::<sqlx::$database>(statement));
                Box::pin(async { Ok(running.await?.rows_affected()) })
            }

            fn query<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, crate::Result<Box<dyn Rows>>> {
                let running = self.fetch_all(bind::<sqlx::$database>(statement));
                Box::pin(async { Ok(Box::new(running.await?) as Box<dyn Rows>) })
            }
        }

        impl Rows for Vec<$row> {
            fn count(&self) -> usize {
                self.len()
            }

            fn integer(&self, row: usize, column: usize) -> crate::Result<Option<i64>> {
                Ok(self[row].try_get(column)?)
            }

            fn text(&self, row: usize, column: usize) -> crate::Result<Option<Cow<'_, str>>> {
                Ok(self[row].try_get::<Option<&str>, _>(column)?.map(Cow::Borrowed))
            }
        }
    };
}

#[cfg(feature = "postgres")]
impl_driver!(Postgres, sqlx::PgConnection, sqlx::postgres::PgRow, super::listener::listen);
#[cfg(feature = "sqlite")]
impl_driver!(Sqlite, sqlx::SqliteConnection, sqlx::sqlite::SqliteRow);
#[cfg(feature = "mysql")]
impl_driver!(MySql, sqlx::MySqlConnection, sqlx::mysql::MySqlRow);

fn bind<'a, DB>(statement: Statement<'a>) -> Query<'static, DB, DB::Arguments>
where
    DB: sqlx::Database + sqlx::database::HasStatementCache,
    i64: Encode<'a, DB> + Type<DB>,
    &'a str: Encode<'a, DB> + Type<DB>,
{
    let query = sqlx::query(AssertSqlSafe(statement.sql)).persistent(statement.is_cached);
    statement.values.iter().fold(query, |query, value| match value {
        Value::Integer(integer) => query.bind(*integer),
        Value::Text(text) => query.bind(&**text),
    })
}
