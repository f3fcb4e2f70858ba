//! Lets a call inside a handler [end its run](crate::store::end_run).

use tokio::sync::mpsc;

use crate::{BoxFuture, JobContext, JobResult, RetryPolicy, worker::handlers::registry::DecodedJob};

/// A job whose handler is dropped as soon as one of its calls has chosen the result.
pub(super) struct EndableJob(pub(super) Box<dyn DecodedJob>);

impl DecodedJob for EndableJob {
    fn retry_policy(&self) -> Option<RetryPolicy> {
        self.0.retry_policy()
    }

    fn run(self: Box<Self>, ctx: JobContext) -> BoxFuture<'static, JobResult> {
        let (sender, mut endings) = mpsc::unbounded_channel();
        if let Some(tracking) = &ctx.tracking {
            tracking.endings.get_or_init(|| sender);
        }
        let handler = self.0.run(ctx);
        Box::pin(async move {
            tokio::select! {
                biased;
                Some(error) = endings.recv() => Err(error),
                result = handler => result,
            }
        })
    }
}
