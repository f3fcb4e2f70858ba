//! Each job of a chain is enqueued when the previous job has succeeded.

use queuey::{
    Chain, Envelope, Error, NextJob,
    ops::{DeadLetters, Filter, Replay},
    queue_settings::MAX_DELAY,
};
use queuey_tests::{Heard, eventually};
use tokio::time::Instant;
use uuid::Uuid;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

pub(crate) async fn a_chain_runs_in_order_with_fixed_ids_and_changes(world: World) {
    queue_set!(Set { First: |queue| queue.retry(RetryPolicy::fixed(2, SECOND)), Second });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::First, name = "resize")]
    struct Resize;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Second, name = "upload")]
    struct Upload(u32);
    type Runs = Log<(Uuid, u32)>;
    #[handler]
    async fn resize(
        _: Resize,
        ctx: JobContext,
        next: NextJob<Upload>,
        State(runs): State<Runs>,
    ) -> JobResult {
        note(&runs, (ctx.job_id, ctx.attempt));
        next.change(|upload| upload.0 += 600)?;
        next.change(|upload| upload.0 += 30)?;
        if ctx.attempt == 1 { Err(JobError::retryable_msg("at first")) } else { Ok(()) }
    }
    #[handler]
    async fn store(job: Upload, ctx: JobContext, State(runs): State<Runs>) {
        note(&runs, (ctx.job_id, job.0));
    }
    let (runs, heard, producer) = (Runs::default(), Heard::default(), producer::<Set>(&world).await);
    let builder = Worker::<Set>::builder(world.backend.clone()).discover_handlers();
    let worker = Running::start(builder.state(runs.clone()).observer(heard.clone())).await;
    let ids = Chain::of(&Resize).then(&Upload(10)).then(&Upload(7)).enqueue(&producer).await.unwrap();
    worker.until_ended(3).await;
    assert_eq!(noted(&runs), [(ids[0], 1), (ids[0], 2), (ids[1], 640), (ids[2], 7)]);
    assert_eq!((worker.stats().succeeded, heard.count("ChainContinued")), (3, 2));
    Chain::of(&Resize).then(&Resize).enqueue(&producer).await.unwrap();
    worker.until_ended(4).await;
    assert!(dead_reasons(&world, Set::First).await[0].contains("but the handler expects"));
    worker.stop().await;
}

pub(crate) async fn a_replay_continues_a_chain_and_a_discard_ends_it(world: World) {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "step")]
    struct Step(u8);
    let runs = Log::default();
    let handler =
        FnHandler::<Step, _>::with(runs.clone(), async |runs: Log<u8>, job: Step, ctx: JobContext| {
            note(&runs, job.0);
            match job.0 {
                2 if ctx.replays == 0 => Err(JobError::fatal_msg("broken")),
                3 => Err(JobError::discard_msg("unwanted")),
                _ => Ok(()),
            }
        });
    let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).handler(handler)).await;
    let chain = Chain::of(&Step(1)).then(&Step(2)).then(&Step(3)).then(&Step(4));
    let ids = chain.enqueue(&producer::<Set>(&world).await).await.unwrap();
    worker.until_ended(2).await;
    let dead = Envelope::from_bytes(&world.operator.dead(Set::Work.name()).await[0].body).unwrap();
    assert!(dead.rest_of_chain().unwrap().iter().map(|job| &job.job_id).eq(&ids[2..]));
    let dead_queue = world.operable.dead_letter_queue(Set::Work.name());
    eventually("the dead letter is requeued", async || {
        world.operable.level(&dead_queue).await.unwrap().ready == 1
    })
    .await;
    let letters = DeadLetters::of(world.operable.clone(), Set::Work.name()).await.unwrap();
    letters.replay(Replay::of(Filter::new().job_type("step"))).await.unwrap();
    worker.until_ended(4).await;
    worker.stop().await;
    assert_eq!((noted(&runs), world.operator.ready(Set::Work.name()).await), (vec![1, 2, 2, 3], 0));
}

pub(crate) async fn the_delay_of_a_chained_job_counts_from_the_previous_job(world: World) {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "step")]
    struct Step;
    let producer = producer::<Set>(&world).await;
    let chain = Chain::of_with(&Step, EnqueueOptions::after(SECOND))
        .then_with(&Step, EnqueueOptions::after(SECOND).priority(3).metadata("k", "v"))
        .then_with(&Step, EnqueueOptions::deferred(SECOND));
    let (runs, mut previous) = (Log::<(Instant, JobContext)>::default(), Instant::now());
    chain.enqueue(&producer).await.unwrap();
    let handler = FnHandler::<Step, _>::with(runs.clone(), async |runs, _, ctx| {
        note(&runs, (Instant::now(), ctx));
        Ok(())
    });
    let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).handler(handler)).await;
    worker.until_ended(3).await;
    worker.stop().await;
    let config = Set::Work.config();
    let expected = [(0, 0), (3, 1), (config.deferral_priority(), 0)];
    for ((at, ctx), expected) in noted(&runs).into_iter().zip(expected) {
        assert!(at - previous >= SECOND && ctx.age < SECOND / 2 + world.slack, "{:?}", ctx.age);
        assert_eq!((ctx.priority, ctx.metadata.len()), expected);
        previous = at;
    }
}

pub(crate) async fn an_invalid_chain_is_refused_as_a_whole(world: World) {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "step")]
    struct Step(String);
    let (producer, small) = (producer::<Set>(&world).await, Step(String::new()));
    let with = |options| Chain::of(&small).then_with(&small, options).enqueue(&producer);
    assert!(matches!(with(EnqueueOptions::after(MAX_DELAY + SECOND)).await, Err(Error::DelayTooLong { .. })));
    let long_id = EnqueueOptions::now().correlation_id("x".repeat(256));
    assert!(matches!(with(long_id).await, Err(Error::InvalidOption { .. })));
    assert_eq!(world.operator.ready(Set::Work.name()).await, 0);
    let large = Step("x".repeat(9 << 20));
    match Chain::of(&large).then(&large).enqueue(&producer).await {
        Err(error @ Error::ChainTooLarge { size, limit }) => {
            assert!(error.to_string().starts_with(&format!("the chain is {} bytes too large", size - limit)));
        }
        // RabbitMQ 3 accepts 128 MiB.
        other => assert!(other.is_ok() && !world.is_quorum() && !world.slack.is_zero(), "{other:?}"),
    }
}
