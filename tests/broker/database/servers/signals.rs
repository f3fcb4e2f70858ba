//! A signal in a transaction that stays open.

use std::time::Duration;

use queuey_sqlx::{SignalReceipt, Signals};

use crate::{
    all::signals::{App, NAME, Refund, Review, wait},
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
    let error = Signals::<Review>::of(&review.ctx).wait(NAME, MOMENT).await.unwrap_err();
    review.end(Err(error));
    let review = app.worker.next().await;
    assert_eq!(Signals::<Review>::of(&review.ctx).wait(NAME, MOMENT).await.unwrap(), None);

    tx.commit().await.unwrap();
    assert_eq!(wait(&again, Duration::ZERO).await.unwrap(), Some(1.0));
    app.worker.end(again, Ok(())).await;
    assert_eq!(app.finish_next().await, Some(1.0));
}
