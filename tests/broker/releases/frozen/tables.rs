//! An empty database, and its dump as plain SQL.

use std::{fs, path::PathBuf, process::Command};

use queuey_broker_tests::{DatabaseServer, data_folder};
use sqlx::{AssertSqlSafe, MySql, MySqlPool, Pool, Row, Sqlite, SqlitePool};
use uuid::Uuid;

use crate::sql_program::Db;

/// A database on a server, or a file of SQLite, which is removed on drop.
pub(crate) struct Tables {
    pub(crate) url: String,
    folder: PathBuf,
}

impl Tables {
    /// Creates a database on the server, or for SQLite without one.
    pub(crate) async fn create<DB: Db>(server: Option<&DatabaseServer>) -> Self {
        let name = format!("frozen_{}", Uuid::now_v7().simple());
        let folder = data_folder().join(&name);
        let Some(server) = server else {
            fs::create_dir(&folder).unwrap();
            let url = format!("sqlite://{}/data?mode=rwc", folder.display());
            run(&Pool::<DB>::connect(&url).await.unwrap(), "pragma journal_mode = wal").await;
            return Tables { url, folder };
        };
        run(&Pool::<DB>::connect(&server.url("")).await.unwrap(), &format!("create database {name}")).await;
        Tables { url: server.url(&name), folder }
    }

    /// Returns the statements that create the tables and insert their rows.
    pub(crate) async fn dump(&self) -> Vec<String> {
        match self.url.split(':').next() {
            Some("postgres") => dump_postgres(&self.url),
            Some("mysql") => dump_mysql(&MySqlPool::connect(&self.url).await.unwrap()).await,
            _ => dump_sqlite(&SqlitePool::connect(&self.url).await.unwrap()).await,
        }
    }
}

impl Drop for Tables {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}

pub(crate) async fn run<DB: Db>(pool: &Pool<DB>, sql: &str) -> Vec<String> {
    DB::run(&mut pool.acquire().await.unwrap(), sql).await.unwrap()
}

fn dump_postgres(url: &str) -> Vec<String> {
    let output = Command::new("pg_dump").args(["--inserts", "--no-owner", url]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    // Comments, settings of the session and commands of psql are no stored data.
    let noise = ["--", "SET ", "SELECT pg_catalog.set_config", "\\"];
    let is_kept = |line: &&str| !line.is_empty() && !noise.iter().any(|start| line.starts_with(start));
    // `run` reads each result as text.
    let with_text_result = |line: &str| {
        if line.starts_with("SELECT ") { line.replace(");", ")::text;") } else { line.to_owned() }
    };
    str::from_utf8(&output.stdout).unwrap().lines().filter(is_kept).map(with_text_result).collect()
}

async fn dump_mysql(pool: &Pool<MySql>) -> Vec<String> {
    let mut statements = Vec::new();
    let mut tables = run(pool, "show tables").await;
    tables.sort();
    for table in tables {
        let row = sqlx::raw_sql(AssertSqlSafe(format!("show create table {table}"))).fetch_one(pool).await;
        statements.push(format!("{};", row.unwrap().get::<String, _>(1)));
        let columns = run(pool, &format!("show columns from {table}")).await;
        statements.extend(
            dump_rows(pool, &table, &columns, |column| format!("convert(quote({column}) using utf8mb4)"))
                .await,
        );
    }
    statements
}

async fn dump_sqlite(pool: &Pool<Sqlite>) -> Vec<String> {
    let own = "from sqlite_schema where name not like 'sqlite%'";
    let mut statements = run(pool, &format!("select sql || ';' {own} order by rowid")).await;
    for table in run(pool, &format!("select name {own} and type = 'table' order by name")).await {
        let columns = run(pool, &format!("select name from pragma_table_info('{table}')")).await;
        statements.extend(dump_rows(pool, &table, &columns, |column| format!("quote({column})")).await);
    }
    statements
}

async fn dump_rows<DB: Db>(
    pool: &Pool<DB>,
    table: &str,
    columns: &[String],
    quote: fn(&String) -> String,
) -> Vec<String> {
    let values = Vec::from_iter(columns.iter().map(quote)).join(", ");
    let rows =
        run(pool, &format!("select concat_ws(', ', {values}) from {table} order by {}", columns[0])).await;
    rows.iter().map(|row| format!("INSERT INTO {table} VALUES ({row});")).collect()
}
