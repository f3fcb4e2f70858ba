//! The jobs of an import: one for each row, and one for the mail at the end.

use anyhow::Context;
use queuey::prelude::*;
use sqlx::Sqlite;

pub(crate) type Store = queuey_sqlx::Store<Import, Sqlite>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "import", defaults = "production")]
pub(crate) enum Import {
    #[queue(retry(max_attempts = 60, backoff = "fixed", delay = "2s"))]
    Rows,
    Mails,
}

/// Imports one line of the form `address,name`.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Import::Rows, name = "import.row", timeout = "30s")]
pub(crate) struct ImportRow {
    pub(crate) line: String,
}

/// Reports the result of the group that it follows.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Import::Mails, name = "import.summary", timeout = "30s")]
pub(crate) struct SendSummary {
    pub(crate) to: String,
}

#[handler]
async fn import_row(row: ImportRow, State(store): State<Store>) -> JobResult {
    let Some((address, name)) = row.line.split_once(',').filter(|(address, _)| address.contains('@')) else {
        return Err(JobError::discard_msg("the line is not `address,name`"));
    };
    // A job can run twice, so the statement must be safe to repeat.
    let upsert = sqlx::query("insert or replace into customers values (?, ?)");
    upsert.bind(address.trim()).bind(name.trim()).execute(&store.pool).await?;
    Ok(())
}

/// Prints the mail. A real provider would get `ctx.job_id` as the idempotency key.
#[handler]
async fn send_summary(mail: SendSummary, ctx: JobContext, State(store): State<Store>) -> anyhow::Result<()> {
    let id = ctx.group().context("the job follows no group")?;
    let group = store.tracker.group(id).await?.context("the group has expired")?;
    println!(
        "mail to {}: {} imported, {} invalid, {} failed, {} cancelled",
        mail.to, group.succeeded, group.discarded, group.dead, group.cancelled
    );
    Ok(())
}
