//! Old and new releases running side by side.

use super::*;
use queuey::Envelope;
use serde_json::value::RawValue;

pub(crate) async fn a_job_this_worker_does_not_know_is_kept(world: World) {
    queue_set!(Set { Work: |queue| queue.prefetch(2).retry(RetryPolicy::fixed(5, Duration::from_secs(1))) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "old")]
    struct Old;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "new")]
    struct New;
    let v1 =
        || {
            Worker::<Set>::builder(world.backend.clone())
                .wait_for_handler(Duration::ZERO)
                .handler(FnHandler::<Old, _>::new(async |_, _| Ok(())))
        };
    let v2 = || v1().handler(FnHandler::<New, _>::new(async |_, _| Ok(())));
    let (first, second) = (Running::start(v1()).await, Running::start(v2()).await);
    let producer = producer::<Set>(&world).await;
    for _ in 0..20 {
        producer.enqueue(&Old).await.unwrap();
        producer.enqueue(&New).await.unwrap();
    }
    until("all 40 are handled or kept", || first.ended() + second.ended() == 40).await;
    let kept = first.stats().dead.get("no-handler").copied().unwrap_or(0);
    let dead = world.operator.dead(Set::Work.name()).await;
    assert_eq!(dead.len() as u64, kept);
    let v1_did = first.stats().succeeded;
    first.stop().await;
    for letter in dead {
        assert_eq!(letter.reason, "no handler for job `new` in this worker");
        let envelope = Envelope::from_bytes(&letter.body).unwrap();
        assert_eq!(envelope.attempt, 1, "no attempt is spent");
        world.backend.publish(&envelope, None).await.unwrap();
    }
    until("the replay is done", || v1_did + second.stats().succeeded + kept_by(&second) >= 40).await;
    second.stop().await;
}

fn kept_by(worker: &Running) -> u64 {
    worker.stats().dead.get("no-handler").copied().unwrap_or(0)
}

/// Puts a payload on the queue as another release would have.
async fn publish_as(world: &World, job: &str, queue: &str, payload: &str) {
    let payload = RawValue::from_string(payload.to_owned()).unwrap();
    world.backend.publish(&Envelope::raw(job, queue, payload), None).await.unwrap();
}

pub(crate) async fn a_payload_of_another_release_runs_or_is_kept_undamaged(world: World) {
    queue_set!(Set { Work: |queue| queue.retry(RetryPolicy::fixed(5, Duration::from_secs(1))) });
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "order")]
    struct Order {
        id: u32,
        #[serde(default)]
        gift: bool,
        #[serde(alias = "user")]
        customer: String,
        kind: Kind,
    }
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    enum Kind {
        Online,
        Shop,
    }
    let handled: Log<Order> = Log::default();
    let handler = FnHandler::<Order, _>::with(handled.clone(), async |handled, job, _ctx| {
        note(&handled, job);
        Ok(())
    });
    let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).handler(handler)).await;
    let queue = Set::Work.name();
    let readable = [
        r#"{"id":1,"gift":true,"customer":"ada","kind":"Online"}"#,
        r#"{"id":2,"customer":"ada","kind":"Shop"}"#,
        r#"{"id":3,"user":"ada","kind":"Shop","removed":[1,2]}"#,
    ];
    let unreadable = [
        r#"{"id":4,"kind":"Shop"}"#,
        r#"{"id":5,"customer":"ada","kind":"Kiosk"}"#,
        r#"{"id":"6","customer":"ada","kind":"Shop"}"#,
        "null",
    ];
    for payload in readable.iter().chain(&unreadable) {
        publish_as(&world, Order::NAME, queue, payload).await;
    }
    worker.until_ended(7).await;
    let mut ids: Vec<u32> = noted(&handled).iter().map(|order| order.id).collect();
    ids.sort_unstable();
    assert_eq!(ids, [1, 2, 3]);
    let stats = worker.stats();
    assert_eq!((stats.dead["decode"], stats.retried), (4, 0), "what can't be read is not tried again");
    let mut kept: Vec<String> = world
        .operator
        .dead(queue)
        .await
        .iter()
        .map(|letter| Envelope::from_bytes(&letter.body).unwrap().payload.get().to_owned())
        .collect();
    kept.sort_unstable();
    let mut expected = unreadable.map(str::to_owned);
    expected.sort_unstable();
    assert_eq!(kept, expected);
    worker.stop().await;
}

/// Payload shared by the jobs of both releases.
#[derive(Serialize, Deserialize)]
struct Step {
    number: u32,
    fails: bool,
}

/// Covers a queue rename with an outdated producer and a rollback.
pub(crate) async fn renaming_a_queue_loses_no_jobs(world: World) {
    queue_set!(Before { Work: |queue| queue.kind(QueueKind::Classic).max_priority(3) });
    queue_set!(After { Work: |queue| queue.max_priority(0).drains(Before::Work.name()) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Before::Work, name = "step")]
    struct OldStep(Step);
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = After::Work, name = "step")]
    #[job(retry(max_attempts = 2, base = "1s", jitter = 0.0))]
    struct NewStep(Step);
    let done: Log<u32> = Log::default();
    let before = || {
        let handler = FnHandler::<OldStep, _>::with(done.clone(), async |done, OldStep(step), _| {
            note(&done, step.number);
            Ok(())
        });
        Worker::<Before>::builder(world.backend.clone()).handler(handler)
    };
    let after = || {
        let handler = FnHandler::<NewStep, _>::with(done.clone(), async |done, NewStep(step), _| {
            if step.fails {
                return Err(JobError::retryable_msg("not today"));
            }
            note(&done, step.number);
            Ok(())
        });
        Worker::<After>::builder(world.backend.clone()).handler(handler)
    };
    let forgotten = producer::<Before>(&world).await;
    let old = |number, fails| OldStep(Step { number, fails });
    for number in 0..20 {
        forgotten.enqueue(&old(number, false)).await.unwrap();
    }
    forgotten.enqueue_after(&old(20, false), Duration::from_secs(3)).await.unwrap();
    forgotten.enqueue(&old(99, true)).await.unwrap();

    let new = Running::start(after()).await;
    let producer = producer::<After>(&world).await;
    producer.enqueue(&NewStep(Step { number: 21, fails: false })).await.unwrap();
    until("the new release works both off", || noted(&done).len() == 22).await;
    // The retry went to the new queue, so the job is dead-lettered there.
    until("the failing one is given up on", || new.stats().dead_total() == 1).await;
    assert_eq!(world.operator.dead(After::Work.name()).await.len(), 1);
    assert!(world.operator.dead(Before::Work.name()).await.is_empty());
    new.stop().await;

    // After a rollback, the old release consumes only the old queue.
    producer.enqueue(&NewStep(Step { number: 22, fails: false })).await.unwrap();
    let rolled_back = Running::start(before()).await;
    forgotten.enqueue(&old(23, false)).await.unwrap();
    until("the old release works on", || noted(&done).contains(&23)).await;
    rolled_back.stop().await;
    forgotten.enqueue(&old(24, false)).await.unwrap();

    let again = Running::start(after()).await;
    until("nothing is left behind", || noted(&done).len() == 25).await;
    let mut done = noted(&done);
    done.sort_unstable();
    assert_eq!(done, (0..25).collect::<Vec<_>>());
    again.stop().await;
}

/// The worker starts without the old queue, and consumes it once it exists.
pub(crate) async fn an_old_queue_declared_later_is_drained(world: World) {
    queue_set!(Before { Work });
    queue_set!(After { Work: |queue| queue.drains(Before::Work.name()) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Before::Work, name = "late")]
    struct OldLate;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = After::Work, name = "late")]
    struct Late;
    let handler = FnHandler::<Late, _>::new(async |_, _| Ok(()));
    let worker = Running::start(Worker::<After>::builder(world.backend.clone()).handler(handler)).await;
    producer::<After>(&world).await.enqueue(&Late).await.unwrap();
    worker.until_ended(1).await;
    producer::<Before>(&world).await.enqueue(&OldLate).await.unwrap();
    worker.until_ended(2).await;
    worker.stop().await;
}

pub(crate) async fn a_job_that_cannot_move_to_its_new_queue_holds_up_no_other_job(world: World) {
    queue_set!(Set { Former: |queue| queue.prefetch(2), Present });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Present, name = "moved", rate = "100/s")]
    struct Moved;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Former, name = "neighbour")]
    struct Neighbour;
    world.backend.declare(&[Set::Former.config()]).await.unwrap();
    for _ in 0..20 {
        let mut job = queuey::Envelope::new(&Moved).unwrap();
        Set::Former.name().clone_into(&mut job.queue);
        world.backend.publish(&job, None).await.unwrap();
    }
    world.backend.publish(&queuey::Envelope::new(&Neighbour).unwrap(), None).await.unwrap();
    let builder = |queue| {
        let builder = Worker::<Set>::builder(world.backend.clone()).queues(&[queue]);
        let builder = builder.handler(FnHandler::<Neighbour, _>::new(async |_, _| Ok(())));
        builder.handler(FnHandler::<Moved, _>::new(async |_, _| Ok(())))
    };
    let former = Running::start(builder(Set::Former)).await;
    former.until_ended(1).await;
    assert_eq!((former.stats().succeeded, former.stats().deferred > 0), (1, true));

    let present = Running::start(builder(Set::Present)).await;
    present.until_ended(20).await;
    assert_eq!(present.stats().succeeded, 20);
    former.stop().await;
    present.stop().await;
}
