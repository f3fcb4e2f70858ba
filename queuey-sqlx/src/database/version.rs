//! The versions of the tables, and the query that recognizes each.

use crate::{
    Result,
    database::{dialect::Dialect, failure::Failure, transaction::Transaction},
};

/// A step of the migration. Each is recognized by itself, because `queuey_schema` may have lost its rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    /// The first part of version 2: the outbox has scopes.
    V2Outbox,
    /// Keys have their details.
    V2,
    /// The tables of statuses exist.
    V3,
    /// The first part of version 4: statuses have their further columns.
    V4Jobs,
    /// The tables of tags and limits exist, and this user may read them.
    V4,
    /// The table of leaders exists beside the outbox, and this user may read it.
    V5,
    /// The first part of version 6: limits have their pauses.
    V6Limits,
    /// The table of signals exists beside the outbox, and this user may read it.
    V6,
    /// The first part of version 7: statuses have their queue set.
    V7Jobs,
    /// The second part: so have keys and marks.
    V7Once,
    /// Signals have their kind of sender.
    V7,
}

impl Version {
    /// Returns `true` if the tables have this version.
    pub(super) async fn is_present(self, tx: &mut Transaction<'_>) -> Result<bool> {
        let sql = format!("select 1 from (select 1) one where {}", self.condition(tx.dialect));
        match tx.exists(&sql, &[]).await {
            Err(error) if self.is_refuted_by(Failure::of(&error)) => Ok(false),
            result => result,
        }
    }

    fn condition(self, dialect: Dialect) -> String {
        let (table, column) = match self {
            Version::V2Outbox => ("queuey_outbox", "scope"),
            Version::V2 => ("queuey_once", "key_mode"),
            Version::V3 => ("queuey_cursors", "id"),
            Version::V4Jobs => ("queuey_jobs", "successor"),
            Version::V4 => ("queuey_tags, queuey_limits", "tag"),
            Version::V5 => ("queuey_leaders", "relay"),
            Version::V6Limits => ("queuey_limits", "paused_until"),
            Version::V6 => ("queuey_signals", "outcome"),
            Version::V7Jobs => ("queuey_jobs", "cancelled_run"),
            Version::V7Once => ("queuey_once", "queue_set"),
            Version::V7 => ("queuey_signals", "by_operator"),
        };
        // On PostgreSQL, a failed statement would abort the transaction.
        match (dialect, self) {
            (Dialect::Postgres, Version::V4) => "has_table_privilege(to_regclass('queuey_tags'), 'select') \
                 and has_table_privilege(to_regclass('queuey_limits'), 'select')"
                .to_owned(),
            // The search path of a tenant may lead to the table of another set.
            (Dialect::Postgres, Version::V5 | Version::V6) => format!(
                "exists (select from pg_class own join pg_class outbox using (relnamespace) \
                 where own.oid = to_regclass('{table}') and outbox.oid = to_regclass('queuey_outbox') \
                 and has_table_privilege(own.oid, 'select'))"
            ),
            (Dialect::Postgres, _) => format!(
                "exists (select from pg_attribute where attrelid = to_regclass('{table}') and attname = '{column}')"
            ),
            _ => format!("(select count({column}) from {table} where 1 = 0) = 0"),
        }
    }

    /// Returns `true` if this failure of the probe means that the version is missing.
    fn is_refuted_by(self, failure: Failure) -> bool {
        match self {
            Version::V2Outbox
            | Version::V2
            | Version::V4Jobs
            | Version::V6Limits
            | Version::V7Jobs
            | Version::V7Once
            | Version::V7 => failure == Failure::MissingColumn,
            Version::V3 => failure == Failure::MissingTable,
            Version::V4 | Version::V5 | Version::V6 => {
                matches!(failure, Failure::MissingTable | Failure::Denied)
            }
        }
    }
}
