//! Finds the schemas in which PostgreSQL's search path has the tables.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    Error, Result,
    database::{connection::values, dialect::Dialect, transaction::Transaction, version::Version},
};

/// The tables that one script creates, and that every release has therefore kept in one schema.
const OUTBOX_TABLES: &[&str] = &["queuey_outbox", "queuey_once", "queuey_schema"];
const STATUS_TABLES: &[&str] = &["queuey_jobs", "queuey_groups", "queuey_cursors"];
const TAG_TABLES: &[&str] = &["queuey_tags", "queuey_limits"];

/// Returns a sentence with the schemas and the repair if the tables are in several schemas, and otherwise `None`.
pub(crate) async fn describe_split(tx: &mut Transaction<'_>) -> Result<Option<String>> {
    if tx.dialect != Dialect::Postgres {
        return Ok(None);
    }
    let locations = Locations::read(tx).await?;
    if !locations.is_split() {
        return Ok(None);
    }
    Ok(Some(format!(
        "queuey's tables are split between schemas, which can hide jobs ({}): follow \"Repair split tables\" in \
         docs/operating/runbook.md",
        locations.describe()
    )))
}

/// Returns the search path with which a migration creates tables beside the existing ones. `None` if the database has no
/// search path, or the path has no schema.
///
/// # Errors
///
/// [`Error::MixedSchemas`] if the tables of several schemas form no set.
pub(super) async fn for_migration(tx: &mut Transaction<'_>) -> Result<Option<String>> {
    if tx.dialect != Dialect::Postgres {
        return Ok(None);
    }
    let locations = Locations::read(tx).await?;
    if !locations.is_split() {
        // The path omits all other schemas, because another process may be creating its own set there.
        return match locations.0.values().next() {
            Some(schema) => tx.query_one("select quote_ident(?)", &values![schema.as_str()]).await,
            None => tx.query_one("select quote_ident(current_schema())", &[]).await,
        };
    }
    let has_later_columns = Version::V4Jobs.is_present(tx).await?;
    let Some(schema) = locations.outbox_of_usable_split(has_later_columns) else {
        return Err(Error::MixedSchemas { tables: locations.describe() });
    };
    tx.query_one("select quote_ident(?) || ', ' || current_setting('search_path')", &values![schema]).await
}

/// Sets the search path until the transaction ends. `None` keeps the session's path.
pub(super) async fn set_local(tx: &mut Transaction<'_>, path: Option<&str>) -> Result<()> {
    if let Some(path) = path {
        tx.execute("select set_config('search_path', ?, true)", &values![path]).await?;
    }
    Ok(())
}

/// The schema of each table that the search path leads to, by the table's name.
struct Locations(BTreeMap<String, String>);

impl Locations {
    async fn read(tx: &mut Transaction<'_>) -> Result<Self> {
        let names = [OUTBOX_TABLES, STATUS_TABLES, TAG_TABLES].concat().join("', '");
        // Unlike calls of `to_regclass`, one snapshot sees all or none of the tables of a concurrent script.
        let sql = format!(
            "select distinct on (relname) relname::text, nspname::text \
             from pg_class join pg_namespace on pg_namespace.oid = relnamespace \
             where relname in ('{names}') and nspname = any(current_schemas(false)) \
             order by relname, array_position(current_schemas(false), nspname)"
        );
        let rows: Vec<(String, String)> = tx.query(&sql, &[]).await?;
        Ok(Locations(BTreeMap::from_iter(rows)))
    }

    fn is_split(&self) -> bool {
        BTreeSet::from_iter(self.0.values()).len() > 1
    }

    /// Returns the schema of the outbox, or `None` if the tables form no set. The tables of tags need the columns that
    /// version 4 adds to the statuses.
    fn outbox_of_usable_split(&self, has_later_columns: bool) -> Option<&str> {
        let has_statuses = self.common_schema(STATUS_TABLES).is_some();
        let lacks_tags = TAG_TABLES.iter().all(|table| !self.0.contains_key(*table));
        let has_usable_tags = has_later_columns && self.common_schema(TAG_TABLES).is_some();
        if has_statuses && (lacks_tags || has_usable_tags) { self.common_schema(OUTBOX_TABLES) } else { None }
    }

    /// Returns `None` if one of the tables is missing, or is in another schema than the others.
    fn common_schema(&self, tables: &[&str]) -> Option<&str> {
        let schema = self.0.get(*tables.first()?)?;
        tables.iter().all(|table| self.0.get(*table) == Some(schema)).then_some(schema.as_str())
    }

    /// Lists the tables of each schema.
    fn describe(&self) -> String {
        let mut by_schema = BTreeMap::<&str, Vec<&str>>::new();
        for (table, schema) in &self.0 {
            by_schema.entry(schema).or_default().push(table);
        }
        let parts = by_schema.iter().map(|(schema, tables)| format!("`{schema}` has {}", tables.join(", ")));
        Vec::from_iter(parts).join("; ")
    }
}
