//! The wait before the first publish to a new quorum queue.
//!
//! A node writes the name of a new quorum queue to disk only after a second. Until then it confirms messages, and loses
//! them if it is killed.
//!
//! The reply to a declare doesn't say whether the queue is new, and the broker logs a passive declare of a missing queue
//! as an error. So a queue counts as new unless its declare [shows](Declare::travel_time) the opposite.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use lapin::{Queue, types::ShortString};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

/// Age from which a quorum queue survives a crash of its node: the node's second, and a margin.
const SAFE_AGE: Duration = Duration::from_millis(1_200);

/// Least time in which a node creates a quorum queue. It elects a leader, and writes to disk several times.
const MIN_CREATION_TIME: Duration = Duration::from_millis(2);

/// Multiple of the shortest round trip that the jitter of a network explains.
const JITTER: f64 = 1.5;

/// Number of requests that must all be slow before a slow link explains a slow declare.
const PROBES: usize = 8;

/// The quorum queues that a backend may have just created. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct NewQueues {
    observed: Arc<Mutex<Observed>>,
    /// Has one weak reference for each pending declare.
    pending: Arc<()>,
    /// Is set once the [`PROBES`] have been answered.
    probed: Arc<OnceCell<()>>,
}

#[derive(Debug, Default)]
struct Observed {
    /// Shortest time in which the broker has answered a request. `None` before the first reply.
    round_trip: Option<Duration>,
    /// The time of the reply to each recent declare that may have created its queue, and its [`Declare::travel_time`].
    declares: HashMap<ShortString, (Instant, Duration)>,
}

impl Observed {
    /// Returns true if the network alone can have taken `travel_time`.
    fn explains(&self, travel_time: Duration) -> bool {
        travel_time < self.round_trip.unwrap_or_default().mul_f64(JITTER)
    }
}

/// A successful declare of a quorum queue.
#[derive(Debug, Clone, Copy)]
struct Declare {
    took: Duration,
    /// Number of the declares that were pending together, including this one.
    concurrent: u32,
    /// True if the queue has messages or consumers.
    is_in_use: bool,
}

impl NewQueues {
    /// Notes the time in which the broker has answered a request.
    pub(crate) fn note_round_trip(&self, took: Duration) {
        let mut observed = self.observed.lock();
        observed.round_trip = Some(observed.round_trip.map_or(took, |known| known.min(took)));
    }

    /// Awaits the declare of a quorum queue, and notes the queue if it may be new. `probe` is a request without effect.
    pub(crate) async fn watch<F: Future<Output = lapin::Result<bool>>>(
        &self,
        declaring: impl Future<Output = lapin::Result<Queue>>,
        probe: impl Fn() -> F,
    ) -> lapin::Result<Queue> {
        let pending = Arc::downgrade(&self.pending);
        let pending_before = Arc::weak_count(&self.pending);
        let sent = Instant::now();
        let queue = declaring.await?;
        let declare = Declare {
            took: sent.elapsed(),
            concurrent: pending_before.max(Arc::weak_count(&self.pending)) as u32,
            is_in_use: queue.message_count() > 0 || queue.consumer_count() > 0,
        };
        drop(pending);
        self.note_declare(queue.name(), declare);
        self.check_slow_link(declare, probe).await?;
        Ok(queue)
    }

    /// Measures the link once, if only its slowness speaks against a creation. The few requests of a start are also slow
    /// on a busy node.
    async fn check_slow_link<F: Future<Output = lapin::Result<bool>>>(
        &self,
        declare: Declare,
        probe: impl Fn() -> F,
    ) -> lapin::Result<()> {
        let probing = || async {
            for _ in 0..PROBES {
                let sent = Instant::now();
                probe().await?;
                self.note_round_trip(sent.elapsed());
            }
            lapin::Result::Ok(())
        };
        if declare.travel_time().is_some_and(|time| self.observed.lock().explains(time)) {
            self.probed.get_or_try_init(probing).await?;
        }
        Ok(())
    }

    fn note_declare(&self, queue: &ShortString, declare: Declare) {
        let Some(travel_time) = declare.travel_time() else { return };
        let mut observed = self.observed.lock();
        observed.declares.retain(|_, (at, _)| at.elapsed() < SAFE_AGE);
        // A repeated declare neither prolongs the wait nor ends it.
        let (_, longest) = observed.declares.entry(queue.clone()).or_insert((Instant::now(), travel_time));
        *longest = travel_time.max(*longest);
    }

    /// Returns the time until which a publish to `queue` waits, or `None` if it can start. The wait takes at most
    /// half of `publish_timeout`, so that the publish can still succeed.
    pub(crate) fn safe_from(&self, queue: &str, publish_timeout: Duration) -> Option<Instant> {
        let observed = self.observed.lock();
        let (declared_at, travel_time) = *observed.declares.get(queue)?;
        if observed.explains(travel_time) {
            return None;
        }
        Some(declared_at + SAFE_AGE.min(publish_timeout / 2)).filter(|safe| *safe > Instant::now())
    }
}

impl Declare {
    /// Returns the time that is left for the round trip if the declare has created its queue. `None` if the queue is in
    /// use, or no time is left. Concurrent declares delay each other, and concurrent creations even more.
    fn travel_time(self) -> Option<Duration> {
        if self.is_in_use { None } else { self.took.checked_sub(MIN_CREATION_TIME * self.concurrent) }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    fn declared(round_trips_ms: &[u64], took_ms: u64, concurrent: u32, is_in_use: bool) -> NewQueues {
        let queues = NewQueues::default();
        for ms in round_trips_ms {
            queues.note_round_trip(Duration::from_millis(*ms));
        }
        queues.note_declare(
            &"q".into(),
            Declare { took: Duration::from_millis(took_ms), concurrent, is_in_use },
        );
        queues
    }

    #[test]
    fn only_an_unused_queue_whose_declare_was_slow_enough_for_a_creation_is_waited_for() {
        for (round_trips_ms, took_ms, concurrent, is_in_use, waits) in [
            (&[1][..], 8, 1, false, true),
            (&[1], 8, 1, true, false),
            (&[1], 2, 1, false, false),
            (&[50], 51, 1, false, false),
            (&[20], 26, 1, false, false),
            (&[30, 20, 40], 35, 1, false, true),
            (&[1], 20, 32, false, false),
            (&[1], 200, 32, false, true),
        ] {
            let queues = declared(round_trips_ms, took_ms, concurrent, is_in_use);
            assert_eq!(queues.safe_from("q", TIMEOUT).is_some(), waits, "{round_trips_ms:?} {took_ms}");
            assert_eq!(queues.safe_from("other", TIMEOUT), None);
        }
    }

    #[tokio::test]
    async fn slow_first_replies_are_checked_once_before_they_explain_a_slow_declare() {
        for (round_trip_ms, is_in_use, probes) in [(900, false, PROBES), (900, true, 0), (1, false, 0)] {
            let queues = declared(&[round_trip_ms], 500, 1, is_in_use);
            assert_eq!(queues.safe_from("q", TIMEOUT).is_some(), round_trip_ms == 1);
            let sent = Cell::new(0);
            let probe = || {
                sent.set(sent.get() + 1);
                std::future::ready(Ok(true))
            };
            let declare = Declare { took: Duration::from_millis(500), concurrent: 1, is_in_use };
            queues.check_slow_link(declare, probe).await.unwrap();
            assert_eq!(queues.safe_from("q", TIMEOUT).is_some(), !is_in_use);

            queues.observed.lock().round_trip = Some(Duration::from_millis(round_trip_ms));
            queues.check_slow_link(declare, probe).await.unwrap();
            assert_eq!(sent.get(), probes);
        }
    }

    #[test]
    fn the_wait_leaves_half_of_a_short_publish_timeout() {
        let queues = declared(&[1], 8, 1, false);
        let latest = Instant::now() + Duration::from_millis(500);
        assert!(queues.safe_from("q", Duration::from_secs(1)) <= Some(latest));
        assert!(queues.safe_from("q", TIMEOUT) > Some(latest));
    }
}
