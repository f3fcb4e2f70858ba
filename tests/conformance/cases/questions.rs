//! An asker gets the handler's answer, or the reason why there is none.

use futures_util::future::join_all;
use queuey::{Error, error_details::Unanswered};
use queuey_tests::{Heard, eventually};
use tokio::sync::Notify;

use super::*;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

fn why<T: std::fmt::Debug>(result: queuey::Result<T>) -> Unanswered {
    match result {
        Err(Error::Unanswered { why, .. }) => why,
        other => panic!("{other:?}"),
    }
}

pub(crate) async fn a_thousand_askers_each_get_their_own_answer(world: World) {
    queue_set!(Set { Work: |queue| queue.prefetch(100).retry(RetryPolicy::fixed(2, SECOND)) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "price", answer = Vec<u32>)]
    struct Price(u32);
    #[handler]
    async fn price(job: Price, ctx: JobContext) -> Result<Vec<u32>, &'static str> {
        if job.0 < 10 && ctx.attempt == 1 { Err("at first") } else { Ok(vec![job.0, ctx.attempt]) }
    }
    let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).discover_handlers()).await;
    let heard = Heard::default();
    let producer = producer::<Set>(&world).await.with_observer(heard.clone());
    let answers = join_all((0..1_000).map(|item| producer.ask(&Price(item), MINUTE))).await;
    for (item, answer) in (0..).zip(answers) {
        assert_eq!(answer.unwrap(), [item, 1 + u32::from(item < 10)]);
    }
    // A question can also be enqueued without an asker.
    producer.enqueue(&Price(10)).await.unwrap();
    until("all have succeeded", || worker.stats().succeeded == 1_001 && heard.count("published") == 1_001)
        .await;
    assert_eq!(heard.count("QuestionEnded"), 0);
    worker.stop().await;
}

pub(crate) async fn the_asker_learns_why_there_is_no_answer(world: World) {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "ask", answer = String)]
    enum Ask {
        Fails,
        IsDiscarded,
        Forgets,
        IsHuge,
    }
    let handler = FnHandler::<Ask, _>::new(async |job, ctx: JobContext| match job {
        Ask::Fails => ctx.set_answer::<Ask>(&String::new()).and(Err(JobError::fatal_msg("no item"))),
        Ask::IsDiscarded => Err(JobError::discard_msg("sold")),
        Ask::Forgets => Ok(()),
        Ask::IsHuge => ctx.set_answer::<Ask>(&"x".repeat(17 << 20)),
    });
    let undeclared = Producer::<Set>::new_undeclared(world.backend.clone());
    assert!(matches!(undeclared.ask(&Ask::Fails, MINUTE).await, Err(Error::Unroutable { .. })));
    let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).handler(handler)).await;
    let ask = |job: Ask| undeclared.ask(&job, MINUTE);
    assert_eq!(
        why(ask(Ask::Fails).await),
        Unanswered::DeadLetter { cause: "fatal".into(), reason: "no item".into() }
    );
    assert_eq!(dead_reasons(&world, Set::Work).await, ["no item"]);
    assert_eq!(why(ask(Ask::IsDiscarded).await), Unanswered::Discarded { reason: "sold".into() });
    assert!(why(ask(Ask::Forgets).await).to_string().contains("set no answer"));
    match ask(Ask::IsHuge).await {
        // RabbitMQ 3 accepts 128 MiB.
        Ok(_) => assert!(!world.is_quorum() && !world.slack.is_zero()),
        refused => assert!(why(refused).to_string().contains("larger than the limit")),
    }
    worker.stop().await;
    let asking = tokio::spawn(ask(Ask::Fails));
    eventually("the question is enqueued", async || world.operator.ready(Set::Work.name()).await == 1).await;
    world.backend.close().await.unwrap();
    assert_eq!(why(asking.await.unwrap()), Unanswered::ConnectionLost);
}

pub(crate) async fn late_questions_never_run_and_late_answers_are_counted(world: World) {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "ping", answer = ())]
    struct Ping;
    #[handler]
    async fn ping(_: Ping, State(release): State<Arc<Notify>>) {
        release.notified().await;
    }
    let (heard, release) = (Heard::default(), Arc::new(Notify::new()));
    let producer = producer::<Set>(&world).await.with_observer(heard.clone());
    let builder = Worker::<Set>::builder(world.backend.clone()).discover_handlers().concurrency(1);
    let worker = Running::start(builder.state(release.clone()).observer(heard.clone())).await;
    // The first question runs past its limit, and the second waits for the slot meanwhile.
    for result in join_all([(); 2].map(|()| producer.ask(&Ping, 4 * SECOND))).await {
        assert_eq!(why(result), Unanswered::TimedOut);
    }
    release.notify_one();
    worker.until_ended(2).await;
    assert_eq!(
        ["started", "QuestionEnded dropped", "QuestionEnded expired"].map(|what| heard.count(what)),
        [1; 3]
    );
    assert_eq!((worker.stats().succeeded, worker.stats().discarded), (1, 1));
    tokio::select! {
        result = producer.ask(&Ping, MINUTE) => panic!("{result:?}"),
        () = until("the job runs", || heard.count("started") == 2) => release.notify_one(),
    }
    assert_eq!(heard.count("QuestionEnded abandoned"), 1);
    worker.stop().await;
}
