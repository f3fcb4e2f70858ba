//! Jobs that share an id, and the duplicates of a succeeded job.

use queuey::{Chain, Envelope, prelude::*};
use queuey_broker_tests::{Running, until};
use queuey_sqlx::{Begun, Group, JobState::*, Once, Progress, Tracker, Unique, UniqueJob};
use uuid::Uuid;

use crate::{
    DB,
    jobs::HOUR,
    test_database::Store,
    tracked_application::{Export, PATIENCE, Plain, Remote, Shop, Site, Summary, broker, link},
};

const ID: Uuid = Uuid::from_u128(7);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "billing")]
enum Billing {
    Work,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Billing::Work, name = "export", answer = u64, tracked)]
struct OtherExport;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Billing::Work, name = "plain")]
struct OtherPlain;

fn with_id() -> EnqueueOptions {
    EnqueueOptions::now().job_id(ID)
}

/// Returns a job without a status, as a schedule or an event makes it.
fn unrecorded(job: &impl Job) -> Envelope {
    with_id().into_envelope(job).unwrap().0
}

#[tokio::test]
async fn two_applications_each_run_a_job_with_the_same_id_and_name_once() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let once = Once::new(site.pool.clone());
    let mut worker =
        Remote::start(&site.backend, |it| it.layer(once.clone()).layer(site.tracker.clone())).await;
    site.backend.publish_many(&[unrecorded(&Export(0)), unrecorded(&Plain(1))]).await;
    let [export, plain] = worker.take().await;
    let mut tx = site.pool.begin().await.unwrap();
    assert_eq!(site.on(&mut tx).begin_once(&plain.ctx).await.unwrap(), Begun::First);
    tx.commit().await.unwrap();
    worker.answer(export, &link(1)).await;
    worker.end(plain, Ok(())).await;

    let effect = async |store: queuey_sqlx::Store<Billing, DB>, _, ctx: JobContext| {
        let mut tx = store.begin().await?;
        assert_eq!(store.on(&mut tx).begin_once(&ctx).await?, Begun::First);
        tx.commit().await?;
        let mut tx = store.begin().await?;
        let repeat = JobContext::new::<OtherPlain>(1, 1).with_job_id(ctx.job_id);
        assert_eq!(store.on(&mut tx).begin_once(&repeat).await?, Begun::AlreadyDone);
        Ok(tx.commit().await?)
    };
    let other = Worker::<Billing>::builder(site.backend.clone())
        .handler(FnHandler::<OtherExport, _>::answering(async |_, _| Ok(2)))
        .handler(FnHandler::<OtherPlain, _>::with(site.enqueuer().await, effect));
    let other = Running::start(other.layer(once).layer(site.tracker.clone())).await;
    for round in 1..=2 {
        site.backend.publish_many(&[unrecorded(&OtherExport), unrecorded(&OtherPlain)]).await;
        other.until_ended(2 * round).await;
        assert_eq!(other.stats().succeeded, 2);
    }
    assert_eq!(site.tracker.status::<OtherExport>(ID).await.unwrap().unwrap().answer, Some(2));
    assert_eq!(site.status(ID).await.answer, Some(link(1)));

    // The status of the second application outlasts that of the first.
    site.sql(&format!("delete from queuey_jobs where id = '{ID}'")).await;
    site.backend.publish(&unrecorded(&OtherExport), None).await.unwrap();
    other.until_ended(5).await;
    assert_eq!((other.stats().succeeded, site.count("queuey_jobs").await), (2, 1));
}

/// Starts a worker on a broker of its own, whose only scope is that of `Once`.
async fn in_scope(site: &Site<DB>, scope: &str) -> (Arc<MemoryBackend>, Remote) {
    let (backend, once) = (broker().await, Once::new(site.pool.clone()).scope(scope));
    let tracker = Tracker::new(site.pool.clone());
    let worker = Remote::start(&backend, |it| it.layer(once).layer(tracker).control(true)).await;
    (backend, worker)
}

async fn has_started(worker: &Remote) -> bool {
    until("the job starts or ends", || !worker.is_quiet() || worker.running.ended() > 0).await;
    !worker.is_quiet()
}

#[tokio::test]
async fn two_scopes_each_run_a_job_with_the_same_id_and_keep_their_cursors_apart() {
    let site = Site::new(Store::<DB>::shared().await).await;
    for scope in ["", "staging", "test"] {
        let (backend, mut worker) = in_scope(&site, scope).await;
        backend.publish(&unrecorded(&Export(0)), None).await.unwrap();
        assert!(has_started(&worker).await, "{scope}");
        let run = worker.next().await;
        run.progress.save(scope).await.unwrap();
        worker.end(run, Err(JobError::retryable_msg("again"))).await;
        let run = worker.next().await;
        assert_eq!(run.progress.cursor::<String>().unwrap().unwrap(), scope);
        worker.answer(run, &link(0)).await;
        backend.publish(&unrecorded(&Export(0)), None).await.unwrap();
        until("the duplicate is discarded", || worker.running.stats().discarded == 1).await;
    }
}

#[tokio::test]
async fn two_job_types_each_have_a_status_under_the_same_id() {
    let site = Site::new(Store::<DB>::shared().await).await;
    site.enqueue(&Summary, with_id()).await;
    site.producer.enqueue_with(&Export(0), with_id()).await.unwrap();
    assert_eq!(site.status(ID).await.state, Waiting);
    let mut worker = site.worker().await;
    let run = worker.next().await;
    worker.answer(run, &link(0)).await;
    let summary = site.tracker.status::<Summary>(ID).await.unwrap().unwrap();
    assert_eq!(
        (summary.state, site.status(ID).await.state, site.status(ID).await.id),
        (Waiting, Succeeded, ID)
    );
}

#[tokio::test]
async fn a_cancellation_spares_the_job_of_another_scope() {
    let site = Site::new(Store::<DB>::shared().await).await;
    site.producer.enqueue_with(&Export(0), with_id()).await.unwrap();
    let (staging, _worker) = in_scope(&site, "staging").await;
    Producer::<Shop>::new_undeclared(staging).cancel(ID).await.unwrap();
    site.until_state(ID, Cancelled).await;
    assert!(has_started(&site.worker().await).await);
}

#[tokio::test]
async fn keys_due_times_and_groups_of_another_scope_stay_as_they_are() {
    let store = Store::<DB>::shared().await;
    let start = async |scope: &str| {
        let builder = queuey_sqlx::Store::<Shop, DB>::builder(store.pool.clone(), broker().await);
        builder.scope(scope).without_relay().start().await
    };
    assert!(start(&"x".repeat(256)).await.is_err_and(|error| error.to_string().contains("255")));
    let (eu, us) = (start("eu").await.unwrap(), start("us").await.unwrap());
    let debounce = async |app: &queuey_sqlx::Store<Shop, DB>, quiet, options| {
        let (mut tx, unique) = (store.pool.begin().await.unwrap(), Unique::key(1).debounce(quiet, HOUR * 9));
        let job = app.on(&mut tx).enqueue_unique_with(&Export(0), unique, options).await.unwrap();
        tx.commit().await.map(|()| job).unwrap()
    };
    let due_in_hours = async |app: &queuey_sqlx::Store<Shop, DB>| {
        let status = app.tracker.status::<Export>(ID).await.unwrap().unwrap();
        (status.due_at_ms.unwrap() - status.updated_at_ms + 1_800_000) / 3_600_000
    };
    for (app, quiet) in [(&eu, HOUR), (&us, HOUR), (&us, HOUR * 5)] {
        debounce(app, quiet, with_id()).await;
    }
    assert_eq!((due_in_hours(&eu).await, due_in_hours(&us).await), (1, 5));

    let _worker = Running::start(eu.worker().queues(&[Shop::Work]).control(true).handler(FnHandler::<
        Plain,
        _,
    >::new(
        async |_, _| Ok(()),
    )))
    .await;
    eu.producer.cancel(ID).await.unwrap();
    assert_eq!(debounce(&us, HOUR, EnqueueOptions::now()).await, UniqueJob::Exists(ID));

    let mut tx = store.pool.begin().await.unwrap();
    let group = eu.on(&mut tx).enqueue_group(Group::of(&[Plain(0)])).await.unwrap();
    let taken = us.on(&mut tx).enqueue_group(Group::new().job_with(&Plain(0), with_id())).await;
    assert!(taken.unwrap_err().to_string().contains("new id"));
    tx.commit().await.unwrap();
    assert!(!us.tracker.cancel_group(group).await.unwrap() && eu.tracker.cancel_group(group).await.unwrap());
}

#[tokio::test]
async fn the_duplicate_of_a_succeeded_job_continues_its_chain_without_a_run() {
    let site = Site::new(Store::<DB>::shared().await).await;
    // `Once` would keep the next job's duplicate from running.
    let mut worker = Remote::start(&site.backend, |it| it.layer(site.tracker.clone())).await;
    let enqueue =
        async || Chain::of(&Export(0)).then(&Plain(1)).id(ID).enqueue(&site.producer).await.unwrap();
    enqueue().await;
    let first = worker.next().await;
    first.progress.save(&5).await.unwrap();
    first.ctx.next_job::<Plain>().change(|next| next.0 = 9).unwrap();
    worker.answer(first, &link(0)).await;
    assert_eq!(worker.next().await.number, 9);
    enqueue().await;
    assert_eq!(worker.next().await.number, 9);

    // An earlier version has stored no next job, so the job runs again, and continues at its cursor.
    site.sql("update queuey_jobs set successor = ''").await;
    enqueue().await;
    let again = worker.next().await;
    assert_eq!((again.number, Progress::of(&again.ctx).cursor().unwrap()), (0, Some(5)));
}

#[tokio::test]
async fn a_repeated_question_gets_the_stored_answer() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let mut worker = site.worker().await;
    let ask = async || site.producer.ask_with(&Export(0), PATIENCE, with_id()).await.unwrap();
    let (first, ()) = tokio::join!(ask(), async {
        let run = worker.next().await;
        worker.answer(run, &link(5)).await;
    });
    assert_eq!((first, ask().await, worker.is_quiet()), (link(5), link(5), true));
}

#[tokio::test]
async fn another_scope_leaves_the_unstarted_statuses_of_an_application_without_a_scope() {
    let store = Store::<DB>::shared().await;
    let (site, tagged) = (Site::new(store).await, || EnqueueOptions::after(HOUR).tag("import"));
    site.enqueue_keyed(&Export(0), Unique::key(1), tagged().job_id(ID)).await;
    let direct = site.producer.enqueue_with(&Export(1), tagged()).await.unwrap();
    let group = site.commit(Group::new().job_with(&Plain(2), tagged())).await;

    let (backend, mut worker) = in_scope(&site, "staging").await;
    let staging = Producer::<Shop>::new_undeclared(backend)
        .with_tracker(Tracker::new(site.pool.clone()).scope("staging"));
    let witness = staging.enqueue_with(&Export(3), tagged()).await.unwrap();
    staging.enqueue_with(&Export(0), with_id()).await.unwrap();
    let run = worker.next().await;
    worker.answer(run, &link(0)).await;
    staging.cancel_tag("import").await.unwrap();
    site.until_state(witness, Cancelled).await;
    let states = [site.status(ID).await.state, site.status(direct).await.state];
    assert_eq!((states, site.group(group).await.waiting), ([Waiting; 2], 1));
}
