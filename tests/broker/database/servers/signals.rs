//! A signal in a transaction that stays open.

use std::time::Duration;

use queuey_broker_tests::until;
use queuey_sqlx::{SignalReceipt, Signals};

use crate::{
    all::signals::{App, NAME, Refund, Review, wait, wait_in_vain},
    jobs::{HOUR, MOMENT},
};

#[tokio::test]
async fn an_open_sender_blocks_no_worker() {
    let mut app = App::start().await;
    app.store.enqueue_many(&[Refund(0), Refund(1)]).await.unwrap();
    let asleep = app.put_to_sleep(HOUR).await;
    let running = app.worker.next().await;
    let mut tx = app.pool.begin().await.unwrap();
    for (id, receipt) in [(asleep, SignalReceipt::Woken), (running.ctx.job_id, SignalReceipt::Kept)] {
        assert_eq!(app.store.on(&mut tx).signal::<Refund>(id, NAME, &1.0).await.unwrap(), receipt);
    }
    let postponed = app.end_with_wait(running, Duration::ZERO).await;
    app.store.enqueue(&Review(2)).await.unwrap();
    let [again, review] = app.worker.take().await;
    assert_eq!(again.ctx.job_id, postponed);
    wait_in_vain::<Review>(&review, NAME, MOMENT).await;
    let review = app.worker.next().await;
    assert_eq!(Signals::<Review>::of(&review.ctx).wait(NAME, MOMENT).await.unwrap(), None);

    tx.commit().await.unwrap();
    assert_eq!(wait(&again, Duration::ZERO).await.unwrap(), Some(1.0));
    app.worker.end(again, Ok(())).await;
    assert_eq!(app.finish_next().await, Some(1.0));
}

#[tokio::test]
async fn a_cancellation_holds_although_a_sender_has_locked_the_wait_and_rolls_back() {
    let mut app = App::start().await;
    let id = app.store.enqueue(&Refund(0)).await.unwrap();
    app.put_to_sleep(HOUR).await;
    let mut tx = app.pool.begin().await.unwrap();
    assert_eq!(app.store.on(&mut tx).signal::<Refund>(id, NAME, &1.0).await.unwrap(), SignalReceipt::Woken);
    app.store.cancel(id).await.unwrap();
    tx.rollback().await.unwrap();
    assert_eq!(app.store.signal::<Refund>(id, NAME, &2.0).await.unwrap(), SignalReceipt::Ended);
    until("the job has passed a worker", || app.worker.running.stats().cancelled == 1).await;
}
