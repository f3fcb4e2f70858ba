//! The simulation on RabbitMQ: the same scenarios and the same checker, in real time.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

mod scenario;
mod shorten;
mod history;
#[path = "link/watched.rs"]
mod watched;
mod program;
mod database;
mod world;
mod driver;
mod broker;
mod checker;
mod report;

use std::{sync::Mutex, thread};

use queuey_broker_tests::{Cluster, Node, captured_at, is_long, shared_broker};
use tokio::runtime::Runtime;

use crate::{
    broker::{Broker, choose_database},
    checker::check,
    history::{Event, StatusEvent},
    report::{chosen_seeds, describe},
    scenario::{Scenario, Step},
    shorten::shorten,
    watched::Watched,
};

/// Number of scenarios that share a broker. With more, round trips on two cores exceed the second that shared rates allow.
const MAX_SCENARIOS: usize = 6;

/// Number of the product's last warnings that a failure prints.
const LOG_LINES: usize = 10;

#[test]
fn fleets_keep_their_promises_on_one_node() {
    let url = shared_broker();
    let seeds = chosen_seeds().unwrap_or(0..if is_long() { 60 } else { 6 });
    run_all(&Broker { urls: vec![url], own_node: None }, seeds, MAX_SCENARIOS);
}

#[test]
#[ignore = "long: scripts/test --all"]
fn fleets_keep_their_promises_on_three_nodes() {
    let cluster = Runtime::new().unwrap().block_on(Cluster::start());
    let urls = cluster.members().iter().map(|node| node.url().to_owned()).collect();
    run_all(&Broker { urls, own_node: None }, chosen_seeds().unwrap_or(60..90), MAX_SCENARIOS / 2);
}

#[test]
#[ignore = "long: scripts/test --all"]
fn fleets_keep_their_promises_during_real_alarms() {
    let node = Runtime::new().unwrap().block_on(Node::start());
    let has_alarm = |seed: &u64| {
        Scenario::generate(*seed).steps.iter().any(|(_, step)| matches!(step, Step::Alarm { .. }))
    };
    let seeds = chosen_seeds().unwrap_or(0..1_000).filter(has_alarm).take(5);
    // An alarm would also block the publishers of other scenarios.
    run_all(&Broker { urls: vec![node.url().to_owned()], own_node: Some(node.into()) }, seeds, 1);
}

/// Runs each seed on a thread of its own, and fails if a seed has a violation.
fn run_all(broker: &Broker, seeds: impl Iterator<Item = u64> + Send, at_once: usize) {
    let (seeds, failed) = (Mutex::new(seeds), Mutex::new(Vec::new()));
    let next_seed = || seeds.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..at_once {
            scope.spawn(|| {
                while let Some(seed) = next_seed() {
                    let thread = thread::Builder::new().name(format!("seed {seed}"));
                    let running = thread.spawn_scoped(scope, move || passes(broker, seed)).unwrap();
                    if !running.join().unwrap_or(false) {
                        failed.lock().unwrap().push(seed);
                    }
                }
            });
        }
    });
    assert_eq!(failed.into_inner().unwrap(), [0; 0], "these seeds fail");
}

/// Runs a seed, and prints its violations. Returns `true` if it has none.
fn passes(broker: &Broker, seed: u64) -> bool {
    let (scenario, (log, _guard)) =
        (choose_database(shorten(Scenario::generate(seed))), captured_at("warn,lapin=off"));
    let history = broker.run(&scenario);
    let (ms, jobs) = (history.events.last().unwrap().0, history.jobs.len());
    let database = scenario.outbox.map_or("no outbox", |outbox| outbox.database);
    let tracked = history.jobs.iter().filter(|job| job.is_tracked()).count();
    let is_group =
        |(_, event): &&(u64, Event)| matches!(event, Event::Status(StatusEvent::StoredGroup { .. }));
    let (groups, tolerance) = (history.events.iter().filter(is_group).count(), history.tolerance);
    let mut text = format!(
        "seed {seed}: {jobs} jobs ({tracked} tracked, {groups} groups) in {ms} ms, {database}, {tolerance:?}\n"
    );
    let mut passes = true;
    for violation in check(&scenario, &history) {
        passes = false;
        text += &format!("\n{:?} is broken in seed {seed}: ", violation.rule);
        text += &describe(&scenario, &history, &violation);
    }
    if !passes {
        let log = log.text();
        let lines = Vec::from_iter(log.split_inclusive('\n'));
        text.extend(lines[lines.len().saturating_sub(LOG_LINES)..].iter().copied());
    }
    print!("{text}");
    passes
}
