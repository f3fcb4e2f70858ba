//! Opens the data of an application without a database.

use std::{path::Path, sync::Mutex};

use queuey::{ops::QueueAccess, prelude::*};
use queuey_broker_tests::{Node, Running, until};

use super::{
    application::{Entry, Mail, Order, Post, Report, Signup, schedule_reports},
    host::Host,
    runs::{Runs, Stage, list_and_replay},
    snapshot::AGE,
};

/// The due time of each report that has run.
pub(crate) type Reports = Arc<Mutex<Vec<u64>>>;

pub(crate) async fn open(node: &Node, release: &Path) {
    let host = Host::create(node).await;
    let snapshot = host.restore(&release.join("broker.jsonl")).await;
    let notes = snapshot.notes();
    let backend = queuey::connect(&host.url).await.unwrap();
    let producer = Producer::<Post>::new(backend.clone()).await.unwrap();
    let runs = Runs::default();
    let reports = Reports::default();
    let worker = start_worker(backend, &runs, &reports).await;
    runs.expect(&notes, Stage::BeforeOperator).await;
    check_order_and_options(&runs);
    assert!(reports.lock().unwrap().is_empty(), "the pause has ended");

    for &queue in Post::all() {
        list_and_replay(producer.queue(queue).dead().await.unwrap()).await;
    }
    producer.queue(Post::Reports).resume().await.unwrap();
    runs.expect(&notes, Stage::AfterOperator).await;
    check_schedule(&reports, snapshot.shift.frozen_at_ms()).await;
    host.wait_until_empty(&snapshot, &[Post::Mails.name(), Post::Orders.name()]).await;
    worker.stop().await;
    runs.expect(&notes, Stage::AfterOperator).await;
}

/// Opens the retries and deferrals that a release with `retry_in_place` has left inside their queue.
pub(crate) async fn open_retries_in_place(node: &Node, release: &Path) {
    let host = Host::create(node).await;
    let snapshot = host.restore(&release.join("in_place.jsonl")).await;
    let runs = Runs::default();
    let worker = start_worker(queuey::connect(&host.url).await.unwrap(), &runs, &Reports::default()).await;
    runs.expect(&snapshot.notes(), Stage::BeforeOperator).await;
    worker.stop().await;
}

async fn start_worker(backend: Arc<dyn Backend>, runs: &Runs, reports: &Reports) -> Running {
    let reports = reports.clone();
    let report = FnHandler::<Report, _>::new(move |job, _| {
        reports.lock().unwrap().push(job.due_ms);
        async { Ok(()) }
    });
    let builder = Worker::<Post>::builder(backend)
        .handler(runs.handler(|job: Mail| job.case))
        .handler(runs.handler(|job: Order| job.case))
        .handler(runs.handler(|job: Entry| job.case))
        .handler(runs.handler(|job: Signup| job.case))
        .handler(report)
        .control(true);
    Running::start(schedule_reports(builder)).await
}

fn check_order_and_options(runs: &Runs) {
    let runs = runs.all();
    let position = |name| runs.iter().position(|run| run.name == name);
    assert!(position("entry retried") <= position("entry behind"), "a job overtakes the retry of its key");
    let ctx = &runs[position("mail with options").unwrap()].ctx;
    assert_eq!((ctx.priority, ctx.correlation_id.as_deref()), (3, Some("request-7")));
    assert_eq!(ctx.metadata["tenant"], "ada");
}

/// Asserts that the schedule continues after its last frozen run, without a gap or a repeat.
pub(crate) async fn check_schedule(reports: &Reports, frozen_at_ms: u64) {
    let missed_runs = AGE.as_secs();
    let has_run = |second: u64| reports.lock().unwrap().contains(&((frozen_at_ms / 1_000 + second) * 1_000));
    until("the missed runs are made up for", || (0..missed_runs).all(has_run)).await;
    let mut reports = reports.lock().unwrap().clone();
    reports.sort_unstable();
    reports.retain(|due_ms| *due_ms < frozen_at_ms + missed_runs * 1_000);
    assert!(reports.array_windows().all(|[one, next]| next - one == 1_000), "{reports:?}");
}
