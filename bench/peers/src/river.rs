//! River on PostgreSQL.

use std::{sync::Arc, time::Duration};

use anyhow::Result;
use riverqueue::{
    BoxError, Client, Job, QueueConfig, WorkContext, WorkOutcome, Workers,
    migrate::PostgresMigrator,
    sqlx::{self, PgPool, postgres::PgPoolOptions},
};

use crate::work::{Framework, Handler, Noop};

/// Tuned settings: the shortest pause between two fetches that River allows, and a connection for each task.
pub(crate) const TUNED_COOLDOWN: Duration = Duration::from_millis(1);
pub(crate) const TUNED_CONNECTIONS: u32 = 64;

pub(crate) struct River {
    pool: PgPool,
    client: Client,
    is_tuned: bool,
    /// True if each enqueue is a transaction of the caller.
    has_transactions: bool,
}

impl River {
    pub(crate) async fn new(url: &str, is_tuned: bool) -> Result<Self> {
        let options = PgPoolOptions::new();
        let pool =
            if is_tuned { options.max_connections(TUNED_CONNECTIONS) } else { options }.connect(url).await?;
        Self::on(pool, is_tuned).await
    }

    pub(crate) async fn on(pool: PgPool, is_tuned: bool) -> Result<Self> {
        PostgresMigrator::new(pool.clone()).migrate_up().await?;
        let client = Client::builder(pool.clone());
        let client = if is_tuned { client.fetch_cooldown(TUNED_COOLDOWN) } else { client }.build()?;
        Ok(River { pool, client, is_tuned, has_transactions: false })
    }

    pub(crate) fn pool(&self) -> &PgPool {
        &self.pool
    }

    pub(crate) fn in_transactions(self) -> Self {
        River { has_transactions: true, ..self }
    }
}

impl Framework for River {
    async fn enqueue(&self, job: Noop) -> Result<()> {
        if self.has_transactions {
            let mut tx = self.pool.begin().await?;
            self.client.insert(job).tx(&mut tx).await?;
            return Ok(tx.commit().await?);
        }
        self.client.insert(job).await?;
        Ok(())
    }

    async fn enqueue_many(&self, jobs: Vec<Noop>) -> Result<()> {
        if self.has_transactions {
            let mut tx = self.pool.begin().await?;
            self.client.insert_many::<Noop, _>(jobs).tx(&mut tx).await?;
            return Ok(tx.commit().await?);
        }
        self.client.insert_many::<Noop, _>(jobs).await?;
        Ok(())
    }

    async fn work(
        &self,
        slots: usize,
        handler: Arc<Handler>,
        until: impl Future<Output = ()> + Send,
    ) -> Result<()> {
        // A table in steady use has statistics.
        sqlx::query("ANALYZE river_job").execute(&self.pool).await?;
        let mut workers = Workers::new();
        workers.add_fn(move |_: WorkContext, job: Job<Noop>| {
            let handler = handler.clone();
            async move {
                handler.run(job.args).await;
                Ok::<_, BoxError>(WorkOutcome::Complete)
            }
        })?;
        let client =
            Client::builder(self.pool.clone()).workers(workers).queue("default", QueueConfig::new(slots));
        let client = if self.is_tuned { client.fetch_cooldown(TUNED_COOLDOWN) } else { client }.build()?;
        let mut running = client.start()?;
        until.await;
        Ok(running.stop().await?)
    }

    async fn clear(&self) -> Result<()> {
        sqlx::query("TRUNCATE river_job").execute(&self.pool).await?;
        Ok(())
    }
}
