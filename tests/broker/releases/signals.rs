//! A deploy and a rollback in the middle of waits. Each release signals and wakes the jobs of the other.

use std::env;

use queuey_broker_tests::{Admin, shared_broker};

use crate::{
    Fleet, Process, Program,
    Release::{self, New, Old},
    client::Client,
    features::{create_database, lines},
    signals_program,
    sql_program::Db,
    with_fleet_of,
};

/// The program of the earlier release, with the module that it imports.
const CODE: &str =
    concat!(include_str!("signals_program.rs"), "mod program {\n", include_str!("program.rs"), "}");

static PROGRAM: Program = Program::new("signals_program", CODE, "signals::child_process");

/// Runs the program of this checkout. Does nothing unless [`Fleet::spawn`] started the process.
#[test]
#[ignore = "other tests run this as a process"]
fn child_process() {
    if env::var_os(crate::program::PROCESS).is_some() {
        signals_program::main();
    }
}

#[tokio::test]
async fn each_release_wakes_the_sleeping_jobs_of_the_other_on_postgres() {
    run_on::<sqlx::Postgres>("postgres").await;
}

#[tokio::test]
async fn each_release_wakes_the_sleeping_jobs_of_the_other_on_mysql() {
    run_on::<sqlx::MySql>("mysql").await;
}

#[tokio::test]
async fn each_release_wakes_the_sleeping_jobs_of_the_other_on_sqlite() {
    run_on::<sqlx::Sqlite>("sqlite").await;
}

async fn run_on<DB: Db>(kind: &str) {
    with_fleet_of(&PROGRAM, &format!("signals.{kind}.work"), async |fleet| {
        let _server = create_database::<DB>(fleet, kind).await;
        hand_over(fleet, Old, New).await;
        hand_over(fleet, New, Old).await;
        rename(fleet).await;
        for queue in signals_program::queue_names(&fleet.queue) {
            Admin::new(&shared_broker()).delete_all(&queue, &[]).await;
        }
    })
    .await;
}

/// Replaces the worker of the first release, which has enqueued one job for each of these customers.
///
/// | customer | put to sleep by | signalled by | finished by |
/// |---|---|---|---|
/// | beside | first | next | first |
/// | asleep | first | next | next |
/// | late | first | first, after the change | next |
/// | woken | first | first, between both workers | next |
/// | adopted | next | first | next |
/// | unstarted | neither | first, before the wait | next |
async fn hand_over(fleet: &Fleet, first: Release, next: Release) {
    let [beside, asleep, late, woken, adopted, unstarted] =
        ["beside", "asleep", "late", "woken", "adopted", "unstarted"].map(|name| format!("{name}-{first:?}"));
    let first = Client::spawn(fleet, first);
    enqueue(&first, &[&beside, &asleep, &late, &woken]).await;
    let worker = first.start_worker();
    expect(&first, &[&beside, &asleep, &late, &woken], "asleep").await;

    // In a deploy, this process migrates the tables of the sleeping jobs.
    let next = Client::spawn(fleet, next);
    assert!(signal(&next, &beside).await);
    expect(&next, &[&beside], "succeeded").await;
    stop_after_approvals(fleet, worker, &[(&beside, &next)]).await;

    enqueue(&first, &[&adopted, &unstarted]).await;
    for customer in [&woken, &unstarted] {
        assert!(signal(&first, customer).await, "{customer}");
        assert!(!signal(&next, customer).await, "the second signal of {customer} counts");
    }

    let worker = next.start_worker();
    expect(&next, &[&woken, &unstarted], "succeeded").await;
    expect(&next, &[&asleep, &late, &adopted], "asleep").await;
    let sleeping = [(&*asleep, &next), (&*late, &first), (&*adopted, &first)];
    for (customer, sender) in sleeping {
        assert!(signal(sender, customer).await, "{customer}");
    }
    expect(&first, &[&asleep, &late, &adopted], "succeeded").await;
    let signalled_earlier = [(&*woken, &first), (&*unstarted, &first)];
    stop_after_approvals(fleet, worker, &[&sleeping[..], &signalled_earlier].concat()).await;
    fleet.stop(first.process).await;
    fleet.stop(next.process).await;
}

/// Renames the queue as the runbook does, while clients of both releases have the names of each step.
async fn rename(fleet: &Fleet) {
    let [before, late, during, for_old, of_old] = ["before", "late", "during", "for-old", "of-old"];
    let (old, unrenamed) = (Client::spawn(fleet, Old), Client::spawn(fleet, New));
    let old_worker = old.start_worker();
    enqueue(&old, &[before]).await;
    expect(&old, &[before], "asleep").await;

    fleet.rename_steps.set(1);
    let (old_draining, draining) = (Client::spawn(fleet, Old), Client::spawn(fleet, New));
    let worker = draining.start_worker();
    enqueue(&draining, &[during, for_old]).await;
    enqueue(&old_draining, &[of_old]).await;
    expect(&draining, &[during, for_old, of_old], "asleep").await;
    for (customer, sender) in [(before, &draining), (during, &unrenamed), (for_old, &old_draining)] {
        assert!(signal(sender, customer).await, "{customer}");
        expect(sender, &[customer], "succeeded").await;
    }
    fleet.stop(old_worker).await;
    enqueue(&old, &[late]).await;
    expect(&draining, &[late], "asleep").await;
    fleet.stop(worker).await;

    fleet.rename_steps.set(2);
    let renamed = Client::spawn(fleet, New);
    let worker = renamed.start_worker();
    for customer in [late, of_old] {
        assert!(signal(&renamed, customer).await, "{customer}");
    }
    expect(&renamed, &[before, late, during, for_old, of_old], "succeeded").await;
    stop_after_approvals(fleet, worker, &[(late, &renamed), (of_old, &renamed)]).await;
}

async fn enqueue(client: &Client<'_>, customers: &[&str]) {
    for customer in customers {
        client.run(&format!("enqueue {customer}")).await;
    }
}

/// Returns `true` if the signal has counted.
async fn signal(sender: &Client<'_>, customer: &str) -> bool {
    sender.run(&format!("signal {customer}")).await.parse().unwrap()
}

/// Waits until the job of each customer has this state.
async fn expect(client: &Client<'_>, customers: &[&str], state: &str) {
    for customer in customers {
        client.expect(&format!("state {customer}"), state).await;
    }
}

/// Stops a worker. Asserts that it has finished only these customers' jobs: each once, and with the signal of its sender.
async fn stop_after_approvals(fleet: &Fleet, worker: Process, approvals: &[(&str, &Client<'_>)]) {
    let name = worker.name.clone();
    fleet.stop(worker).await;
    let mut actual = lines(fleet, &name, "approved");
    actual.sort();
    let mut expected = Vec::from_iter(
        approvals
            .iter()
            .map(|(customer, sender)| format!("{customer} by {} in attempt 1", sender.process.name)),
    );
    expected.sort();
    assert_eq!(actual, expected, "{name}");
}
