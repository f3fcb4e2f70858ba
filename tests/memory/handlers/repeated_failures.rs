//! A worker stays healthy after thousands of jobs that fail.

use queuey_tests::{Running, is_long, queue_set, until};

use crate::fixtures::*;

fn tasks() -> usize {
    tokio::runtime::Handle::current().metrics().num_alive_tasks()
}

#[tokio::test(start_paused = true)]
async fn jobs_that_panic_time_out_or_panic_in_their_hook_leave_nothing_behind() {
    queue_set!(Set { Work: |queue| queue.prefetch(100) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "bad", timeout = "1s")]
    struct Bad {
        number: u32,
    }
    let handler = FnHandler::<Bad, _>::new(async |job, _ctx| match job.number % 3 {
        0 => panic!("bad"),
        1 => std::future::pending().await,
        _ => Err(JobError::fatal_msg("its hook panics")),
    });
    let hook = FnDeadLetterHook::new(async |dead: DeadLetter| {
        if dead.cause == DeadLetterCause::Fatal {
            panic!("bad hook");
        }
    });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "good")]
    struct Good;
    let together = Arc::new(tokio::sync::Barrier::new(10));
    let good = FnHandler::<Good, _>::with(together, async |together, _job, _ctx| {
        together.wait().await;
        Ok(())
    });
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let builder = Worker::<Set>::builder(backend.clone())
        .handler(handler)
        .handler(good)
        .on_dead_letter(hook)
        .concurrency(10);
    let before = tasks();
    let worker = Running::start(builder).await;
    let jobs: u32 = if is_long() { 9_999 } else { 999 };
    for number in 0..jobs {
        producer.enqueue(&Bad { number }).await.unwrap();
    }
    until("all have ended", || worker.ended() == u64::from(jobs)).await;
    until("nothing is in hand", || backend.unsettled(Set::Work.name()) == 0).await;
    let stats = worker.stats();
    assert_eq!(
        (stats.in_flight, stats.dead["exhausted"], stats.dead["fatal"]),
        (0, u64::from(jobs / 3 * 2), u64::from(jobs / 3))
    );
    assert_eq!(backend.dead_letters(Set::Work.name()).len(), jobs as usize);

    // No slot has leaked, so ten jobs can run at once.
    for _ in 0..10 {
        producer.enqueue(&Good).await.unwrap();
    }
    worker.until_ended(u64::from(jobs) + 10).await;
    worker.stop().await;
    until("no task is left behind", || tasks() == before).await;
}
