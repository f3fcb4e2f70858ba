//! The controller of `prefetch = "auto"`. Pure: each step gets a [`Sample`].
//!
//! The *window* is the prefetch of the queue's current subscription. It covers the queue's share of the slots,
//! and the *reserve*: the jobs that start while the worker waits for the broker. The reserve follows the
//! measured rate of starts. A window that limits this rate therefore grows, until the slots, the processor, a
//! rate limit or the supply of jobs is the limit.
//!
//! If jobs become slower, the window shrinks, and the jobs of former subscriptions are a *surplus*. Urgent jobs would
//! have to wait for it, so the worker returns each late job of it that [may leave](may_leave).

use std::time::Duration;

/// Limits of the reserve of one queue.
pub(crate) const MAX_RESERVE_JOBS: usize = 2_048;
const MAX_RESERVE_BYTES: usize = 16 * 1024 * 1024;

/// Bytes of arrivals after which their mean size is updated, unless [`MAX_RESERVE_JOBS`] jobs arrive first.
const SIZE_SAMPLE_BYTES: usize = MAX_RESERVE_BYTES / 4;

/// Time that the reserve covers beyond two round trips. The broker is faster with large batches of acks.
const RESERVE_TIME: Duration = Duration::from_millis(20);

/// Time that a job may wait in the worker, beyond twice the time of the reserve.
const PATIENCE: Duration = Duration::from_millis(200);

/// Time for which a worker keeps a job that would lose its place by a return, because the job's service may recover.
const KEEP_TIME: Duration = Duration::from_secs(3);

/// Longest interval between two offers of waiting jobs.
const MAX_OFFER_INTERVAL: Duration = Duration::from_secs(2);

/// Time for which an unused reserve stays, so that each burst doesn't have to rebuild it.
const UNUSED_RESERVE_TTL: Duration = Duration::from_secs(30);

/// The rate is averaged over this many jobs per slot, because slow jobs start in waves.
const RATE_JOBS_PER_SLOT: f64 = 4.0;

/// Maximum time over which the rate is averaged.
const RATE_SECONDS: f64 = 2.0;

/// Growth of a queue's running jobs that one step allows for, while no slot is free. A queue can win more of the busy slots
/// only if it has waiting jobs, but those would wait long if it asked for all slots at once.
const SHARE_GROWTH: Ratio = Ratio(3, 2);

/// Growth of the target from which the window follows it. Each change needs a new subscription, so noise must not cause one.
const MIN_GROWTH: Ratio = Ratio(5, 4);

/// The same growth once the reserve is at its limit. The target can't grow further, so the window could stay a fifth too small.
const MIN_GROWTH_AT_LIMIT: Ratio = Ratio(9, 8);

/// A numerator and a denominator.
#[derive(Debug, Clone, Copy)]
struct Ratio(usize, usize);

impl Ratio {
    /// Returns this multiple of `value`, rounded down.
    fn of(self, value: usize) -> usize {
        value * self.0 / self.1
    }

    /// Returns `true` if `target` is at least this multiple of `window`.
    fn is_reached(self, target: usize, window: usize) -> bool {
        self.1 * target >= self.0 * window
    }
}

/// Controller of one queue in one worker.
#[derive(Debug)]
pub(crate) struct Controller {
    bounds: Bounds,
    window: usize,
    starts: Starts,
    /// Mean size of the latest jobs.
    job_bytes: usize,
    arrivals: Arrivals,
    /// Time for which most of the reserve has been unused.
    unused_for: Duration,
    was_late: bool,
    since_offer: Duration,
    /// Shortest time between the last offer and the next.
    offer_interval: Duration,
}

/// Number of recent starts, and their time span.
#[derive(Debug, Default)]
struct Starts {
    jobs: f64,
    seconds: f64,
}

/// Number and total size of the arrivals that `Controller::job_bytes` has yet to include.
#[derive(Debug, Default)]
struct Arrivals {
    jobs: usize,
    bytes: usize,
}

/// Limits that follow from the worker's settings.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bounds {
    /// Maximum number of the queue's jobs that can run at once.
    pub(crate) slots: usize,
    /// Smallest window: 1, or the number of jobs that the queue's batch handlers need.
    pub(crate) min: usize,
}

/// State of a queue at one step.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sample {
    /// Time and number of starts since the previous step.
    pub(crate) elapsed: Duration,
    pub(crate) started: u64,
    pub(crate) running: usize,
    /// Number of further slots that the queue may take.
    pub(crate) free_slots: usize,
    /// Number, total size and longest wait of the jobs that the worker could return.
    pub(crate) waiting: usize,
    pub(crate) waiting_bytes: usize,
    pub(crate) longest_wait: Duration,
    /// Number of these jobs that [may leave](may_leave).
    pub(crate) free_to_leave: usize,
    pub(crate) round_trip: Duration,
    /// True while the worker can't carry out an action, for example during the previous action.
    pub(crate) is_busy: bool,
}

/// Result of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    /// Replaces the consumer with one that has this prefetch.
    Resize(u16),
    /// Returns the jobs that may leave, except the newest `keep`. Former subscriptions have left these jobs behind.
    ReturnSurplus { keep: usize },
    /// Returns the jobs that have waited for this long, if another worker may be idle. The broker would otherwise
    /// only replace them.
    Offer { waited: Duration },
}

/// Returns `true` if a job of a surplus may return although no other worker is idle.
pub(crate) fn may_leave(keeps_place: bool, waited: Duration) -> bool {
    keeps_place || waited >= KEEP_TIME
}

impl Controller {
    pub(crate) fn new(bounds: Bounds, window: u16) -> Self {
        Controller {
            bounds,
            window: window.into(),
            starts: Starts::default(),
            job_bytes: 1,
            arrivals: Arrivals::default(),
            unused_for: Duration::ZERO,
            was_late: false,
            since_offer: Duration::ZERO,
            offer_interval: Duration::ZERO,
        }
    }

    /// Notes the size of a received job. Returns `true` if jobs have become too large for the window, which must
    /// then [`shrink`](Self::shrink) before the next step.
    #[inline]
    pub(crate) fn on_arrival(&mut self, bytes: usize) -> bool {
        self.arrivals.jobs += 1;
        self.arrivals.bytes += bytes;
        if self.arrivals.jobs < MAX_RESERVE_JOBS && self.arrivals.bytes < SIZE_SAMPLE_BYTES {
            return false;
        }
        self.job_bytes = (self.arrivals.bytes / self.arrivals.jobs).max(1);
        self.arrivals = Arrivals::default();
        self.window > self.bounds.slots + 2 * MAX_RESERVE_BYTES / self.job_bytes
    }

    /// Limits the window to the reserve's bytes, and returns it.
    pub(crate) fn shrink(&mut self) -> u16 {
        self.window = self.window.min(self.bounds.slots + MAX_RESERVE_BYTES / self.job_bytes);
        self.window as u16
    }

    /// Returns `true` if only a delivery can cause an action: nothing starts or waits, and the window has room but no reserve to give up.
    pub(crate) fn is_at_rest(&self, sample: Sample) -> bool {
        let is_quiet = sample.started == 0 && sample.waiting == 0;
        let has_reserve = self.window >= 2 * self.bounds.slots && self.window > self.bounds.min;
        is_quiet && sample.running < self.window && !has_reserve
    }

    /// Updates the estimates. Returns `None` if the worker has nothing to do.
    pub(crate) fn step(&mut self, sample: Sample) -> Option<Action> {
        let reserve_time = sample.round_trip * 2 + RESERVE_TIME;
        let patience = PATIENCE + reserve_time * 2;
        let is_late = sample.longest_wait >= patience || sample.waiting_bytes > 2 * MAX_RESERVE_BYTES;
        if is_late && !self.was_late {
            // The jobs have become slower, so the earlier starts would overstate the rate.
            self.starts = Starts::default();
        }
        self.was_late = is_late;
        let reserve = self.reserve(sample, reserve_time);
        let is_unused = 2 * (self.bounds.slots + reserve) <= self.window;
        self.unused_for = if is_unused { self.unused_for + sample.elapsed } else { Duration::ZERO };
        self.since_offer += sample.elapsed;
        // An offered job can come back at once, so a short time without late jobs doesn't end the backoff.
        if !is_late && self.since_offer > 2 * MAX_OFFER_INTERVAL {
            self.offer_interval = Duration::ZERO;
        }
        if sample.is_busy {
            return None;
        }
        let window = self.next_window(sample, reserve, is_late).max(self.bounds.min).min(u16::MAX.into());
        if window != self.window {
            self.window = window;
            return Some(Action::Resize(window as u16));
        }
        if is_late && sample.free_to_leave > window {
            return Some(Action::ReturnSurplus { keep: window });
        }
        if is_late && sample.waiting > window {
            return Some(Action::Offer { waited: patience });
        }
        // The jobs of a batch wait on purpose.
        if !is_late || self.bounds.min != 1 || self.since_offer < self.offer_interval {
            return None;
        }
        self.since_offer = Duration::ZERO;
        self.offer_interval = (self.offer_interval * 2).clamp(PATIENCE, MAX_OFFER_INTERVAL);
        Some(Action::Offer { waited: patience })
    }

    /// Returns the number of jobs that start within `time`, up to the limits.
    fn reserve(&mut self, sample: Sample, time: Duration) -> usize {
        let enough = RATE_JOBS_PER_SLOT * self.bounds.slots as f64;
        let mut jobs = sample.started as f64;
        let mut seconds = sample.elapsed.as_secs_f64();
        if jobs < enough {
            jobs += self.starts.jobs;
            seconds += self.starts.seconds;
        }
        let kept = (enough / jobs).min(RATE_SECONDS / seconds).min(1.0);
        self.starts = Starts { jobs: jobs * kept, seconds: seconds * kept };
        // A first wave of starts is no rate yet.
        if jobs < enough && seconds < RATE_SECONDS {
            jobs -= self.bounds.slots as f64;
        }
        let rate = jobs / seconds;
        ((rate * time.as_secs_f64()) as usize).min(MAX_RESERVE_JOBS).min(MAX_RESERVE_BYTES / self.job_bytes)
    }

    /// Returns the window. Small differences are ignored, because each change needs a new subscription.
    fn next_window(&self, sample: Sample, reserve: usize, is_late: bool) -> usize {
        let slots = self.bounds.slots;
        let window = self.window;
        let share = slots.min(sample.free_slots.saturating_add(SHARE_GROWTH.of(sample.running) + 1));
        let is_full = sample.running + sample.waiting >= window;
        let target = if is_full { share } else { share.min(window) } + reserve;
        let lacks_jobs = is_full && sample.waiting == 0 && share > window;
        let has_surplus = slots + 2 * reserve < window || 2 * target <= window;
        let min_growth = if reserve == MAX_RESERVE_JOBS { MIN_GROWTH_AT_LIMIT } else { MIN_GROWTH };
        let has_grown = min_growth.is_reached(target, window);
        let has_enough = is_late && sample.waiting > window.max(target) && sample.free_slots == 0;
        if is_late && has_surplus && sample.running >= target {
            // While the jobs of a former subscription fill the slots, each new job would stand before later urgent jobs.
            1
        } else if sample.running > window && sample.waiting > 0 && sample.started == 0 {
            window
        } else if has_enough {
            window.min(target)
        } else if lacks_jobs || has_grown || (is_late && has_surplus) {
            target
        } else if self.unused_for >= UNUSED_RESERVE_TTL {
            slots + reserve
        } else {
            window
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Duration = Duration::from_millis(100);

    /// Runs a model of a worker with 16 slots and an endless queue. Returns the window and the number of resizes.
    fn run(
        controller: &mut Controller,
        steps: usize,
        round_trip_ms: u64,
        job_ms: f64,
        bytes: usize,
    ) -> (usize, usize) {
        let (mut resizes, mut fraction) = (0, 0.0);
        for _ in 0..steps {
            let window = controller.window as f64;
            let per_ms = (16.0 / job_ms).min(window / (job_ms + round_trip_ms as f64));
            fraction += per_ms * 100.0;
            let (running, waiting) =
                (per_ms * job_ms, (window - per_ms * (job_ms + round_trip_ms as f64)).round());
            let sample = Sample {
                elapsed: STEP,
                started: fraction as u64,
                running: running.round() as usize,
                free_slots: 16 - running.round() as usize,
                waiting: waiting as usize,
                waiting_bytes: waiting as usize * bytes,
                longest_wait: Duration::from_secs_f64(waiting / per_ms / 1_000.0),
                round_trip: Duration::from_millis(round_trip_ms),
                free_to_leave: waiting as usize,
                is_busy: false,
            };
            (0..sample.started).for_each(|_| _ = controller.on_arrival(bytes));
            fraction = fraction.fract();
            resizes += usize::from(matches!(controller.step(sample), Some(Action::Resize(_))));
        }
        (controller.window, resizes)
    }

    fn controller() -> Controller {
        Controller::new(Bounds { slots: 16, min: 1 }, 16)
    }

    #[test]
    fn the_window_soon_covers_a_round_trip_and_then_stays() {
        for round_trip_ms in [0, 2, 20, 200] {
            for job_ms in [0.4, 5.0, 50.0, 1_000.0, 60_000.0] {
                let (mut controller, per_ms) = (controller(), 16.0 / job_ms);
                let (window, _) = run(&mut controller, 25, round_trip_ms, job_ms, 200);
                let needed = 16.0 + (per_ms * round_trip_ms as f64).min(MAX_RESERVE_JOBS as f64);
                let most = 17.0 + per_ms * (2.5 * round_trip_ms as f64 + 25.0);
                let case = format!("{round_trip_ms} ms, jobs of {job_ms} ms: {window}");
                assert!((0.9 * needed..=most).contains(&(window as f64)), "{case}");
                assert_eq!(run(&mut controller, 1_000, round_trip_ms, job_ms, 200), (window, 0), "{case}");
            }
        }
    }

    #[test]
    fn a_queue_rests_once_it_is_quiet_and_has_given_up_its_reserve() {
        let mut controller = controller();
        let idle = Sample { elapsed: STEP, free_slots: 16, ..Sample::default() };
        run(&mut controller, 25, 20, 0.1, 200);
        while !controller.is_at_rest(idle) {
            controller.step(idle);
        }
        assert_eq!(controller.window, 16);
        assert!(controller.is_at_rest(Sample { running: 15, ..idle }));
        for busy in
            [Sample { running: 16, ..idle }, Sample { waiting: 1, ..idle }, Sample { started: 1, ..idle }]
        {
            assert!(!controller.is_at_rest(busy), "{busy:?}");
        }
    }

    #[test]
    fn the_reserve_ends_when_jobs_become_slow_and_is_bounded_in_bytes() {
        let mut controller = controller();
        assert!(run(&mut controller, 25, 20, 0.1, 200).0 > 1_800);
        assert_eq!(run(&mut controller, 1, 20, 5_000.0, 200), (1, 1));
        assert!(run(&mut controller, 100, 0, 0.4, 200).0 > 600);
        assert_eq!(run(&mut controller, 100, 0, 0.4, 1024 * 1024).0, 16 + 16);
    }

    #[test]
    fn a_queue_without_slots_shrinks_offers_its_job_ever_less_often_and_grows_again() {
        let mut controller = controller();
        let starved = Sample { elapsed: STEP, waiting: 16, longest_wait: STEP * 10, ..Sample::default() };
        assert_eq!(controller.step(Sample { is_busy: true, ..starved }), None);
        assert_eq!(controller.step(starved), Some(Action::Resize(1)));
        let surplus = Sample { free_to_leave: 16, ..starved };
        assert_eq!(controller.step(surplus), Some(Action::ReturnSurplus { keep: 1 }));
        let offers = (0..75).filter(|_| controller.step(Sample { waiting: 1, ..starved }).is_some());
        assert_eq!(Vec::from_iter(offers), [0, 2, 6, 14, 30, 50, 70]);
        let running = Sample { elapsed: STEP, running: 1, ..Sample::default() };
        assert_eq!(controller.step(running), Some(Action::Resize(2)));
        assert_eq!(
            controller.step(Sample { running: 2, free_slots: 14, ..running }),
            Some(Action::Resize(16))
        );
    }

    #[test]
    fn only_a_job_that_would_lose_its_place_stays_for_a_while() {
        assert!(may_leave(true, Duration::ZERO));
        assert!(!may_leave(false, Duration::from_secs(2)));
        assert!(may_leave(false, Duration::from_secs(3)));
    }

    #[test]
    fn a_kept_surplus_is_offered_at_each_step_and_keeps_the_window_small() {
        let mut controller = Controller::new(Bounds { slots: 16, min: 1 }, 1);
        let slow =
            Sample { elapsed: STEP, started: 2, running: 16, longest_wait: STEP * 5, ..Sample::default() };
        for _ in 0..10 {
            assert!(matches!(controller.step(Sample { waiting: 40, ..slow }), Some(Action::Offer { .. })));
        }
        assert_eq!(controller.step(Sample { waiting: 8, ..slow }), Some(Action::Resize(16)));
    }

    #[test]
    fn two_full_workers_pass_a_job_ever_less_often() {
        let (mut controller, mut waited, mut offers) =
            (Controller::new(Bounds { slots: 1, min: 1 }, 1), 0, 0);
        for _ in 0..600 {
            waited += 1;
            let sample =
                Sample { elapsed: STEP, waiting: 1, longest_wait: STEP * waited, ..Sample::default() };
            if controller.step(sample).is_some() {
                (waited, offers) = (0, offers + 1);
            }
        }
        assert!((30..=35).contains(&offers), "{offers} offers in a minute");
    }

    #[test]
    fn a_queue_keeps_the_jobs_of_its_batches() {
        let mut controller = Controller::new(Bounds { slots: 100, min: 100 }, 100);
        let filling = Sample { elapsed: STEP, waiting: 49, longest_wait: STEP * 100, ..Sample::default() };
        assert!((0..500).all(|_| controller.step(filling).is_none()));
    }
}
