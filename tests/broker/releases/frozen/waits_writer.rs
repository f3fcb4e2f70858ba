//! The part of `writer.rs` that leaves a wait for a signal in each state.

use std::time::Duration;

use queuey::{BoxError, prelude::*};
use queuey_sqlx::{Database, Signals, Store};
use tokio::time::{sleep, timeout};

use super::{
    application::{APPROVAL, ChangedRefund, Office, Plan, Refund},
    writer::{DAY, DELAY, Outcome, case, note_delay, note_id, run},
};

/// The value of each signal.
const SIGNAL: &str = "frozen";

/// Leaves the waits that have ended with a signal, a deadline, an unreadable value and a cancellation.
pub(super) async fn leave_outcomes<DB: Database>(store: &Store<Office, DB>) -> Outcome {
    let signal = SIGNAL.to_owned();
    let name = "refund timed out";
    note_id(name, store.enqueue(&Refund { case: case(name, Plan::TimedOut) }).await?);

    let id = put_to_sleep(store, "refund woken", Plan::Woken).await?;
    let _ = store.signal::<Refund>(id.parse()?, APPROVAL, &signal).await?;

    let id = put_to_sleep(store, "refund cancelled", Plan::Cancelled).await?;
    store.cancel(id.parse()?).await?;

    let name = "refund with an unreadable signal";
    let mut tx = store.begin().await?;
    let id = store.on(&mut tx).enqueue(&Refund { case: case(name, Plan::Unreadable) }).await?;
    let _ = store.on(&mut tx).signal::<Refund>(id, APPROVAL, &signal).await?;
    note_id(name, id);
    Ok(tx.commit().await?)
}

/// Leaves the open waits, and the signals that precede their waits.
pub(super) async fn leave_sleeping_jobs<DB: Database>(store: &Store<Office, DB>) -> Outcome {
    let signal = SIGNAL.to_owned();
    put_to_sleep(store, "refund asleep", Plan::Asleep).await?;
    put_to_sleep(store, "refund until its deadline", Plan::TimingOut).await?;

    let name = "refund signalled";
    let job = Refund { case: case(name, Plan::Signalled) };
    note_delay(name);
    let id = store.enqueue_after(&job, DELAY).await?;
    let _ = store.signal::<Refund>(id, APPROVAL, &signal).await?;
    note_id(name, id);

    // The test enqueues this job.
    let name = "refund signalled before its enqueue";
    let id = "00000000-0000-4000-8000-000000000002".parse()?;
    case(name, Plan::Signalled);
    let _ = store.signal::<Refund>(id, APPROVAL, &signal).await?;
    note_id(name, id);
    Ok(())
}

pub(super) async fn run_refund(Refund { case }: Refund, ctx: JobContext) -> JobResult {
    let limit = match case.plan {
        Plan::Unreadable => {
            assert!(Signals::<ChangedRefund>::of(&ctx).wait(APPROVAL, DAY).await.is_err());
            return run(case).await;
        }
        Plan::TimingOut => {
            note_delay(&case.name);
            DELAY
        }
        Plan::TimedOut => Duration::from_secs(1),
        _ => DAY,
    };
    Signals::<Refund>::of(&ctx).wait(APPROVAL, limit).await?;
    run(case).await
}

/// Enqueues a refund, waits until it sleeps, and returns its id.
async fn put_to_sleep<DB: Database>(
    store: &Store<Office, DB>,
    name: &str,
    plan: Plan,
) -> Result<String, BoxError> {
    let id = store.enqueue(&Refund { case: case(name, plan) }).await?;
    note_id(name, id);
    let polling = async {
        while store.status::<Refund>(id).await?.is_none_or(|status| status.awaited_signal.is_none()) {
            sleep(Duration::from_millis(10)).await;
        }
        Ok(id.to_string())
    };
    timeout(DELAY / 3, polling).await?
}
