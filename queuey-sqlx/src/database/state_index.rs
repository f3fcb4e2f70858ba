//! The optional index of the unsuccessful states in `queuey_jobs`.

use crate::{
    Result,
    database::{dialect::Dialect, transaction::Transaction},
};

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
