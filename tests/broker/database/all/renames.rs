//! Unique keys and the marks of `Once`, through the rename of a job type.

use queuey::{Envelope, prelude::*};
use queuey_broker_tests::Running;
use queuey_sqlx::{Begun, Once, Unique, UniqueJob};

use crate::{
    DB,
    jobs::{HOUR, Order, Work, memory},
    test_database::Store,
};

#[derive(Serialize, Deserialize)]
struct Purchase(usize);

impl Job for Purchase {
    type Queue = Work;
    const NAME: &'static str = "purchase";
    const ALIASES: &'static [&'static str] = &[Order::NAME];
    const QUEUE: Work = Work;
}

/// Delivers jobs to a worker that handles `J`, and returns the number of successes.
async fn run<J: Job<Queue = Work>>(once: Once<DB>, jobs: &[&Envelope]) -> u64 {
    let (backend, handler) = (memory().await, FnHandler::<J, _>::new(async |_, _| Ok(())));
    let worker = Running::start(Worker::<Work>::builder(backend.clone()).layer(once).handler(handler)).await;
    for job in jobs {
        backend.publish(job, None).await.unwrap();
    }
    worker.until_ended(jobs.len() as u64).await;
    let succeeded = worker.stats().succeeded;
    worker.stop().await;
    succeeded
}

#[tokio::test]
async fn a_mark_holds_in_both_releases() {
    let store = Store::<DB>::shared().await;
    let (once, order) = (|| Once::new(store.pool.clone()), |number| Envelope::new(&Order(number)).unwrap());
    let (first, second) = (order(1), order(2));
    assert_eq!(run::<Order>(once(), &[&first]).await, 1);
    assert_eq!(run::<Purchase>(once(), &[&first, &second]).await, 1);
    assert_eq!(run::<Order>(once(), &[&second]).await, 0);

    let (old, new) = (once().key(|job: &Order| job.0), once().key(|job: &Purchase| job.0));
    assert_eq!(run::<Order>(old.clone(), &[&order(1)]).await, 1);
    assert_eq!(run::<Purchase>(new, &[&order(1), &order(2)]).await, 1);
    assert_eq!(run::<Order>(old, &[&order(2)]).await, 0);
    assert_eq!(store.count("queuey_once where name like 'claim:%'").await, 0);
}

#[tokio::test]
async fn an_effect_holds_in_both_releases() {
    let store = Store::<DB>::shared().await;
    let begin = async |ctx: &JobContext| {
        let mut tx = store.pool.begin().await.unwrap();
        let begun = store.enqueuer::<Work>().await.on(&mut tx).begin_once(ctx).await.unwrap();
        tx.commit().await.unwrap();
        begun
    };
    for order in [[0, 1], [1, 0]] {
        let old = JobContext::new::<Order>(1, 1);
        let runs = [JobContext::new::<Purchase>(1, 1).with_job_id(old.job_id), old];
        let begun = [begin(&runs[order[0]]).await, begin(&runs[order[1]]).await];
        assert_eq!(begun, [Begun::First, Begun::AlreadyDone]);
    }
}

#[tokio::test]
async fn a_unique_key_of_the_former_name_holds_until_it_is_released() {
    let store = Store::<DB>::shared().await;
    let (enqueuer, key) = (store.enqueuer::<Work>().await, || Unique::key("account").for_(HOUR));
    let mut tx = store.pool.begin().await.unwrap();
    let holder = enqueuer.on(&mut tx).enqueue_unique(&Order(1), key()).await.unwrap().id();
    assert_eq!(
        enqueuer.on(&mut tx).enqueue_unique(&Purchase(1), key()).await.unwrap(),
        UniqueJob::Exists(holder)
    );
    assert!(enqueuer.on(&mut tx).release_unique::<Purchase>(key()).await.unwrap());
    let next = enqueuer.on(&mut tx).enqueue_unique(&Purchase(1), key()).await.unwrap();
    assert!(matches!(next, UniqueJob::Enqueued(_)));
    assert_eq!(
        enqueuer.on(&mut tx).enqueue_unique(&Purchase(1), key()).await.unwrap(),
        UniqueJob::Exists(next.id())
    );
    tx.commit().await.unwrap();
}

#[tokio::test]
async fn releases_that_alias_each_other_take_a_key_in_turn() {
    let store = Store::<DB>::shared().await;
    #[derive(Serialize, Deserialize)]
    struct Prepared;
    impl Job for Prepared {
        type Queue = Work;
        const NAME: &'static str = Order::NAME;
        const ALIASES: &'static [&'static str] = &[Purchase::NAME];
        const QUEUE: Work = Work;
    }
    async fn enqueue(store: &Store<DB>, job: impl Job<Queue = Work>, key: usize) -> UniqueJob {
        let mut tx = store.pool.begin().await.unwrap();
        let job = store
            .enqueuer::<Work>()
            .await
            .on(&mut tx)
            .enqueue_unique(&job, Unique::key(key).for_(HOUR))
            .await
            .unwrap();
        tx.commit().await.unwrap();
        job
    }
    for key in 0..15 {
        let (old, new) = tokio::join!(enqueue(&store, Prepared, key), enqueue(&store, Purchase(key), key));
        assert_eq!(old.id(), new.id());
    }
}
