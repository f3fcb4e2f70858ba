//! The outbox, `Once` and unique jobs on PostgreSQL, SQLite and MariaDB.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

/// Declares one test per database for each function that takes a `Store`. `$open` creates the store.
macro_rules! on_each_database {
    ($open:ident: $($test:ident),+ $(,)?) => {
        on_each_database!(@ postgres Postgres $open $($test)+);
        on_each_database!(@ sqlite Sqlite $open $($test)+);
        on_each_database!(@ mysql MySql $open $($test)+);
    };
    (@ $module:ident $database:ident $open:ident $($test:ident)+) => {
        mod $module {$(
            #[tokio::test]
            async fn $test() {
                if let Some(store) = crate::store::Store::<sqlx::$database>::$open().await {
                    super::$test(store).await;
                }
            }
        )+}
    };
}

mod store;
mod jobs;
mod gate;
mod process;

mod outbox;
mod once;
mod unique;
mod busy;
mod crashes;
