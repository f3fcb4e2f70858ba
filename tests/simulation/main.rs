//! A simulation of whole applications. A seed generates an [`application`], the [`driver`] runs it with real producers
//! and workers in [`memory`], and the [`checker`] and the [`features`] read its [`history`].

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

mod scenario;
mod shorten;
mod history;
mod link;
mod program;
mod database;
mod world;
mod driver;
mod checker;
mod side;
mod features;
mod application;
mod pairs;
mod shrink;
mod sqlite;
mod memory;
mod report;
mod slow_links;
mod quiet;
mod events;

use std::{collections::BTreeMap, env, ops::Range, sync::Mutex, thread};

use crate::{
    application::Application,
    checker::{Rule, Violation},
    history::History,
    link::Watched,
    pairs::count_pairs,
    report::{chosen_seeds, describe},
    scenario::Scenario,
    shrink::shrink,
};

fn seeds() -> Range<u64> {
    chosen_seeds().unwrap_or(0..if queuey_tests::is_long() { 2_000 } else { 30 })
}

/// Returns `true` if the first broken rule ends the run, and its scenario is not shrunk.
fn fails_fast() -> bool {
    env::var_os("QUEUEY_FAIL_FAST").is_some()
}

#[test]
fn fleets_keep_their_promises() {
    let broken = find_violations();
    let failures = broken.iter().map(|(&rule, seeds)| describe_failure(rule, seeds));
    assert!(broken.is_empty(), "{}", failures.collect::<String>());
}

/// Runs all seeds, on all cores. Returns the seeds that break each rule.
fn find_violations() -> BTreeMap<Rule, Vec<u64>> {
    let (left, broken) = (Mutex::new(seeds()), Mutex::new(BTreeMap::<_, Vec<_>>::new()));
    let has_verdict = || fails_fast() && !broken.lock().unwrap().is_empty();
    let next_seed = || if has_verdict() { None } else { left.lock().unwrap().next() };
    let run_seeds = || {
        while let Some(seed) = next_seed() {
            let application = Application::generate(seed);
            for found in application.check(&memory::run(&application)) {
                broken.lock().unwrap().entry(found.rule).or_default().push(seed);
            }
        }
    };
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(run_seeds);
        }
    });
    broken.into_inner().unwrap()
}

/// Shrinks the application of the first seed, and describes it with the events that lead to its violation.
fn describe_failure(rule: Rule, seeds: &[u64]) -> String {
    let text =
        format!("\n\n{rule:?} is broken in {} seeds: {:?}\n", seeds.len(), &seeds[..seeds.len().min(12)]);
    if fails_fast() {
        return text;
    }
    // SQLite's thread can change the order of events, so the last violation is kept instead of run again.
    let mut found: Option<(History, Violation)> = None;
    let mut fails = |application: &Application| {
        let record = memory::run(application);
        let violation = application.check(&record).into_iter().find(|found| found.rule == rule);
        violation.map(|violation| found = Some((record.history, violation))).is_some()
    };
    let mut smallest = Application::generate(seeds[0]);
    if fails(&smallest) {
        smallest = shrink_application(smallest, &mut fails);
    }
    let Some((history, violation)) = found else { return text + "a second run of the seed passes" };
    format!("{text}{:?}\n{}", smallest.features, describe(&smallest.scenario, &history, &violation))
}

/// Removes the features, and then the parts of the scenario, that a failure doesn't need.
fn shrink_application(
    mut application: Application,
    fails: &mut dyn FnMut(&Application) -> bool,
) -> Application {
    for index in (0..application.features.len()).rev() {
        let mut smaller = application.clone();
        smaller.features.remove(index);
        if fails(&smaller) {
            application = smaller;
        }
    }
    let features = application.features;
    let scenario = shrink(application.scenario, |scenario: &Scenario| {
        features.iter().all(|feature| feature.fits(scenario))
            && fails(&Application { scenario: scenario.clone(), features: features.clone() })
    });
    Application { scenario, features }
}

#[test]
fn a_seed_without_a_database_and_events_always_has_the_same_history() {
    // SQLite has a thread of its own, and the memory backend wakes the consumers of events in a random order.
    let is_repeatable = |application: &Application| {
        application.scenario.outbox.is_none()
            && application.features.iter().all(|feature| !feature.names().contains(&"events"))
    };
    let applications = (0..).map(Application::generate).filter(is_repeatable);
    let differences =
        applications.take(if queuey_tests::is_long() { 200 } else { 5 }).filter_map(|application| {
            let seed = application.scenario.seed;
            let [mut one, mut other] = [(); 2].map(|()| memory::run(&application).history.events);
            // After 500 s on a paused clock, the product's polls slow down by an amount that depends on the real time.
            [&mut one, &mut other].into_iter().for_each(|events| events.retain(|(ms, _)| *ms < 400_000));
            let first = one.iter().zip(&other).find(|(one, other)| one != other);
            (one != other).then(|| format!("seed {seed}: {first:?}"))
        });
    assert_eq!(Vec::from_iter(differences), [""; 0]);
}

#[test]
#[ignore = "long: scripts/test --all"]
fn each_pair_of_features_meets_a_hundred_times_in_the_long_run() {
    let pairs = count_pairs((0..20_000).map(Application::generate));
    assert!(pairs[0].0 >= 100, "{:?}", &pairs[..20]);
}
