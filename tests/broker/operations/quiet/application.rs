//! An application with every feature, as a worker process and as a producer process.
//!
//! Both print their warnings and errors, and those of lapin. A worker also prints its degraded checks and each run.

use std::{env, time::Duration};

use queuey::{
    Backend, BatchResult, Chain, Event, Source, events::Binding, prelude::*, worker_monitoring::CheckState,
};
use queuey_sqlx::{Group, Store, Unique};
use tokio::time::sleep;

use crate::fixtures::backend_and_jobs::SECOND;

/// Start of the line of each run, except those of the schedule.
pub(super) const RUN: &str = "run of ";

/// The line of a worker that consumes its queues.
pub(super) const READY: &str = "the worker is ready";

/// Start of the line with which a producer names the number of runs that it causes.
pub(super) const EXPECTED: &str = "expected runs: ";

/// The error of one order in fifty.
pub(super) const RARE_ERROR: &str = "a rare error";

type Jobs = Store<Shop, sqlx::Postgres>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
enum Shop {
    #[queue(start_within = "10m")]
    Orders,
    #[queue(shards = 1)]
    Accounts,
    #[queue(shards = 4)]
    Events,
    #[queue(rate = "5/s", rate_over = "all workers")]
    Mails,
    Pages,
    Exports,
    Others,
}

/// A second set, for a classic queue and for pauses by markers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "office")]
enum Office {
    #[queue(retry(max_attempts = 2))]
    Notes,
}

/// Declares jobs with a number, each with a handler that takes some seconds.
macro_rules! jobs {
    ($(#[$keys:meta] $job:ident: $handler:ident, $seconds:literal;)+) => {$(
        #[derive(Serialize, Deserialize, Job)]
        #[$keys]
        struct $job(u32);

        #[handler]
        async fn $handler(job: $job, ctx: JobContext) -> JobResult {
            if $job::NAME == "order" && job.0 % 50 == 25 && ctx.attempt == 1 {
                return Err(JobError::retryable_msg(RARE_ERROR));
            }
            sleep(Duration::from_secs($seconds)).await;
            eprintln!("{RUN}{} {}", $job::NAME, job.0);
            Ok(())
        }
    )+};
}

jobs! {
    #[job(queue = Shop::Orders, name = "order")] Order: order, 4;
    #[job(queue = Shop::Accounts, name = "book", key = 0)] Book: book, 2;
    #[job(queue = Shop::Mails, name = "mail")] Mail: mail, 0;
    #[job(queue = Shop::Others, name = "call", rate = "1/s", rate_by = 0)] Call: call, 0;
    #[job(queue = Shop::Exports, name = "export", concurrency = 1)] Export: export, 1;
    #[job(queue = Shop::Others, name = "step")] Step: step, 0;
    #[job(queue = Shop::Events, name = "import", key = 0)] Import: import, 0;
    #[job(queue = Shop::Events, name = "welcome", key = 0, on(exchange = "events", key = "user.*", declare = "topic"))]
    Welcome: welcome, 0;
    #[job(queue = Shop::Others, name = "audit", on(exchange = "amq.topic", key = "audit"))] Audit: audit, 0;
    #[job(queue = Office::Notes, name = "note")] Note: note, 0;
}

#[derive(Serialize, Event)]
#[event(exchange = "events", key = "user.created")]
struct Created(u32);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Pages, name = "page")]
struct Page(u32);

#[handler(batch = 10, within = "200ms")]
async fn index(pages: JobBatch<Page>) -> BatchResult {
    pages.iter().for_each(|page| eprintln!("{RUN}page {}", page.0));
    Ok(())
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Others, name = "price", answer = u32)]
struct Price;

#[handler]
async fn price(_: Price, ctx: JobContext) -> Result<u32, JobError> {
    if ctx.deferrals == 0 { Err(JobError::deferred(SECOND)) } else { Ok(7) }
}

#[derive(Serialize, Deserialize, Default, Job)]
#[job(queue = Shop::Others, name = "sweep", every = "15s", overlap = false)]
struct Sweep;

#[handler]
async fn sweep(_: Sweep) -> JobResult {
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "other tests run this as a process"]
async fn child_process() {
    let Ok(role) = env::var("CHILD_ROLE") else { return };
    let filter = "queuey=warn,lapin=warn";
    tracing_subscriber::fmt().with_env_filter(filter).with_ansi(false).with_writer(std::io::stderr).init();
    let backend = RabbitMqBackend::connect(&env::var("AMQP_URL").unwrap()).await.unwrap();
    let backend: Arc<dyn Backend> = Arc::new(backend);
    let pool = sqlx::PgPool::connect(&env::var("CHILD_DATABASE").unwrap()).await.unwrap();
    queuey_sqlx::migrate(&pool).await.unwrap();
    let store = Jobs::start(pool, backend.clone()).await.unwrap();
    match role.strip_prefix("producer for ") {
        Some(seconds) => eprintln!("{EXPECTED}{}", produce(&store, seconds.parse().unwrap()).await.unwrap()),
        None => work(&store, backend.clone()).await.unwrap(),
    }
    store.stop().await;
    backend.close().await.unwrap();
    std::process::exit(0)
}

async fn work(store: &Jobs, backend: Arc<dyn Backend>) -> queuey::Result<()> {
    let source = Source::queue("legacy").json::<Import>().declare().bind(Binding::new("events", "#"));
    let shop = store.worker().discover_handlers().control(true).source(source).build().await?;
    let office = Worker::<Office>::builder(backend).discover_handlers().pause_by_markers().build().await?;
    let printer = tokio::spawn(print_health([shop.handle(), office.handle()]));
    tokio::try_join!(shop.run_until_signal(), office.run_until_signal())?;
    printer.abort();
    assert!(printer.await.unwrap_err().is_cancelled());
    Ok(())
}

/// Prints the degraded checks, except those that truly report the backlog or the shutdown.
async fn print_health(workers: [WorkerHandle; 2]) {
    queuey_broker_tests::until("the workers run", || workers.iter().all(|worker| worker.health().ready))
        .await;
    eprintln!("{READY}");
    loop {
        for check in workers.iter().flat_map(|worker| worker.health().checks) {
            let is_true = check.name == "slots"
                || ["its rate is used up", "shutting down", "has ended"]
                    .iter()
                    .any(|text| check.detail.contains(text));
            if check.state != CheckState::Ok && !is_true {
                eprintln!("health of {}: {}", check.name, check.detail);
            }
        }
        sleep(SECOND / 4).await;
    }
}

/// Enqueues work for about `seconds`, and returns the number of its runs.
async fn produce(store: &Jobs, seconds: u32) -> anyhow::Result<u32> {
    let producer = &store.producer;
    let numbers = |per_second| 0..per_second * seconds;
    producer.try_enqueue_many(&Vec::from_iter(numbers(8).map(Order))).await?;
    producer.try_enqueue_many(&Vec::from_iter(numbers(8).map(Book))).await?;
    producer.try_enqueue_many(&Vec::from_iter(numbers(4).map(Mail))).await?;
    producer.try_enqueue_many(&Vec::from_iter(numbers(1).map(Page))).await?;
    for number in numbers(1) {
        producer.publish(&Created(number)).await?;
    }
    let backlog = (8 + 8 + 4 + 1 + 2) * seconds;

    assert_eq!(producer.ask(&Price, 60 * SECOND).await?, 7);
    let cancelled = producer.enqueue_with(&Step(0), EnqueueOptions::after(600 * SECOND)).await?;
    producer.cancel(cancelled).await?;

    producer.try_enqueue_many(&[Call(0), Call(0), Call(0)]).await?;
    producer.enqueue_with(&Import(0), EnqueueOptions::after(3 * SECOND)).await?;
    Chain::of(&Step(1)).then(&Step(2)).enqueue(producer).await?;
    let office = Producer::<Office>::new(producer.backend().clone()).await?;
    office.enqueue_with(&Note(0), EnqueueOptions::after(SECOND)).await?;
    let mut tx = store.pool.begin().await?;
    store.on(&mut tx).enqueue_group(Group::of(&[Export(0), Export(1)]).then(&Step(3))).await?;
    store.on(&mut tx).enqueue_unique(&Audit(0), Unique::key(seconds).until_started()).await?;
    tx.commit().await?;
    Ok(backlog + 11)
}
