//! The optional index of the unsuccessful states in `queuey_jobs`.

use std::time::Duration;

use tracing::warn;

use crate::{
    Result,
    database::{
        dialect::{Dialect, Mode},
        driver::Ping,
        driver::Pooled,
        pool::Pool,
        records::read_all,
        schema::Schema,
        transaction::{Transaction, transact},
    },
};

/// The settings that would end a build. `transaction_timeout` exists from PostgreSQL 17.
const TIME_LIMITS: &str =
    "pg_settings where name in ('statement_timeout', 'lock_timeout', 'transaction_timeout')";

/// Returns `true` if the index is complete.
pub(crate) async fn exists(tx: &mut Transaction<'_>) -> Result<bool> {
    let sql = match tx.dialect {
        Dialect::Postgres => {
            "select 1 from pg_index where indexrelid = to_regclass('queuey_jobs_state') \
             and indrelid = to_regclass('queuey_jobs') and indisvalid"
        }
        Dialect::MySql => {
            "select 1 from information_schema.statistics where table_schema = database() \
             and table_name = 'queuey_jobs' and index_name = 'queuey_jobs_state'"
        }
        Dialect::Sqlite => "select 1 from sqlite_master where name = 'queuey_jobs_state'",
    };
    tx.exists(sql, &[]).await
}

/// Returns the words between the table and its conditions that make a query use the index.
pub(crate) fn condition(dialect: Dialect) -> &'static str {
    match dialect {
        Dialect::MySql => "force index (queuey_jobs_state) where",
        _ => "where state || '' <> 'succeeded' and",
    }
}

/// Builds the index on PostgreSQL unless it is complete, and drops the invalid indexes that interrupted builds have left.
pub(super) async fn build_concurrently(pool: &Pool) -> Result<()> {
    let statements = transact!(pool, Mode::Read, |tx| statements_of_build(tx).await).await?;
    if statements.is_empty() {
        return Ok(());
    }
    // A connection of the pool would keep the settings if this call is dropped.
    let mut pooled = pool.outside().acquire_within(Duration::MAX, Ping::AsUsual).await?;
    let built = run_without_time_limits(&mut *pooled, statements).await;
    pooled.close();
    built
}

async fn run_without_time_limits(pooled: &mut dyn Pooled, statements: Vec<String>) -> Result<()> {
    let changed_session = set_time_limits(pooled, "'0'", "setting <> '0'").await?;
    let running = async {
        for statement in statements {
            pooled.connection().script(statement).await?;
        }
        Ok(())
    };
    let result = running.await;
    // Behind a pooler, the session outlasts the connection.
    if let Some(session) = changed_session
        && set_time_limits(pooled, "reset_val", "true").await.ok() != Some(Some(session))
    {
        warn!(
            session,
            "a pooler may keep a session without its time limits: end it with `pg_terminate_backend`"
        );
    }
    result
}

/// Changes the time limits that meet a condition. Returns the session's process, or `None` if no limit has changed.
async fn set_time_limits(pooled: &mut dyn Pooled, value: &str, condition: &str) -> Result<Option<i64>> {
    let sql = format!(
        "select pg_backend_pid()::bigint, set_config(name, {value}, false) from {TIME_LIMITS} and {condition}"
    );
    Ok(read_all(&*pooled.fetch_script(sql).await?)?.pop())
}

async fn statements_of_build(tx: &mut Transaction<'_>) -> Result<Vec<String>> {
    let sql = "select 'drop index concurrently if exists ' || indexrelid::regclass \
         from pg_index join pg_class on oid = indexrelid \
         where indrelid = to_regclass('queuey_jobs') and not indisvalid \
         and (relname = 'queuey_jobs_state' or starts_with(relname, 'queuey_jobs_state_cc'))";
    let mut statements = tx.query(sql, &[]).await?;
    if !exists(tx).await? {
        statements.push(Schema::postgres_state_index().to_owned());
    }
    Ok(statements)
}
