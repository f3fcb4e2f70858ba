//! Shortens the waits of jobs in tests that can't pause the clock.

use queuey_core::store::shorten_delay;

use crate::{JobContext, JobResult, Next};

/// A [layer](crate::Layer) that shortens each retry and deferral to a millisecond. Use it in tests that need the real
/// clock, for example because of a database.
///
/// The limits of attempts and deferrals still apply, but the skipped time doesn't count towards a job's age. The delays of
/// enqueues, chains and rate limits keep their length. Outer layers see only the text of a retried error.
///
/// # Errors
///
/// Fails if the job fails.
///
/// # Examples
///
/// ```
/// # use std::time::Duration;
/// # use queuey::{prelude::*, testing::{drain, skip_delays}};
/// # #[derive(Clone, Copy, Queues)]
/// # enum Shop { Mails }
/// #[derive(Serialize, Deserialize, Job)]
/// #[job(queue = Shop::Mails, name = "send_mail", retry(max_attempts = 3, backoff = "fixed", delay = "1h"))]
/// struct SendMail;
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> queuey::Result<()> {
/// # const HOUR: Duration = Duration::from_secs(3600);
/// # let (backend, start) = (Arc::new(MemoryBackend::new()), tokio::time::Instant::now());
/// # Producer::<Shop>::new(backend.clone()).await?.enqueue(&SendMail).await?;
/// let handler = FnHandler::<SendMail, _>::new(async |_, ctx| match (ctx.deferrals, ctx.attempt) {
///     (0, _) => Err(JobError::deferred(HOUR)),
///     (_, 1) => Err(JobError::retry_after(HOUR, "busy")),
///     _ => Err(JobError::retryable_msg("down")),
/// });
/// let worker = Worker::<Shop>::builder(backend.clone()).layer(skip_delays).handler(handler).build().await?;
/// let stats = drain(&backend, worker).await?;
/// assert_eq!((stats.deferred, stats.retried, stats.dead["exhausted"]), (1, 2, 1));
/// # assert!(start.elapsed() < Duration::from_secs(1));
/// # assert!(backend.dead_letters(Shop::Mails)[0].1.contains("down"));
/// # Ok(())
/// # }
/// ```
pub async fn skip_delays(ctx: JobContext, next: Next) -> JobResult {
    next.run(ctx).await.map_err(shorten_delay)
}
