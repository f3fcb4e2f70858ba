//! A worker whose jobs defer once and fail twice. It has the environment variables and the ledger of `program.rs`.
//!
//! This file is also compiled against 0.1.1, where the worker has the option `retry_in_place`.

use std::{
    io,
    time::{Duration, UNIX_EPOCH},
};

use queuey::prelude::*;
use tokio::{runtime::Builder, task::spawn_blocking};

use crate::program::{record, variable};

/// Delay of the deferral and of each retry.
pub(crate) const DELAY: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
pub(crate) enum Shop {
    #[queue(kind = "quorum", retry(max_attempts = 3, backoff = "fixed", delay = "3s"))]
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "mail")]
pub(crate) struct Mail(pub(crate) usize);

async fn mail(Mail(number): Mail, ctx: JobContext) -> JobResult {
    let micros = UNIX_EPOCH.elapsed()?.as_micros();
    record(&format!("ran {number} {} {} {micros}", ctx.attempt, ctx.deferrals));
    match (ctx.attempt, ctx.deferrals) {
        (1, 0) => Err(JobError::deferred(DELAY)),
        (attempt, _) => Err(JobError::retryable_msg(format!("attempt {attempt}"))),
    }
}

async fn run() -> queuey::Result<()> {
    let options = RabbitMqOptions::default();
    // Only this checkout is built as a test.
    #[cfg(not(test))]
    let options = options.retry_in_place(true);
    let backend = Arc::new(RabbitMqBackend::with_options(&variable("AMQP_URL"), options).await?);
    let closed = spawn_blocking(|| io::read_to_string(io::stdin()));
    let worker = Worker::<Shop>::builder(backend).handler(FnHandler::<Mail, _>::new(mail)).build().await?;
    worker.run_until(async { drop(closed.await) }).await.map(drop)
}

pub(crate) fn main() {
    tracing_subscriber::fmt().with_ansi(false).with_writer(io::stderr).init();
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let result = runtime.block_on(run());
    // After an error, a thread still waits for the standard input.
    runtime.shutdown_background();
    result.expect("the program runs to its end");
}
