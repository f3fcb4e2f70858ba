//! Selects outbox rows by their scope and their *label*.
//!
//! The label is the name of the row's queue as it stands in the JSON, or an empty text. A column would be missing from the
//! rows of earlier versions.

use crate::database::{Dialect, Value, bulk::list};

/// The label of the events without an order. Those with an order have their exchange behind it.
pub(crate) const EVENT_LABEL: &str = "exchange:";

#[derive(Debug, Default, Clone)]
pub(crate) struct Selection {
    /// `None` for any scope, and for a table without that column.
    scope: Option<String>,
    /// `None` for any label.
    pub(crate) only: Option<Vec<String>>,
    /// True if the labels of all events count as part of `only`.
    pub(crate) has_events: bool,
    pub(crate) except: Vec<String>,
}

impl Selection {
    /// Selects the rows of a scope, or all rows with `None`.
    pub(crate) fn of_scope(scope: Option<&str>) -> Self {
        Selection { scope: scope.map(str::to_owned), ..Selection::default() }
    }

    /// Returns the part of this selection that has one of `labels`.
    pub(crate) fn within(&self, mut labels: Vec<String>) -> Self {
        let is_event = |label: &String| self.has_events && label.starts_with(EVENT_LABEL);
        labels.retain(|label| is_event(label) || self.only.as_ref().is_none_or(|own| own.contains(label)));
        Selection { scope: self.scope.clone(), only: Some(labels), ..Selection::default() }
    }

    /// Appends the selection's values, and returns its conditions, each after an `and`.
    pub(super) fn conditions<'a>(&'a self, dialect: Dialect, values: &mut Vec<Value<'a>>) -> String {
        let label = dialect.exact(label_expression(dialect));
        let mut sql = String::new();
        if let Some(scope) = &self.scope {
            values.push(scope.into());
            sql += &format!(" and {} = ?", dialect.exact("scope"));
        }
        if let Some(only) = &self.only {
            let events =
                if self.has_events { format!(" or {label} like '{EVENT_LABEL}%'") } else { String::new() };
            sql += &format!(" and ({label} in {}{events})", list(values, only));
        }
        if !self.except.is_empty() {
            sql += &format!(" and {label} not in {}", list(values, &self.except));
        }
        sql
    }
}

/// Returns the label of the rows of a queue.
pub(crate) fn label(queue: &str) -> String {
    serde_json::Value::from(queue).to_string().split('"').nth(1).unwrap_or_default().to_owned()
}

pub(super) fn label_in(envelope: &str) -> &str {
    let Some((_, rest)) = envelope.split_once(r#""queue":""#) else { return "" };
    rest.split('"').next().unwrap_or_default()
}

pub(super) fn label_expression(dialect: Dialect) -> &'static str {
    match dialect {
        // `substr` avoids unpacking a large envelope, but is slow because it counts characters.
        Dialect::Postgres => {
            r#"split_part(split_part(
            case when octet_length(envelope) < 2000 then envelope else substr(envelope, 1, 2000) end,
            '"queue":"', 2), '"', 1)"#
        }
        Dialect::MySql => {
            r#"(if(locate('"queue":"', envelope) = 0, '',
            substring_index(substr(envelope, locate('"queue":"', envelope) + 9, 600), '"', 1)) collate utf8mb4_bin)"#
        }
        Dialect::Sqlite => {
            r#"(case when instr(envelope, '"queue":"') = 0 then ''
            else substr(envelope, instr(envelope, '"queue":"') + 9,
            max(instr(substr(envelope, instr(envelope, '"queue":"') + 9, 600), '"') - 1, 0)) end)"#
        }
    }
}
