//! Waits that end without an outcome, and copies of a sleeping job.

use std::sync::Mutex;

use queuey::ops::{Clear, QueueAccess};
use queuey_broker_tests::{Running, until};
use queuey_sqlx::Begun;

use super::*;

/// Returns the marks of effects that outlast the retention.
fn lasting_marks() -> String {
    let month = u64::try_from((HOUR * 24 * 30).as_millis()).unwrap();
    format!(
        "queuey_once where name like 'effect:%' and expires_at > {}",
        queuey_core::store::now_ms() + month
    )
}

impl App {
    async fn mark(&self, run: &Run) {
        let mut tx = self.pool.begin().await.unwrap();
        assert_eq!(self.store.on(&mut tx).begin_once(&run.ctx).await.unwrap(), Begun::First);
        tx.commit().await.unwrap();
    }
}

#[tokio::test]
async fn a_cancellation_ends_the_wait_and_a_new_job_with_the_same_id_has_no_outcome() {
    let mut app = App::start().await;
    let options = |id| EnqueueOptions::now().job_id(id).tag("customer");
    app.store.enqueue(&Refund(0)).await.unwrap();
    let by_id = app.put_to_sleep(HOUR).await;
    let by_tag = app.store.enqueue_with(&Refund(1), options(Uuid::new_v5(&by_id, b""))).await.unwrap();
    app.put_to_sleep(HOUR).await;
    assert!(app.store.signal::<Refund>(by_tag, "payment", &1.0).await.unwrap().has_counted());

    app.store.cancel(by_id).await.unwrap();
    app.store.cancel_tag("customer").await.unwrap();
    eventually("both have passed a worker", async || app.worker.running.stats().cancelled == 2).await;
    for id in [by_id, by_tag] {
        assert_eq!(app.status(id).await.state, JobState::Cancelled);
        assert_eq!(app.signal(id, 1.0).await, SignalReceipt::Ended);
    }
    app.until_count("queuey_outbox", 0).await;

    app.store.enqueue_with(&Refund(1), options(by_tag)).await.unwrap();
    assert_eq!(app.signal(by_tag, 2.0).await, SignalReceipt::Kept);
    let run = app.worker.next().await;
    assert_eq!(wait(&run, HOUR).await.unwrap(), Some(2.0));
    wait_in_vain::<Refund>(&run, "payment", HOUR).await;
}

#[tokio::test]
async fn no_signal_counts_after_the_end_of_its_job_or_a_cancellation_even_without_a_worker() {
    let mut app = App::start().await;
    let tagged = || EnqueueOptions::now().tag("customer");
    let mut refused = Vec::new();
    for result in [Ok(()), Err(JobError::discard_msg("unwanted"))] {
        refused.push(app.store.enqueue(&Refund(0)).await.unwrap());
        let run = app.worker.next().await;
        app.worker.end(run, result).await;
    }
    let running = app.store.enqueue(&Review(0)).await.unwrap();
    let run = app.worker.next().await;
    app.store.cancel(running).await.unwrap();
    assert_eq!(
        app.store.signal::<Review>(running, NAME, &String::new()).await.unwrap(),
        SignalReceipt::Ended
    );
    app.worker.end(run, Ok(())).await;

    let mut asleep = Vec::new();
    for options in [EnqueueOptions::now(), EnqueueOptions::now(), tagged()] {
        app.store.enqueue_with(&Refund(1), options).await.unwrap();
        asleep.push(app.put_to_sleep(HOUR).await);
    }
    let store = app.store.clone();
    let _database = app.stop().await;
    // These fill more than one page of the tag.
    refused.extend(store.enqueue_many_with(&Vec::from_iter((0..600).map(Refund)), tagged()).await.unwrap());
    refused.drain(3..601);
    refused.push(store.producer.enqueue_with(&Refund(2), tagged()).await.unwrap());
    store.cancel(asleep[1]).await.unwrap();
    store.cancel_tag("customer").await.unwrap();
    for &id in refused.iter().chain(&asleep[1..]) {
        assert_eq!(store.signal::<Refund>(id, NAME, &1.0).await.unwrap(), SignalReceipt::Ended);
    }
    assert_eq!(store.signal::<Refund>(asleep[0], NAME, &1.0).await.unwrap(), SignalReceipt::Woken);
    let later = store.enqueue_with(&Refund(3), tagged()).await.unwrap();
    assert_eq!(store.signal::<Refund>(later, NAME, &1.0).await.unwrap(), SignalReceipt::Kept);
}

#[tokio::test]
async fn a_clear_ends_the_wait_once_its_callback_has_accepted_the_batch() {
    let mut app = App::start().await;
    let asleep = app.store.enqueue(&Review(0)).await.unwrap();
    let run = app.worker.next().await;
    app.mark(&run).await;
    wait_in_vain::<Review>(&run, NAME, HOUR).await;
    until("the job sleeps", || app.worker.running.stats().requeued == 1).await;
    assert_eq!(app.count(&lasting_marks()).await, 1);
    let queue = app.store.queue(Office::Work);
    queue.pause("clearing").await.unwrap();
    let ready = app.store.producer.enqueue(&Refund(1)).await.unwrap();
    let delayed = app.store.producer.enqueue_after(&Refund(2), HOUR).await.unwrap();

    let failing = Clear::new().before_remove(async |_| Err("the table is locked".into()));
    let report = queue.clear_with(failing).await.unwrap();
    assert!(report.removed == 0 && !report.is_complete(), "{report:?}");
    assert!(report.gaps[0].text.contains("the table is locked"), "{report:?}");
    assert_eq!(app.status(asleep).await.awaited_signal.as_deref(), Some(NAME));

    let seen = Arc::new(Mutex::new(Vec::new()));
    let noting = seen.clone();
    let closing = Clear::new().before_remove(move |jobs| {
        noting.lock().unwrap().extend(jobs.iter().map(|job| job.job_id));
        async { Ok(()) }
    });
    assert_eq!(queue.clear_with(closing).await.unwrap().removed, 3);
    assert_eq!(*seen.lock().unwrap(), [asleep, delayed, ready]);
    app.until_state(asleep, JobState::Cancelled).await;
    let receipt = app.store.signal::<Review>(asleep, NAME, &String::new()).await.unwrap();
    assert_eq!((receipt, app.count("queuey_outbox").await), (SignalReceipt::Ended, 0));
    assert_eq!(app.count(&lasting_marks()).await, 0);
}

#[tokio::test]
async fn a_success_shortens_the_mark_of_a_run_before_the_wait() {
    let mut app = App::start().await;
    let id = app.store.enqueue(&Refund(0)).await.unwrap();
    let run = app.worker.next().await;
    assert!(!run.ctx.may_have_run());
    app.mark(&run).await;
    app.end_with_wait(run, HOUR).await;
    assert!(app.signal(id, 1.0).await.has_counted());
    let run = app.worker.next().await;
    assert!(run.ctx.may_have_run());
    assert_eq!(app.count(&lasting_marks()).await, 2, "one for each name of the type");
    app.worker.end(run, Ok(())).await;
    app.until_count(&lasting_marks(), 0).await;
}

#[tokio::test]
async fn the_duplicate_of_a_sleeping_job_replaces_its_row_and_keeps_its_deadline() {
    let mut app = App::start().await;
    let id = app.store.enqueue(&Refund(0)).await.unwrap();
    app.put_to_sleep(HOUR).await;
    let deadline = app.status(id).await.due_at_ms;
    app.store.producer.enqueue_with(&Refund(0), EnqueueOptions::now().job_id(id)).await.unwrap();
    app.put_to_sleep(HOUR * 2).await;
    assert_eq!((app.status(id).await.due_at_ms, app.count("queuey_outbox").await), (deadline, 1));
    assert_eq!(app.signal(id, 1.0).await, SignalReceipt::Woken);
    assert_eq!(app.finish_next().await, Some(1.0));
    app.until_count("queuey_outbox", 0).await;
}

#[tokio::test]
async fn a_release_whose_type_has_no_signal_leaves_the_job_to_another() {
    #[derive(Serialize, Deserialize)]
    struct Unapproved(u64);
    impl Job for Unapproved {
        type Queue = Office;
        const NAME: &'static str = "unapproved";
        const QUEUE: Office = Office::Work;
    }
    let app = App::start().await;
    let (store, backend) = (app.store.clone(), app.backend.clone());
    let _database = app.stop().await;
    let mut job = queuey::Envelope::new(&Review(0)).unwrap();
    Unapproved::NAME.clone_into(&mut job.job_type);
    backend.publish(&job, None).await.unwrap();
    let unapproved = FnHandler::<Unapproved, _>::new(async |_, _| Ok(()));
    let worker = Running::start(store.worker().allow_missing_handlers().handler(unapproved)).await;
    until("the job is deferred", || worker.stats().deferred > 0).await;
    assert_eq!((worker.stats().started, backend.dead_letters(Office::Work.name()).len()), (0, 0));
}
