//! Tracked jobs in a database with only one writer.

use queuey::{Error, error_details::BuildError, prelude::*};
use queuey_broker_tests::Running;
use queuey_sqlx::{
    Fraction, Group, GroupState,
    JobState::{self},
    Progress, Unique, UniqueJob,
};
use sqlx::{Sqlite, sqlite::SqlitePoolOptions};
use uuid::Uuid;

use crate::{
    test_database::{Store, add_fact},
    tracked_application::{PATIENCE, Site, broker},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "status")]
enum Service {
    Imports,
    Mistakes,
}

type ServiceStore = queuey_sqlx::Store<Service, Sqlite>;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Service::Imports, name = "import", answer = u64, tracked)]
struct Import(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Service::Imports, name = "total")]
struct Total;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Service::Mistakes, name = "untracked")]
struct Untracked;

#[handler]
async fn import(job: Import, progress: Progress, State(store): State<ServiceStore>) -> Result<u64, JobError> {
    let mut tx = store.pool.begin().await?;
    store.on(&mut tx).save_cursor(&progress, &job.0).await?;
    tx.commit().await?;
    progress.set(1, 1);
    Ok(job.0 * 2)
}

#[handler]
async fn total(_: Total, ctx: JobContext, State(store): State<ServiceStore>) -> JobResult {
    let (mut answers, mut sum) = (store.tracker.answers::<Import>(ctx.group().unwrap()), 0);
    while let Some((_, answer)) = answers.next().await? {
        sum += answer;
    }
    store.producer.enqueue_with(&Import(sum), EnqueueOptions::now().job_id(Uuid::max())).await?;
    Ok(())
}

#[handler]
async fn untracked(_: Untracked, _progress: Progress) {}

#[tokio::test]
async fn a_store_runs_everything_on_one_connection_to_a_database_in_memory() {
    let pool = SqlitePoolOptions::new()
        .max_connections(1)
        .test_before_acquire(false)
        .connect("sqlite::memory:")
        .await
        .unwrap();
    let store = ServiceStore::start(pool, broker().await).await.unwrap();
    let refused = store.worker().discover_handlers().build().await.err();
    let Some(Error::Build(errors)) = refused else { panic!("{refused:?}") };
    assert!(matches!(errors[..], [BuildError::Untracked { job: "untracked" }]), "{errors:?}");

    let running = Running::start(store.worker().queues(&[Service::Imports]).discover_handlers()).await;
    let mut tx = store.pool.begin().await.unwrap();
    let members = Group::new().jobs_from((1..=20).map(Import)).then(&Total);
    let group = store.on(&mut tx).enqueue_group(members).await.unwrap();
    store.on(&mut tx).enqueue_unique(&Import(0), Unique::key(0)).await.unwrap();
    tx.commit().await.unwrap();
    assert_eq!(
        store.tracker.wait_group(group, PATIENCE).await.unwrap().unwrap().state,
        GroupState::Succeeded
    );
    running.until_ended(23).await;
    let last = store.status::<Import>(Uuid::max()).await.unwrap().unwrap();
    assert_eq!((last.answer, last.progress), (Some(840), Some(Fraction { done: 1, total: 1 })));
    store.stop().await;
    let mut tx = store.pool.begin().await.unwrap();
    let again = store.on(&mut tx).enqueue_unique(&Import(0), Unique::key(0)).await.unwrap();
    assert!(matches!(again, UniqueJob::Enqueued(_)));
}

#[tokio::test]
async fn a_handler_that_blocks_its_own_save_uses_an_attempt() {
    let site = Site::new(Store::<Sqlite>::shared().await).await;
    let (id, mut worker) = (site.export(1).await.job_id, site.worker().await);
    let (run, mut tx) = (worker.next().await, site.pool.begin().await.unwrap());
    add_fact::<Sqlite>(&mut tx, "row", "1").await.unwrap();
    let error = run.progress.save(&1).await.unwrap_err();
    tx.rollback().await.unwrap();
    run.end(Err(error.into()));
    let run = worker.next().await;
    assert_eq!(run.ctx.attempt, 2);
    worker.end(run, Ok(())).await;
    assert_eq!(site.state(id).await, Some(JobState::Succeeded));
}
