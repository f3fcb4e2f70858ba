//! Each release takes over the held jobs, the own limits, the paused keys, the tags and the replaced jobs of the other.

use std::env;

use queuey_broker_tests::{eventually, until};

use crate::{
    Fleet, Process, Program,
    Release::{self, New, Old},
    features::{command, create_database, lines},
    limits_program,
    sql_program::Db,
    with_fleet_of,
};

/// The program of the earlier release, with the module that it imports.
const CODE: &str =
    concat!(include_str!("limits_program.rs"), "mod program {\n", include_str!("program.rs"), "}");

static PROGRAM: Program = Program::new("limits_program", CODE, "limits::child_process");

/// Runs the program of this checkout. Does nothing unless [`Fleet::spawn`] started the process.
#[test]
#[ignore = "other tests run this as a process"]
fn child_process() {
    if env::var_os(crate::program::PROCESS).is_some() {
        limits_program::main();
    }
}

#[tokio::test]
async fn held_tagged_and_replaced_jobs_survive_a_deploy_and_a_rollback_on_postgres() {
    run_on::<sqlx::Postgres>("postgres").await;
}

#[tokio::test]
async fn held_tagged_and_replaced_jobs_survive_a_deploy_and_a_rollback_on_mysql() {
    run_on::<sqlx::MySql>("mysql").await;
}

#[tokio::test]
async fn held_tagged_and_replaced_jobs_survive_a_deploy_and_a_rollback_on_sqlite() {
    run_on::<sqlx::Sqlite>("sqlite").await;
}

async fn run_on<DB: Db>(kind: &str) {
    with_fleet_of(&PROGRAM, &format!("limits.{kind}.work"), async |fleet| {
        let _server = create_database::<DB>(fleet, kind).await;
        hand_over(fleet, Old, New).await;
        hand_over(fleet, New, Old).await;
        fleet.delete_streams().await;
    })
    .await;
}

/// Lets one release leave jobs of five customers, which the next release ends beside it or after it.
async fn hand_over(fleet: &Fleet, first: Release, next: Release) {
    let [busy, paused, cancelled, replaced, refused] =
        ["busy", "paused", "cancelled", "replaced", "refused"].map(|name| format!("{name}-{first:?}"));
    let first = Processes::start(fleet, first).await;
    for (customer, limit, jobs) in [(&busy, 2, 5), (&paused, 0, 3), (&cancelled, 0, 2), (&replaced, 0, 0)] {
        first.run(&format!("limit {customer} {limit}")).await;
        first.run(&format!("enqueue {customer} {jobs}")).await;
    }
    for states in ["held", "cancelled held"] {
        first.run(&format!("replace {replaced}")).await;
        first.expect(&replaced, states).await;
    }
    first.run(&format!("enqueue {refused} 3")).await;
    until("the service refuses a call", || lines(fleet, "", "refused").contains(&refused)).await;
    first.expect(&refused, "held held held").await;

    let next = Processes::start(fleet, next).await;
    next.expect(&busy, "held held held running running").await;
    next.expect(&paused, "held held held").await;
    next.run(&format!("replace {replaced}")).await;
    next.run(&format!("cancel {cancelled}")).await;
    until("two handlers run", || runs(fleet, &busy).0 >= 2).await;
    for customer in [&busy, &paused, &cancelled, &replaced, &refused] {
        fleet.record(&next.client, &format!("open {customer}"));
    }
    first.expect(&busy, &["succeeded"; 5].join(" ")).await;
    first.expect(&cancelled, "cancelled cancelled").await;
    first.stop().await;

    for customer in [&paused, &cancelled, &replaced] {
        assert_eq!(runs(fleet, customer), (0, 0), "{customer}");
        next.run(&format!("limit {customer} none")).await;
    }
    assert_eq!(runs(fleet, &refused), (0, 0));
    next.run(&format!("resume {refused}")).await;
    next.run(&format!("enqueue {cancelled} 1")).await;
    next.expect(&refused, "succeeded succeeded succeeded").await;
    next.expect(&paused, "succeeded succeeded succeeded").await;
    next.expect(&cancelled, "cancelled cancelled succeeded").await;
    next.expect(&replaced, "cancelled cancelled succeeded").await;
    next.stop().await;
    assert_eq!(
        [busy, paused, cancelled, replaced, refused].map(|customer| runs(fleet, &customer)),
        [(5, 2), (3, 1), (1, 1), (1, 1), (3, 1)]
    );
}

/// Returns the number of a customer's runs, and the most that have run at once.
fn runs(fleet: &Fleet, customer: &str) -> (usize, usize) {
    let (mut began, mut ended, mut most) = (0, 0, 0);
    for line in lines(fleet, "", "export") {
        began += usize::from(line == format!("{customer} began"));
        ended += usize::from(line == format!("{customer} ended"));
        most = most.max(began - ended);
    }
    (began, most)
}

/// The worker and the client of one release.
struct Processes<'a> {
    fleet: &'a Fleet,
    worker: Process,
    client: Process,
}

impl<'a> Processes<'a> {
    async fn start(fleet: &'a Fleet, release: Release) -> Self {
        let worker = fleet.spawn(release, None);
        until("the worker is built", || !lines(fleet, &worker.name, "built").is_empty()).await;
        Processes { fleet, worker, client: fleet.spawn(release, Some(0)) }
    }

    async fn run(&self, line: &str) {
        command(self.fleet, &self.client, line).await;
    }

    /// Waits until the jobs with a customer's tag have these states, in alphabetical order.
    async fn expect(&self, customer: &str, states: &str) {
        eventually(&format!("the jobs of {customer} are {states}"), async || {
            self.run(&format!("list {customer}")).await;
            lines(self.fleet, &self.client.name, "listed").last().is_some_and(|listed| listed == states)
        })
        .await;
    }

    async fn stop(self) {
        self.fleet.stop(self.client).await;
        self.fleet.stop(self.worker).await;
    }
}
