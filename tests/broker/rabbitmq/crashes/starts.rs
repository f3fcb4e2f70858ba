//! Workers that lose a connection while they start.

use futures_util::future::join_all;
use queuey::{
    prelude::*,
    queue_settings::{QueueKind, RateOver},
};
use queuey_broker_tests::{Admin, Fault, Node, Proxy, Running, queue_set, shared_broker, until};

use crate::fixtures::backend_and_jobs::{clear, connect};

queue_set!(Set {
    Cut,
    First: |queue| queue.kind(QueueKind::Quorum),
    Second: |queue| queue
        .kind(QueueKind::Quorum)
        .rate("100/s".parse().unwrap())
        .rate_over(RateOver::AllWorkers),
});

#[derive(Serialize, Deserialize)]
struct Task<const QUEUE: usize>;

impl<const QUEUE: usize> Job for Task<QUEUE> {
    type Queue = Set;
    const NAME: &'static str = ["cut", "first", "second"][QUEUE];
    const QUEUE: Set = [Set::Cut, Set::First, Set::Second][QUEUE];
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_starts_although_a_declare_loses_its_connection() {
    let url = shared_broker();
    let proxy = Proxy::start(&url).await;
    proxy.plan("1>queue.declare#1".parse().unwrap(), Fault::CutBefore);
    let (backend, _) = connect(proxy.url(), RabbitMqOptions::default()).await;
    let handler = FnHandler::with((), async |(), _: Task<0>, _: JobContext| Ok(()));
    let built = Worker::<Set>::builder(backend.clone()).queues(&[Set::Cut]).handler(handler).build().await;
    assert_eq!(built.err().map(|error| error.to_string()), None);
    assert_eq!(proxy.struck().len(), 1);
    clear(&backend, &Admin::new(&url), &[Set::Cut.name()], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: scripts/test --all"]
async fn fifty_workers_start_at_once_on_an_empty_broker() {
    let node = Node::start().await;
    let start = async || {
        let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
        let builder = Worker::<Set>::builder(backend)
            .queues(&[Set::First, Set::Second])
            .handler(FnHandler::with((), async |(), _: Task<1>, _: JobContext| Ok(())))
            .handler(FnHandler::with((), async |(), _: Task<2>, _: JobContext| Ok(())));
        let worker = builder.control(true).close_backend_on_shutdown(true).build().await?;
        Ok::<_, queuey::Error>((worker.handle(), Running::start_built(worker)))
    };
    let started = join_all((0..50).map(|_| start())).await;
    let errors = Vec::from_iter(started.iter().filter_map(|started| started.as_ref().err()));
    assert!(errors.is_empty(), "{errors:?}\n{}", node.log().await);
    let (handles, workers): (Vec<_>, Vec<_>) = started.into_iter().flatten().unzip();
    until("all workers are ready", || handles.iter().all(|handle| handle.health().ready)).await;
    join_all(workers.into_iter().map(Running::stop)).await;
}
