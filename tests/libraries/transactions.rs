//! An open transaction of each library, behind one trait.

use diesel_async::{
    AsyncConnection, AsyncMysqlConnection, AsyncPgConnection, TransactionManager,
    sync_connection_wrapper::SyncConnectionWrapper,
};
use queuey::BoxFuture;
use queuey_sqlx::connection::{AsConnection, Connection};
use sea_orm::{DatabaseTransaction, TransactionTrait};

use crate::test_database::{Db, connect};

mod recipe {
    use sqlx08 as sqlx;
    include!(concat!(env!("OUT_DIR"), "/database-adapter.rs"));
}

pub(crate) type Begin = fn(&str) -> BoxFuture<'_, Box<dyn Open>>;

pub(crate) trait Open: Send {
    fn connection(&mut self) -> Box<dyn Connection + '_>;

    fn end(self: Box<Self>, commits: bool) -> BoxFuture<'static, ()>;
}

/// Implements [`Open`] for a type with the methods `commit` and `rollback`.
macro_rules! impl_open {
    ($(<$db:ident>)? for $type:ty, |$tx:ident| $connection:expr) => {
        impl$(<$db: Db>)? Open for $type {
            fn connection(&mut self) -> Box<dyn Connection + '_> {
                let $tx = self;
                $connection
            }

            fn end(self: Box<Self>, commits: bool) -> BoxFuture<'static, ()> {
                Box::pin(async move { if commits { self.commit().await } else { self.rollback().await }.unwrap() })
            }
        }
    };
}

type AsyncSqlite = SyncConnectionWrapper<diesel::SqliteConnection>;

impl_open!(<DB> for sqlx::Transaction<'static, DB>, |tx| Box::new(tx));
impl_open!(for sqlx08::Transaction<'static, sqlx08::Postgres>, |tx| Box::new(recipe::Adapter(tx)));
impl_open!(for DatabaseTransaction, |tx| tx.as_connection());
impl_open!(for Diesel<AsyncPgConnection>, |tx| tx.0.as_connection());
impl_open!(for Diesel<AsyncMysqlConnection>, |tx| tx.0.as_connection());
impl_open!(for Diesel<AsyncSqlite>, |tx| tx.0.as_connection());

struct Diesel<C>(C);

impl<C: AsyncConnection> Diesel<C> {
    async fn begin(url: &str, setup: &str) -> Self {
        let mut connection = C::establish(&diesel_url(url)).await.unwrap();
        connection.batch_execute(setup).await.unwrap();
        C::TransactionManager::begin_transaction(&mut connection).await.unwrap();
        Diesel(connection)
    }

    async fn commit(mut self) -> diesel::QueryResult<()> {
        C::TransactionManager::commit_transaction(&mut self.0).await
    }

    async fn rollback(mut self) -> diesel::QueryResult<()> {
        C::TransactionManager::rollback_transaction(&mut self.0).await
    }
}

/// Returns an address at which diesel tries only the socket.
pub(crate) fn diesel_url(url: &str) -> String {
    if url.starts_with("postgres") { url.replace("@localhost/", "@/") } else { url.to_owned() }
}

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

pub(crate) fn with_sea_orm(url: &str) -> BoxFuture<'_, Box<dyn Open>> {
    Box::pin(
        async move { Box::new(sea_orm::Database::connect(url).await.unwrap().begin().await.unwrap()) as _ },
    )
}

pub(crate) fn with_sqlx<DB: Db>(url: &str) -> BoxFuture<'_, Box<dyn Open>> {
    Box::pin(async move { Box::new(connect::<DB>(url).begin().await.unwrap()) as _ })
}

pub(crate) fn with_recipe(url: &str) -> BoxFuture<'_, Box<dyn Open>> {
    Box::pin(async move { Box::new(sqlx08::PgPool::connect_lazy(url).unwrap().begin().await.unwrap()) as _ })
}
