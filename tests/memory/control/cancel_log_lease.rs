//! Jobs that wait for the cancel log, together with rates and pauses.

use std::time::Duration;

use queuey_tests::{Hooked, Running, Starts, queue_set, shared_rate};
use tokio::time::sleep;

use crate::fixtures::{
    unreliable_protocols::{Link, Unreliable},
    *,
};

const SECOND: Duration = Duration::from_secs(1);
const SILENT: Link = Link { latency: Duration::ZERO, is_silent: true, refused: None, refuses_appends: false };

/// Declares `Set` with one queue, and its job `Call`.
macro_rules! calls {
    ($with:expr) => {
        queue_set!(Set { Work: $with });
        #[derive(Default, Serialize, Deserialize, Job)]
        #[job(queue = Set::Work, name = "call")]
        struct Call {}
    };
}

/// Starts a worker, changes the link once the lease has ended, and enqueues 100 jobs.
async fn start<J: Job + Default>(link: Link) -> (Unreliable, Running, Starts) {
    let (backend, starts) = (Unreliable::default(), Starts::default());
    let builder = Worker::<J::Queue>::builder(Arc::new(Hooked(backend.clone()))).control(true);
    let worker = Running::start(builder.handler(starts.handler::<J>())).await;
    sleep(SECOND).await;
    backend.set(link);
    let producer = Producer::<J::Queue>::new(Arc::new(Hooked(backend.clone()))).await.unwrap();
    for _ in 0..100 {
        producer.enqueue(&J::default()).await.unwrap();
    }
    (backend, worker, starts)
}

#[tokio::test(start_paused = true)]
async fn jobs_that_waited_for_the_cancel_log_keep_the_rate() {
    calls!(|queue| queue.rate("2/s".parse().unwrap()));
    let (backend, _worker, starts) = start::<Call>(SILENT).await;
    sleep(SECOND * 20).await;
    assert_eq!(starts.count(), 0);
    backend.set(Link::default());
    sleep(SECOND * 10).await;
    assert_eq!((starts.peak(SECOND), starts.count().min(20)), (2, 20));
}

#[tokio::test(start_paused = true)]
async fn jobs_that_waited_for_the_cancel_log_obey_a_new_pause() {
    calls!(|queue| queue);
    let (backend, worker, starts) = start::<Call>(SILENT).await;
    sleep(SECOND).await;
    worker.handle.pause(Set::Work).unwrap();
    sleep(SECOND).await;
    backend.set(Link::default());
    sleep(SECOND).await;
    assert_eq!(starts.count(), 0);
    worker.handle.resume(Set::Work).unwrap();
    worker.until_ended(100).await;
}

#[tokio::test(start_paused = true)]
async fn a_suspect_that_waited_in_its_slot_obeys_a_new_pause() {
    calls!(|queue| queue.redelivery_limit(4));
    let (backend, worker, starts) = start::<Call>(Link::default()).await;
    worker.until_ended(100).await;
    sleep(SECOND).await;
    backend.set(SILENT);
    sleep(SECOND).await;
    let mut suspect = queuey::Envelope::new(&Call::default()).unwrap();
    suspect.redeliveries = 3;
    backend.inner.publish(&suspect, None).await.unwrap();
    sleep(SECOND).await;
    worker.handle.pause(Set::Work).unwrap();
    backend.set(Link::default());
    sleep(SECOND).await;
    assert_eq!(starts.count(), 100);
    worker.handle.resume(Set::Work).unwrap();
    worker.until_ended(101).await;
}

#[tokio::test(start_paused = true)]
async fn jobs_start_although_every_read_outlasts_the_lease() {
    let slow = Link { latency: SECOND * 3 / 10, ..Link::default() };
    let own = {
        calls!(|queue| queue.rate("5/s".parse().unwrap()));
        start::<Call>(slow).await
    };
    calls!(|queue| shared_rate(queue, "5/s"));
    let shared = start::<Call>(slow).await;
    sleep(SECOND * 20).await;
    for (.., starts) in [own, shared] {
        assert!(starts.count() >= 15 && starts.peak(SECOND) <= 5, "{}", starts.count());
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_whose_lease_ends_before_its_permit_arrives_obeys_a_new_pause() {
    calls!(|queue| shared_rate(queue, "10/s"));
    let (backend, worker, starts) = start::<Call>(Link::default()).await;
    worker.until_ended(10).await;
    backend.set(Link { latency: SECOND * 6 / 10, ..Link::default() });
    sleep(SECOND * 9 / 10).await;
    let before = starts.count();
    worker.handle.pause(Set::Work).unwrap();
    sleep(SECOND * 10).await;
    assert_eq!(starts.count(), before);
}

#[tokio::test(start_paused = true)]
async fn reads_of_the_cancel_log_take_nothing_from_a_low_rate() {
    calls!(|queue| queue.rate("2/s".parse().unwrap()));
    let (_, _worker, starts) = start::<Call>(Link { latency: SECOND / 10, ..Link::default() }).await;
    sleep(SECOND * 30).await;
    assert!((59..=60).contains(&starts.count()), "{}", starts.count());
}

#[tokio::test(start_paused = true)]
async fn a_permit_that_arrives_without_a_lease_expires() {
    calls!(|queue| shared_rate(queue, "5/s"));
    let (backend, worker, starts) = start::<Call>(Link::default()).await;
    worker.until_ended(2).await;
    // The next job claims its permit within the lease, and the reply arrives after its end.
    sleep(SECOND * 15 / 100).await;
    backend.set(Link { latency: SECOND * 6 / 10, refused: Some(".cancel"), ..Link::default() });
    sleep(SECOND * 5).await;
    backend.set(Link::default());
    worker.until_ended(20).await;
    assert_eq!(starts.peak(SECOND / 20), 1);
}

#[tokio::test(start_paused = true)]
async fn no_job_starts_while_an_unreadable_log_takes_cancellations() {
    calls!(|queue| queue);
    let (_, _worker, starts) = start::<Call>(Link { refused: Some(".cancel"), ..Link::default() }).await;
    sleep(SECOND * 60).await;
    assert_eq!(starts.count(), 0);
}

#[tokio::test(start_paused = true)]
async fn jobs_start_without_a_broken_log_but_not_after_an_outage_of_the_worker() {
    calls!(|queue| queue.rate("1/s".parse().unwrap()));
    let refusing = |end| Link { refused: Some(end), refuses_appends: true, ..Link::default() };
    let (backend, worker, starts) = start::<Call>(refusing("")).await;
    sleep(SECOND * 60).await;
    assert_eq!(starts.count(), 0);
    backend.set(refusing(".cancel"));
    worker.until_ended(1).await;
    backend.set(refusing(""));
    sleep(SECOND * 5).await;
    let count = starts.count();
    sleep(SECOND * 30).await;
    assert_eq!(starts.count(), count);
}

#[tokio::test(start_paused = true)]
async fn with_a_limit_jobs_start_without_the_log_but_for_the_known_cancellations() {
    calls!(|queue| queue);
    let (backend, starts) = (Unreliable::default(), Starts::default());
    let builder = Worker::<Set>::builder(Arc::new(Hooked(backend.clone())))
        .control(true)
        .wait_for_cancel_log(5 * SECOND);
    let worker = Running::start(builder.handler(starts.handler::<Call>())).await;
    let is_reported =
        || worker.handle.health().checks.iter().any(|check| check.detail.contains("jobs start although"));
    let producer = Producer::<Set>::new(Arc::new(Hooked(backend.clone()))).await.unwrap();
    for round in 1..=2 {
        let cancelled = producer.enqueue_with(&Call {}, EnqueueOptions::after(3 * SECOND)).await.unwrap();
        producer.cancel(cancelled).await.unwrap();
        backend.set(SILENT);
        sleep(SECOND).await;
        producer.enqueue(&Call {}).await.unwrap();
        sleep(3 * SECOND).await;
        assert_eq!((starts.count(), is_reported()), (round - 1, false));
        sleep(3 * SECOND).await;
        assert_eq!((starts.count(), worker.stats().cancelled, is_reported()), (round, round as u64, true));
        backend.set(Link::default());
        sleep(2 * SECOND).await;
        assert!(!is_reported());
    }
}
