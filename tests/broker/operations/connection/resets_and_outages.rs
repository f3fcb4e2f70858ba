//! Tests of enqueues after an idle connection is reset, and during a broker outage.

use std::{
    collections::BTreeSet,
    mem::discriminant,
    sync::atomic::{AtomicUsize, Ordering},
    time::{Duration, Instant},
};

use queuey::{Error, Result, prelude::*, rabbitmq_settings::BackoffPolicy};
use queuey_broker_tests::{Admin, Proxy, eventually, queue_set, shared_broker, until};
use uuid::Uuid;

use crate::fixtures::backend_and_jobs::{SECOND, SLACK, clear, connect, is_long};

/// Returns the idle time after which the proxy resets connections. It must be shorter than the five seconds
/// between the backend's probes of the broker.
fn idle_limit() -> Duration {
    if is_long() { 3 * SECOND } else { SECOND }
}

/// Resets all connections whenever they reach the idle limit, and counts the resets in `cuts`.
async fn cut_when_idle(proxy: &Proxy, cuts: &AtomicUsize) {
    let (mut passed, mut since) = (0, Instant::now());
    loop {
        tokio::time::sleep(SECOND / 50).await;
        let now = proxy.frames().len();
        if now != passed {
            (passed, since) = (now, Instant::now());
        } else if proxy.open() > 0 && since.elapsed() >= idle_limit() {
            proxy.cut();
            cuts.fetch_add(1, Ordering::SeqCst);
            since = Instant::now();
        }
    }
}

fn ids(messages: &[queuey_broker_tests::Message]) -> BTreeSet<String> {
    messages
        .iter()
        .filter_map(|message| message.properties.message_id().as_ref())
        .map(ToString::to_string)
        .collect()
}

mod reset {
    use super::*;

    queue_set!(Set { Work });

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;

    #[tokio::test(flavor = "multi_thread")]
    async fn an_enqueue_over_a_connection_that_was_closed_for_being_idle_succeeds() {
        let url = shared_broker();
        let (admin, proxy) = (Admin::new(&url), Proxy::start(&url).await);
        // The heartbeat interval is too long to keep the connection alive.
        let options = RabbitMqOptions::default().heartbeat(600 * SECOND);
        let (backend, events) = connect(proxy.url(), options).await;
        let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
        let cuts = AtomicUsize::new(0);
        let enqueue = async {
            let mut jobs = BTreeSet::new();
            // Enqueue before any cut, after one cut, after two more cuts, and immediately again.
            for more in [0, 1, 2, 0] {
                let wanted = cuts.load(Ordering::SeqCst) + more;
                until("it is idle", || cuts.load(Ordering::SeqCst) >= wanted).await;
                jobs.insert(producer.enqueue(&Task).await.unwrap().to_string());
            }
            jobs
        };
        let jobs = tokio::select! {
            jobs = enqueue => jobs,
            () = cut_when_idle(&proxy, &cuts) => unreachable!("it goes on for ever"),
        };
        assert_eq!(jobs.len(), 4);
        assert_eq!(ids(&admin.take_all(Set::Work.name()).await), jobs);
        eventually("the cuts were told", || async { events.lost() >= 2 }).await;
        clear(&backend, &admin, &[Set::Work.name()], &[]).await;
    }
}

mod away {
    use super::*;

    queue_set!(Set { Work });

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;

    const LIMIT: Duration = Duration::from_secs(5);

    async fn timed(producer: &Producer<Set>) -> (Result<Uuid>, Duration) {
        let start = Instant::now();
        let enqueued = tokio::time::timeout(LIMIT + SLACK, producer.enqueue(&Task)).await;
        (enqueued.expect("it is bounded"), start.elapsed())
    }

    /// The second call fails like the first, and a third call succeeds after the reconnect.
    #[tokio::test(flavor = "multi_thread")]
    async fn enqueues_fail_consistently_during_an_outage_and_succeed_afterwards() {
        let url = shared_broker();
        let (admin, proxy) = (Admin::new(&url), Proxy::start(&url).await);
        let options = RabbitMqOptions::default()
            .publish_timeout(LIMIT)
            .reconnect(BackoffPolicy::new(Backoff::Fixed(SECOND)));
        let (backend, events) = connect(proxy.url(), options).await;
        let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
        proxy.refuse_new().await;
        proxy.cut();
        until("the loss is noticed", || events.lost() > 0).await;
        let second = async {
            tokio::time::sleep(SECOND).await;
            timed(&producer).await
        };
        let ((first, took_first), (second, took_second)) = tokio::join!(timed(&producer), second);
        let (first, second) = (first.expect_err("enqueued"), second.expect_err("enqueued"));
        assert!(matches!(first, Error::NotConnected), "{first}");
        assert_eq!(discriminant(&first), discriminant(&second), "{first}, but then {second}");
        println!("{took_first:?}, then {took_second:?}");
        proxy.accept_new().await;
        // On a busy machine the reconnect may take longer than the publish timeout.
        eventually("it is back", || async { backend.health().await.connected }).await;
        let third = producer.enqueue(&Task).await;
        let found = ids(&admin.take_all(Set::Work.name()).await);
        assert_eq!(found, BTreeSet::from([third.unwrap().to_string()]));
        clear(&backend, &admin, &[Set::Work.name()], &[]).await;
    }
}
