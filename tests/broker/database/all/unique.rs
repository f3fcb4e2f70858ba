//! Unique jobs.

use std::{
    collections::HashMap,
    future::pending,
    sync::Mutex,
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use queuey::{error_details::BuildError, prelude::*};
use queuey_broker_tests::{Running, eventually, is_long, until};
use queuey_sqlx::{
    Error, Once, Relay, Result, Unique,
    UniqueJob::{self, Enqueued, Exists},
};

use crate::{
    DB,
    jobs::{HOUR, MOMENT, Order, Work, memory, worker},
    test_database::{Db, Store},
};

async fn enqueue(store: &Store<DB>, order: usize, unique: Unique) -> Result<UniqueJob> {
    let enqueuer = store.enqueuer::<Work>().await;
    let mut tx = store.pool.begin().await?;
    let job = enqueuer.on(&mut tx).enqueue_unique(&Order(order), unique).await?;
    tx.commit().await?;
    Ok(job)
}

#[tokio::test]
async fn competing_tasks_get_one_job_per_key_at_a_time() {
    let store = Store::<DB>::shared().await;
    let keys = if is_long() { 40 } else { 8 };
    // Each key has the id of its latest job, and `true` once that job has run.
    let (backend, latest) = (memory().await, Arc::new(Mutex::new(HashMap::new())));
    let shared = latest.clone();
    let worker = worker(backend.clone(), move |Order(key), ctx| {
        assert_eq!(shared.lock().unwrap().insert(key, (ctx.job_id, true)), Some((ctx.job_id, false)));
        async { Ok(()) }
    });
    // Separate pools let jobs finish while the tasks still compete for their keys.
    let pool = || crate::test_database::connect::<DB>(&store.url);
    let running = Running::start(worker.layer(Once::new(pool()))).await;
    let relay = Relay::new(pool(), backend).poll_interval(MOMENT).spawn();
    let enqueuer = store.enqueuer::<Work>().await;
    let compete = async |key: usize| {
        let mut tx = store.pool.begin().await.unwrap();
        match enqueuer.on(&mut tx).enqueue_unique(&Order(key), Unique::key(key)).await {
            Ok(Enqueued(id)) => {
                assert!(latest.lock().unwrap().insert(key, (id, false)).is_none_or(|job| job.1));
            }
            Ok(Exists(id)) => assert_eq!(latest.lock().unwrap()[&key].0, id),
            // SQLite can time out on its lock, and MySQL can report a deadlock.
            Err(error) if DB::KIND != "postgres" && error.to_string().contains("lock") => return false,
            Err(error) => panic!("{error}"),
        }
        tx.commit().await.unwrap();
        true
    };
    join_all((0..100).map(async |_| {
        for key in 0..keys {
            eventually("the transaction commits", || compete(key)).await;
        }
    }))
    .await;
    let held = "queuey_once where name like 'unique:%' and expires_at > 0";
    eventually("all keys are released", || async { store.count(held).await == 0 }).await;
    relay.stop().await;
    assert_eq!(
        (latest.lock().unwrap().values().filter(|job| job.1).count(), running.stats().retried),
        (keys, 0)
    );
}

#[tokio::test]
async fn every_final_outcome_releases_only_the_jobs_own_key() {
    let store = Store::<DB>::shared().await;
    let enqueue = async |case| enqueue(&store, case, Unique::key(case)).await.unwrap();
    for case in 0..11 {
        enqueue(case).await;
    }
    let (relayed, backend) = (memory().await, memory().await);
    Relay::new(store.pool.clone(), relayed.clone()).run_once().await.unwrap();
    let mut jobs = relayed.pending(Work);
    // These three jobs become dead letters without passing through a layer.
    jobs[6].payload = Default::default();
    jobs[7].redeliveries = 2_000;
    jobs[8].job_type = "unknown".to_owned();
    let worker = store
        .worker(backend.clone(), async |Order(case), _| match case {
            0 => Ok(()),
            1 => Err(JobError::discard_msg("unwanted")),
            2 => Err(JobError::fatal_msg("failed")),
            3 => Err(JobError::retryable_msg("failed")),
            4 => panic!("in the handler"),
            5 => pending().await,
            9 => Err(JobError::retry_after(HOUR, "failed")),
            _ => Err(JobError::deferred(HOUR)),
        })
        .await;
    let worker = worker.job_timeout(MOMENT).wait_for_handler(Duration::ZERO);
    let running = Running::start(worker).await;
    backend.publish_many(&jobs).await;
    until("all jobs have run", || running.ended() == 9 && backend.deferred(Work).len() == 2).await;
    let mut holders = Vec::new();
    for (case, job) in jobs.iter().enumerate() {
        holders.push(enqueue(case).await.id());
        assert_eq!(holders[case] == job.job_id, case >= 9, "case {case}");
    }

    backend.publish_many(&[jobs[0].clone(), jobs[1].replayed(), jobs[2].replayed()]).await;
    running.until_ended(12).await;
    for (case, holder) in holders.into_iter().enumerate() {
        assert_eq!(enqueue(case).await, Exists(holder));
    }
}

#[tokio::test]
async fn a_key_ends_by_rollback_time_or_request() {
    let store = Store::<DB>::shared().await;
    let (enqueuer, backend, hourly) =
        (store.enqueuer::<Work>().await, memory().await, Unique::key("a").for_(HOUR));
    let is_free = async |key: &Unique| matches!(enqueue(&store, 1, key.clone()).await.unwrap(), Enqueued(_));
    let mut tx = store.pool.begin().await.unwrap();
    enqueuer.on(&mut tx).enqueue_unique(&Order(1), hourly.clone()).await.unwrap();
    tx.rollback().await.unwrap();
    assert!(is_free(&hourly).await && is_free(&Unique::key("A")).await);

    Relay::new(store.pool.clone(), backend.clone()).run_once().await.unwrap();
    let worker = store.worker(backend, async |_, _| Ok(())).await;
    Running::start(worker).await.until_ended(2).await;
    assert!(!is_free(&hourly).await);

    let mut tx = store.pool.begin().await.unwrap();
    assert!(enqueuer.on(&mut tx).release_unique::<Order>(hourly.clone()).await.unwrap());
    let delayed = Unique::key("delayed").free_after(Duration::ZERO);
    enqueuer
        .on(&mut tx)
        .enqueue_unique_with(&Order(1), delayed.clone(), EnqueueOptions::after(HOUR))
        .await
        .unwrap();
    tx.commit().await.unwrap();
    assert!(is_free(&hourly).await && !is_free(&delayed).await);

    for key in [Unique::key("b").for_(MOMENT * 20), Unique::key("c").free_after(MOMENT * 20)] {
        let start = Instant::now();
        assert!(is_free(&key).await);
        eventually("the key expires", || is_free(&key)).await;
        assert!(start.elapsed() >= MOMENT * 20);
    }
}

#[tokio::test]
async fn a_missing_layer_is_an_error_in_either_order() {
    let store = Store::<DB>::shared().await;
    let backend = memory().await;
    let jobs =
        queuey_sqlx::Store::<Work, DB>::without_relay(store.pool.clone(), backend.clone()).await.unwrap();
    let worker = || worker(backend.clone(), async |_, _| Ok(()));
    jobs.enqueue_unique(&Order(1), Unique::key(1).for_(HOUR)).await.unwrap();
    drop(worker().build().await.unwrap());
    assert!(matches!(
        jobs.enqueue_unique(&Order(2), Unique::key(2)).await,
        Err(Error::MissingLayer { job: "order" })
    ));
    let Err(queuey::Error::Build(errors)) = worker().build().await else { panic!("the worker was built") };
    assert!(matches!(errors[..], [BuildError::MissingLayer { job: "order", .. }]));
    drop(worker().layer(Once::new(store.pool.clone())).build().await.unwrap());
    assert!(matches!(jobs.enqueue_unique(&Order(2), Unique::key(2)).await, Ok(Enqueued(_))));
}

#[tokio::test]
async fn a_cancelled_job_releases_its_key() {
    let store = Store::<DB>::shared().await;
    let (backend, id) = (memory().await, enqueue(&store, 0, Unique::key(0)).await.unwrap().id());
    let worker = store.worker(backend.clone(), async |_, _| Ok(())).await.control(true);
    let running = Running::start(worker).await;
    Producer::<Work>::new_undeclared(backend.clone()).cancel(id).await.unwrap();
    Relay::new(store.pool.clone(), backend).run_once().await.unwrap();
    running.until_ended(1).await;
    assert_eq!(running.stats().cancelled, 1);
    assert!(matches!(enqueue(&store, 0, Unique::key(0)).await, Ok(Enqueued(_))));
    running.stop().await;
}
