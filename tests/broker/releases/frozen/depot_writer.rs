//! The part of `writer.rs` that renames the queues of the depot, and crashes in the middle of a clear.

use std::{env, time::SystemTime};

use queuey::{
    ops::{Clear, Filter, QueueAccess},
    prelude::*,
};
use tokio::time::sleep;

use super::{
    application::{
        Plan, Signup, original, renamed,
        renaming::{self, Depot, Parcel, Return},
        unix_ms,
    },
    writer::{Outcome, SETTLING_TIME, case, crash, note_time},
};

/// The progress of the rename at the crash.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Rename {
    /// The last worker had `drains`.
    Unfinished,
    /// A worker without `drains` has taken over the events and the schedule.
    Finished,
}

pub(super) async fn write_depot(rename: Rename) -> Outcome {
    let backend = queuey::connect(&env::var("AMQP_URL")?).await?;
    let worker = original::worker(backend.clone(), |_, _| {}, |_| {}).build().await?;
    worker.run_until(sleep(SETTLING_TIME)).await?;

    let producer = Producer::<Depot>::new(backend.clone()).await?;
    let worker = renaming::worker(backend.clone(), |_, _| {}, |_| {}).build().await?;
    let pausing = async {
        sleep(SETTLING_TIME).await;
        producer.queue(Depot::Reports).pause("as planned").await.expect("the queue is paused");
        sleep(SETTLING_TIME).await;
    };
    worker.run_until(pausing).await?;

    if rename == Rename::Finished {
        let worker = renamed::worker(backend, |_, _| {}, |_| {}).build().await?;
        worker.run_until(sleep(SETTLING_TIME * 2)).await?;
    }
    leave_parcels(&producer).await?;
    crash_in_a_clear(&producer).await
}

async fn leave_parcels(producer: &Producer<Depot>) -> Outcome {
    let id = producer.enqueue(&Parcel { case: case("parcel cancelled", Plan::Cancelled) }).await?;
    producer.cancel(id).await?;
    producer.enqueue(&Parcel { case: case("parcel ready", Plan::Waiting) }).await?;
    producer.publish(&Signup { case: case("signup event", Plan::Waiting) }).await?;
    Ok(())
}

/// Begins a clear with a filter, and crashes before it removes its job. The note `clear` has the cut-off.
async fn crash_in_a_clear(producer: &Producer<Depot>) -> Outcome {
    let cleared = Return { case: case("return cleared", Plan::Cancelled) };
    producer.enqueue_with(&cleared, EnqueueOptions::now().tag("mistake")).await?;
    producer.enqueue(&Return { case: case("return outside the filter", Plan::Held) }).await?;
    let cut_off = SystemTime::now();
    case("clear", Plan::Done);
    note_time("clear", unix_ms(cut_off));
    let clear = Clear::new().until(cut_off).filter(Filter::new().tag("mistake"));
    let report =
        producer.queue(Depot::Returns).clear_with(clear.before_remove(|_| async { crash() })).await?;
    Err(format!("the clear has found no job: {report:?}").into())
}
