//! Counts the work that a fleet gives its database.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

use anyhow::Result;
use riverqueue::sqlx::{self, Connection, PgConnection};

use crate::{link, store::run};

/// The database of one fleet.
pub(crate) struct Database<'a> {
    server: &'a str,
    round_trips: Arc<AtomicU64>,
}

/// The work of the database: in total, per second or per job.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Work {
    /// Number of round trips through [`Database::counted_url`].
    pub(crate) round_trips: f64,
    /// Number of transactions that have written or locked a row.
    pub(crate) commits: f64,
    /// Number of statements, also `begin` and `set`.
    pub(crate) statements: f64,
    /// Number of rows that scans have read from the tables.
    pub(crate) rows: f64,
}

impl<'a> Database<'a> {
    pub(crate) async fn create(server: &'a str) -> Result<Self> {
        run(server, "drop database if exists fleet with (force)".to_owned()).await?;
        run(server, "create database fleet".to_owned()).await?;
        Ok(Database { server, round_trips: Arc::default() })
    }

    pub(crate) fn url(&self) -> String {
        format!("{}fleet", self.server)
    }

    /// Returns an address whose round trips are counted, and take this much longer.
    pub(crate) fn counted_url(&self, round_trip: Duration) -> Result<String> {
        link::counted(&self.url(), round_trip, self.round_trips.clone())
    }

    pub(crate) async fn connections(&self) -> Result<i64> {
        let sql = "select count(*) from pg_stat_activity where datname = 'fleet' and usename is not null";
        count(self.server, sql).await
    }

    pub(crate) async fn work_during<T>(&self, action: impl Future<Output = T>) -> Result<(Work, T)> {
        let before = self.work().await?;
        let output = action.await;
        Ok((self.work().await?.without(before, 1.0), output))
    }

    async fn work(&self) -> Result<Work> {
        let commits = "select pg_snapshot_xmax(pg_current_snapshot())::text::bigint";
        let statements = "select coalesce(sum(calls), 0)::bigint from pg_stat_statements \
            where dbid = (select oid from pg_database where datname = 'fleet')";
        let rows = "select sum(seq_tup_read + coalesce(idx_tup_fetch, 0))::bigint from pg_stat_user_tables";
        Ok(Work {
            round_trips: self.round_trips.load(SeqCst) as f64,
            commits: count(self.server, commits).await? as f64,
            statements: count(self.server, statements).await? as f64,
            rows: count(&self.url(), rows).await? as f64,
        })
    }
}

impl Work {
    pub(crate) fn per(self, units: f64) -> Work {
        Work {
            round_trips: self.round_trips / units,
            commits: self.commits / units,
            statements: self.statements / units,
            rows: self.rows / units,
        }
    }

    /// Subtracts a multiple of other work.
    pub(crate) fn without(self, other: Work, times: f64) -> Work {
        Work {
            round_trips: self.round_trips - other.round_trips * times,
            commits: self.commits - other.commits * times,
            statements: self.statements - other.statements * times,
            rows: self.rows - other.rows * times,
        }
    }
}

async fn count(url: &str, sql: &'static str) -> Result<i64> {
    let mut connection = PgConnection::connect(url).await?;
    let count = sqlx::query_scalar(sql).fetch_one(&mut connection).await?;
    connection.close().await?;
    Ok(count)
}
