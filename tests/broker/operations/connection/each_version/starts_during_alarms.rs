//! Workers that start while the broker blocks publishers, because more workers are the remedy.

use std::time::Duration;

use queuey::prelude::*;
use queuey_broker_tests::{Node, Running, eventually};

use crate::fixtures::backend_and_jobs::connect;

const JOBS: usize = 20;

/// Declares a set with one queue, and its job `Task`.
macro_rules! application {
    ($name:ident, $prefix:literal) => {
        mod $name {
            use super::*;

            #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
            #[queues(prefix = $prefix)]
            enum Set {
                Work,
                /// A queue for which a worker also declares a permit queue and a schedule queue, and takes a lock.
                #[queue(rate = "10/s", rate_over = "all workers")]
                Reports,
            }

            #[derive(Clone, Copy, Serialize, Deserialize, Job)]
            #[job(queue = Set::Work, name = "task")]
            struct Task;

            #[derive(Default, Serialize, Deserialize, Job)]
            #[job(queue = Set::Reports, name = "report", cron = "0 0 29 2 *", overlap = false)]
            struct Report;

            pub(super) async fn enqueue(backend: &Arc<RabbitMqBackend>) {
                let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
                producer.try_enqueue_many(&[Task; JOBS]).await.unwrap();
            }

            pub(super) async fn run(backend: &Arc<RabbitMqBackend>, has_control: bool) -> Running {
                let builder = Worker::<Set>::builder(backend.clone())
                    .control(has_control)
                    .handler(FnHandler::<Task, _>::new(async |_, _| Ok(())))
                    .handler(FnHandler::<Report, _>::new(async |_, _| Ok(())));
                let worker = Running::start(builder).await;
                worker.until_ended(JOBS as u64).await;
                worker
            }
        }
    };
}

application!(first, "alarm.first");
application!(second, "alarm.second");
application!(controlled, "alarm.controlled");
application!(after_enqueue, "alarm.after-enqueue");
application!(impatient, "alarm.impatient");

async fn wait_until_blocked(backend: &RabbitMqBackend) {
    eventually("the broker blocks the connection", async || backend.health().await.blocked.is_some()).await;
}

/// Returns a backend whose only connection the broker has blocked.
async fn blocked_backend(node: &Node, options: RabbitMqOptions) -> Arc<RabbitMqBackend> {
    let (backend, _) = connect(node.url(), options).await;
    let job = queuey::Envelope::raw("task", "nowhere", Default::default());
    tokio::select! {
        () = wait_until_blocked(&backend) => {}
        _ = backend.publish(&job, None) => wait_until_blocked(&backend).await,
    }
    backend
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_start_during_an_alarm_in_any_order() {
    let node = Node::start().await;
    let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
    first::enqueue(&backend).await;
    second::enqueue(&backend).await;
    controlled::enqueue(&backend).await;
    after_enqueue::enqueue(&backend).await;
    impatient::enqueue(&backend).await;
    backend.close().await.unwrap();
    node.memory_alarm(true).await;

    let workers = tokio::join!(
        async {
            let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
            let first = first::run(&backend, false).await;
            wait_until_blocked(&backend).await;
            (first, tokio::join!(second::run(&backend, false), controlled::run(&backend, true)))
        },
        async { after_enqueue::run(&blocked_backend(&node, RabbitMqOptions::default()).await, true).await },
        async {
            let options = RabbitMqOptions::default().blocked_timeout(Duration::ZERO);
            impatient::run(&blocked_backend(&node, options).await, true).await
        },
    );
    node.memory_alarm(false).await;
    let ((first, (second, controlled)), after_enqueue, impatient) = workers;
    for worker in [first, second, controlled, after_enqueue, impatient] {
        assert_eq!(worker.stats().succeeded, JOBS as u64);
        worker.stop().await;
    }
}
