//! Access to the broker, its management API and the database.

use std::{cell::RefCell, sync::Arc};

use queuey_core::{Backend, Error, QueueConfig, operate::Operate};
use queuey_ops::{
    DeadLetters, DelayedJobs, Management, QueueSeen, Shard, max_unacknowledged,
    survey::{Session, Sources},
};
use queuey_rabbitmq::{RabbitMqBackend, RabbitMqOptions};

use crate::{
    Exit, Failure, Result,
    audit::{Audit, operator_name},
    database::Database,
    options::GlobalOptions,
    output::Output,
};

/// Settings, output and broker connections of one command.
pub(crate) struct Context {
    pub(crate) output: Output,
    pub(crate) audit: Audit,
    url: Option<String>,
    mgmt_url: Option<String>,
    database: Database,
    dead_suffix: String,
    /// `true` with `--yes`, which skips confirmation prompts.
    pub(crate) assume_yes: bool,
    pub(crate) any_size: bool,
    /// Queues from the embedding program and from `--spec`.
    pub(crate) known_queues: Vec<QueueConfig>,
    /// `false` with `--spec`, whose file lacks the jobs of its queues.
    pub(crate) knows_jobs: bool,
    /// Connections of the command, to close at its end.
    connections: RefCell<Vec<RabbitMqBackend>>,
}

impl Context {
    pub(crate) fn new(options: &GlobalOptions, known_queues: Vec<QueueConfig>, audit: &Audit) -> Self {
        let env_var = |name| std::env::var(name).ok().filter(|url| !url.is_empty());
        Context {
            output: Output::new(options, audit.clone()),
            audit: audit.clone(),
            url: options.url.clone().or_else(|| env_var("QUEUEY_URL")).or_else(|| env_var("AMQP_URL")),
            mgmt_url: options.mgmt_url.clone().or_else(|| env_var("QUEUEY_MGMT_URL")),
            database: Database::new(
                options.database.clone().or_else(|| env_var("QUEUEY_DATABASE_URL")),
                options.scope.clone(),
            ),
            dead_suffix: options.dead_suffix.clone(),
            assume_yes: options.yes,
            any_size: options.any_size,
            known_queues,
            knows_jobs: options.spec.is_none(),
            connections: RefCell::default(),
        }
    }

    /// Closes all connections with the AMQP handshake. The broker logs a warning for each connection without
    /// it.
    pub(crate) async fn close(&self) {
        for backend in self.connections.take() {
            // The command ends even if the broker does not answer.
            let _ = backend.close().await;
        }
        self.database.close().await;
    }

    /// Returns the database without connecting, or `None` if none is given.
    ///
    /// # Errors
    ///
    /// [`Exit::Usage`] if the URL is invalid, its driver is missing, or there is a scope without a URL.
    pub(crate) fn optional_database(&self) -> Result<Option<&Database>> {
        self.database.is_given().then(|| self.database()).transpose()
    }

    /// Returns the database like [`optional_database`](Self::optional_database), but fails if none is given.
    pub(crate) fn database(&self) -> Result<&Database> {
        self.database.check().map(|()| &self.database)
    }

    fn url(&self) -> Result<&str> {
        let missing = "no broker URL: set $QUEUEY_URL or $AMQP_URL: amqp://user:password@host:5672/vhost";
        self.url.as_deref().ok_or_else(|| Failure::new(Exit::Usage, missing))
    }

    pub(crate) async fn connect(&self) -> Result<RabbitMqBackend> {
        self.connect_with(RabbitMqOptions::default()).await
    }

    /// Connects with no timeout for publishes that a broker alarm blocks. A message in flight arrives when
    /// the alarm ends, so publishing it again after a timeout would duplicate it.
    pub(crate) async fn connect_to_publish(&self) -> Result<RabbitMqBackend> {
        self.connect_with(RabbitMqOptions::default().blocked_timeout(None)).await
    }

    /// Connects like [`connect_to_publish`](Self::connect_to_publish), but keeps trying in the background if the
    /// broker is unreachable.
    pub(crate) async fn connect_to_serve(&self) -> Result<RabbitMqBackend> {
        self.connect_with(RabbitMqOptions::default().blocked_timeout(None).retry_first_connect(true)).await
    }

    async fn connect_with(&self, options: RabbitMqOptions) -> Result<RabbitMqBackend> {
        let options = options.connection_name("queuey command line").dead_suffix(&self.dead_suffix);
        let connected = RabbitMqBackend::with_options(self.url()?, options).await;
        let backend = connected.map_err(|error| {
            let Failure { exit, why } = error.into();
            Failure { exit: if exit == Exit::Failed { Exit::NoAccess } else { exit }, why }
        })?;
        backend.name_dead_letter_queues(&self.known_queues);
        self.connections.borrow_mut().push(backend.clone());
        Ok(backend)
    }

    /// Creates a client for the management API without sending a request.
    ///
    /// # Errors
    ///
    /// [`Exit::Usage`] if the broker URL is missing or a URL is invalid.
    pub(crate) fn management(&self) -> Result<Management> {
        let proxy = std::env::var("QUEUEY_MGMT_PROXY").ok().filter(|proxy| !proxy.is_empty());
        let management = Management::new(self.url()?, self.mgmt_url.as_deref());
        let management = match proxy {
            Some(proxy) => management.and_then(|management| management.proxy(&proxy)),
            None => management,
        };
        management.map_err(|error| Failure::new(Exit::Usage, error.to_string()))
    }

    /// Lists the queues over the management API. The message of a failure ends with `hint`.
    pub(crate) async fn list_queues(&self, hint: &str) -> Result<Vec<QueueSeen>> {
        let queues = self.management()?.queues().await;
        queues.map_err(|error| Failure::new(Exit::NoAccess, format!("{error}{hint}")))
    }

    /// Returns the existing shards of `queue`.
    pub(crate) async fn shards(&self, backend: &dyn Operate, queue: &str) -> Result<Vec<Shard>> {
        let api = self.management().ok();
        let session = Session::of_command(&operator_name());
        let sources =
            Sources { backend, management: api.as_ref(), known: &self.known_queues, session: &session };
        Ok(sources.shards(queue).await?)
    }

    /// Applies the global options to a handle.
    pub(crate) fn configure(&self, jobs: DelayedJobs) -> Result<DelayedJobs> {
        Ok(jobs.management(self.management()?).any_size(self.any_size))
    }

    /// Limits the scans of dead letters to the broker's free memory, and says so.
    pub(crate) async fn within_memory(&self, letters: DeadLetters) -> Result<DeadLetters, Error> {
        let api = if self.any_size { None } else { self.management().ok() };
        let Some(limit) = max_unacknowledged(api.as_ref(), letters.count().await?).await else {
            return Ok(letters);
        };
        message!(
            "queuey: the broker is short of memory, so a scan ends after {limit} dead letters of {}; `--any-size` lifts that limit",
            letters.queue()
        );
        Ok(letters.scan_limit(limit))
    }

    pub(crate) async fn dead_letters(&self, queue: &str) -> Result<DeadLetters> {
        // Accept the name of the dead-letter queue too, because the management UI shows that name.
        let owner = self.known_queues.iter().find(|known| known.dead_letter_queue.as_deref() == Some(queue));
        let queue = owner.map_or(queue.strip_suffix(&self.dead_suffix).unwrap_or(queue), |owner| &owner.name);
        let backend = Arc::new(self.connect_to_publish().await?);
        match DeadLetters::open(&backend, queue).await {
            Err(error @ Error::NoQueue(_))
                if self.known_queues.is_empty() && backend.level(queue).await.is_ok() =>
            {
                let Failure { exit, why } = error.into();
                Err(Failure {
                    exit,
                    why: format!("{why}; if `{queue}` names a `dead_letter_queue`, give `--spec`"),
                })
            }
            opened => Ok(self.within_memory(opened?).await?),
        }
    }

    /// Returns the known queues. If there are none, asks the management API for all queues that have a
    /// dead-letter queue.
    pub(crate) async fn queues_with_dead_letters(&self) -> Result<Vec<String>> {
        if !self.known_queues.is_empty() {
            return Ok(self.known_queues.iter().map(|queue| queue.name.clone()).collect());
        }
        let hint = "; name a queue instead: `queuey dead ls QUEUE`, or give `--spec` or `--mgmt-url`";
        let queues = self.list_queues(hint).await?;
        let dead = |name: &str| name.strip_suffix(&self.dead_suffix).map(str::to_owned);
        let others = queues.iter().filter(|queue| queue.intake_owner(&queues).is_none());
        Ok(others.filter_map(|queue| dead(&queue.name)).collect())
    }
}
