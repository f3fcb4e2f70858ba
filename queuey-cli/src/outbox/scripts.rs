//! `queuey outbox migrate --print`.

use clap::{Args, ValueEnum};
use serde_json::json;

use crate::{Context, Exit, Failure, Result};

const LATEST_VERSION: u8 = 4;

/// The script of each version, for each [`Kind`]. Empty in a build without a driver.
const SCRIPTS: &[(Kind, [&str; LATEST_VERSION as usize])] = {
    #[cfg(any(feature = "postgres", feature = "mysql", feature = "sqlite"))]
    {
        use queuey_sqlx::Schema;
        &[
            (
                Kind::Postgres,
                [Schema::postgres(), Schema::postgres_v2(), Schema::postgres_v3(), Schema::postgres_v4()],
            ),
            (Kind::Mysql, [Schema::mysql(), Schema::mysql_v2(), Schema::mysql_v3(), Schema::mysql_v4()]),
            (Kind::Sqlite, [Schema::sqlite(), Schema::sqlite_v2(), Schema::sqlite_v3(), Schema::sqlite_v4()]),
        ]
    }
    #[cfg(not(any(feature = "postgres", feature = "mysql", feature = "sqlite")))]
    &[]
};

#[derive(Debug, Args)]
pub(super) struct PrintArgs {
    /// Only print the SQL for this kind of database, for another migration tool. Needs no connection
    #[arg(long, value_name = "KIND")]
    pub(super) print: Option<Kind>,
    /// Print the SQL for tables that have this version; 0 stands for no tables
    #[arg(long, value_name = "VERSION", requires = "print", default_value_t = 0)]
    #[arg(value_parser = clap::value_parser!(u8).range(..=i64::from(LATEST_VERSION)))]
    pub(super) from: u8,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Kind {
    #[value(alias = "postgresql")]
    Postgres,
    #[value(alias = "mariadb")]
    Mysql,
    Sqlite,
}

/// Prints the scripts of the versions after `from`.
pub(super) fn print(kind: Kind, from: u8, context: &Context) -> Result<Exit> {
    let Some((_, scripts)) = SCRIPTS.iter().find(|(known, _)| *known == kind) else {
        let why = "this build has no SQL: install queuey-cli with the feature `postgres`, `mysql` or `sqlite`, or \
                   enable queuey's feature `cli-postgres`, `cli-mysql` or `cli-sqlite` in your own program";
        return Err(Failure::new(Exit::Usage, why));
    };
    if from == LATEST_VERSION {
        message!("version {from} is the latest, so there is no SQL to run");
    }
    for (version, sql) in (1..=LATEST_VERSION).zip(scripts).skip(from.into()) {
        let text = format!("-- Version {version} of the tables of queuey.\n{sql}");
        context.output.report(&text, &json!({ "version": version, "sql": sql }))?;
    }
    Ok(Exit::Done)
}
