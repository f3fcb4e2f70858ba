//! Runs all jobs of a store in a test, and skips the time in which none is due.

use std::time::Duration;

use queuey_core::{
    JobContext, JobError, JobErrorKind, JobResult, MemoryBackend, Next, QueueSet, Stats, WorkerBuilder,
    WorkerHandle, store::shorten_delay,
};
use tokio::time::sleep;

use crate::{Result, database::Database, outbox::relay::Relay, store::Store};

/// Number of skipped delays after which a job is taken to repeat for ever.
const MAX_SKIPS: u64 = 10_000;

/// Number of deferrals after which an ordered job is taken to wait for a delayed one. Its queue never looks idle.
const POLLS_PER_SKIP: u64 = 50;

/// Pause while jobs run.
const BUSY_PAUSE: Duration = Duration::from_millis(1);

/// Pause after a skip that has only deferred a job again, because a rate takes its real time.
const RATE_PAUSE: Duration = Duration::from_millis(200);

impl<Q: QueueSet, DB: Database> Store<Q, DB> {
    /// Runs a worker until no job of its queues waits in the outbox or in `backend`, and returns its statistics. It is meant
    /// for tests: `store.run_all(&backend, store.worker().discover_handlers().without_schedules())`. It runs only
    /// committed jobs.
    ///
    /// Whenever no job is due, the call skips to the next one, so delays, retries and debounces keep their order. The skipped
    /// time doesn't count towards a job's age, and rates take their real time. The jobs of a paused key stay held. A job that waits
    /// for a signal sleeps until you [send one](Self::signal) or [pass its deadline](Self::pass_deadline).
    /// [`JobError::rate_limited`] and [`JobError::key_limited`] defer only their own job.
    ///
    /// The call publishes the outbox by itself, and [stops](Self::stop) the store's relay. Open a database in memory
    /// with [`open_pool`](Self::open_pool), or give its pool `test_before_acquire(false)`, because that stop can otherwise close it.
    ///
    /// # Errors
    ///
    /// The errors of [`WorkerBuilder::build`], of the worker's run and of [`Relay::run_once`].
    ///
    /// # Panics
    ///
    /// Panics after 10,000 delays, as for a job that repeats for ever, and if a row of the outbox can't be published.
    pub async fn run_all(&self, backend: &MemoryBackend, worker: WorkerBuilder<Q>) -> Result<Stats> {
        self.stop().await;
        let worker = worker.layer(keep_delays_skippable::<Q>).build().await?;
        let handle = worker.handle();
        let mut relayed = Ok(());
        worker.run_until(async { relayed = self.relay_all(backend, &handle).await }).await?;
        relayed.map(|()| handle.stats())
    }

    async fn relay_all(&self, backend: &MemoryBackend, worker: &WorkerHandle) -> Result<()> {
        let relay = Relay::new(self.pool.clone(), self.producer.backend().clone())
            .scope(&self.outbox.scope)
            .queues::<Q>();
        let mut skips = 0;
        let mut before = worker.stats();
        loop {
            let stats = worker.stats();
            let queues =
                Vec::from_iter(stats.queues.keys().copied().filter(|queue| !worker.has_stranded_jobs(queue)));
            // Only the jobs that have ended before the relay's batch can't add a row after it.
            let is_idle = backend.is_idle(&queues);
            let gaps = Vec::from_iter(queues.iter().map(|queue| backend.time_until_work(*queue)));
            let on_broker =
                gaps.iter().copied().filter(|gap| !gap.is_zero()).fold(Duration::MAX, Duration::min);
            let is_busy = gaps.contains(&Duration::ZERO) || !is_idle && on_broker == Duration::MAX;
            let is_polling =
                ordered_deferrals::<Q>(&stats) >= ordered_deferrals::<Q>(&before) + POLLS_PER_SKIP;
            if is_idle {
                // After a failure, the relay reports the same cause.
                let _ = self.tracker.statuses.sweep().await;
            }
            if relay.run_once().await? > 0 || is_busy && !is_polling {
                sleep(BUSY_PAUSE).await;
                continue;
            }

            let gap = relay.time_until_work().await?.min(on_broker);
            if gap < Duration::MAX {
                relay.advance_delays(gap).await?;
                queues.iter().for_each(|queue| backend.advance_delays(*queue, gap));
            } else if is_idle {
                break;
            }
            if stats.started == before.started && stats.deferred > before.deferred {
                sleep(RATE_PAUSE).await;
            }
            skips += if is_polling { POLLS_PER_SKIP } else { 1 };
            assert!(
                skips <= MAX_SKIPS,
                "jobs still wait after {MAX_SKIPS} delays: does one repeat for ever?"
            );
            before = stats;
        }
        if let Some(error) = relay.error_of_set_aside().await? {
            panic!("a row of the outbox can't be published: {error}");
        }
        Ok(())
    }
}

/// No time can be skipped inside the worker, where a pause ends and an ordered job waits for its retry.
async fn keep_delays_skippable<Q: QueueSet>(ctx: JobContext, next: Next) -> JobResult {
    let has_shards = is_ordered::<Q>(ctx.queue);
    let result = next.run(ctx).await.map_err(|error| match error.kind() {
        JobErrorKind::RateLimited(delay) | JobErrorKind::KeyLimited(delay) => {
            JobError::deferred_msg(delay, error.reason())
        }
        _ => error,
    });
    if has_shards { result.map_err(shorten_delay) } else { result }
}

fn ordered_deferrals<Q: QueueSet>(stats: &Stats) -> u64 {
    stats.queues.iter().filter(|(queue, _)| is_ordered::<Q>(queue)).map(|(_, counts)| counts.deferred).sum()
}

fn is_ordered<Q: QueueSet>(queue: &str) -> bool {
    Q::from_name(queue).is_some_and(|queue| queue.config().shards.is_some())
}
