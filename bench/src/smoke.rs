//! Smoke tests that run every scenario with a few jobs.

use queuey_broker_tests::{DatabaseServer, require};

use crate::{
    broker::{Broker, has_nodes},
    measure::Effort,
    scenarios::{Run, SCENARIOS, Scenario},
    table::{Row, as_json, rendered},
};

const FEW: Effort = Effort { rounds: 1, divisor: 1_000, queues: 5, round_trip_ms: Some(2), job_ms: Some(5) };

fn run_all(run: impl Fn(&Scenario) -> Option<anyhow::Result<Vec<Row>>>) -> Vec<Row> {
    let mut rows = Vec::new();
    for scenario in &SCENARIOS {
        if let Some(measured) = run(scenario) {
            let name = scenario.known.name;
            let measured = measured.unwrap_or_else(|error| panic!("{name}: {error:#}"));
            assert!(!measured.is_empty(), "{name} measures nothing");
            rows.extend(measured);
        }
    }
    rows
}

/// Asserts that every row has a finite value per round and can be rendered.
fn check(rows: &[Row]) {
    for row in rows {
        for values in
            [Some(&row.queuey), row.beside.as_ref().map(|beside| &beside.values)].into_iter().flatten()
        {
            assert_eq!(values.len(), FEW.rounds, "{row:?}");
            assert!(values.iter().all(|value| value.is_finite()), "{row:?}");
        }
    }
    assert_eq!(rendered(rows).lines().filter(|line| line.starts_with("| ")).count(), rows.len() + 1);
    assert_eq!(as_json(rows).as_array().map(Vec::len), Some(rows.len()));
}

#[test]
fn every_scenario_in_memory_runs() {
    check(&run_all(|scenario| match scenario.run {
        Run::InMemory(run) => Some(run(FEW)),
        Run::OnABroker(_) => None,
    }));
}

#[test]
#[ignore = "long: scripts/test --all"]
fn every_scenario_on_a_broker_runs() {
    // `stalled-queue` needs a private node, and `outbox` a database.
    require(has_nodes(), "rabbitmq-server");
    require(DatabaseServer::is_installed("postgres"), "postgres");
    let broker = Broker::set_up().unwrap();
    check(&run_all(|scenario| match scenario.run {
        Run::OnABroker(run) => Some(run(FEW, &broker)),
        Run::InMemory(_) => None,
    }));
}
