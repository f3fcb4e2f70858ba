//! The operator's access to rows and keys.

use queuey::{outbox::OutboxTables, prelude::*};
use queuey_core::outbox::{KeyFilter, KeyMode, LimitedKey, QueueRows, RowFilter, RowState};
use queuey_sqlx::{Group, JobFilter, Relay, Tables, Unique, UniqueJob};

use crate::{
    DB,
    jobs::{HOUR, Order, Work, memory},
    test_database::Store,
};

reindex_on!(Gone Lost "gone");

#[tokio::test]
async fn rows_are_counted_and_listed_by_queue_state_and_scope() {
    let store = Store::<DB>::shared().await;
    for options in
        [EnqueueOptions::now(), EnqueueOptions::now(), EnqueueOptions::now(), EnqueueOptions::after(HOUR)]
    {
        store.enqueue(&Lost(0, 0), options).await;
    }
    store.sql("update queuey_outbox set due_at = due_at - 3600000 where id = 1").await;
    store.sql("update queuey_outbox set due_at = null, error = 'why' where id = 2").await;
    store.sql("insert into queuey_outbox (due_at, envelope) values (null, 'malformed')").await;
    let mut tx = store.pool.begin().await.unwrap();
    store.enqueuer_in::<Gone>("eu").await.on(&mut tx).enqueue(&Lost(0, 0)).await.unwrap();
    tx.commit().await.unwrap();

    let tables = Tables::new(store.pool.clone());
    let survey = tables.survey().await.unwrap();
    let counts = |rows: &QueueRows| {
        format!("{}/{} {:?}", rows.scope, rows.queue, [rows.waiting, rows.late, rows.delayed, rows.set_aside])
    };
    assert!(
        survey.queues.iter().map(counts).eq(["/ [0, 0, 0, 1]", "/gone [2, 1, 1, 1]", "eu/gone [1, 0, 0, 0]"]),
        "{survey:?}"
    );
    assert!(survey.queues[1].lag >= HOUR && survey.queues[1].error.as_deref() == Some("why"));
    assert!(!survey.is_contested);

    let ids = async |tables: &Tables<DB>, select: fn(&mut RowFilter)| {
        let mut filter = RowFilter::default();
        select(&mut filter);
        Vec::from_iter(tables.rows(&filter).await.unwrap().iter().map(|row| row.row))
    };
    assert_eq!(ids(&tables, |filter| filter.state = Some(RowState::Waiting)).await, [1, 3, 6]);
    assert_eq!(ids(&tables, |filter| filter.state = Some(RowState::Delayed)).await, [4]);
    assert_eq!(ids(&tables, |filter| filter.state = Some(RowState::SetAside)).await, [2, 5]);
    assert_eq!(ids(&tables, |filter| (filter.after, filter.limit) = (Some(3), Some(2))).await, [4, 5]);
    assert_eq!(ids(&tables, |filter| filter.rows = vec![6, 2, 9]).await, [2, 6]);
    assert_eq!(
        ids(&tables.clone().scope(""), |filter| filter.queue = Some("gone".into())).await,
        [1, 2, 3, 4]
    );
    assert!(!tables.clone().scope("eu").delete(1).await.unwrap() && tables.delete(5).await.unwrap());
}

#[tokio::test]
async fn a_row_can_be_put_back_on_another_queue_or_deleted_with_its_key() {
    let store = Store::<DB>::shared().await;
    let (tables, backend) = (Tables::new(store.pool.clone()), memory().await);
    let id = store.enqueue(&Lost(0, 0), EnqueueOptions::now()).await;
    store.sql("update queuey_outbox set due_at = null").await;
    store.enqueue(&Lost(0, 0), EnqueueOptions::after(HOUR)).await;
    assert!(!tables.put_back(2, None).await.unwrap());
    for row in [1, 2] {
        assert!(tables.put_back(row, Some(Work.name())).await.unwrap());
    }
    Relay::new(store.pool.clone(), backend.clone()).run_once().await.unwrap();
    assert!(backend.pending(Work).iter().map(|job| job.job_id).eq([id]));

    store.enqueue_unique(&Order(1), Unique::key(1)).await;
    assert_eq!([tables.delete(3).await.unwrap(), tables.delete(3).await.unwrap()], [true, false]);
    assert!(matches!(store.enqueue_unique(&Order(1), Unique::key(1)).await, UniqueJob::Enqueued(_)));
}

#[tokio::test]
async fn keys_are_found_by_text_or_job_and_released_only_for_that_job() {
    let store = Store::<DB>::never_blind().await;
    let (tables, text) = (Tables::new(store.pool.clone()), format!("🦀'\0{}", "x".repeat(300)));
    let enqueue = async || store.enqueue_unique(&Order(1), Unique::key(&text).until_started()).await.id();
    enqueue().await;
    let other = store.enqueue_unique(&Order(1), Unique::key("b").for_(HOUR)).await.id();
    let (mut by_text, mut by_job) = (KeyFilter::default(), KeyFilter::default());
    (by_text.job_type, by_text.key, by_job.job_ids) = (Some("order".into()), Some(text.clone()), vec![other]);
    assert_eq!(tables.keys(&KeyFilter::default()).await.unwrap().len(), 2);
    let [period] = &tables.keys(&by_job).await.unwrap()[..] else { panic!("not one key") };
    assert_eq!((period.key.as_deref(), period.mode), (Some("b"), Some(KeyMode::ForPeriod)));

    assert_eq!(tables.keys(&by_text).await.unwrap()[0].mode, Some(KeyMode::UntilStarted));

    // An earlier version stores only the name, which a debounce has too.
    store.sql("delete from queuey_once").await;
    let first = store.enqueue_unique(&Order(1), Unique::key(&text).debounce(HOUR, HOUR)).await.id();
    store.sql("update queuey_once set job_type = null, key_text = null, key_mode = null").await;
    let [key] = &tables.keys(&by_text).await.unwrap()[..] else { panic!("not one key") };
    assert_eq!((key.job_id, &key.key, tables.release(key).await.unwrap()), (first, &None, true));
    let second = enqueue().await;
    assert_eq!((tables.release(key).await.unwrap(), enqueue().await), (false, second));
}

#[tokio::test]
async fn names_that_differ_in_case_or_trailing_spaces_stay_apart() {
    const NAMES: [&str; 3] = ["ada", "Ada", "ada "];
    let store = Store::<DB>::shared().await;
    let all = Tables::new(store.pool.clone());
    for name in NAMES {
        let enqueuer = store.enqueuer_in::<Gone>(name).await;
        let mut tx = store.pool.begin().await.unwrap();
        enqueuer.on(&mut tx).enqueue_unique(&Lost(0, 0), Unique::key(name)).await.unwrap();
        enqueuer.on(&mut tx).enqueue_group(Group::of(&[Lost(0, 0)])).await.unwrap();
        tx.commit().await.unwrap();
        let mut key = LimitedKey::default();
        name.clone_into(&mut key.scope);
        all.set_concurrency(&key, Some(1)).await.unwrap();
    }
    assert!(all.put_back(1, Some("gone ")).await.unwrap());
    assert_eq!(all.survey().await.unwrap().queues.len(), 4);

    for name in NAMES {
        let tables = all.clone().scope(name);
        let mut by_text = KeyFilter::default();
        by_text.key = Some(name.to_owned());
        let counts = [
            all.keys(&by_text).await.unwrap().len(),
            tables.keys(&KeyFilter::default()).await.unwrap().len(),
            tables.groups(9).await.unwrap().len(),
            tables.jobs(&JobFilter::new()).await.unwrap().jobs.len(),
            tables.survey().await.unwrap().keys.len(),
            tables.rows(&RowFilter::default()).await.unwrap().len(),
        ];
        assert_eq!(counts, [1, 1, 1, 1, 1, 2], "{name:?}");
    }
    let mut by_type = KeyFilter::default();
    by_type.job_type = Some(format!("{} ", Lost::NAME));
    let mut by_queue = RowFilter::default();
    by_queue.queue = Some("gone ".to_owned());
    let counts = [
        all.keys(&by_type).await.unwrap().len(),
        all.jobs(&JobFilter::new().job_type(Lost::NAME.to_uppercase())).await.unwrap().jobs.len(),
        all.jobs(&JobFilter::new().queue("Gone")).await.unwrap().jobs.len(),
        all.rows(&by_queue).await.unwrap().len(),
    ];
    assert_eq!(counts, [0, 0, 0, 1]);
}
