//! The first outcome under a name stands, and its sender learns that.

use queuey::{
    ops::{Filter, QueueAccess},
    outbox::OutboxTables,
};
use queuey_sqlx::{Error, Group, Tables, Unique, UniqueJob};

use super::*;
use crate::tracked_application::fatal;

#[tokio::test]
async fn a_sleeping_job_keeps_its_cursor_and_its_key_and_takes_no_place_until_a_commit_wakes_it() {
    let mut app = App::start().await;
    let week = HOUR * 24 * 7;
    let enqueued = app.store.enqueue_unique(&Refund(0), Unique::key(0)).await.unwrap();
    let run = app.worker.next().await;
    run.progress.save("asked").await.unwrap();
    let id = app.end_with_wait(run, week).await;
    assert_eq!(enqueued, UniqueJob::Enqueued(id));

    let status = app.status(id).await;
    assert_eq!((status.state, status.awaited_signal.as_deref()), (JobState::Waiting, Some(NAME)));
    let deadline = status.due_at_ms.unwrap();
    assert!(deadline.abs_diff(status.updated_at_ms + week.as_millis() as u64) < 60_000, "{status:?}");
    assert!(app.backend.is_idle(&[Office::Work.name()]));
    assert_eq!(app.count(&format!("queuey_once where job_id = '{id}' and expires_at > {deadline}")).await, 1);
    assert_eq!(app.store.enqueue_unique(&Refund(0), Unique::key(0)).await.unwrap(), UniqueJob::Exists(id));

    let mut rolled_back = app.pool.begin().await.unwrap();
    let receipt = app.store.on(&mut rolled_back).signal::<Refund>(id, NAME, &1.0).await.unwrap();
    assert_eq!(receipt, SignalReceipt::Woken);
    rolled_back.rollback().await.unwrap();
    app.store.enqueue(&Refund(1)).await.unwrap();
    let other = app.worker.next().await;
    assert_eq!(other.number, 1, "the only place is free");

    let mut tx = app.pool.begin().await.unwrap();
    assert_eq!(app.store.on(&mut tx).signal::<Refund>(id, NAME, &2.0).await.unwrap(), SignalReceipt::Woken);
    tx.commit().await.unwrap();
    assert_eq!(app.signal(id, 3.0).await, SignalReceipt::AlreadySignalled);
    let woken = app.status(id).await;
    assert!(woken.awaited_signal.is_none() && woken.due_at_ms < Some(deadline), "{woken:?}");
    app.worker.end(other, Ok(())).await;
    let run = app.worker.next().await;
    assert_eq!((run.ctx.job_id, run.ctx.attempt, run.ctx.deferrals), (id, 1, 0));
    assert_eq!(run.progress.cursor::<String>().unwrap().as_deref(), Some("asked"));
    assert_eq!(wait(&run, week).await.unwrap(), Some(2.0));
}

#[tokio::test]
async fn an_early_signal_outlasts_a_retry_the_retention_and_a_replay() {
    let mut app = App::start().await;
    let id = Uuid::now_v7();
    let early = app.signal(id, 1.0).await;
    assert!(early == SignalReceipt::Unknown && !early.has_counted(), "{early:?}");
    assert_eq!(app.signal(id, 2.0).await, SignalReceipt::AlreadySignalled);
    app.store.enqueue_with(&Refund(0), EnqueueOptions::now().job_id(id)).await.unwrap();
    for result in [Err(JobError::retryable_msg("busy")), fatal()] {
        let run = app.worker.next().await;
        assert_eq!(wait(&run, HOUR).await.unwrap(), Some(1.0));
        app.worker.end(run, result).await;
    }
    assert_eq!(app.store.signal::<Refund>(id, "payment", &1.0).await.unwrap(), SignalReceipt::Dead);

    assert_eq!(app.signal(Uuid::now_v7(), 1.0).await, SignalReceipt::Unknown);
    app.sql("update queuey_jobs set expires_at = 1").await;
    app.sql("update queuey_signals set check_at = 1, sent_at = 1").await;
    app.until_count("queuey_jobs where expires_at > 1", 1).await;
    app.until_count("queuey_signals where check_at = 1", 0).await;
    assert_eq!(app.count(&format!("queuey_signals where job_id <> '{id}'")).await, 0);

    let dead = app.store.queue(Office::Work).dead().await.unwrap();
    assert_eq!(dead.replay(queuey::ops::Replay::of(Filter::new())).await.unwrap().replayed, 1);
    let replay = app.worker.next().await;
    assert_eq!(wait(&replay, HOUR).await.unwrap(), Some(1.0));
    assert_eq!(app.store.signal::<Refund>(id, "payment", &2.0).await.unwrap(), SignalReceipt::Kept);
    app.worker.end(replay, Ok(())).await;
    app.sql("update queuey_jobs set expires_at = 1").await;
    app.until_count("queuey_signals", 0).await;
}

#[tokio::test]
async fn a_deadline_wakes_a_member_and_refuses_a_later_signal() {
    let mut app = App::start().await;
    let group = app.store.enqueue_group(Group::new().jobs_from([Refund(0), Refund(1)])).await.unwrap();
    let late = app.put_to_sleep(HOUR).await;
    let run = app.worker.next().await;
    let began = std::time::Instant::now();
    let timeout = MOMENT * 30;
    let timed_out = app.end_with_wait(run, timeout).await;
    assert_eq!(app.finish_next().await, None);
    assert!(began.elapsed() >= timeout);
    assert_eq!(app.signal(timed_out, 1.0).await, SignalReceipt::TimedOut);
    let members = app.store.tracker.group(group).await.unwrap().unwrap();
    assert_eq!((members.waiting, members.succeeded), (1, 1));

    // No sweep has seen this deadline.
    app.sql(&format!("update queuey_signals set deadline = 1 where job_id = '{late}' and deadline > 0"))
        .await;
    assert_eq!(app.signal(late, 1.0).await, SignalReceipt::TimedOut);
    assert_eq!(app.finish_next().await, None);
    assert_eq!(app.store.tracker.group(group).await.unwrap().unwrap().succeeded, 2);
}

#[tokio::test]
async fn an_invalid_value_is_refused_and_an_unreadable_one_of_an_operator_can_be_replaced() {
    let mut app = App::start().await;
    app.store.enqueue(&Refund(0)).await.unwrap();
    let id = app.put_to_sleep(HOUR).await;
    let store = &app.store;
    let large = store.signal::<Review>(id, NAME, &"x".repeat(70_000)).await;
    assert!(matches!(large, Err(Error::SignalTooLarge { .. })), "{large:?}");
    assert!(matches!(store.signal::<Refund>(id, "", &1.0).await, Err(Error::InvalidWaitName)));
    assert!(matches!(store.signal::<Refund>(id, NAME, &f64::NAN).await, Err(Error::Json(_))));
    let tables = Tables::new(app.pool.clone());
    assert!(tables.signal(id, NAME, "yes").await.is_err());
    assert_eq!(tables.signal(Uuid::now_v7(), NAME, "1").await.unwrap(), None);

    assert_eq!(tables.signal(id, NAME, " \"yes 🦀'\" ").await.unwrap(), Some(SignalReceipt::Woken));
    let run = app.worker.next().await;
    wait_in_vain::<Refund>(&run, NAME, HOUR).await;
    eventually("the job waits for another worker", async || app.worker.running.stats().deferred == 1).await;
    let reason = app.status(id).await.wait_reason;
    assert!(reason.as_ref().is_some_and(|reason| reason.contains("yes 🦀'")), "{reason:?}");
    assert_eq!(app.signal(id, 1.0).await, SignalReceipt::Replaced);
    assert_eq!(app.signal(id, 2.0).await, SignalReceipt::AlreadySignalled);
    app.backend.advance_delays(Office::Work, HOUR);
    assert_eq!(app.finish_next().await, Some(1.0));
    assert_eq!(tables.signal(id, "payment", "1").await.unwrap(), Some(SignalReceipt::Ended));
}

#[tokio::test]
async fn a_signal_reaches_a_renamed_job_and_none_of_another_type_or_scope() {
    let mut app = App::start().await;
    let id = Uuid::new_v5(&Uuid::nil(), b"order 17");
    let options = || EnqueueOptions::now().job_id(id);
    app.store.enqueue_with(&Review(1), options()).await.unwrap();
    let review = app.worker.next().await;
    let mut renamed = options().into_envelope(&Refund(0)).unwrap().0;
    "repay".clone_into(&mut renamed.job_type);
    app.backend.publish(&renamed, None).await.unwrap();
    app.put_to_sleep(HOUR).await;

    let name = "Genehmigung 🦀 \0 '";
    let other_scope = app.enqueuer_in::<Office>("other").await;
    assert_eq!(other_scope.signal::<Refund>(id, NAME, &1.0).await.unwrap(), SignalReceipt::Unknown);
    for name in [NAME, name] {
        assert_eq!(
            app.store.signal::<Review>(id, name, &name.to_owned()).await.unwrap(),
            SignalReceipt::Kept
        );
    }
    assert_eq!(app.signal(id, 2.0).await, SignalReceipt::Woken);
    assert_eq!(app.finish_next().await, Some(2.0));
    assert_eq!(Signals::<Review>::of(&review.ctx).wait(name, HOUR).await.unwrap().as_deref(), Some(name));
}

#[tokio::test]
async fn a_signal_counts_in_the_transaction_that_enqueues_its_job() {
    let mut app = App::start().await;
    let mut tx = app.pool.begin().await.unwrap();
    let id = app.store.on(&mut tx).enqueue(&Refund(0)).await.unwrap();
    assert_eq!(app.store.on(&mut tx).signal::<Refund>(id, NAME, &1.0).await.unwrap(), SignalReceipt::Kept);
    tx.commit().await.unwrap();
    assert_eq!(app.finish_next().await, Some(1.0));
}
