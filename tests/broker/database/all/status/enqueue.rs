//! The status of a job between its enqueue and its start.

use queuey::{Chain, Error, outbox::OutboxRow, prelude::*};
use queuey_sqlx::{JobState::*, Unique, UniqueJob};
use uuid::Uuid;

use crate::{
    DB,
    jobs::HOUR,
    test_database::Store,
    tracked_application::{Export, PATIENCE, Plain, Shop, Site, Summary, broker, link},
};

fn chain() -> Chain<Shop> {
    Chain::of(&Export(1)).then(&Export(2))
}

#[tokio::test]
async fn a_job_is_known_as_soon_as_any_enqueue_has_returned() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let (enqueuer, producer, many) = (&site.jobs, &site.producer, [Export(1), Export(2)]);
    let (mut tx, key) = (site.pool.begin().await.unwrap(), Unique::key(1).for_(HOUR));
    let mut due = vec![enqueuer.on(&mut tx).enqueue(&Export(0)).await.unwrap()];
    due.extend(enqueuer.on(&mut tx).enqueue_many(&many).await.unwrap());
    let unique = enqueuer.on(&mut tx).enqueue_unique(&Export(0), key.clone()).await.unwrap().id();
    assert_eq!(
        enqueuer.on(&mut tx).enqueue_unique(&Export(0), key).await.unwrap(),
        UniqueJob::Exists(unique)
    );
    let stored_chain = enqueuer.on(&mut tx).enqueue_chain(chain()).await.unwrap();
    let stored_delay =
        enqueuer.on(&mut tx).enqueue_with(&Export(0), EnqueueOptions::after(HOUR)).await.unwrap();
    tx.commit().await.unwrap();

    due.extend([unique, producer.enqueue(&Export(0)).await.unwrap()]);
    due.extend(producer.enqueue_many(&many).await.into_iter().map(Result::unwrap));
    let batch = producer.batch().job(&Export(0)).job(&Plain(0)).chain(chain()).enqueue().await;
    let published_chain = chain().enqueue(producer).await.unwrap();
    due.extend([*batch[0].as_ref().unwrap(), *batch[2].as_ref().unwrap()]);
    due.extend([stored_chain[0], published_chain[0]]);
    let delayed = [
        stored_delay,
        producer.enqueue_after(&Export(0), HOUR).await.unwrap(),
        producer.defer(&Export(0), HOUR).await.unwrap(),
    ];

    let later = [stored_chain[1], published_chain[1]];
    for (ids, hours) in [(&due[..], Some(0)), (&delayed, Some(1)), (&later, None)] {
        for id in ids {
            let status = site.status(*id).await;
            assert_eq!((status.id, status.state, status.attempt, status.runs), (*id, Waiting, 0, 0));
            assert_eq!((&*status.job_type, &*status.queue, status.group), ("export", "site.work", None));
            let due_in = status.due_at_ms.map(|due| (due - status.updated_at_ms + 1_800_000) / 3_600_000);
            assert_eq!((due_in, status.answer, status.progress), (hours, None, None));
        }
    }
    // The chain in the batch has a second job.
    assert_eq!(site.count("queuey_jobs").await, due.len() + delayed.len() + later.len() + 1);
}

#[tokio::test]
async fn an_id_is_unknown_without_a_committed_job_of_that_type() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let mut tx = site.pool.begin().await.unwrap();
    let rolled_back = site.on(&mut tx).enqueue(&Export(0)).await.unwrap();
    tx.rollback().await.unwrap();
    let untracked = site.enqueue(&Plain(0), EnqueueOptions::now()).await;
    let other_type = site.enqueue(&Summary, EnqueueOptions::now()).await;
    let refused = Uuid::now_v7();
    site.backend.close().await.unwrap();
    site.producer.enqueue_with(&Export(0), EnqueueOptions::now().job_id(refused)).await.unwrap_err();
    for id in [Uuid::now_v7(), rolled_back, untracked, other_type, refused] {
        assert_eq!(site.tracker.status::<Export>(id).await.unwrap(), None);
        let wait = tokio::time::timeout(PATIENCE, site.tracker.wait::<Export>(id, HOUR));
        assert_eq!(wait.await.unwrap().unwrap(), None);
        assert_eq!(site.state(id).await, (id == other_type).then_some(Waiting));
        assert_eq!(site.tracker.group(id).await.unwrap(), None);
    }
}

#[tokio::test]
async fn a_job_without_a_row_gets_one_at_its_start() {
    let store = Store::<DB>::shared().await;
    /// The type before it was tracked.
    #[derive(Serialize, Deserialize)]
    struct Earlier(u64);

    impl Job for Earlier {
        type Queue = Shop;
        const NAME: &'static str = "export";
        const QUEUE: Shop = Shop::Work;
    }

    let site = Site::new(store).await;
    let earlier = site.producer.enqueue(&Earlier(0)).await.unwrap();
    site.hide_jobs(true).await;
    let Err(Error::Unconfirmed { job_id }) = site.producer.enqueue(&Export(1)).await else {
        panic!("an enqueue without a row counts as unconfirmed")
    };
    site.hide_jobs(false).await;
    assert_eq!(site.count("queuey_jobs").await, 0);
    let mut worker = site.worker().await;
    for (run, id) in worker.take::<2>().await.into_iter().zip([earlier, job_id]) {
        assert_eq!(site.status(id).await.state, Running);
        worker.answer(run, &link(7)).await;
        assert_eq!(site.status(id).await.answer, Some(link(7)));
    }
}

#[tokio::test]
async fn an_enqueue_that_can_write_no_row_refuses_a_tracked_job() {
    let backend = broker().await;
    let producer = Producer::<Shop>::new_undeclared(backend.clone());
    let tracked_later = || Chain::of(&Plain(0)).then(&Export(0));
    let errors = [
        producer.enqueue(&Export(0)).await.err(),
        producer.enqueue_many(&[Export(0)]).await.remove(0).err(),
        producer.batch().job(&Export(0)).enqueue().await.remove(0).err(),
        producer.ask(&Export(0), PATIENCE).await.err(),
        tracked_later().enqueue(&producer).await.err(),
        OutboxRow::new(&Export(0), EnqueueOptions::now()).err(),
        OutboxRow::chain(tracked_later()).err(),
    ];
    assert!(errors.iter().all(|error| matches!(error, Some(Error::InvalidOption { .. }))), "{errors:?}");
    assert!(backend.is_idle(&[Shop::Work]));
}
