//! Gives some scenarios an outbox, unique jobs, tracked jobs and groups.

use fastrand::Rng;

use crate::scenario::{Behavior, Burst, Fault, OutboxPlan, QueuePlan, Scenario, Shape, Step, Tracking, pick};

/// Time from the last step to an added replay.
const REPLAY_AFTER_MS: u64 = 2_000;

/// Adds an outbox to a shortened scenario. Its relays poll every `poll_ms`.
pub(crate) fn add_outbox(mut scenario: Scenario, database: &'static str, poll_ms: u64) -> Scenario {
    let has_server = database != "sqlite";
    let random = &mut Rng::with_seed(!scenario.seed);
    let relays = if has_server { pick(random, &[1, 2, 3, 3]) } else { 1 };
    // A near relay may overtake a far one.
    scenario.workers.extend([2, 100, 2].into_iter().take(relays).skip(scenario.workers.len()));
    scenario.outbox = Some(OutboxPlan {
        database,
        relays,
        batch_size: pick(random, &[1, 3, 500]),
        poll_ms,
        shares_faults: has_server && random.bool(),
    });
    if relays > 1 {
        challenge_relays(&mut scenario);
    }
    let mut steps = add_bursts(random, &scenario.steps);
    add_tracking(random, &mut steps);
    Scenario { steps, ..scenario }
}

/// Adds shards if the queue can have them, and a kill if the scenario has no fault.
fn challenge_relays(scenario: &mut Scenario) {
    let QueuePlan { is_quorum, ttl_ms, key_rate, .. } = scenario.queue;
    if is_quorum && ttl_ms.is_none() && key_rate.is_none() && scenario.releases().count() == 1 {
        scenario.release.shards.get_or_insert(2);
    }
    if !scenario.steps.iter().any(|(_, step)| matches!(step, Step::Fault { .. })) {
        scenario.steps.insert(1, (500, Step::Fault { worker: 0, fault: Fault::Kill }));
    }
}

/// Adds unique jobs to the first burst, and a burst to each fault and deploy.
fn add_bursts(random: &mut Rng, given: &[(u64, Step)]) -> Vec<(u64, Step)> {
    let mut steps = Vec::new();
    for &(ms, step) in given {
        match step {
            // A question can't pass through an outbox.
            Step::Enqueue(burst @ Burst { shape: Shape::Question { .. }, .. }) => {
                steps.push((ms, unique(random, burst)));
            }
            Step::Enqueue(burst) if steps.is_empty() => {
                steps.extend([(ms, step), (0, unique(random, burst))]);
            }
            // The relays should be busy when a fault or a deploy begins.
            Step::Fault { .. } | Step::Deploy { .. } => {
                let Some(&(_, Step::Enqueue(first))) = steps.first() else {
                    unreachable!("a burst comes first")
                };
                let burst = Burst { jobs: 12, gap_ms: 10, keys: 2, run_ms: 20, shape: Shape::Plain, ..first };
                let lead_ms = ms.min(150);
                steps.extend([(ms - lead_ms, Step::Enqueue(burst)), (lead_ms, step)]);
            }
            _ => steps.push((ms, step)),
        }
    }
    steps
}

fn unique(random: &mut Rng, burst: Burst) -> Step {
    let shape = Shape::Unique { debounce_ms: pick(random, &[None, Some((400, 1_200))]) };
    Step::Enqueue(Burst { jobs: 16, gap_ms: pick(random, &[0, 60]), keys: burst.keys.min(2), shape, ..burst })
}

/// Makes most bursts tracked. A third of the scenarios also get fatal jobs and a replay, which rarely meet by chance.
fn add_tracking(random: &mut Rng, steps: &mut Vec<(u64, Step)>) {
    let has_replay = random.fork().u8(..3) == 0;
    for (_, step) in steps.iter_mut() {
        let Step::Enqueue(burst) = step else { continue };
        burst.tracking = choose_tracking(random, burst.shape);
        if has_replay && burst.tracking != Tracking::Off && random.bool() {
            burst.behavior = Behavior::Fatal;
        }
    }
    steps.extend(has_replay.then_some((REPLAY_AFTER_MS, Step::Replay)));
}

fn choose_tracking(random: &mut Rng, shape: Shape) -> Tracking {
    match (random.u8(..4), shape) {
        (0, _) => Tracking::Off,
        // A chain or a unique job can't be a member of a group.
        (1, _) | (_, Shape::Chain | Shape::Unique { .. }) => Tracking::Jobs,
        _ => Tracking::Groups {
            deadline_ms: pick(random, &[None, None, None, Some(500)]),
            cancel_ms: pick(random, &[None, None, None, Some(0), Some(200)]),
        },
    }
}
