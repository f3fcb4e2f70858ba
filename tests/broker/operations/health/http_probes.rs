//! Tests of health probes during broker failures: the status codes and their timing for each row of the table
//! in `docs/operating/health.md`.

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use queuey::{
    ops::{self, Probed},
    prelude::*,
    rabbitmq_settings::ConnectionEvent,
};
use queuey_broker_tests::{Admin, Node, Proxy, Running, eventually, get, queue_set, shared_broker, until};
use tokio::sync::Semaphore;

use crate::fixtures::backend_and_jobs::{Events, SECOND, SLACK, clear, connect, is_long, table};

/// Maximum lag of a status code: the documented second, plus slack for a busy machine.
const LATE: Duration = SECOND.saturating_add(SLACK);

/// Probe servers for a worker and for a producer.
struct Prober {
    worker: ops::Probes,
    producer: ops::Probes,
}

impl Prober {
    /// Serves probes for a worker, and for its backend as a producer-only process would.
    async fn start(worker: &WorkerHandle, backend: &Arc<RabbitMqBackend>) -> Self {
        let producer = Probed::from(backend).unready_when_blocked();
        Prober {
            worker: ops::serve("127.0.0.1:0", worker).await.unwrap(),
            producer: ops::serve("127.0.0.1:0", producer).await.unwrap(),
        }
    }

    /// Returns the status codes of `/live` and `/ready`, first for the worker, then for the producer.
    async fn codes(&self) -> [u16; 4] {
        let code = async |address: SocketAddr, path| get(address, path).await.unwrap().0;
        let (worker, producer) = (self.worker.address(), self.producer.address());
        [
            code(worker, "/live").await,
            code(worker, "/ready").await,
            code(producer, "/live").await,
            code(producer, "/ready").await,
        ]
    }

    /// Waits until the probes return `codes`, and returns the elapsed time.
    async fn until(&self, what: &str, codes: [u16; 4]) -> Duration {
        let start = Instant::now();
        eventually(what, async || self.codes().await == codes).await;
        start.elapsed()
    }

    /// Asserts that the probes keep returning `codes` for `time`.
    async fn stays(&self, codes: [u16; 4], time: Duration) {
        let start = Instant::now();
        while start.elapsed() < time {
            assert_eq!(self.codes().await, codes, "after {:?}", start.elapsed());
            tokio::time::sleep(SECOND / 10).await;
        }
    }

    /// Returns the body of the worker's `/health`, and asserts that it contains no credentials or URL.
    async fn says(&self) -> String {
        let body = get(self.worker.address(), "/health").await.unwrap().1;
        assert!(!body.contains("guest") && !body.contains("://"), "{body}");
        body
    }
}

/// Returns the duration of each alarm or outage.
fn trouble() -> Duration {
    if is_long() { 35 * SECOND } else { 8 * SECOND }
}

mod outage {
    use super::*;

    queue_set!(Set { Work });

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_worker_is_live_through_an_alarm_and_an_outage() {
        let node = Node::start().await;
        let (backend, events) = connect(node.url(), RabbitMqOptions::default()).await;
        let builder = Worker::<Set>::builder(backend.clone());
        let worker = Running::start(builder.handler(FnHandler::<Task, _>::new(async |_, _| Ok(())))).await;
        let prober = Prober::start(&worker.handle, &backend).await;
        prober.until("all is well", [200; 4]).await;

        node.memory_alarm(true).await;
        // The broker reports an alarm only to connections that publish.
        let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
        let enqueued = tokio::spawn(async move { producer.enqueue(&Task).await });
        let blocked = |event: &ConnectionEvent| matches!(event, ConnectionEvent::Blocked { .. });
        until("the alarm is known", || events.count(blocked) > 0).await;
        assert!(prober.until("an alarm", [200, 200, 200, 503]).await < LATE);
        let said = prober.says().await;
        assert!(said.contains("the broker blocks publishers"), "{said}");
        prober.stays([200, 200, 200, 503], trouble()).await;
        node.memory_alarm(false).await;
        prober.until("the alarm is over", [200; 4]).await;
        // The enqueue fails if the alarm outlasted its timeout.
        let _ = enqueued.await.unwrap();

        node.stop().await;
        until("the loss is known", || events.lost() > 0).await;
        let first = first_loss(&events);
        prober.until("it is away", [200, 503, 200, 503]).await;
        let after = first.elapsed();
        assert!((5 * SECOND..5 * SECOND + LATE).contains(&after), "not ready after {after:?}");
        let said = prober.says().await;
        assert!(said.contains("reconnecting"), "{said}");
        prober.stays([200, 503, 200, 503], trouble()).await;
        node.restart().await;
        prober.until("the broker is back", [200; 4]).await;
        worker.stop().await;
    }

    fn first_loss(events: &Events) -> Instant {
        let lost = |event: &ConnectionEvent| matches!(event, ConnectionEvent::ConnectionLost);
        events.all().into_iter().find(|(_, event)| lost(event)).expect("it was lost").0
    }
}

mod gone {
    use super::*;

    queue_set!(Set { Work });

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_worker_whose_connection_was_given_up_is_not_live() {
        let url = shared_broker();
        let (admin, proxy) = (Admin::new(&url), Proxy::start(&url).await);
        let options = RabbitMqOptions::default().reconnect(None);
        let (backend, _) = connect(proxy.url(), options).await;
        // A worker stops when its consumers end, but a producer-only process depends on this probe.
        let probes = ops::serve("127.0.0.1:0", &backend).await.unwrap();
        assert_eq!(get(probes.address(), "/live").await.unwrap().0, 200);
        proxy.cut();
        eventually("it is not live", async || get(probes.address(), "/live").await.unwrap().0 == 503).await;
        let (_, said) = get(probes.address(), "/live").await.unwrap();
        assert!(said.starts_with("connection: given up: ") && !said.contains("guest"), "{said}");
        clear(&backend, &admin, &[], &[]).await;
    }
}

mod deleted {
    use super::*;

    queue_set!(Set { Deleted, Other });

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Deleted, name = "lost")]
    struct OnDeleted;

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Other, name = "slow")]
    struct Slow;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_worker_is_unready_while_a_queue_is_suspended_and_while_it_drains() {
        let url = shared_broker();
        let admin = Admin::new(&url);
        let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
        let gate = Arc::new(Semaphore::new(0));
        let slow = FnHandler::<Slow, _>::with(gate.clone(), async |gate: Arc<Semaphore>, _, _| {
            gate.acquire().await.unwrap().forget();
            Ok(())
        });
        let builder = Worker::<Set>::builder(backend.clone())
            .handler(FnHandler::<OnDeleted, _>::new(async |_, _| Ok(())))
            .handler(slow);
        let worker = Running::start(builder).await;
        let prober = Prober::start(&worker.handle, &backend).await;
        prober.until("all is well", [200; 4]).await;

        // Recreate the queue with different arguments. Repeat if the worker won the race and consumes the
        // queue.
        let name = Set::Deleted.name();
        let mut start = Instant::now();
        while admin.declare(name, table(&[("x-max-length", 1.into())])).await.is_err() || {
            tokio::time::sleep(SECOND).await;
            admin.queue(name).await.is_some_and(|queue| queue.consumers > 0)
        } {
            start = Instant::now();
            admin.delete(name).await;
        }
        prober.until("the queue is missed", [200, 503, 200, 200]).await;
        let after = start.elapsed();
        println!("not ready after {after:?}");
        assert!((30 * SECOND - SECOND..30 * SECOND + LATE).contains(&after), "not ready after {after:?}");
        let (_, said) = get(prober.worker.address(), "/ready").await.unwrap();
        assert!(said.starts_with(&format!("queue {name}: it can't be consumed: ")), "{said}");
        prober.says().await;
        admin.delete(name).await;
        prober.until("it is consumed again", [200; 4]).await;

        Producer::<Set>::new(backend.clone()).await.unwrap().enqueue(&Slow).await.unwrap();
        until("it runs", || worker.stats().in_flight == 1).await;
        worker.handle.shutdown();
        assert_eq!(prober.codes().await, [200, 503, 200, 200], "it drains");
        gate.add_permits(1);
        worker.join().await.unwrap();
        clear(&backend, &admin, &[name, Set::Other.name()], &[]).await;
    }
}
