//! The versions of the tables, and the query that recognizes each. No I/O.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use crate::database::{dialect::Dialect, failure::Failure};

/// A step of the migration. Each is recognized by itself, because a user may have access to only some of the tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Version {
    /// The first part of version 2: the outbox has scopes.
    V2Outbox,
    /// Keys have their details.
    V2,
    /// The tables of statuses exist.
    V3,
    /// The first part of version 4: statuses have their further columns.
    V4Jobs,
    /// The tables of tags and limits exist, and this user may use them.
    V4,
    /// The table of leaders exists beside the outbox, and this user may use it.
    V5,
}

/// The versions that one database is known to have. Its clones share that knowledge.
#[derive(Clone, Default)]
pub(crate) struct SchemaCache(Arc<[AtomicBool; Version::V5 as usize + 1]>);

impl Version {
    /// Returns a query for the time, which has no row or [fails](Self::is_refuted_by) unless the tables have this version.
    pub(super) fn probe(self, dialect: Dialect) -> String {
        format!("select NOW_MS from (select 1) one where {}", self.condition(dialect))
    }

    pub(super) fn condition(self, dialect: Dialect) -> String {
        let (table, column) = match self {
            Version::V2Outbox => ("queuey_outbox", "scope"),
            Version::V2 => ("queuey_once", "key_mode"),
            Version::V3 => ("queuey_cursors", "id"),
            Version::V4Jobs => ("queuey_jobs", "successor"),
            Version::V4 => ("queuey_tags, queuey_limits", "tag"),
            Version::V5 => ("queuey_leaders", "relay"),
        };
        // On PostgreSQL, a failed statement would abort the caller's transaction.
        match (dialect, self) {
            (Dialect::Postgres, Version::V4) => "has_table_privilege(to_regclass('queuey_tags'), 'insert') \
                 and has_table_privilege(to_regclass('queuey_limits'), 'insert')"
                .to_owned(),
            // The search path of a tenant may lead to the leaders of another set of tables.
            (Dialect::Postgres, Version::V5) => "exists (select from pg_class leaders join pg_class outbox using (relnamespace) \
                 where leaders.oid = to_regclass('queuey_leaders') and outbox.oid = to_regclass('queuey_outbox') \
                 and has_table_privilege(leaders.oid, 'insert'))"
                .to_owned(),
            (Dialect::Postgres, _) => format!(
                "exists (select from pg_attribute where attrelid = to_regclass('{table}') and attname = '{column}')"
            ),
            _ => format!("(select count({column}) from {table} where 1 = 0) = 0"),
        }
    }

    /// Returns `true` if this failure of the probe means that the version is missing.
    pub(super) fn is_refuted_by(self, failure: Failure) -> bool {
        match self {
            Version::V2Outbox | Version::V2 | Version::V4Jobs => failure == Failure::MissingColumn,
            Version::V3 => failure == Failure::MissingTable,
            Version::V4 | Version::V5 => matches!(failure, Failure::MissingTable | Failure::Denied),
        }
    }
}

impl SchemaCache {
    pub(super) fn has(&self, version: Version) -> bool {
        self.0[version as usize].load(Relaxed)
    }

    pub(super) fn add(&self, version: Version) {
        self.0[version as usize].store(true, Relaxed);
    }
}
