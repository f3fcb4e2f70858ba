//! Tests of acks on the wire: they are batched, and never cover an unsettled delivery.

use std::{
    collections::{HashMap, HashSet},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use futures_util::{StreamExt, future::join_all};
use queuey::{
    Backend, DeadLetterMode, Envelope, RabbitMqBackend, RabbitMqOptions, queue_settings::QueueConfig,
    rabbitmq_settings::ConnectionEvent,
};
use queuey_broker_tests::{Admin, Direction, Fault, Frame, Proxy, eventually, shared_broker, unique, until};
use queuey_core::{Delivery, DeliveryStream, SettleError};
use queuey_tests::simple_queue;
use serde_json::value::to_raw_value;
use tokio::task::JoinSet;
use uuid::Uuid;

/// A backend behind a proxy, and a queue.
struct Scene {
    proxy: Proxy,
    admin: Admin,
    backend: RabbitMqBackend,
    config: QueueConfig,
    events: Arc<Mutex<Vec<ConnectionEvent>>>,
}

impl Scene {
    /// Creates a queue with `jobs` jobs that drops rejected messages.
    async fn set(name: &str, prefetch: u16, jobs: usize) -> Self {
        let url = shared_broker();
        let proxy = Proxy::start(&url).await;
        let events = Arc::new(Mutex::new(Vec::new()));
        let heard = events.clone();
        let options = RabbitMqOptions::default()
            .dead_letters(DeadLetterMode::Reject)
            .on_event(move |event| heard.lock().unwrap().push(event));
        let backend = RabbitMqBackend::with_options(proxy.url(), options).await.unwrap();
        let config = simple_queue(unique("acks", name)).prefetch(prefetch);
        backend.declare(std::slice::from_ref(&config)).await.unwrap();
        let jobs: Vec<_> =
            (0..jobs).map(|_| Envelope::raw("job", &config.name, to_raw_value("x").unwrap())).collect();
        for published in backend.publish_many(&jobs).await {
            published.unwrap();
        }
        Scene { proxy, admin: Admin::new(&url), backend, config, events }
    }

    async fn consume(&self) -> DeliveryStream {
        self.backend.consume(&self.config).await.unwrap()
    }

    async fn until_ready(&self, count: u32) {
        eventually("all are back that were not settled, and no more", || async {
            self.admin.ready(&self.config.name).await == count
        })
        .await;
    }

    /// Counts the frames with this name that were sent to the broker.
    fn sent(&self, name: &str) -> usize {
        let frames = self.proxy.frames();
        frames.iter().filter(|frame| frame.direction == Direction::ToBroker && frame.name == name).count()
    }

    /// Asserts that the broker closed no channel and cancelled no consumer.
    fn assert_no_channel_was_closed(&self) {
        let frames = self.proxy.frames();
        let closed = |f: &&Frame| f.direction == Direction::ToClient && f.name == "channel.close";
        assert_eq!(frames.iter().find(closed), None);
        let cancelled = |event: &&ConnectionEvent| matches!(event, ConnectionEvent::ConsumerCancelled { .. });
        assert_eq!(self.events.lock().unwrap().iter().filter(cancelled).count(), 0);
    }

    async fn end(self) {
        self.backend.close().await.unwrap();
        self.admin.delete(&self.config.name).await;
    }
}

async fn next(stream: &mut DeliveryStream) -> Box<dyn Delivery> {
    tokio::time::timeout(Duration::from_secs(60), stream.next()).await.expect("one comes").unwrap().unwrap()
}

async fn take(stream: &mut DeliveryStream, count: usize) -> Vec<Box<dyn Delivery>> {
    let mut taken = Vec::new();
    while taken.len() < count {
        taken.push(next(stream).await);
    }
    taken
}

#[tokio::test]
async fn a_burst_of_acknowledgements_is_few_frames() {
    let scene = Scene::set("burst", 100, 1000).await;
    let mut stream = scene.consume().await;
    for _ in 0..10 {
        let burst = take(&mut stream, 100).await;
        for acked in join_all(burst.into_iter().map(Delivery::ack)).await {
            acked.unwrap();
        }
    }
    // Concurrent acks need about one frame per quarter of the prefetch.
    let frames = scene.sent("basic.ack");
    assert!((10..=200).contains(&frames), "{frames} frames");
    drop(stream);
    scene.until_ready(0).await;
    scene.assert_no_channel_was_closed();
    scene.end().await;
}

#[tokio::test]
async fn with_the_smallest_prefetch_each_acknowledgement_brings_the_next() {
    for prefetch in 1..=3 {
        let scene = Scene::set(&format!("small.{prefetch}"), prefetch, 20).await;
        let mut stream = scene.consume().await;
        for _ in 0..20 {
            next(&mut stream).await.ack().await.unwrap();
        }
        scene.end().await;
    }
}

/// A way to settle or drop a delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    Ack,
    Requeue,
    Drop,
    Reject,
}

impl Way {
    fn any() -> Self {
        match fastrand::u8(0..20) {
            0..2 => Way::Requeue,
            2 => Way::Drop,
            3..5 => Way::Reject,
            _ => Way::Ack,
        }
    }

    fn goes_back(self) -> bool {
        matches!(self, Way::Requeue | Way::Drop)
    }

    async fn end(self, delivery: Box<dyn Delivery>) -> Result<(), SettleError> {
        match self {
            Way::Ack => delivery.ack().await,
            Way::Requeue => delivery.requeue().await,
            Way::Reject => delivery.dead_letter("rejected".to_owned()).await,
            Way::Drop => {
                drop(delivery);
                Ok(())
            }
        }
    }
}

/// Unsettled deliveries, which are settled in bursts and in random order.
#[derive(Default)]
struct Hand {
    held: Vec<Box<dyn Delivery>>,
    ending: JoinSet<(Uuid, Way, bool)>,
}

impl Hand {
    /// Adds a delivery. Settles some deliveries at random times, and always when `most` are unsettled.
    fn take(&mut self, delivery: Box<dyn Delivery>, most: usize) {
        self.held.push(delivery);
        if self.held.len() == most || fastrand::u8(0..8) == 0 {
            self.end_some();
        }
    }

    fn end_some(&mut self) {
        for _ in 0..fastrand::usize(1..=self.held.len()) {
            let delivery = self.held.swap_remove(fastrand::usize(..self.held.len()));
            let (job, way) = (delivery.envelope().job_id, Way::any());
            self.ending.spawn(async move { (job, way, way.end(delivery).await.is_ok()) });
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn deliveries_settled_in_random_order_each_get_their_own_outcome() {
    let scene = Scene::set("ways", 40, 400).await;
    let (mut stream, mut hand) = (scene.consume().await, Hand::default());
    let (mut owed, mut gone) = (HashMap::<Uuid, i32>::new(), HashSet::new());
    while gone.len() < 400 {
        tokio::select! {
            biased;
            Some(ended) = hand.ending.join_next() => {
                let (job, way, done) = ended.unwrap();
                assert!(done, "{way:?} failed though the channel lives");
                match way.goes_back() {
                    true => *owed.entry(job).or_default() += 1,
                    false => assert!(gone.insert(job), "settled twice"),
                }
            }
            delivery = next(&mut stream) => {
                *owed.entry(delivery.envelope().job_id).or_insert(1) -= 1;
                hand.take(delivery, 40);
            }
            () = std::future::ready(()), if gone.len() + hand.held.len() == 400 => hand.end_some(),
        }
    }
    assert!(
        hand.held.is_empty() && owed.values().all(|owed| *owed == 0),
        "each came as often as it went back, and once"
    );
    drop(stream);
    scene.until_ready(0).await;
    scene.assert_no_channel_was_closed();
    scene.end().await;
}

/// A program may exit right after a flush, which would lose an ack that is still in flight.
#[tokio::test(flavor = "multi_thread")]
async fn a_flush_waits_for_the_last_acknowledgement_after_its_stream_is_gone() {
    const HELD: Duration = Duration::from_secs(2);
    let scene = Scene::set("last", 20, 1).await;
    let mut stream = scene.consume().await;
    let last = next(&mut stream).await;
    drop(stream);
    scene.backend.flush(&scene.config).await.unwrap();
    // Consumers have a connection of their own.
    scene.proxy.plan("2>basic.ack#1".parse().unwrap(), Fault::Stall(HELD));
    let start = Instant::now();
    last.ack().await.unwrap();
    scene.backend.flush(&scene.config).await.unwrap();
    assert!(start.elapsed() >= HELD, "it was not there yet");
    scene.until_ready(0).await;
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delivery_tag_of_a_closed_channel_settles_nothing_on_the_new_channel() {
    let scene = Scene::set("generations", 20, 40).await;
    let mut stream = scene.consume().await;
    let old = take(&mut stream, 20).await;
    scene.proxy.cut();
    for delivery in &old {
        delivery.lost().await;
    }
    // The new deliveries reuse the old tags, and all arrive before the first old delivery is acked.
    let new = take(&mut stream, 20).await;
    for acked in join_all(old.into_iter().map(Delivery::ack)).await {
        assert!(acked.is_err(), "acknowledged over a channel that is gone");
    }
    drop(new);
    drop(stream);
    scene.until_ready(40).await;
    scene.assert_no_channel_was_closed();
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connection_cuts_cause_no_lost_jobs_or_unknown_tags() {
    let scene = Scene::set("cuts", 40, 300).await;
    let (mut stream, mut hand, mut gone) = (scene.consume().await, Hand::default(), HashSet::new());
    // Jobs whose settlement failed in a cut. If it still reached the broker, they are never redelivered.
    let mut perhaps = HashSet::new();
    let mut cuts = 0;
    while gone.union(&perhaps).count() < 300 {
        tokio::select! {
            biased;
            Some(ended) = hand.ending.join_next() => {
                let (job, way, done) = ended.unwrap();
                if !way.goes_back() {
                    if done { &mut gone } else { &mut perhaps }.insert(job);
                }
            }
            delivery = next(&mut stream) => {
                perhaps.remove(&delivery.envelope().job_id);
                hand.take(delivery, 40);
            }
            () = tokio::time::sleep(Duration::from_millis(50)), if !hand.held.is_empty() => hand.end_some(),
        }
        if gone.len() >= (cuts + 1) * 60 {
            cuts += 1;
            scene.proxy.cut();
        }
    }
    drop(stream);
    drop(hand);
    scene.backend.flush(&scene.config).await.unwrap();
    // Only jobs whose settlement was lost in a cut may remain on the queue.
    let left = scene.admin.take_all(&scene.config.name).await;
    for message in left {
        let envelope = Envelope::from_bytes(&message.body).unwrap();
        assert!(gone.union(&perhaps).any(|job| *job == envelope.job_id), "a job that never ended");
    }
    until("every cut was seen", || {
        let lost = |event: &&ConnectionEvent| matches!(event, ConnectionEvent::ConnectionLost);
        scene.events.lock().unwrap().iter().filter(lost).count() > 0
    })
    .await;
    scene.assert_no_channel_was_closed();
    scene.end().await;
}
