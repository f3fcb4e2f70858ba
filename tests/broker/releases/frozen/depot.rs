//! Opens the data of renamed queues, with a program that has only their new names.

use std::{
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

use queuey::{
    ops::{Clear, QueueAccess},
    prelude::*,
};
use queuey_broker_tests::{Node, Running};

use super::{
    application::renamed::{self, Depot},
    host::Host,
    post::{Reports, check_schedule},
    runs::{Runs, Stage},
    snapshot::Note,
};

pub(crate) async fn open(node: &Node, file: &Path) {
    let host = Host::create(node).await;
    let snapshot = host.restore(file).await;
    let notes = snapshot.notes();
    let backend = queuey::connect(&host.url).await.unwrap();
    let producer = Producer::<Depot>::new(backend.clone()).await.unwrap();
    let runs = Runs::default();
    let reports = Reports::default();
    let worker = start_worker(backend, runs.clone(), reports.clone()).await;
    runs.expect(&notes, Stage::BeforeOperator).await;

    finish_the_clear(&producer, &notes).await;
    runs.expect(&notes, Stage::AfterOperator).await;
    assert!(reports.lock().unwrap().is_empty(), "the pause has ended");
    producer.queue(Depot::Reports).resume().await.unwrap();
    check_schedule(&reports, snapshot.shift.frozen_at_ms()).await;
    host.wait_until_empty(&snapshot, &[Depot::Parcels.name(), Depot::Returns.name()]).await;
    worker.stop().await;
    runs.expect(&notes, Stage::AfterOperator).await;
}

async fn start_worker(backend: Arc<dyn Backend>, runs: Runs, reports: Reports) -> Running {
    let on_run = move |case, ctx| runs.record(case, ctx, None);
    let on_report = move |due_ms| reports.lock().unwrap().push(due_ms);
    Running::start(renamed::worker(backend, on_run, on_report)).await
}

/// Finishes the clear with its stored filter, which matches one of two jobs.
async fn finish_the_clear(producer: &Producer<Depot>, notes: &[Note]) {
    let cut_off_ms = notes.iter().find(|note| note.name == "clear").unwrap().due_ms.unwrap();
    let clear = Clear::finish(UNIX_EPOCH + Duration::from_millis(cut_off_ms));
    let report = producer.queue(Depot::Returns).clear_with(clear).await.unwrap();
    assert_eq!(report.removed, 1, "{report:?}");
}
