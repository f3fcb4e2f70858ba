//! The connection to the database of `--database`. The URL never appears in a message.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use queuey_core::{
    BoxError, BoxFuture,
    outbox::{OutboxSurvey, OutboxTables},
    status::JobFilter,
};
use queuey_ops::{count_outbox_rows, describe_database_error};
use queuey_rabbitmq::RabbitMqBackend;
use tokio::{sync::OnceCell, time::timeout};

#[cfg(any(feature = "postgres", feature = "mysql", feature = "sqlite"))]
mod drivers;
mod interface;

use crate::{Exit, Failure, Result, output::sanitize_line};
use interface::{Connect, Pool, Target};

/// Time limit for closing the connections.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The drivers of this build, by the names of their features.
const DRIVERS: &[(&str, Connect)] = &[
    #[cfg(feature = "postgres")]
    ("postgres", drivers::postgres),
    #[cfg(feature = "mysql")]
    ("mysql", drivers::mysql),
    #[cfg(feature = "sqlite")]
    ("sqlite", drivers::sqlite),
];

/// A database that is connected at its first use.
pub(crate) struct Database {
    url: Option<String>,
    scope: Option<String>,
    pool: OnceCell<Box<dyn Pool>>,
    scope_check: OnceCell<()>,
}

impl Database {
    pub(crate) fn new(url: Option<String>, scope: Option<String>) -> Self {
        Database { url, scope, pool: OnceCell::new(), scope_check: OnceCell::new() }
    }

    /// Returns `true` if there is a URL or a scope.
    pub(crate) fn is_given(&self) -> bool {
        self.url.is_some() || self.scope.is_some()
    }

    pub(crate) fn has_scope(&self) -> bool {
        self.scope.is_some()
    }

    /// Returns the scope, which is empty if none is given.
    pub(crate) fn scope(&self) -> &str {
        self.scope.as_deref().unwrap_or_default()
    }

    /// Checks that there is a URL, and a driver for it.
    pub(crate) fn check(&self) -> Result<()> {
        self.driver().map(drop)
    }

    pub(crate) async fn tables(&self) -> Result<Arc<dyn OutboxTables>> {
        let pool = self.pool(false).await?;
        if let Some(scope) = &self.scope {
            self.scope_check.get_or_init(|| warn_of_unused_scope(pool, scope)).await;
        }
        Ok(pool.tables(self.scope.as_deref()))
    }

    /// Returns the tables of the given scope, or otherwise those of the empty scope.
    pub(crate) async fn tables_of_one_scope(&self) -> Result<Arc<dyn OutboxTables>> {
        Ok(self.pool(false).await?.tables(Some(self.scope())))
    }

    pub(crate) async fn survey(&self) -> Result<OutboxSurvey> {
        self.tables().await?.survey().await.map_err(database_failure)
    }

    /// Counts the rows of a queue or a shard, in all states.
    pub(crate) async fn count_rows(&self, queue: &str) -> Result<u64> {
        count_outbox_rows(&*self.tables().await?, queue).await.map_err(database_failure)
    }

    /// Creates or updates the tables. Only this method creates a SQLite file.
    pub(crate) async fn migrate(&self, has_state_index: bool) -> Result<()> {
        let failure =
            |error: BoxError| Failure::new(Exit::Failed, format!("cannot migrate the tables: {error}"));
        let pool = self.pool(true).await?;
        pool.migrate(has_state_index).await.map_err(failure)?;
        // A user who may not add the table of tags gets only a warning, because programs run without it.
        pool.tables(None).jobs(&JobFilter::new().tag("").limit(1)).await.map(drop).map_err(failure)
    }

    /// Runs a relay until `stop` resolves. Without a scope, the relay takes the rows that have none.
    pub(crate) async fn relay(&self, backend: RabbitMqBackend, stop: BoxFuture<'static, ()>) -> Result<()> {
        match self.pool(false).await?.relay(backend, self.scope(), stop).await {
            true => Ok(()),
            false => Err(Failure::new(Exit::Failed, "the relay has ended by itself; its log says why")),
        }
    }

    pub(crate) async fn close(&self) {
        if let Some(pool) = self.pool.get() {
            // The command ends even if the database does not answer.
            let _ = timeout(CLOSE_TIMEOUT, pool.close()).await;
        }
    }

    async fn pool(&self, may_create: bool) -> Result<&dyn Pool> {
        let (connect, url) = self.driver()?;
        Ok(&**self.pool.get_or_try_init(|| connect(Target { url, may_create })).await?)
    }

    fn driver(&self) -> Result<(Connect, String)> {
        let usage = |why: &str| Failure::new(Exit::Usage, why);
        let missing = "no database URL: set $QUEUEY_DATABASE_URL: postgres://user:password@host/name";
        let invalid = "the database URL must begin with postgres://, mysql://, mariadb:// or sqlite:";
        let url = self.url.as_deref().ok_or_else(|| usage(missing))?;
        let (feature, url) = normalize(url).ok_or_else(|| usage(invalid))?;
        let (_, connect) = DRIVERS.iter().find(|(name, _)| *name == feature).ok_or_else(|| {
            usage(&format!(
                "this build has no driver for {feature}: run `cargo install --path queuey-cli --features {feature}`, \
                 or enable queuey's feature `cli-{feature}` in your own program"
            ))
        })?;
        Ok((*connect, url))
    }
}

/// Warns if only other scopes have rows, because a mistyped scope would look like an empty outbox.
async fn warn_of_unused_scope(pool: &dyn Pool, scope: &str) {
    // The command itself reports a failure.
    let Ok(survey) = pool.tables(None).survey().await else { return };
    let scopes = BTreeSet::from_iter(survey.queues.iter().map(|rows| rows.scope.as_str()));
    if !scopes.is_empty() && !scopes.contains(scope) {
        let others = sanitize_line(&Vec::from_iter(scopes).join("', '"));
        message!("the scope '{}' has no rows; these scopes have rows: '{others}'", sanitize_line(scope));
    }
}

/// Converts an error of the tables.
#[allow(clippy::needless_pass_by_value, reason = "the argument of `map_err`")]
pub(crate) fn database_failure(error: BoxError) -> Failure {
    Failure::new(Exit::Failed, sanitize_line(&describe_database_error(&error)))
}

/// Returns the feature that a URL needs, and the URL as sqlx expects it. `None` if the scheme is unknown.
fn normalize(url: &str) -> Option<(&'static str, String)> {
    let url = url.trim();
    let unquoted = ['"', '\''].into_iter().find_map(|quote| url.strip_prefix(quote)?.strip_suffix(quote));
    let (scheme, rest) = unquoted.unwrap_or(url).trim().split_once(':')?;
    let feature = match &*scheme.to_ascii_lowercase() {
        "postgres" | "postgresql" if rest.starts_with("//") => "postgres",
        "mysql" | "mariadb" if rest.starts_with("//") => "mysql",
        "sqlite" => "sqlite",
        _ => return None,
    };
    Some((feature, format!("{feature}:{rest}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_accepted_as_people_type_them() {
        for (typed, expected) in [
            ("postgresql://u:p@h/d", Some("postgres://u:p@h/d")),
            (" \"POSTGRES://h/D\"\r\n", Some("postgres://h/D")),
            ("'mariadb://h'", Some("mysql://h")),
            ("sqlite:it's.db", Some("sqlite:it's.db")),
            ("postgres:secret@h", None),
            ("amqp://h", None),
            ("data.db", None),
            ("", None),
        ] {
            assert_eq!(normalize(typed).map(|(_, url)| url).as_deref(), expected, "{typed}");
        }
    }
}
