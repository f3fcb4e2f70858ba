//! Order in which jobs start.

use super::*;

pub(crate) async fn a_returning_deferral_overtakes_all_but_the_prefetched(world: World) {
    queue_set!(Set {
        One: |queue| queue.prefetch(1),
        Five: |queue| queue.prefetch(5),
        Ten: |queue| queue.prefetch(10),
    });
    macro_rules! run {
        ($queue:ident, $name:literal, $prefetch:literal) => {
            async {
                #[derive(Serialize, Deserialize, Job)]
                #[job(queue = Set::$queue, name = $name)]
                struct Step {
                    number: usize,
                }
                let order: Log<(usize, u32)> = Log::default();
                let handler =
                    FnHandler::<Step, _>::with(order.clone(), async |order: Log<_>, job, ctx: JobContext| {
                        note(&order, (job.number, ctx.deferrals));
                        if job.number == 0 && ctx.deferrals == 0 {
                            return Err(JobError::deferred(Duration::from_secs(2)));
                        }
                        tokio::time::sleep(Duration::from_millis(200)).await;
                        Ok(())
                    });
                let builder =
                    Worker::<Set>::builder(world.backend.clone()).queues(&[Set::$queue]).concurrency(1);
                let producer = producer::<Set>(&world).await;
                for number in 0..45 {
                    producer.enqueue(&Step { number }).await.unwrap();
                }
                let worker = Running::start(builder.handler(handler)).await;
                until("it is due", || noted(&order).len() >= 2).await;
                worker.until_ended(45).await;
                let order = noted(&order);
                let back = order.iter().position(|step| *step == (0, 1)).unwrap();
                // Ten jobs run during the 2 s deferral (up to 3 s if rounded up), then the prefetched jobs.
                let expected = if world.slack.is_zero() { 10..=11 + $prefetch } else { 1..=43 };
                assert!(expected.contains(&back), "prefetch {}: {order:?}", $prefetch);
                let backlog: Vec<usize> =
                    order.iter().map(|step| step.0).filter(|number| *number > 0).collect();
                assert!(backlog.is_sorted(), "{order:?}");
                worker.stop().await;
            }
        };
    }
    tokio::join!(run!(One, "one", 1), run!(Five, "five", 5), run!(Ten, "ten", 10));
}

pub(crate) async fn the_backlog_drains_beside_jobs_that_defer_for_ever(world: World) {
    // Ten jobs defer repeatedly next to a backlog. Their later retries must lose the deferral priority.
    queue_set!(Set { Work: |queue| queue.prefetch(1).retry(RetryPolicy::fixed(2, Duration::from_secs(1))) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "step")]
    struct Step {
        defers: bool,
    }
    let priorities: Log<(u32, u8)> = Log::default();
    let handler =
        FnHandler::<Step, _>::with(priorities.clone(), async |priorities: Log<_>, job, ctx: JobContext| {
            if !job.defers {
                tokio::time::sleep(Duration::from_millis(50)).await;
                return Ok(());
            }
            note(&priorities, (ctx.attempt, ctx.priority));
            match ctx.deferrals {
                0..5 => Err(JobError::deferred(Duration::from_secs(1))),
                _ => Err(JobError::retryable_msg("failed after a deferral")),
            }
        });
    let producer = producer::<Set>(&world).await;
    for _ in 0..10 {
        producer.enqueue(&Step { defers: true }).await.unwrap();
    }
    for _ in 0..100 {
        producer.enqueue(&Step { defers: false }).await.unwrap();
    }
    let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).handler(handler)).await;
    worker.until_ended(110).await;
    for (attempt, priority) in noted(&priorities) {
        assert!(attempt == 1 || priority == 0, "a retry goes to the back: {attempt} {priority}");
    }
    worker.stop().await;
}

pub(crate) async fn jobs_start_in_the_order_each_producer_enqueued_them(world: World) {
    queue_set!(Set {
        One: |queue| queue.prefetch(1),
        Five: |queue| queue.prefetch(5),
        Fifty: |queue| queue.prefetch(50),
    });
    macro_rules! run {
        ($queue:ident, $name:literal) => {{
            #[derive(Serialize, Deserialize, Job)]
            #[job(queue = Set::$queue, name = $name)]
            struct Numbered {
                producer: u32,
                number: u32,
            }
            let order: Log<(u32, u32)> = Log::default();
            let handler = FnHandler::<Numbered, _>::with(order.clone(), async |order: Log<_>, job, _ctx| {
                note(&order, (job.producer, job.number));
                Ok(())
            });
            let builder = Worker::<Set>::builder(world.backend.clone()).queues(&[Set::$queue]).concurrency(1);
            let worker = Running::start(builder.handler(handler)).await;
            let producers = (0..3).map(|number| {
                let world = world.clone();
                tokio::spawn(async move {
                    let producer = producer::<Set>(&world).await;
                    for job in 0..70 {
                        producer.enqueue(&Numbered { producer: number, number: job }).await.unwrap();
                    }
                })
            });
            for producer in producers.collect::<Vec<_>>() {
                producer.await.unwrap();
            }
            worker.until_ended(210).await;
            for producer in 0..3 {
                let own: Vec<u32> =
                    noted(&order).iter().filter(|run| run.0 == producer).map(|run| run.1).collect();
                assert_eq!(own, (0..70).collect::<Vec<_>>());
            }
            assert_eq!(worker.stats().settle_failures, 0);
            worker.stop().await;
        }};
    }
    run!(One, "one");
    run!(Five, "five");
    run!(Fifty, "fifty");
}

pub(crate) async fn a_retry_keeps_the_priority_of_its_enqueue(world: World) {
    queue_set!(Set {
        Work: |queue| QueueConfig::new(queue.name)
            .kind(queue.kind)
            .retry(RetryPolicy::fixed(2, Duration::from_secs(1)))
    });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "step")]
    struct Step(u8);
    let retries: Log<(u8, u8)> = Log::default();
    let handler =
        FnHandler::<Step, _>::with(retries.clone(), async |retries: Log<_>, job, ctx: JobContext| {
            match (ctx.attempt, ctx.deferrals) {
                (1, 0) => return Err(JobError::deferred(Duration::from_secs(1))),
                (1, _) => return Err(JobError::retryable_msg("busy")),
                _ => note(&retries, (job.0, ctx.priority)),
            }
            Ok(())
        });
    let producer = producer::<Set>(&world).await;
    for priority in [0, 7] {
        producer.enqueue_with(&Step(priority), EnqueueOptions::now().priority(priority)).await.unwrap();
    }
    let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).handler(handler)).await;
    worker.until_ended(2).await;
    let mut retries = noted(&retries);
    retries.sort_unstable();
    assert_eq!(retries, [(0, 0), (7, 7)]);
    worker.stop().await;
}

pub(crate) async fn an_urgent_job_passes_due_deferrals_that_keep_their_priority(world: World) {
    const BULK: usize = 8;
    queue_set!(Set {
        Work: |queue| queuey::queue_settings::QueueConfig::new(queue.name)
            .kind(queue.kind)
            .prefetch(1)
            .deferral_keeps_priority(true),
    });
    #[derive(Clone, Copy, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "mail")]
    struct Mail {
        is_urgent: bool,
    }
    let (is_open, gate) = tokio::sync::watch::channel(false);
    let sent: Log<bool> = Log::default();
    let handler =
        FnHandler::with((sent.clone(), gate), async |(sent, mut gate), job: Mail, ctx: JobContext| {
            if !job.is_urgent && ctx.deferrals == 0 {
                return Err(JobError::deferred(Duration::from_secs(1)));
            }
            note(&sent, job.is_urgent);
            gate.wait_for(|is_open| *is_open).await.unwrap();
            Ok(())
        });
    let producer = producer::<Set>(&world).await;
    producer.try_enqueue_many(&[Mail { is_urgent: false }; BULK]).await.unwrap();
    let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).handler(handler)).await;
    queuey_tests::eventually("all deferred jobs are due", async || {
        !noted(&sent).is_empty() && world.operator.ready(Set::Work.name()).await == BULK - 1
    })
    .await;
    let options = queuey::EnqueueOptions::now().priority(5);
    producer.enqueue_with(&Mail { is_urgent: true }, options).await.unwrap();
    is_open.send_replace(true);
    worker.until_ended(BULK as u64 + 1).await;
    worker.stop().await;
    assert_eq!(noted(&sent).iter().position(|is_urgent| *is_urgent), Some(1));
}
