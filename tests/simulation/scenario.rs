//! A scenario: plain data that a seed generates. All times are in milliseconds.

use fastrand::Rng;

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Scenario {
    /// Seed of the product's own random choices.
    pub(crate) seed: u64,
    pub(crate) queue: QueuePlan,
    pub(crate) release: Release,
    /// Round trip of each worker that runs from the beginning.
    pub(crate) workers: Vec<u64>,
    /// Steps, each with the time since the previous step.
    pub(crate) steps: Vec<(u64, Step)>,
    /// `None` if the producer publishes its jobs itself.
    pub(crate) outbox: Option<OutboxPlan>,
}

/// Settings of a scenario whose jobs pass through an outbox, and whose workers have `Once` and a tracker.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct OutboxPlan {
    /// `postgres`, `mysql` or `sqlite`.
    pub(crate) database: &'static str,
    /// Number of workers whose process also runs a relay.
    pub(crate) relays: usize,
    pub(crate) batch_size: usize,
    pub(crate) poll_ms: u64,
    /// True if a cut or a freeze also affects the connections to the database. A kill always does.
    pub(crate) shares_faults: bool,
}

/// Settings that all releases share.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub(crate) struct QueuePlan {
    pub(crate) is_quorum: bool,
    pub(crate) has_control: bool,
    pub(crate) attempts: u32,
    pub(crate) retry_ms: u64,
    pub(crate) redelivery_limit: u32,
    pub(crate) shares_rate: bool,
    /// Starts per second of each key.
    pub(crate) key_rate: Option<u32>,
    pub(crate) batch: Option<usize>,
    pub(crate) schedule_ms: Option<u64>,
    pub(crate) ttl_ms: Option<u64>,
    pub(crate) ack_timeout_ms: Option<u64>,
    /// The `expires_after` of all jobs.
    pub(crate) expires_ms: Option<u64>,
    pub(crate) start_within_ms: Option<u64>,
    /// True if the defaults are the base of these settings, instead of a simple queue without a time limit.
    pub(crate) has_defaults: bool,
    /// Time for which the host is suspended between some permits and their handlers. It needs the paused clock.
    pub(crate) late_call_ms: Option<u64>,
    /// True for `on_retry = "overtake"`, which needs shards.
    pub(crate) overtakes: bool,
    /// `None` if the workers have only this queue.
    pub(crate) sides: Option<Sides>,
}

/// Settings of the two further queues of a scenario with features.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub(crate) struct Sides {
    pub(crate) has_defaults: bool,
    pub(crate) is_right_ordered: bool,
}

/// Settings that a deploy may change.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub(crate) struct Release {
    /// Number of the deploys that have led to this release.
    pub(crate) generation: u8,
    pub(crate) prefetch: u16,
    /// True for `prefetch = "auto"`. `prefetch` then only sets the default concurrency.
    pub(crate) is_auto: bool,
    pub(crate) concurrency: Option<usize>,
    pub(crate) shards: Option<u16>,
    pub(crate) drains_shards: Option<u16>,
    /// Starts per second of the queue.
    pub(crate) rate: Option<u32>,
    /// True if the release has no handler for [`Shape::NewType`].
    pub(crate) lacks_handler: bool,
}

/// An event. A `worker` is a position among the running workers, modulo their number.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Step {
    Enqueue(Burst),
    Join {
        round_trip: u64,
    },
    Stop {
        worker: usize,
    },
    /// Replaces the workers one by one, with this time for each.
    Deploy {
        release: Release,
        ms: u64,
    },
    Fault {
        worker: usize,
        fault: Fault,
    },
    /// The broker blocks publishers.
    Alarm {
        ms: u64,
    },
    /// An operator pauses the queue in all workers, and resumes it later.
    PauseAll {
        ms: u64,
    },
    PauseOne {
        worker: usize,
        ms: u64,
    },
    /// Cancels every job whose number is a multiple of `every`.
    Cancel {
        every: usize,
    },
    CancelTag,
    Replay,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Fault {
    Kill,
    Cut,
    /// The broker closes the connection, and the worker notices later.
    HalfOpen {
        ms: u64,
    },
    /// No traffic passes, and no handler returns. The broker gives up after its heartbeat timeout.
    Freeze {
        ms: u64,
    },
}

/// Jobs that one producer enqueues one after the other.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Burst {
    pub(crate) jobs: usize,
    pub(crate) gap_ms: u64,
    pub(crate) keys: usize,
    pub(crate) run_ms: u64,
    /// Behavior of every `every`-th job. The other jobs succeed.
    pub(crate) behavior: Behavior,
    pub(crate) every: usize,
    pub(crate) shape: Shape,
    pub(crate) tracking: Tracking,
}

/// The stored state of the jobs of a burst.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tracking {
    Off,
    Jobs,
    /// The jobs of each transaction form a group with all three follow-ups. With `cancel_ms`, the producer cancels
    /// about half of the groups at that time after their commit.
    Groups {
        deadline_ms: Option<u64>,
        cancel_ms: Option<u64>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) enum Behavior {
    Succeed,
    RunLong {
        ms: u64,
    },
    FailOnce,
    FailAlways,
    PanicOnce,
    /// The job fails for good, until it is replayed.
    Fatal,
    Discard,
    Defer {
        ms: u64,
    },
    RateLimited {
        ms: u64,
    },
    KeyLimited {
        ms: u64,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    Plain,
    Urgent,
    Tagged,
    Delayed {
        ms: u64,
    },
    /// Each job is followed by a second job that succeeds.
    Chain,
    Question {
        limit_ms: u64,
    },
    /// A job type that some releases don't handle.
    NewType,
    /// A job that is unique until it starts, with the quiet time and the upper bound of its debounce, if any.
    Unique {
        debounce_ms: Option<(u64, u64)>,
    },
}

impl Scenario {
    pub(crate) fn generate(seed: u64) -> Self {
        let random = &mut Rng::with_seed(seed);
        let (queue, release) = generate_settings(random);
        let workers = (0..random.usize(1..=3)).map(|_| round_trip(random)).collect();
        let mut steps = vec![(0, Step::Enqueue(generate_burst(random)))];
        let mut latest = release;
        for _ in 0..random.usize(2..10) {
            let step = generate_step(random, &queue, &mut latest);
            steps.push((pick(random, &[0, 30, 300, 1_000, 3_000]) + random.u64(..50), step));
        }
        let (expires_ms, has_defaults) = (maybe(random, 4, &[500, 5_000]), random.u8(..3) == 0);
        // The default time limit would end each long job before a short `ack_timeout`.
        let has_defaults = has_defaults && queue.ack_timeout_ms.is_none();
        // Only shared rates count from the call of the handler.
        let has_only_shared_rates = queue.shares_rate || queue.key_rate.is_some() && release.rate.is_none();
        let late_call_ms =
            pick(random, &[None, Some(15), Some(40), Some(90)]).filter(|_| has_only_shared_rates);
        let overtakes = release.shards.is_some() && random.u8(..3) == 0;
        let start_within_ms = maybe(random, 2, &[2_000, 10_000]);
        let queue = QueuePlan { expires_ms, start_within_ms, has_defaults, late_call_ms, overtakes, ..queue };
        Scenario { seed, queue, release, workers, steps, outbox: None }
    }

    /// Returns the first release and those of all deploys.
    pub(crate) fn releases(&self) -> impl Iterator<Item = Release> {
        let deployed = self.steps.iter().filter_map(|(_, step)| match step {
            Step::Deploy { release, .. } => Some(*release),
            _ => None,
        });
        [self.release].into_iter().chain(deployed)
    }

    /// Returns `true` if the queue has shards at the beginning.
    pub(crate) fn is_ordered(&self) -> bool {
        self.release.shards.is_some()
    }

    pub(crate) fn changes_shards(&self) -> bool {
        self.releases().any(|release| release.shards != self.release.shards)
    }
}

/// Chooses a subset of features that `build()` accepts.
fn generate_settings(random: &mut Rng) -> (QueuePlan, Release) {
    let shards = maybe(random, 2, &[1, 2, 4]);
    let rate = maybe(random, 3, &[5, 20, 100]);
    let shares_rate = rate.is_some() && random.bool();
    let batch = maybe(random, 4, &[2, 5, 20]).filter(|_| !shares_rate);
    let queue = QueuePlan {
        is_quorum: shards.is_some() || random.bool(),
        has_control: random.bool(),
        attempts: random.u32(2..=3),
        retry_ms: pick(random, &[100, 1_000, 4_000]),
        redelivery_limit: pick(random, &[1, 4, 20, 20]),
        shares_rate,
        key_rate: maybe(random, 3, &[2, 10]).filter(|_| shards.is_none() && batch.is_none()),
        batch,
        schedule_ms: maybe(random, 5, &[1_000, 5_000]),
        ttl_ms: maybe(random, 5, &[2_000, 20_000]).filter(|_| shards.is_none()),
        ack_timeout_ms: maybe(random, 4, &[9_000]).filter(|_| shards.is_some()),
        ..QueuePlan::default()
    };
    let (prefetch, concurrency) = (pick(random, &[1, 4, 16, 16]), maybe(random, 3, &[1, 4]));
    (
        queue,
        Release {
            generation: 0,
            prefetch,
            is_auto: random.u8(..3) == 0,
            concurrency,
            shards,
            drains_shards: None,
            rate,
            lacks_handler: random.u8(..4) == 0,
        },
    )
}

fn generate_step(random: &mut Rng, queue: &QueuePlan, latest: &mut Release) -> Step {
    let (worker, ms) = (random.usize(..5), pick(random, &[300, 2_000, 8_000, 15_000]));
    match random.u8(..18) {
        0 | 1 => Step::Join { round_trip: round_trip(random) },
        2 => Step::Stop { worker },
        3 | 4 => {
            *latest = Release { generation: latest.generation + 1, ..change_release(random, *latest) };
            Step::Deploy { release: *latest, ms: pick(random, &[100, 2_000, 10_000]) }
        }
        5..=7 => {
            let fault =
                pick(random, &[Fault::Kill, Fault::Cut, Fault::HalfOpen { ms }, Fault::Freeze { ms }]);
            Step::Fault { worker, fault }
        }
        8 => Step::Alarm { ms },
        9 if queue.has_control => Step::PauseAll { ms },
        10 => Step::PauseOne { worker, ms },
        11 if queue.has_control => Step::Cancel { every: random.usize(1..4) },
        12 if queue.has_control => Step::CancelTag,
        13 => Step::Replay,
        _ => Step::Enqueue(generate_burst(random)),
    }
}

fn change_release(random: &mut Rng, old: Release) -> Release {
    match random.u8(..6) {
        0 | 1 => Release { prefetch: pick(random, &[1, 4, 16, 64]), is_auto: random.u8(..3) == 0, ..old },
        2 | 5 if old.shards.is_some() => {
            let more = old.shards.map(|shards| shards + 1);
            let shards = pick(random, &[more, more, more, None, old.drains_shards.or(more)]);
            // Some users forget `drains_shards`.
            Release { shards, drains_shards: old.shards.filter(|_| random.u8(..4) > 0), ..old }
        }
        3 => Release { rate: old.rate.map(|_| pick(random, &[5, 20, 100])), ..old },
        _ => Release { lacks_handler: false, ..old },
    }
}

fn generate_burst(random: &mut Rng) -> Burst {
    let ms = pick(random, &[300, 2_000, 12_000]);
    let behaviors = [
        Behavior::Succeed,
        Behavior::Succeed,
        Behavior::RunLong { ms },
        Behavior::FailOnce,
        Behavior::FailAlways,
        Behavior::PanicOnce,
        Behavior::Fatal,
        Behavior::Discard,
        Behavior::Defer { ms },
        Behavior::RateLimited { ms: ms.min(2_000) },
    ];
    let (delayed, question) =
        (Shape::Delayed { ms }, Shape::Question { limit_ms: pick(random, &[1_000, 30_000]) });
    let shapes = [Shape::Urgent, Shape::Tagged, delayed, Shape::Chain, question, Shape::NewType];
    Burst {
        jobs: pick(random, &[1, 5, 15, 40]),
        gap_ms: pick(random, &[0, 0, 20, 200]),
        keys: pick(random, &[1, 3, 8]),
        run_ms: pick(random, &[0, 20, 200]),
        behavior: pick(random, &behaviors),
        every: pick(random, &[4, 7, 15]),
        shape: maybe(random, 2, &shapes).unwrap_or(Shape::Plain),
        tracking: Tracking::Off,
    }
}

fn round_trip(random: &mut Rng) -> u64 {
    pick(random, &[0, 2, 2, 20, 100, 300])
}

pub(crate) fn pick<T: Copy>(random: &mut Rng, values: &[T]) -> T {
    values[random.usize(..values.len())]
}

/// Returns one of the values in one of `odds` cases, and otherwise `None`.
pub(crate) fn maybe<T: Copy>(random: &mut Rng, odds: u8, values: &[T]) -> Option<T> {
    (random.u8(..odds) == 0).then(|| pick(random, values))
}
