//! An open transaction of each library, behind one trait.

use diesel_async::{AsyncMysqlConnection, AsyncPgConnection, sync_connection_wrapper::SyncConnectionWrapper};
use queuey::BoxFuture;
use queuey_sqlx::connection::{AsConnection, Connection};
use sea_orm::DatabaseTransaction;

use crate::{
    open::{Diesel, Open, impl_open},
    test_database::{Db, connect},
};

mod recipe {
    use sqlx08 as sqlx;
    include!("../../examples/adapters/sqlx_0_8.rs");
}

/// Passes each library and database to the macro that declares their cases.
macro_rules! list_libraries {
    ($declare:ident) => {
        $declare! {
            sqlx_on_postgres: Postgres crate::transactions::with_sqlx::<sqlx::Postgres>,
            sqlx_on_mysql: MySql crate::transactions::with_sqlx::<sqlx::MySql>,
            sqlx_on_sqlite: Sqlite crate::transactions::with_sqlx::<sqlx::Sqlite>,
            diesel_on_postgres: Postgres crate::transactions::with_diesel,
            diesel_on_mysql: MySql crate::transactions::with_diesel,
            diesel_on_sqlite: Sqlite crate::transactions::with_diesel,
            sea_orm_on_postgres: Postgres crate::open::with_sea_orm,
            sea_orm_on_mysql: MySql crate::open::with_sea_orm,
            sea_orm_on_sqlite: Sqlite crate::open::with_sea_orm,
            recipe_on_postgres: Postgres crate::transactions::with_recipe,
        }
    };
}
pub(crate) use list_libraries;

pub(crate) type AsyncSqlite = SyncConnectionWrapper<diesel::SqliteConnection>;

impl_open!(<DB> for sqlx::Transaction<'static, DB>, |tx| Box::new(tx));
impl_open!(for sqlx08::Transaction<'static, sqlx08::Postgres>, |tx| Box::new(recipe::Adapter(tx)));
impl_open!(for DatabaseTransaction, |tx| tx.as_connection());
impl_open!(for Diesel<AsyncPgConnection>, |tx| tx.0.as_connection());
impl_open!(for Diesel<AsyncMysqlConnection>, |tx| tx.0.as_connection());
impl_open!(for Diesel<AsyncSqlite>, |tx| tx.0.as_connection());

pub(crate) fn with_diesel(url: &str) -> BoxFuture<'_, Box<dyn Open>> {
    Box::pin(async move {
        match url.split(':').next() {
            Some("postgres") => {
                Box::new(Diesel::<AsyncPgConnection>::begin(url, "select 1").await) as Box<dyn Open>
            }
            Some("mysql") => Box::new(Diesel::<AsyncMysqlConnection>::begin(url, "select 1").await),
            _ => Box::new(Diesel::<AsyncSqlite>::begin(url, "pragma busy_timeout = 60000").await),
        }
    })
}

pub(crate) fn with_sqlx<DB: Db>(url: &str) -> BoxFuture<'_, Box<dyn Open>> {
    Box::pin(async move { Box::new(connect::<DB>(url).begin().await.unwrap()) as _ })
}

pub(crate) fn with_recipe(url: &str) -> BoxFuture<'_, Box<dyn Open>> {
    Box::pin(async move { Box::new(sqlx08::PgPool::connect_lazy(url).unwrap().begin().await.unwrap()) as _ })
}
