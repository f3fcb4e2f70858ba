//! The three databases.

use queuey_core::store::paused_now_ms;
use sqlx::{AssertSqlSafe, Encode, Executor, Row, Type, query::Query};

use crate::{
    Database, Schema,
    db::{Dialect, Driver, Reply, Table, Value},
};

#[cfg(feature = "postgres")]
impl Dialect for sqlx::Postgres {
    const SCHEMA: &str = concat!(
        include_str!("../database/schema/postgres_restored.sql"),
        include_str!("../database/schema/postgres.sql")
    );
    const UPDATES: &[(Table, &str)] = &[
        (Table::Outbox, include_str!("../database/schema/postgres_2_outbox.sql")),
        (Table::Once, Schema::postgres_v2()),
    ];
    const STATUS_TABLES: &str = Schema::postgres_v3();
    const STATUS_UPDATES: &[(Table, &str)] = &[(Table::Tags, Schema::postgres_v4())];
    // A failed statement would abort the caller's transaction.
    const HAS_TAGS: &str = "has_table_privilege(to_regclass('queuey_tags'), 'insert') \
        and has_table_privilege(to_regclass('queuey_limits'), 'insert')";
    const LOCK_WAITS: Option<[&str; 3]> = Some([
        "set local lock_timeout = '10ms'",
        "set local lock_timeout = '250ms'",
        "set local lock_timeout = '7s'",
    ]);
    // A plan that was cached for an empty table would otherwise scan it.
    const BEGIN_WRITE: &str = "begin isolation level read committed; \
        set local enable_seqscan = off; set local enable_bitmapscan = off; set local jit = off; \
        set local idle_in_transaction_session_timeout = '5s'";
    const HAS_ARRAYS: bool = true;
    const POLLED_INSERT: Option<&str> = Some("/* polled */ ");
    // `substr` avoids unpacking a large envelope, but is slow because it counts characters.
    const LABEL: &str = r#"split_part(split_part(
        case when octet_length(envelope) < 2000 then envelope else substr(envelope, 1, 2000) end,
        '"queue":"', 2), '"', 1)"#;
    const NOW_MS: &str = "(extract(epoch from statement_timestamp()) * 1000)::bigint";
    // An outbox is usually empty, so its statistics suggest a table scan just when a backlog has built up.
    // A backlog also makes the planner compile each query, which takes longer than the batch.
    // The timeout unlocks the rows of a relay whose machine has vanished.
    const BEGIN: &str = "begin isolation level read committed; \
        set local enable_seqscan = off; set local enable_bitmapscan = off; set local enable_sort = off; \
        set local jit = off; set local idle_in_transaction_session_timeout = '5min'";
    const BEGIN_STEP: Option<&str> = Some(
        "begin isolation level read committed; \
        set local idle_in_transaction_session_timeout = '10s'; set local lock_timeout = '1s'",
    );
    // A stricter level would take its snapshot before the script's lock.
    const BEGIN_MIGRATION: Option<&str> = Some("begin isolation level read committed");
    const ABORTS_ON_ERROR: bool = true;
    const NUMBERS_PARAMETERS: bool = true;
    const DELETE_EXPIRED: Option<&str> = Some(
        "delete from queuey_once where name = any(array(\
        select name from queuey_once where expires_at <= NOW_MS limit ? for update skip locked))",
    );

    // If the statistics say that the table is empty, the planner may read the whole index of due times for each id.
    // An order makes it choose the primary key. The second test tells partitions apart, and suits no index.
    fn outbox_ids(test: &str) -> String {
        format!(
            "ctid = any(array(select ctid from queuey_outbox where id {test} order by id)) and id + 0 {test}"
        )
    }

    fn listen<'a>(pool: &'a sqlx::PgPool, wake: &'a tokio::sync::Notify) -> Reply<'a, ()> {
        Box::pin(async move {
            // A listener keeps its connection, which would starve a small pool of the application.
            let own = sqlx::PgPool::connect_lazy_with((*pool.connect_options()).clone());
            let mut listener = sqlx::postgres::PgListener::connect_with(&own).await?;
            listener.listen("queuey_outbox").await?;
            // The listener would reconnect without a pause for a whole outage.
            listener.eager_reconnect(false);
            wake.notify_one();
            while listener.try_recv().await?.is_some() {
                wake.notify_one();
            }
            Err(sqlx::Error::Io(std::io::ErrorKind::ConnectionAborted.into()))
        })
    }
}

#[cfg(feature = "sqlite")]
impl Dialect for sqlx::Sqlite {
    const SCHEMA: &str = Schema::sqlite();
    const UPDATES: &[(Table, &str)] = &[(Table::Once, Schema::sqlite_v2())];
    const STATUS_TABLES: &str = Schema::sqlite_v3();
    const STATUS_UPDATES: &[(Table, &str)] = &[(Table::Tags, Schema::sqlite_v4())];
    const BEGIN_WRITE: &str = "begin immediate";
    const LABEL: &str = r#"(case when instr(envelope, '"queue":"') = 0 then '' else
        substr(envelope, instr(envelope, '"queue":"') + 9,
            max(instr(substr(envelope, instr(envelope, '"queue":"') + 9, 600), '"') - 1, 0)) end)"#;
    const BEGIN_MIGRATION: Option<&str> = Some("begin immediate");
    const NOW_MS: &str = "cast(round((julianday('now') - 2440587.5) * 86400000) as integer)";
    const IS_EMBEDDED: bool = true;
    const BEGIN: &str = "begin";
    const LOCKS_ROWS: bool = false;
    const DELETE_EXPIRED: Option<&str> = Some(
        "delete from queuey_once where name in (\
        select name from queuey_once where expires_at <= NOW_MS limit ?)",
    );
}

#[cfg(feature = "mysql")]
impl Dialect for sqlx::MySql {
    const SCHEMA: &str = Schema::mysql();
    const UPDATES: &[(Table, &str)] = &[
        (Table::Outbox, include_str!("../database/schema/mysql_2_outbox.sql")),
        (Table::Once, include_str!("../database/schema/mysql_2_once.sql")),
    ];
    const STATUS_TABLES: &str = Schema::mysql_v3();
    const STATUS_UPDATES: &[(Table, &str)] = &[
        (Table::Jobs, include_str!("../database/schema/mysql_4_jobs.sql")),
        (Table::Tags, include_str!("../database/schema/mysql_4_tags.sql")),
    ];
    // Only MariaDB runs the comment, and allows no wait.
    const LOCK_WAITS: Option<[&str; 3]> = Some([
        "set innodb_lock_wait_timeout = 1 /*M! - 1 */",
        "set innodb_lock_wait_timeout = 1",
        "set innodb_lock_wait_timeout = 7",
    ]);
    const INSERT_NEW: (&str, &str) = ("insert ignore", "");
    const BEGIN_WRITE: &str = "set @queuey_idle = @@wait_timeout, @queuey_lock_wait = @@innodb_lock_wait_timeout, \
        wait_timeout = 5; set transaction isolation level read committed; begin";
    const AFTER_WRITE: &str =
        "; set wait_timeout = @queuey_idle, innodb_lock_wait_timeout = @queuey_lock_wait";
    const BY_PRIMARY_KEY: &str = "force index (primary)";
    const LIMIT_TABLE_WAITS: Option<&str> = Some("set lock_wait_timeout = 1");
    const LABEL: &str = r#"(if(locate('"queue":"', envelope) = 0, '',
        substring_index(substr(envelope, locate('"queue":"', envelope) + 9, 600), '"', 1)) collate utf8mb4_bin)"#;
    const NOW_MS: &str = "(timestampdiff(microsecond, '1970-01-01', utc_timestamp(3)) div 1000)";
    // The default level locks gaps, so enqueues would wait while the relay waits for the broker.
    const BEGIN: &str = "set transaction isolation level read committed; begin";
    // A table scan would wait for the rows of other relays and of open transactions.
    const OUTBOX_BY_DUE: &str = "queuey_outbox force index (queuey_outbox_due)";
    const OUTBOX_BY_ID: Option<&str> = Some("queuey_outbox force index (primary)");
    // With a list of ids, MariaDB 10.11 also waits for rows outside the list, even with an index hint.
    const MAX_IDS_PER_STATEMENT: usize = 1;
    const DELETE_EXPIRED: Option<&str> = None;
    const LIMIT_LOCK_WAITS: Option<[&str; 2]> = Some([
        "set @queuey_lock_wait = @@innodb_lock_wait_timeout, innodb_lock_wait_timeout = 1",
        "set innodb_lock_wait_timeout = @queuey_lock_wait",
    ]);
    const COUNTS_TAKEN_KEYS: bool = false;

    fn record_version(version: u8) -> String {
        format!("insert ignore into queuey_schema values ({version})")
    }

    fn replace_columns(key: &[&str], columns: &[&str]) -> String {
        let changes = columns.iter().map(|column| format!(", {column} = values({column})"));
        format!("on duplicate key update {0} = {0}{1}", key[0], String::from_iter(changes))
    }

    // Each assignment sees the earlier assignments, so `expires_at` must come last.
    fn replace_expired(columns: &[&str]) -> String {
        let change = |column| format!("{column} = if(expires_at <= NOW_MS, values({column}), {column})");
        format!("on duplicate key update {}", Vec::from_iter(columns.iter().map(change)).join(", "))
    }
}

macro_rules! impl_driver {
    ($database:ty) => {
        impl Database for $database {}

        impl Driver for $database {
            fn script<'a>(connection: &'a mut Self::Connection, sql: &str) -> Reply<'a, ()> {
                let running = connection.execute(sqlx::raw_sql(translate::<Self>(sql)));
                Box::pin(async { running.await.map(drop) })
            }

            fn execute_as<'a>(
                connection: &'a mut Self::Connection,
                is_common: bool,
                sql: &str,
                values: &[Value<'_>],
            ) -> Reply<'a, u64> {
                let running = connection.execute(bind::<Self>(sql, values).persistent(is_common));
                Box::pin(async { Ok(running.await?.rows_affected()) })
            }

            fn fetch_as<'a>(
                connection: &'a mut Self::Connection,
                is_common: bool,
                sql: &str,
                values: &[Value<'_>],
            ) -> Reply<'a, Vec<Self::Row>> {
                connection.fetch_all(bind::<Self>(sql, values).persistent(is_common))
            }

            fn integer(row: &Self::Row, column: usize) -> sqlx::Result<i64> {
                row.try_get(column)
            }

            fn text(row: &Self::Row, column: usize) -> sqlx::Result<&str> {
                row.try_get(column)
            }
        }
    };
}

#[cfg(feature = "postgres")]
impl_driver!(sqlx::Postgres);
#[cfg(feature = "sqlite")]
impl_driver!(sqlx::Sqlite);
#[cfg(feature = "mysql")]
impl_driver!(sqlx::MySql);

fn bind<'a, DB: Dialect>(sql: &str, values: &[Value<'a>]) -> Query<'static, DB, DB::Arguments>
where
    i64: Encode<'a, DB> + Type<DB>,
    &'a str: Encode<'a, DB> + Type<DB>,
{
    values.iter().fold(sqlx::query(translate::<DB>(sql)), |query, value| match *value {
        Value::Integer(integer) => query.bind(integer),
        Value::Text(text) => query.bind(text),
    })
}

/// Rewrites `NOW_MS` and `?` for a database. `sql` consists only of this crate's constants, integers and ids.
fn translate<DB: Dialect>(sql: &str) -> AssertSqlSafe<String> {
    let paused = DB::IS_EMBEDDED.then(paused_now_ms).flatten().map(|ms| ms.to_string());
    let mut sql = sql.replace("NOW_MS", paused.as_deref().unwrap_or(DB::NOW_MS));
    if DB::NUMBERS_PARAMETERS {
        let numbered =
            |(number, part)| if number == 0 { String::from(part) } else { format!("${number}{part}") };
        sql = sql.split('?').enumerate().map(numbered).collect();
    }
    AssertSqlSafe(sql)
}
