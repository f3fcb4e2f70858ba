//! `queuey outbox migrate --print`.

use clap::{Args, ValueEnum};
use serde_json::json;

use crate::{Context, Exit, Failure, Result};

const LATEST_VERSION: u8 = 7;

/// The script of each version and that of the state index, for each [`Kind`]. Empty in a build without a driver.
const SCRIPTS: &[(Kind, [&str; LATEST_VERSION as usize], &str)] = {
    #[cfg(any(feature = "postgres", feature = "mysql", feature = "sqlite"))]
    {
        use queuey_sqlx::Schema;
        &[
            (
                Kind::Postgres,
                [
                    Schema::postgres(),
                    Schema::postgres_v2(),
                    Schema::postgres_v3(),
                    Schema::postgres_v4(),
                    Schema::postgres_v5(),
                    Schema::postgres_v6(),
                    Schema::postgres_v7(),
                ],
                Schema::postgres_state_index(),
            ),
            (
                Kind::Mysql,
                [
                    Schema::mysql(),
                    Schema::mysql_v2(),
                    Schema::mysql_v3(),
                    Schema::mysql_v4(),
                    Schema::mysql_v5(),
                    Schema::mysql_v6(),
                    Schema::mysql_v7(),
                ],
                Schema::mysql_state_index(),
            ),
            (
                Kind::Sqlite,
                [
                    Schema::sqlite(),
                    Schema::sqlite_v2(),
                    Schema::sqlite_v3(),
                    Schema::sqlite_v4(),
                    Schema::sqlite_v5(),
                    Schema::sqlite_v6(),
                    Schema::sqlite_v7(),
                ],
                Schema::sqlite_state_index(),
            ),
        ]
    }
    #[cfg(not(any(feature = "postgres", feature = "mysql", feature = "sqlite")))]
    &[]
};

#[derive(Debug, Args)]
pub(super) struct MigrateArgs {
    /// Only print the SQL for this kind of database, for another migration tool. Needs no connection
    #[arg(long, value_name = "KIND")]
    pub(super) print: Option<Kind>,
    /// Print the SQL for tables that have this version; 0 stands for no tables
    #[arg(long, value_name = "VERSION", requires = "print", default_value_t = 0)]
    #[arg(value_parser = clap::value_parser!(u8).range(..=i64::from(LATEST_VERSION)))]
    from: u8,
    /// Also add the optional index that lists and counts the unsuccessful states of tracked jobs
    ///
    /// Add it from one process, without a pooler. With `--print`, its statement comes last, and must run outside a transaction on
    /// PostgreSQL
    #[arg(long)]
    pub(super) state_index: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Kind {
    #[value(alias = "postgresql")]
    Postgres,
    #[value(alias = "mariadb")]
    Mysql,
    Sqlite,
}

/// Prints the scripts of the versions after `--from`.
pub(super) fn print(kind: Kind, args: &MigrateArgs, context: &Context) -> Result<Exit> {
    let from = args.from;
    let Some((_, scripts, index)) = SCRIPTS.iter().find(|(known, ..)| *known == kind) else {
        let why = "this build has no SQL: install queuey-cli with the feature `postgres`, `mysql` or `sqlite`, or \
                   enable queuey's feature `cli-postgres`, `cli-mysql` or `cli-sqlite` in your own program";
        return Err(Failure::new(Exit::Usage, why));
    };
    if from == LATEST_VERSION && !args.state_index {
        message!("version {from} is the latest, so there is no SQL to run");
    }
    for (version, sql) in (1..=LATEST_VERSION).zip(scripts).skip(from.into()) {
        let text = format!("-- Version {version} of the tables of queuey.\n{sql}");
        context.output.report(&text, &json!({ "version": version, "sql": sql }))?;
    }
    if args.state_index {
        context.output.report(index, &json!({ "version": null, "sql": index }))?;
    }
    Ok(Exit::Done)
}
