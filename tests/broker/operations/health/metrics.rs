//! Compares metrics with worker statistics and the ledger, for every job outcome and with connection cuts.

use std::time::Duration;

use futures_util::future::join_all;
use queuey::{
    Envelope, metrics::Metrics, observe::JobOutcome, prelude::*, rabbitmq_settings::ConnectionEvent,
};
use queuey_broker_tests::{
    Admin, Heard, Ledger, Proxy, Running, Scraped, is_long, queue_set, shared_broker, until,
};

use crate::fixtures::backend_and_jobs::{SECOND, connect};

queue_set!(Set {
    Mixed: |queue| queue.retry(RetryPolicy::fixed(2, SECOND)).max_deferrals(1),
    // The second redelivery dead-letters a job.
    Fragile: |queue| queue.redelivery_limit(1),
});

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Mixed, name = "task")]
struct Task(How);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Mixed, name = "old")]
struct Old;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Fragile, name = "fragile")]
struct Fragile;

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum How {
    Succeeds,
    FailsOnce,
    DefersOnce,
    DefersForEver,
    IsDiscarded,
    IsFatal,
    Panics,
}

const ALL: [How; 10] = {
    use How::*;
    [
        Succeeds,
        Succeeds,
        Succeeds,
        FailsOnce,
        DefersOnce,
        DefersForEver,
        IsDiscarded,
        IsFatal,
        Panics,
        Succeeds,
    ]
};

async fn run(ledger: Arc<Ledger>, Task(how): Task, ctx: JobContext) -> JobResult {
    ledger.began(&ctx);
    tokio::time::sleep(Duration::from_millis(5)).await;
    match how {
        How::FailsOnce if ctx.attempt == 1 => Err(JobError::retryable_msg("once")),
        How::DefersOnce if ctx.deferrals == 0 => Err(JobError::deferred(SECOND)),
        How::DefersForEver => Err(JobError::deferred(SECOND)),
        How::IsDiscarded => Err(JobError::discard_msg("of no use")),
        How::IsFatal => Err(JobError::fatal_msg("for good")),
        How::Panics => std::panic::resume_unwind(Box::new("as always")),
        _ => Ok(()),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_match_the_statistics_and_the_ledger_despite_connection_cuts() {
    const CUTS: usize = 5;
    let url = shared_broker();
    Scraped::begin();
    let (proxy, heard, ledger) = (Proxy::start(&url).await, Heard::default(), Arc::<Ledger>::default());
    let options = RabbitMqOptions::default().observer(Metrics::new()).observer(heard.clone());
    let (backend, events) = connect(proxy.url(), options).await;
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap().with_observer(Metrics::new());
    let builder = Worker::<Set>::builder(backend.clone())
        .wait_for_handler(Duration::ZERO)
        .handler(FnHandler::<Task, _>::with(ledger.clone(), run))
        .handler(FnHandler::<Old, _>::with(ledger.clone(), async |ledger: Arc<Ledger>, _, ctx| {
            ledger.began(&ctx);
            Err(JobError::retryable_msg("too old for another time"))
        }))
        .handler(FnHandler::<Fragile, _>::with(ledger.clone(), async |ledger: Arc<Ledger>, _, ctx| {
            ledger.began(&ctx);
            tokio::time::sleep(Duration::from_millis(50)).await;
            Ok(())
        }))
        .job_retry_override::<Old>(RetryPolicy::fixed(9, SECOND).give_up_after(Duration::from_nanos(1)));
    let worker = Running::start(builder.observer(Metrics::new())).await;
    let strange = Envelope::raw("nobody.knows", Set::Mixed.name(), Default::default());
    let unreadable = Envelope::raw(Task::NAME, Set::Mixed.name(), Default::default());
    backend.publish_many(&[strange, unreadable]).await;
    let jobs = if is_long() { 5_000 } else { 1_000 };
    for part in 0..=CUTS {
        let numbers = (part * jobs / (CUTS + 1))..((part + 1) * jobs / (CUTS + 1));
        let enqueues = numbers.map(async |number| {
            let enqueued = match number % 20 {
                0 => producer.enqueue(&Old).await,
                1..4 => producer.enqueue(&Fragile).await,
                _ => producer.enqueue(&Task(ALL[number % ALL.len()])).await,
            };
            ledger.enqueued(enqueued.expect("a cut is waited out"));
        });
        let cut = async {
            until("jobs run", || worker.stats().in_flight > 0).await;
            if part < CUTS {
                proxy.cut();
            }
        };
        tokio::join!(join_all(enqueues), cut);
        // The next cut would miss a connection that is still down.
        let recovered = || events.count(|event| matches!(event, ConnectionEvent::Recovered { .. }));
        until("both connections are back", || recovered() >= 2 * CUTS.min(part + 1)).await;
    }
    // A job runs again if its ack was lost in a cut.
    // Each thousand jobs have their own deadline, so that the long run asserts no speed.
    for count in (1_000..=jobs as u64).step_by(1_000) {
        worker.until_ended(count + 2).await;
    }
    until("nothing is under way", || worker.stats().in_flight == 0).await;
    let handle = worker.handle.clone();
    worker.stop().await;
    backend.close().await.unwrap();
    let (scraped, stats) = (Scraped::now(), handle.stats());
    let recovered = events.count(|event| matches!(event, ConnectionEvent::Recovered { .. }));
    let sum = |metric: &str, labels: &[&str]| {
        let of = |queue: Set| {
            let queue = format!("queue=\"{}\"", queue.name());
            scraped.sum(metric, &[labels, &[queue.as_str()]].concat()) as u64
        };
        Set::all().iter().copied().map(of).sum::<u64>()
    };
    let settled = |outcome: JobOutcome| {
        sum("queuey_jobs_settled_total", &[&format!("outcome=\"{}\"", outcome.as_str())])
    };
    let all = [
        ("succeeded", settled(JobOutcome::Succeeded), stats.succeeded),
        ("retried", settled(JobOutcome::Retried), stats.retried),
        ("deferred", settled(JobOutcome::Deferred), stats.deferred),
        ("discarded", settled(JobOutcome::Discarded), stats.discarded),
        ("requeued", settled(JobOutcome::Requeued) + settled(JobOutcome::Aborted), stats.requeued),
        ("redelivered", settled(JobOutcome::Redelivered), stats.redelivered),
        ("lost", settled(JobOutcome::Lost), stats.settle_failures),
        ("dead", sum("queuey_jobs_settled_total", &["outcome=\"dead\""]), stats.dead_total()),
        ("runs", sum("messaging_process_duration_seconds_count", &[]), stats.started),
        ("runs that the handlers saw", stats.started, ledger.runs() as u64),
        (
            "deliveries",
            sum("messaging_client_consumed_messages_total", &[]),
            sum("queuey_jobs_settled_total", &[]),
        ),
        (
            "enqueues",
            sum("messaging_client_sent_messages_total", &["operation=\"enqueue\""]),
            ledger.len() as u64,
        ),
        ("in hand", sum("queuey_worker_jobs", &[]), 0),
        ("reconnects", scraped.sum("queuey_reconnects_total", &[]) as u64, recovered as u64),
    ];
    for (what, metric, counted) in all {
        assert_eq!(metric, counted, "{what}: {stats:?}");
    }
    for cause in ["no-handler", "decode", "fatal", "exhausted", "expired", "redelivered", "deferred"] {
        let metric = sum("queuey_jobs_settled_total", &[&format!("cause=\"{cause}\"")]);
        assert_eq!(metric, stats.dead.get(cause).copied().unwrap_or_default(), "{cause}: {stats:?}");
    }
    assert!(heard.count("down") >= 2 * CUTS as u64, "{:?}", heard.counts());
    for queue in Set::all() {
        Admin::new(&url).delete_all(queue.name(), &[]).await;
    }
}
