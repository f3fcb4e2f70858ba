//! Raw SQL on all three databases. The simulation uses this file too.

use queuey::BoxFuture;
use queuey_sqlx::Database;
use sqlx::{AssertSqlSafe, Executor, Row};

/// A database on which tests can run their own SQL.
pub(crate) trait Db: Database {
    const KIND: &str;

    /// Runs SQL, and returns the first column, which must be text.
    fn run<'a>(connection: &'a mut Self::Connection, sql: &str) -> BoxFuture<'a, sqlx::Result<Vec<String>>>;
}

macro_rules! impl_db {
    ($($database:ident $kind:literal),+) => {$(
        impl Db for sqlx::$database {
            const KIND: &str = $kind;

            fn run<'a>(
                connection: &'a mut Self::Connection,
                sql: &str,
            ) -> BoxFuture<'a, sqlx::Result<Vec<String>>> {
                let rows = connection.fetch_all(sqlx::raw_sql(AssertSqlSafe(sql)));
                Box::pin(async { rows.await?.iter().map(|row| row.try_get(0)).collect() })
            }
        }
    )+};
}

impl_db!(Postgres "postgres", Sqlite "sqlite", MySql "mysql");
