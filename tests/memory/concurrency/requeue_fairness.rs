//! Jobs that requeue themselves don't starve other jobs.

use std::time::Duration;

use queuey_tests::{Running, queue_set};

use crate::fixtures::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum How {
    /// Requeues itself this many times.
    Back(usize),
    Done,
}

macro_rules! requeues {
    ($name:ident, $prefetch:expr) => {
        #[tokio::test(start_paused = true)]
        async fn $name() {
            // The deferred case covers a job that arrives with the highest priority.
            queue_set!(Set { Work: |queue| queue.prefetch($prefetch) });
            #[derive(Serialize, Deserialize, Job)]
            #[job(queue = Set::Work, name = "task")]
            struct Task {
                how: How,
            }
            for deferred in [false, true] {
                let backend = Arc::new(MemoryBackend::new());
                let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
                let when = if deferred { EnqueueOptions::deferred } else { EnqueueOptions::after };
                producer
                    .enqueue_with(&Task { how: How::Back(300) }, when(Duration::from_secs(1)))
                    .await
                    .unwrap();
                tokio::time::sleep(Duration::from_secs(2)).await;
                for _ in 0..49 {
                    producer.enqueue(&Task { how: How::Done }).await.unwrap();
                }
                let runs = Log::<How>::default();
                let handler =
                    FnHandler::<Task, _>::with(runs.clone(), async |runs, job: Task, ctx: JobContext| {
                        assert_eq!((ctx.attempt, ctx.redeliveries), (1, 0));
                        note(&runs, job.how);
                        let so_far = noted(&runs).iter().filter(|how| **how == job.how).count();
                        match job.how {
                            How::Back(times) if so_far <= times => Err(JobError::requeue()),
                            _ => Ok(()),
                        }
                    });
                let builder = Worker::<Set>::builder(backend).concurrency(1).handler(handler);
                let worker = Running::start(builder).await;
                worker.until_ended(50).await;
                assert_eq!(worker.stats().requeued, 300);
                let runs = noted(&runs);
                let last = runs.iter().rposition(|how| *how == How::Done).unwrap();
                // The requeued job runs again only after the jobs that were already waiting.
                assert!(last <= 49 + 2, "the last of the others was number {last} to run");
                worker.stop().await;
            }
        }
    };
}

requeues!(a_requeued_job_waits_behind_ready_jobs, 16);
requeues!(a_requeued_job_waits_behind_ready_jobs_with_a_prefetch_of_1, 1);
requeues!(a_requeued_job_waits_behind_prefetched_jobs, 100);
