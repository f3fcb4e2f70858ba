//! The application's transactions in the crash ledgers. The tests of other libraries have their own.

use queuey::prelude::*;
use queuey_sqlx::{Begun, Once, Outbox};
use sqlx::Pool;

use crate::{
    gate::Gate,
    jobs::{Order, Work},
    test_database::{Db, add_fact},
};

pub(crate) struct Orders<DB: Db> {
    pool: Pool<DB>,
    once: Once<DB>,
}

impl<DB: Db> Orders<DB> {
    pub(crate) async fn open(pool: &Pool<DB>, _url: &str) -> Self {
        Orders { pool: pool.clone(), once: Once::new(pool.clone()) }
    }

    pub(crate) async fn place(&self, order: usize, commits: bool) -> anyhow::Result<()> {
        let mut tx = self.pool.begin().await?;
        let id = Outbox::<Work>::new().enqueue(&mut tx, &Order(order)).await?;
        add_fact::<DB>(&mut tx, "order", &format!("{order} {id}")).await?;
        Ok(if commits { tx.commit().await } else { tx.rollback().await }?)
    }

    pub(crate) async fn fulfil(&self, order: usize, ctx: &JobContext, gate: &Gate) -> JobResult {
        let mut tx = self.pool.begin().await?;
        if self.once.begin(&mut tx, ctx).await? == Begun::First {
            add_fact::<DB>(&mut tx, "effect", &format!("{order} {}", ctx.job_id)).await?;
        }
        gate.pass("written").await;
        Ok(tx.commit().await?)
    }
}
