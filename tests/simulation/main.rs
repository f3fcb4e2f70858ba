//! A simulation of whole fleets. A seed generates a [`scenario`], the [`driver`] runs it with real producers
//! and workers in [`memory`], and the [`checker`] reads its [`history`].

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

mod scenario;
mod features;
mod shrink;
mod history;
mod link;
mod program;
mod world;
mod driver;
mod memory;
mod checker;
mod report;
mod slow_links;
mod events;

use std::{collections::BTreeMap, ops::Range, thread};

use crate::{
    checker::{Rule, Violation, check},
    features::count_pairs,
    history::History,
    link::Watched,
    report::{chosen_seeds, describe},
    scenario::Scenario,
    shrink::shrink,
};

fn seeds() -> Range<u64> {
    chosen_seeds().unwrap_or(0..if queuey_tests::is_long() { 2_000 } else { 200 })
}

#[test]
fn fleets_keep_their_promises() {
    let mut broken = BTreeMap::<_, Vec<u64>>::new();
    for (seed, is_ordered, rule) in find_violations() {
        broken.entry((rule, is_ordered)).or_default().push(seed);
    }
    let pairs = count_pairs(seeds().map(Scenario::generate));
    println!("{} pairs of features, the rarest first: {pairs:?}", pairs.len());
    let failures = broken.iter().map(|(&(rule, _), seeds)| describe_failure(rule, seeds));
    assert!(broken.is_empty(), "{}", failures.collect::<String>());
}

/// Runs all seeds, on all cores. Returns for each violation its seed, `true` if its queue is ordered, and its rule.
fn find_violations() -> Vec<(u64, bool, Rule)> {
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let run = |seed| {
        let scenario = Scenario::generate(seed);
        let history = memory::run(&scenario);
        let describe = |found: &Violation| (seed, scenario.is_ordered(), found.rule);
        Vec::from_iter(check(&scenario, &history).iter().map(describe))
    };
    let mut all = thread::scope(|scope| {
        let spawn =
            |offset| scope.spawn(move || Vec::from_iter(seeds().skip(offset).step_by(threads).flat_map(run)));
        let shares = Vec::from_iter((0..threads).map(spawn));
        Vec::from_iter(shares.into_iter().flat_map(|share| share.join().unwrap()))
    });
    all.sort_unstable();
    all
}

/// Shrinks the scenario of the first seed, and describes it with the events that lead to its violation.
fn describe_failure(rule: Rule, seeds: &[u64]) -> String {
    let find = |scenario: &Scenario| -> Option<(History, Violation)> {
        let history = memory::run(scenario);
        let violation = check(scenario, &history).into_iter().find(|found| found.rule == rule)?;
        Some((history, violation))
    };
    let smallest = shrink(Scenario::generate(seeds[0]), |scenario| find(scenario).is_some());
    let text =
        format!("\n\n{rule:?} is broken in {} seeds: {:?}\n", seeds.len(), &seeds[..seeds.len().min(12)]);
    let Some((history, violation)) = find(&smallest) else { return text + "a second run of the seed passes" };
    text + &describe(&smallest, &history, &violation)
}

#[test]
fn a_seed_always_has_the_same_history() {
    let differences = seeds().take(if queuey_tests::is_long() { 200 } else { 20 }).filter_map(|seed| {
        let scenario = Scenario::generate(seed);
        let [mut one, mut other] = [(); 2].map(|()| memory::run(&scenario).events);
        // After 500 s on a paused clock, the product's polls slow down by an amount that depends on the real time.
        [&mut one, &mut other].into_iter().for_each(|events| events.retain(|(ms, _)| *ms < 400_000));
        let first = one.iter().zip(&other).find(|(one, other)| one != other);
        (one != other).then(|| format!("seed {seed}: {first:?}"))
    });
    assert_eq!(Vec::from_iter(differences), [""; 0]);
}

#[test]
fn each_pair_of_features_meets_a_hundred_times_in_the_long_run() {
    let pairs = count_pairs((0..20_000).map(Scenario::generate));
    assert!(pairs[0].0 >= 100, "{:?}", &pairs[..20]);
}
