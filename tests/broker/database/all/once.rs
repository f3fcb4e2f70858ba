//! The layer `Once`, and the mark inside a handler's transaction.

use std::{
    future::pending,
    sync::atomic::{AtomicUsize, Ordering::SeqCst},
    time::Duration,
};

use queuey::{Chain, Envelope, prelude::*};
use queuey_broker_tests::{Running, captured, eventually, until};
use queuey_sqlx::{Begun, Once};

use crate::{
    DB,
    gate::Gate,
    jobs::{HOUR, MOMENT, Order, Work, envelope, memory, worker},
    test_database::Store,
};

pub(crate) const CLAIMS: &str = "queuey_once where name like 'claim:%'";

/// Publishes a job, and waits until it has ended.
async fn deliver(backend: &MemoryBackend, running: &Running, job: &Envelope) {
    let ended = running.ended();
    backend.publish(job, None).await.unwrap();
    running.until_ended(ended + 1).await;
}

/// Starts a worker whose first run waits at the gate, and returns `first()`. Later runs succeed.
pub(crate) async fn gated(
    once: Once<DB>,
    first: fn() -> JobResult,
) -> (Arc<MemoryBackend>, Running, &'static Gate) {
    let (backend, gate, runs) = (memory().await, Gate::at("run"), AtomicUsize::new(0));
    let worker = worker(backend.clone(), move |_, _| {
        let is_first = runs.fetch_add(1, SeqCst) == 0;
        async move {
            gate.pass("run").await;
            if is_first { first() } else { Ok(()) }
        }
    });
    (backend, Running::start(worker.layer(once)).await, gate)
}

#[tokio::test]
async fn a_duplicate_in_a_chain_has_the_outcome_of_the_first_run() {
    let store = Store::<DB>::shared().await;
    let (backend, runs) = (memory().await, Arc::new([const { AtomicUsize::new(0) }; 5]));
    let counted = runs.clone();
    let worker = store
        .worker(backend.clone(), move |Order(case), ctx| {
            counted[case].fetch_add(1, SeqCst);
            std::future::ready(match case {
                1 => ctx.next_job::<Order>().change(|next| next.0 = 4).map(drop).map_err(JobError::from),
                2 => Err(JobError::discard_msg("unwanted")),
                _ => Ok(()),
            })
        })
        .await;
    let running = Running::start(worker).await;
    let producer = Producer::<Work>::new_undeclared(backend.clone());
    for case in 0..3 {
        let same_id = EnqueueOptions::now().job_id(envelope(case).job_id);
        for _ in 0..2 {
            Chain::of_with(&Order(case), same_id.clone()).then(&Order(3)).enqueue(&producer).await.unwrap();
            until("the chain has ended", || backend.is_idle(&[Work])).await;
        }
    }
    running.stop().await;
    assert_eq!(runs.each_ref().map(|runs| runs.load(SeqCst)), [1, 2, 2, 2, 2]);
}

#[tokio::test]
async fn only_a_success_or_a_discard_stops_later_deliveries() {
    let store = Store::<DB>::shared().await;
    let (backend, runs) = (memory().await, Arc::new([const { AtomicUsize::new(0) }; 9]));
    let counted = runs.clone();
    let worker = worker(backend.clone(), move |Order(case), _| {
        let run = counted[case].fetch_add(1, SeqCst);
        async move {
            match (run, case) {
                (0, 1) => Err(JobError::discard_msg("unwanted")),
                (0, 2) => Err(JobError::retryable_msg("failed")),
                (0, 3) => Err(JobError::deferred(MOMENT)),
                (0, 4) => Err(JobError::requeue()),
                (0, 5) => Err(JobError::fatal_msg("failed")),
                (0, 6) => panic!("in the handler"),
                (0, 7) => pending().await,
                _ => Ok(()),
            }
        }
    });
    let inner = async |ctx: JobContext, next: Next| {
        let result = next.run(ctx.clone()).await;
        assert!((ctx.raw_payload(), ctx.attempt) != (Some("8"), 1), "in a layer");
        result
    };
    let once = Once::new(store.pool.clone()).lease(HOUR);
    let running = Running::start(worker.layer(once).layer(inner).job_timeout(MOMENT * 10)).await;
    let jobs: Vec<_> = (0..9).map(envelope).collect();
    for round in 1..=3 {
        backend.publish_many(&jobs).await;
        running.until_ended(round * 9).await;
    }
    assert_eq!(runs.each_ref().map(|runs| runs.load(SeqCst)), [1, 1, 2, 2, 2, 2, 2, 2, 2]);
    assert_eq!(store.count(CLAIMS).await, 0);
    deliver(&backend, &running, &jobs[0].replayed()).await;
    assert_eq!(runs[0].load(SeqCst), 2);
}

#[tokio::test]
async fn fields_can_identify_a_job() {
    let store = Store::<DB>::shared().await;
    let once = Once::new(store.pool.clone()).key(|order: &Order| order.0 % 10);
    let (backend, running, gate) = gated(once, || Ok(())).await;
    gate.open();
    for order in [1, 2, 11] {
        deliver(&backend, &running, &envelope(order)).await;
    }
    assert_eq!((running.stats().succeeded, running.stats().discarded), (2, 1));
}

#[tokio::test]
async fn a_second_chain_with_the_same_key_ends_at_its_first_job() {
    let store = Store::<DB>::shared().await;
    let (backend, running, gate) =
        gated(Once::new(store.pool.clone()).key(|order: &Order| order.0), || Ok(())).await;
    gate.open();
    let producer = Producer::<Work>::new_undeclared(backend.clone());
    for next in 1..=2 {
        Chain::of(&Order(0)).then(&Order(next)).enqueue(&producer).await.unwrap();
        until("the chain has ended", || backend.is_idle(&[Work])).await;
    }
    running.until_ended(3).await;
    assert_eq!((running.stats().succeeded, running.stats().discarded), (2, 1));
}

#[tokio::test]
async fn a_duplicate_waits_while_the_lease_is_renewed() {
    let store = Store::<DB>::shared().await;
    // Each renewal has two thirds of the lease to arrive, which must outlast a stall of the machine.
    let once = Once::new(store.pool.clone()).lease(Duration::from_secs(9));
    let (backend, running, gate) = gated(once, || Ok(())).await;
    backend.publish_many(&vec![envelope(1); 2]).await;
    gate.reached().await;
    let expiry = store.sql(&format!("select concat(expires_at, '') from {CLAIMS}")).await.remove(0);
    let renewed = format!("{CLAIMS} and expires_at > {expiry}");
    eventually("the lease is renewed", || async { store.count(&renewed).await == 1 }).await;
    until("the duplicate is requeued", || running.stats().requeued > 2).await;
    assert_eq!(running.ended(), 0);
    gate.open();
    running.until_ended(2).await;
    let stats = running.stats();
    assert_eq!((stats.succeeded, stats.discarded, stats.retried, stats.deferred), (1, 1, 0, 0));
}

#[tokio::test]
async fn a_worker_with_an_expired_lease_leaves_the_next_claim_alone() {
    let store = Store::<DB>::shared().await;
    let (once, job) = (Once::new(store.pool.clone()).lease(HOUR), envelope(1));
    let (backend, stale, stale_gate) = gated(once.clone(), || Err(JobError::fatal_msg("late"))).await;
    backend.publish(&job, None).await.unwrap();
    stale_gate.reached().await;
    store.sql("update queuey_once set expires_at = 0").await;

    let (backend, next, next_gate) = gated(once, || Ok(())).await;
    backend.publish(&job, None).await.unwrap();
    next_gate.reached().await;
    stale_gate.open();
    stale.until_ended(1).await;
    assert_eq!(store.count(CLAIMS).await, 1);
    next.cut_off().await;
    eventually("an aborted job releases its claim", || async { store.count(CLAIMS).await == 0 }).await;
}

#[tokio::test]
async fn a_failing_store_neither_runs_nor_loses_a_job() {
    let store = Store::<DB>::shared().await;
    let (log, _guard) = captured();
    let once = Once::new(store.pool.clone()).lease(Duration::from_secs(1));
    let (backend, running, gate) = gated(once.clone(), || Err(JobError::requeue())).await;
    backend.publish(&envelope(1), None).await.unwrap();
    gate.reached().await;
    // The release fails, so the claim stays. The outcomes of the next claims are unknown.
    store.hide_keys(true).await;
    store.sql("update hidden set expires_at = expires_at + 3600000").await;
    gate.open();
    until("the job is requeued", || running.stats().requeued > 3).await;
    store.hide_keys(false).await;
    let requeued = running.stats().requeued;
    until("the job waits for the leftover claim", || running.stats().requeued > requeued + 1).await;
    assert_eq!((running.ended(), running.stats().retried), (0, 0));
    store.sql("update queuey_once set expires_at = 0").await;
    until("the job succeeds", || running.stats().succeeded == 1).await;

    let (backend, running, gate) = gated(once, || Ok(())).await;
    backend.publish(&envelope(2), None).await.unwrap();
    gate.reached().await;
    store.hide_keys(true).await;
    gate.open();
    until("the mark fails", || log.text().contains("cannot record that the job is done")).await;
    // The crate `log` gets only the fields of an event, which follow its message.
    for end in ["without running it", "until the lease expires", "is done; retrying"] {
        assert!(log.text().contains(&format!("{end} job_id=")), "{}", log.text());
    }
    store.hide_keys(false).await;
    running.until_ended(1).await;
    assert_eq!((store.count("queuey_once where name like 'done:%'").await, running.stats().requeued), (2, 0));
}

#[tokio::test]
async fn retries_and_replays_after_a_commit_repeat_no_follow_up_job() {
    let store = Store::<DB>::shared().await;
    let (backend, jobs) = (memory().await, store.enqueuer::<Work>().await);
    let worker = store
        .worker(backend.clone(), move |_, ctx| {
            let jobs = jobs.clone();
            async move {
                let mut tx = jobs.pool.begin().await?;
                if jobs.on(&mut tx).begin_once(&ctx).await? == Begun::First {
                    jobs.on(&mut tx).enqueue(&Order(2)).await?;
                }
                if ctx.attempt == 2 {
                    tx.commit().await?;
                }
                Err(JobError::retryable_msg("failed"))
            }
        })
        .await;
    let (running, job) = (Running::start(worker).await, envelope(1));
    backend.publish_many(&[job.replayed(), job.clone(), job]).await;
    running.until_ended(3).await;
    assert_eq!((backend.dead_letters(Work).len(), store.count("queuey_outbox").await), (3, 1));
}
