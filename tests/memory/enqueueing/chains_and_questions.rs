//! Chains and questions together with cancellations, batches and the JSON check.

use std::time::Duration;

use queuey::{
    Chain, Error, JobBatch,
    error_details::Unanswered,
    ops::{DeadLetters, Filter, Replay},
};
use queuey_tests::{Running, queue_set, until};
use tokio::time::sleep;

use crate::fixtures::*;

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn the_replay_of_a_cancelled_chain_runs_the_jobs_that_share_its_tag() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "step")]
    struct Step(u8);
    let (backend, runs) = (Arc::new(MemoryBackend::new()), Log::default());
    let handler =
        FnHandler::<Step, _>::with(runs.clone(), async |runs: Log<u8>, job: Step, ctx: JobContext| {
            note(&runs, job.0);
            if job.0 == 1 && ctx.replays == 0 { Err(JobError::fatal_msg("broken")) } else { Ok(()) }
        });
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).control(true).handler(handler)).await;
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let tagged = |tag| EnqueueOptions::now().tag(tag);
    let chain = Chain::of_with(&Step(1), tagged("all")).then_with(&Step(2), tagged("all"));
    chain
        .then_with(&Step(3), tagged("all"))
        .then_with(&Step(4), tagged("last"))
        .enqueue(&producer)
        .await
        .unwrap();
    worker.until_ended(1).await;
    producer.cancel_tag("all").await.unwrap();
    producer.cancel_tag("last").await.unwrap();
    let letters = DeadLetters::open(&backend, Set::Work.name()).await.unwrap();
    letters.replay(Replay::of(Filter::new())).await.unwrap();
    until("the chain has ended", || worker.stats().cancelled == 1).await;
    worker.stop().await;
    assert_eq!(noted(&runs), [1, 1, 2, 3]);
}

#[tokio::test(start_paused = true)]
async fn the_tag_of_a_chain_stops_it_after_its_running_job() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "step")]
    struct Step;
    let backend = Arc::new(MemoryBackend::new());
    let handler = FnHandler::<Step, _>::new(async |_, _| {
        sleep(10 * SECOND).await;
        Ok(())
    });
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).control(true).handler(handler)).await;
    let producer = Producer::<Set>::new(backend).await.unwrap();
    Chain::of(&Step).tag("all").then(&Step).then(&Step).enqueue(&producer).await.unwrap();
    until("the second job runs", || worker.stats().started == 2).await;
    producer.cancel_tag("all").await.unwrap();
    until("the third job is cancelled", || worker.stats().cancelled == 1).await;
    assert_eq!((worker.stats().started, worker.stats().succeeded), (2, 2));
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_question_has_its_options_and_can_be_cancelled() {
    queue_set!(Set { Work: |queue| queue.kind(QueueKind::Classic).max_priority(5) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "echo", answer = (u8, usize))]
    struct Echo;
    let backend = Arc::new(MemoryBackend::new());
    let handler =
        FnHandler::answering(
            |_: Echo, ctx: JobContext| async move { Ok((ctx.priority, ctx.metadata.len())) },
        );
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).control(true).handler(handler)).await;
    let producer = Producer::<Set>::new(backend).await.unwrap();
    let ask = |options| producer.ask_with(&Echo, 10 * SECOND, options);
    assert_eq!(ask(EnqueueOptions::now().priority(3).metadata("k", "v")).await.unwrap(), (3, 1));
    assert_eq!(ask(EnqueueOptions::after(10 * SECOND)).await.unwrap_err().kind(), "invalid_option");
    let id = uuid::Uuid::now_v7();
    let later = || ask(EnqueueOptions::after(5 * SECOND).job_id(id));
    let (first, second, cancelled) = tokio::join!(later(), later(), producer.cancel(id));
    cancelled.unwrap();
    assert!(matches!(first, Err(Error::Unanswered { why: Unanswered::Discarded { .. }, .. })), "{first:?}");
    assert!(second.unwrap_err().to_string().contains("same id"));
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_json_changes_is_unusable() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "invert", answer = Option<f64>)]
    struct Invert(f64);
    let backend = Arc::new(MemoryBackend::new());
    let handler = FnHandler::answering(|job: Invert, _| async move { Ok(Some(1.0 / job.0)) });
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
    let producer = Producer::<Set>::new(backend).await.unwrap();
    assert_eq!(producer.ask(&Invert(2.0), SECOND).await.unwrap(), Some(0.5));
    match producer.ask(&Invert(0.0), SECOND).await {
        Err(Error::Unanswered { why: Unanswered::Unusable { reason }, .. }) => {
            assert!(reason.contains("infinite"), "{reason}");
        }
        other => panic!("{other:?}"),
    }
    worker.until_ended(2).await;
    assert_eq!(worker.stats().succeeded, 2);
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_question_shortens_the_wait_of_its_batch() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "size", answer = usize)]
    struct Size;
    #[handler(batch = 10, within = "30s")]
    async fn size(jobs: JobBatch<Size>) -> queuey::BatchResult {
        (0..jobs.len()).try_for_each(|at| jobs.context(at).set_answer::<Size>(&jobs.len()))
    }
    let backend = Arc::new(MemoryBackend::new());
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).discover_handlers()).await;
    let producer = Producer::<Set>::new(backend).await.unwrap();
    assert_eq!(producer.ask(&Size, SECOND).await.unwrap(), 1);
    producer.enqueue(&Size).await.unwrap();
    sleep(SECOND).await;
    assert_eq!(producer.ask(&Size, SECOND).await.unwrap(), 2, "behind an ordinary job");
    worker.stop().await;
}
