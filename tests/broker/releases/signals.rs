//! A rollback in the middle of waits. The last release has a handler with the job's name, which knows no approval.

use std::{env, fs};

use queuey_broker_tests::until;

use crate::{
    Fleet, Process, Program,
    Release::{New, Old},
    features::{command, create_database, lines},
    limits::{self, Processes},
    signals_program::{self, REFUSED},
    sql_program::Db,
    with_fleet_of,
};

static PROGRAM: Program = Program::new("limits_program", limits::CODE, "signals::child_process");

/// The customers with one job each, in alphabetical order.
///
/// | customer | its job at the rollback |
/// |---|---|
/// | adopted | asleep, and enqueued by the last release |
/// | asleep | asleep |
/// | late | asleep, and woken while only the last release runs |
/// | unstarted | on the broker, with a signal that precedes its wait |
/// | woken | on the broker after its signal |
const CUSTOMERS: [&str; 5] = ["adopted", "asleep", "late", "unstarted", "woken"];

/// Runs the program of this checkout. Does nothing unless [`Fleet::spawn`] started the process.
#[test]
#[ignore = "other tests run this as a process"]
fn child_process() {
    if env::var_os(crate::program::PROCESS).is_some() {
        signals_program::main();
    }
}

#[tokio::test]
async fn a_rollback_loses_no_waiting_job_and_skips_no_approval_on_postgres() {
    run_on::<sqlx::Postgres>("postgres").await;
}

#[tokio::test]
async fn a_rollback_loses_no_waiting_job_and_skips_no_approval_on_mysql() {
    run_on::<sqlx::MySql>("mysql").await;
}

#[tokio::test]
async fn a_rollback_loses_no_waiting_job_and_skips_no_approval_on_sqlite() {
    run_on::<sqlx::Sqlite>("sqlite").await;
}

async fn run_on<DB: Db>(kind: &str) {
    with_fleet_of(&PROGRAM, &format!("signals.{kind}.work"), async |fleet| {
        let _server = create_database::<DB>(fleet, kind).await;
        let sender = leave_waiting_jobs(fleet).await;
        roll_back(fleet, sender).await;
        finish(fleet).await;
        assert_eq!(lines(fleet, "", "receipt"), ["Woken", "Kept", "Woken", "Woken", "Woken"]);
        fleet.delete_streams().await;
    })
    .await;
}

/// Deploys this checkout, and stops its worker in the middle of the waits and of a pause. Returns its client.
async fn leave_waiting_jobs(fleet: &Fleet) -> Process {
    // The last release creates the tables, and keeps enqueueing after their migration.
    let old = fleet.spawn(Old, Some(0));
    command(fleet, &old, "enqueue adopted 1").await;
    let new = Processes::start(fleet, New).await;
    command(fleet, &old, &format!("enqueue {REFUSED} 3")).await;
    fleet.stop(old).await;
    for customer in ["asleep", "late", "woken"] {
        new.run(&format!("enqueue {customer}")).await;
    }
    for customer in ["adopted", "asleep", "late", "woken"] {
        new.expect(customer, "asleep").await;
    }
    until("the service refuses a call", || !lines(fleet, "", REFUSED).is_empty()).await;
    new.expect(REFUSED, "held held held").await;

    let Processes { worker, client, .. } = new;
    fleet.stop(worker).await;
    for line in ["signal woken", "enqueue unstarted", "signal unstarted", "publish"] {
        command(fleet, &client, line).await;
    }
    assert_eq!(lines(fleet, "", "published"), ["2"]);
    client
}

/// Runs the last release until it has met each job that isn't asleep.
async fn roll_back(fleet: &Fleet, sender: Process) {
    for customer in CUSTOMERS.iter().chain([&REFUSED]) {
        fleet.record(&sender, &format!("open {customer}"));
    }
    let old = Processes::start(fleet, Old).await;
    command(fleet, &sender, "signal late").await;
    fleet.stop(sender).await;
    old.expect(REFUSED, "succeeded succeeded succeeded").await;

    let log = fleet.folder.join(format!("{}.log", old.worker.name));
    for id in lines(fleet, "", "signalled") {
        let is_deferral =
            |line: &str| ["job deferred", "no handler", &id].iter().all(|part| line.contains(part));
        until("the last release defers the job", || {
            fs::read_to_string(&log).unwrap().lines().any(is_deferral)
        })
        .await;
    }
    for customer in CUSTOMERS {
        old.expect(customer, "waiting").await;
    }
    old.stop().await;
}

/// Deploys this checkout again, and checks the runs of both releases.
async fn finish(fleet: &Fleet) {
    let new = Processes::start(fleet, New).await;
    for customer in ["adopted", "asleep"] {
        new.expect(customer, "asleep").await;
        new.run(&format!("signal {customer}")).await;
    }
    for customer in CUSTOMERS {
        new.expect(customer, "succeeded").await;
    }
    new.stop().await;

    let mut approved = lines(fleet, "", "approved");
    approved.sort();
    assert_eq!(approved, CUSTOMERS.map(|customer| format!("{customer} by {customer} in attempt 1")));
    assert_eq!(lines(fleet, "", "export"), ["refused began", "refused ended"].repeat(3));
    assert_eq!(lines(fleet, "", REFUSED).len(), 1);
}
