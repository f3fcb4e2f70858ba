//! Rate limits that all workers share.

use queuey_tests::{Starts, shared_rate};

use super::*;

pub(crate) async fn workers_share_the_rate_of_a_queue(world: World) {
    queue_set!(Set { Work: |queue| shared_rate(queue, "30/s") });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "call")]
    struct Call;
    let (starts, producer) = (Starts::default(), producer::<Set>(&world).await);
    let start =
        || Running::start(Worker::<Set>::builder(world.backend.clone()).handler(starts.handler::<Call>()));
    let workers = [start().await, start().await, start().await];
    for _ in 0..70 {
        producer.enqueue(&Call).await.unwrap();
    }
    until("all jobs have started", || starts.count() == 70).await;
    let peak = starts.peak(Duration::from_secs(1));
    assert!(peak <= 33, "{peak}");
    for worker in workers {
        worker.stop().await;
    }
}

pub(crate) async fn a_key_at_its_rate_spends_nothing_and_lets_other_keys_pass(world: World) {
    queue_set!(Set { Work: |queue| queue.prefetch(2).max_deferrals(0) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "export", rate = "3/s", rate_by = customer)]
    struct Export {
        customer: u8,
    }
    let producer = producer::<Set>(&world).await;
    for customer in [1, 1, 1, 1, 1, 1, 1, 1, 1, 2] {
        producer.enqueue(&Export { customer }).await.unwrap();
    }
    let (runs, began): (Log<u8>, _) = (Log::default(), tokio::time::Instant::now());
    let handler = FnHandler::<Export, _>::with(runs.clone(), async |runs: Log<_>, job, ctx: JobContext| {
        assert_eq!((ctx.attempt, ctx.deferrals, ctx.redeliveries), (1, 0, 0));
        note(&runs, job.customer);
        Ok(())
    });
    let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).handler(handler)).await;
    worker.until_ended(10).await;
    let runs = noted(&runs);
    assert!(runs.len() == 10 && runs[..7].contains(&2), "{runs:?}");
    assert!((Duration::from_secs(2)..Duration::from_secs(3) + world.slack).contains(&began.elapsed()));
    worker.stop().await;
}

pub(crate) async fn the_rate_of_a_job_holds_through_a_restart_of_all_workers(world: World) {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "export", rate = "2/m")]
    struct Export;
    let (starts, producer) = (Starts::default(), producer::<Set>(&world).await);
    for expected in [1, 2, 2] {
        let builder = Worker::<Set>::builder(world.backend.clone());
        let worker = Running::start(builder.handler(starts.handler::<Export>())).await;
        producer.enqueue(&Export).await.unwrap();
        until("the job is settled", || worker.ended() + worker.stats().deferred > 0).await;
        worker.stop().await;
        assert_eq!(starts.count(), expected);
    }
}
