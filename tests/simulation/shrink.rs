//! Finds the smallest scenario that still fails.

use crate::scenario::{Behavior, Burst, Release, Scenario, Shape, Step};

/// Applies simplifications for as long as one of them keeps the scenario failing.
pub(crate) fn shrink(mut scenario: Scenario, mut fails: impl FnMut(&Scenario) -> bool) -> Scenario {
    while let Some(smaller) =
        simplifications(&scenario).into_iter().find(|other| *other != scenario && fails(other))
    {
        scenario = smaller;
    }
    scenario
}

/// Returns variants of a scenario that each lack one thing. Each variant is valid if the scenario is.
fn simplifications(scenario: &Scenario) -> Vec<Scenario> {
    let mut all = Vec::new();
    let mut add = |change: &dyn Fn(&mut Scenario)| {
        all.push(scenario.clone());
        change(all.last_mut().unwrap());
    };
    for index in (0..scenario.steps.len()).rev() {
        add(&|it| _ = it.steps.remove(index));
    }
    for index in 0..scenario.workers.len() {
        if scenario.workers.len() > 1 {
            add(&|it| _ = it.workers.remove(index));
        }
        add(&|it| it.workers[index] = 0);
    }
    add(&|it| it.queue.has_control = false);
    add(&|it| it.queue.key_rate = None);
    add(&|it| it.queue.late_call_ms = None);
    add(&|it| it.queue.start_within_ms = None);
    add(&|it| it.queue.batch = None);
    add(&|it| it.queue.schedule_ms = None);
    add(&|it| it.queue.ttl_ms = None);
    add(&|it| it.queue.ack_timeout_ms = None);
    add(&|it| it.queue.expires_ms = None);
    add(&|it| it.queue.has_defaults = false);
    add(&|it| it.queue.overtakes = false);
    add(&|it| it.queue.redelivery_limit = 20);
    add(&|it| change_releases(it, |release| release.rate = None));
    add(&|it| change_releases(it, |release| release.concurrency = None));
    add(&|it| change_releases(it, |release| release.lacks_handler = false));
    add(&|it| {
        it.queue.ack_timeout_ms = None;
        change_releases(it, |release| (release.shards, release.drains_shards) = (None, None));
    });
    for (index, (_, step)) in scenario.steps.iter().enumerate() {
        let simpler = match *step {
            Step::Enqueue(burst) => simpler_bursts(burst).map(Step::Enqueue).to_vec(),
            Step::Join { .. } => vec![Step::Join { round_trip: 0 }],
            _ => Vec::new(),
        };
        simpler.into_iter().for_each(|step| add(&|it| it.steps[index].1 = step));
    }
    all
}

fn simpler_bursts(burst: Burst) -> [Burst; 6] {
    [
        Burst { jobs: burst.jobs.div_ceil(2), ..burst },
        Burst { behavior: Behavior::Succeed, ..burst },
        Burst { shape: Shape::Plain, ..burst },
        Burst { keys: 1, ..burst },
        Burst { gap_ms: 0, ..burst },
        Burst { run_ms: 0, ..burst },
    ]
}

fn change_releases(scenario: &mut Scenario, change: fn(&mut Release)) {
    change(&mut scenario.release);
    for (_, step) in &mut scenario.steps {
        if let Step::Deploy { release, .. } = step {
            change(release);
        }
    }
}

#[test]
fn only_the_cause_of_a_failure_remains() {
    let has_alarm = |it: &Scenario| it.steps.iter().any(|(_, step)| matches!(step, Step::Alarm { .. }));
    let large = (0..).map(Scenario::generate).find(|it| has_alarm(it) && it.workers.len() > 1).unwrap();
    let small = shrink(large, has_alarm);
    assert_eq!((small.steps.len(), small.workers, small.release.shards), (1, vec![0], None));
}
