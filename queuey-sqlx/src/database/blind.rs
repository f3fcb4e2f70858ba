//! The reads of a *blind* transaction: one of the application, on MariaDB with snapshot isolation at `repeatable read`.
//!
//! A plain read would open the transaction's snapshot, and the application's next update of a row that has changed since
//! would fail with error 1020. A locking read opens none, but for a missing row it locks the gap between the neighbours.
//! So an enqueue locks only rows that exist, and learns of those by an insert that it rolls back.

use crate::{
    Result,
    database::{
        Dialect, Transaction, Value,
        bulk::{Columns, Existing, Table},
    },
};

/// The condition that a transaction of the application is blind. Other servers skip the comment.
const IS_BLIND: &str =
    "(false /*M!110602 or @@innodb_snapshot_isolation and @@tx_isolation = 'REPEATABLE-READ' */)";

impl Transaction<'_> {
    /// Returns `true` if an enqueue must make no plain read.
    pub(crate) async fn is_blind(&mut self) -> Result<bool> {
        if let Some(is_blind) = self.known_blindness() {
            return Ok(is_blind);
        }
        let is_blind = self.exists(&format!("select 1 from dual where {IS_BLIND}"), &[]).await?;
        self.learn_blindness(is_blind);
        Ok(is_blind)
    }

    /// Returns that condition, for a query that saves the probe.
    pub(crate) fn blindness_test(&self) -> &'static str {
        match self.known_blindness() {
            Some(true) => "true",
            Some(false) => "false",
            None => IS_BLIND,
        }
    }

    pub(crate) fn learn_blindness(&mut self, is_blind: bool) {
        self.blindness = Some(is_blind);
    }

    /// Returns the end of a query that reads existing rows for an enqueue.
    pub(crate) async fn read_lock(&mut self) -> Result<&'static str> {
        Ok(if self.is_blind().await? { "lock in share mode" } else { "" })
    }

    fn known_blindness(&self) -> Option<bool> {
        if self.dialect != Dialect::MySql || self.is_own() { Some(false) } else { self.blindness }
    }
}

impl Table {
    /// Returns the keys that an enqueue may read with [`read_lock`](Transaction::read_lock): in a blind transaction those that
    /// have a row, and otherwise all. The primary key must have one column.
    pub(crate) async fn readable<K: Copy + Sync + Into<Value<'static>>>(
        &self,
        tx: &mut Transaction<'_>,
        keys: &[K],
    ) -> Result<Vec<K>> {
        let mut readable = Vec::new();
        for &key in keys {
            if !tx.is_blind().await? || self.has_any(tx, &[vec![(self.primary_key[0], key.into())]]).await? {
                readable.push(key);
            }
        }
        Ok(readable)
    }

    /// Returns `true` if one of these different primary keys has a row in a blind transaction. Locks only those rows.
    pub(crate) async fn has_any(&self, tx: &mut Transaction<'_>, keys: &[Columns<'_>]) -> Result<bool> {
        if keys.is_empty() {
            return Ok(false);
        }
        tx.script("savepoint queuey_probe").await?;
        let inserted = self.insert(tx, keys, Existing::Skip).await;
        let undone = tx.script("rollback to savepoint queuey_probe").await;
        let has_any = inserted? < keys.len() as u64;
        undone.map(|()| has_any)
    }
}
