//! `testing::drain` returns only when the queues of its worker are empty.

use crate::fixtures::scripted_backend::*;
use queuey::testing::drain;

/// Time for which the test repeats to find a race.
fn time() -> Duration {
    Duration::from_secs(if is_long() { 20 } else { 2 })
}

#[tokio::test(start_paused = true)]
async fn drain_checks_only_the_queues_of_the_worker() {
    queue_set!(Set { Work, Other });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Other, name = "next")]
    struct Next;
    let backend = Arc::new(MemoryBackend::new());
    let p = Producer::<Set>::new(backend.clone()).await.unwrap();
    p.enqueue(&Task).await.unwrap();
    p.enqueue(&Next).await.unwrap();
    let worker = Worker::<Set>::builder(backend.clone())
        .queues(&[Set::Work])
        .handler(FnHandler::<Task, _>::new(async |_, _| Ok(())))
        .build()
        .await
        .unwrap();
    assert_eq!(drain(&backend, worker).await.unwrap().succeeded, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drain_on_threads_ends_only_when_all_is_done() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;
    let begin = std::time::Instant::now();
    let mut short = 0;
    let mut rounds = 0;
    while begin.elapsed() < time() {
        rounds += 1;
        let backend = Arc::new(MemoryBackend::new());
        let p = Producer::<Set>::new(backend.clone()).await.unwrap();
        for _ in 0..1 {
            p.enqueue(&Task).await.unwrap();
        }
        let q = Set::Work.name();
        let worker = Worker::<Set>::builder(backend.clone())
            .handler(FnHandler::<Task, _>::with(p.clone(), async |p: Producer<Set>, _, ctx: JobContext| {
                // Each job enqueues the next, 400 times.
                let n: u32 = ctx.metadata.get("n").map_or(0, |n| n.parse().unwrap());
                if n < 400 {
                    p.enqueue_with(&Task, EnqueueOptions::now().metadata("n", (n + 1).to_string())).await?;
                }
                Ok(())
            }))
            .build()
            .await
            .unwrap();
        let stats = drain(&backend, worker).await.unwrap();
        if stats.succeeded != 401 {
            short += 1;
            println!("round {rounds}: {} of 401, {} pending", stats.succeeded, backend.pending(q).len());
        }
    }
    assert_eq!(short, 0, "of {rounds}");
}

/// A handler enqueues to a queue that `drain` has already found empty.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drain_on_threads_over_two_queues() {
    queue_set!(Set { Alpha, Beta });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Alpha, name = "a")]
    struct A;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Beta, name = "b")]
    struct B;
    let begin = std::time::Instant::now();
    let (mut short, mut rounds) = (0, 0);
    while begin.elapsed() < time() {
        rounds += 1;
        let backend = Arc::new(MemoryBackend::new());
        let p = Producer::<Set>::new(backend.clone()).await.unwrap();
        p.enqueue(&A).await.unwrap();
        let worker = Worker::<Set>::builder(backend.clone())
            .handler(FnHandler::<A, _>::with(p.clone(), async |p: Producer<Set>, _, ctx: JobContext| {
                let n: u32 = ctx.metadata.get("n").map_or(0, |n| n.parse().unwrap());
                p.enqueue_with(&B, EnqueueOptions::now().metadata("n", (n + 1).to_string())).await?;
                Ok(())
            }))
            .handler(FnHandler::<B, _>::with(p.clone(), async |p: Producer<Set>, _, ctx: JobContext| {
                let n: u32 = ctx.metadata.get("n").map_or(0, |n| n.parse().unwrap());
                if n < 400 {
                    p.enqueue_with(&A, EnqueueOptions::now().metadata("n", (n + 1).to_string())).await?;
                }
                Ok(())
            }))
            .build()
            .await
            .unwrap();
        let stats = drain(&backend, worker).await.unwrap();
        if stats.succeeded < 401 {
            short += 1;
        }
    }
    assert_eq!(short, 0, "of {rounds}");
}

#[tokio::test(start_paused = true)]
async fn drain_waits_for_malformed_messages() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;
    let backend = Arc::new(MemoryBackend::new());
    let _p = Producer::<Set>::new(backend.clone()).await.unwrap();
    for _ in 0..30 {
        backend.publish_bytes(Set::Work.name(), *b"{").unwrap();
    }
    let worker = Worker::<Set>::builder(backend.clone())
        .handler(FnHandler::<Task, _>::new(async |_, _| Ok(())))
        .build()
        .await
        .unwrap();
    assert_eq!(drain(&backend, worker).await.unwrap().malformed, 30);
}
