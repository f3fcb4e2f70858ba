//! In a scenario without a fault, health and the log report nothing but a backlog and the steps of operators.

use std::collections::BTreeMap;

use queuey_tests::{captured_at, is_long};

use crate::{
    application::Application,
    history::Event,
    memory,
    report::chosen_seeds,
    scenario::{Behavior, Burst, Release, Scenario, Shape, Step},
};

/// Beginnings of the details that are true without a fault: a pause, the phases of a worker, and that all slots are taken.
const TRUE_DETAILS: [&str; 5] =
    ["paused", "it does not consume yet", "it is shutting down", "it has ended", "all "];

#[test]
fn a_fleet_without_faults_is_quiet() {
    let mut noise = BTreeMap::<_, Vec<_>>::new();
    for seed in chosen_seeds().unwrap_or(0..if is_long() { 400 } else { 15 }) {
        for line in noise_of(without_faults(Application::generate(seed).scenario)) {
            let seeds = noise.entry(line).or_default();
            seeds.push(seed);
            seeds.dedup();
        }
    }
    let lines = noise.iter().map(|(line, seeds)| format!("{line} in the seeds {seeds:?}\n"));
    assert!(noise.is_empty(), "{}", lines.collect::<String>());
}

#[test]
fn a_job_that_arrives_at_a_check_does_not_count_as_blocking_its_shard() {
    assert_eq!(noise_of(without_faults(Application::generate(322).scenario)), [""; 0]);
}

/// Runs a scenario, and returns its warnings and the details of health that it has no reason for.
fn noise_of(scenario: Scenario) -> Vec<String> {
    // The warnings of `build()` concern the settings that a seed chooses.
    let (log, _guard) = captured_at("queuey=warn,queuey_core::worker::builder=off");
    let events = memory::run(&scenario.into()).history.events;
    let details = events.into_iter().flat_map(|(_, event)| match event {
        Event::Health { details, .. } => details,
        _ => Vec::new(),
    });
    let untrue = details.filter(|detail| !TRUE_DETAILS.iter().any(|start| detail.starts_with(start)));
    let text = log.text();
    untrue.chain(text.lines().filter(|line| !line.contains("attempt failed")).map(str::to_owned)).collect()
}

/// Removes the faults, the failures and the time limits from a scenario. Its first burst becomes a backlog within the queue's
/// target, of which one job in fifty fails.
fn without_faults(mut scenario: Scenario) -> Scenario {
    let (queue, first) = (&mut scenario.queue, scenario.release);
    (queue.ttl_ms, queue.expires_ms, queue.ack_timeout_ms) = (None, None, None);
    (queue.late_call_ms, queue.sides, queue.redelivery_limit) = (None, None, 20);
    queue.start_within_ms = Some(3_600_000);
    scenario.release.lacks_handler = false;
    scenario.steps.retain(|(_, step)| !matches!(step, Step::Fault { .. } | Step::Alarm { .. }));
    for (_, step) in &mut scenario.steps {
        match step {
            Step::Enqueue(burst) => burst.behavior = Behavior::Succeed,
            Step::Deploy { release, .. } => {
                *release =
                    Release { lacks_handler: false, shards: first.shards, drains_shards: None, ..*release };
            }
            _ => {}
        }
    }
    if let ((_, Step::Enqueue(burst)), None) = (&mut scenario.steps[0], scenario.outbox) {
        *burst = Burst { jobs: 200, keys: 200, gap_ms: 0, run_ms: 2_000, shape: Shape::Plain, ..*burst };
        // A retry would block its shard, which health rightly reports.
        if first.shards.is_none() {
            *burst = Burst { behavior: Behavior::FailOnce, every: 50, ..*burst };
        }
    }
    scenario
}
