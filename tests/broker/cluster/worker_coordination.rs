//! Cancelling, shared rates, order and schedules on a cluster.

use std::time::Instant;

use queuey::{Envelope, QueueKind::Quorum, cancel::cancel_stream_names, control::control_name, prelude::*};
use queuey_broker_tests::{Cluster, Node, Running, eventually, queue_set, until};
use queuey_tests::{Ledger, Starts, shared_rate};

use crate::SECOND;

queue_set!(Set {
    Work: |queue| shared_rate(queue.kind(Quorum), "10/s"),
    Ordered: |queue| queue.kind(Quorum).shards(2),
    Scheduled: |queue| queue.kind(Quorum),
});

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "call")]
struct Call;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Ordered, key = key)]
struct Book {
    key: u32,
}

#[derive(Serialize, Deserialize, Default, Job)]
#[job(queue = Set::Scheduled, every = "1s")]
struct Sweep;

/// Returns a backend that begins on `first`, and knows all nodes.
async fn connect_at(cluster: &Cluster, first: &Node) -> Arc<RabbitMqBackend> {
    let others = cluster.members().iter().map(Node::url).filter(|url| *url != first.url());
    let options = RabbitMqOptions::default().with_addresses(others);
    Arc::new(RabbitMqBackend::with_options(first.url(), options).await.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_find_a_replica_of_the_streams_and_survive_each_node() {
    let cluster = Cluster::start().await;
    let ([home, others @ ..], starts) = (cluster.members(), Starts::default()) else { panic!("no members") };
    cluster.set_failover_policy().await;
    let start = |backend| {
        Running::start(Worker::<Set>::builder(backend).control(true).handler(starts.handler::<Call>()))
    };
    let producer = Producer::<Set>::new(queuey::connect(home.url()).await.unwrap()).await.unwrap();
    let first = start(queuey::connect(home.url()).await.unwrap()).await;
    let cancelled = Envelope::new(&Call).unwrap();
    producer.cancel(cancelled.job_id).await.unwrap();
    first.stop().await;

    // Only the first node keeps its replicas.
    let control = control_name(Set::all().iter().map(QueueSet::name));
    let streams = Vec::from_iter(cancel_stream_names(&control).into_iter().chain([control]));
    let change = |function: &str| {
        let names = Vec::from_iter(streams.iter().map(|name| format!("<<\"{name}\">>"))).join(",");
        // The broker refuses a new replica while the previous replica catches up.
        format!(
            r#"Change = fun Change(Name) -> case rabbit_stream_queue:{function}(<<"/">>, Name, node()) of
                ok -> ok;
                {{error, {{disallowed, out_of_sync_replica}}}} -> timer:sleep(200), Change(Name)
            end end,
            lists:foreach(Change, [{names}])."#
        )
    };
    for node in others {
        node.ctl(&["eval", &change("delete_replica")]).await;
    }
    let blank = start(queuey::connect(others[0].url()).await.unwrap()).await;
    until("health names the repair", || {
        blank.handle.health().checks.iter().any(|check| check.detail.contains("add_replica"))
    })
    .await;
    blank.stop().await;
    for node in others {
        let worker = start(connect_at(&cluster, node).await).await;
        producer.backend().publish(&cancelled, None).await.unwrap();
        producer.enqueue(&Call).await.unwrap();
        worker.until_ended(2).await;
        assert_eq!(worker.stats().cancelled, 1);
        worker.stop().await;
    }
    for node in others {
        node.ctl(&["eval", &change("add_replica")]).await;
    }
    producer.enqueue_many(&Vec::from_iter((0..3_000).map(|_| Call))).await;
    kill_each_node(&cluster).await;
}

/// Checks that all three queues continue. Without the policy, each would wait for a minute.
async fn kill_each_node(cluster: &Cluster) {
    let (calls, sweeps, books) = (Starts::default(), Starts::default(), Arc::new(Ledger::default()));
    let book = FnHandler::<Book, _>::with(books.clone(), async |books: Arc<Ledger>, _, ctx| {
        books.finished(ctx.job_id);
        Ok(())
    });
    let backend = connect_at(cluster, &cluster.members()[0]).await;
    let producer = Producer::<Set, _>::new(backend.clone()).await.unwrap();
    let builder = Worker::<Set, _>::builder(backend).control(true).handler(book);
    let worker =
        Running::start(builder.handler(calls.handler::<Call>()).handler(sweeps.handler::<Sweep>())).await;
    let book_each_key = async || {
        for key in 0..8 {
            // A quorum queue may nack publishes until it has elected a new leader.
            let enqueue =
                async || producer.enqueue(&Book { key }).await.map(|job| books.enqueued(job)).is_ok();
            eventually("it is enqueued", enqueue).await;
        }
        until("each key continues", || books.open() == 0).await;
    };
    let go_on = async || {
        let (limited, scheduled) = (calls.count() + 30, sweeps.count() + 3);
        tokio::join!(
            timed("30 limited jobs", until("limited jobs continue", || calls.count() >= limited)),
            timed("3 scheduled runs", until("the schedule continues", || sweeps.count() >= scheduled)),
            timed("8 ordered jobs", book_each_key()),
        );
    };
    go_on().await;
    for node in cluster.members() {
        println!("killing a node");
        node.kill9().await;
        go_on().await;
        node.restart().await;
    }
    println!("longest gaps: limited {:.1?}, scheduled {:.1?}", calls.longest_gap(), sweeps.longest_gap());
    worker.stop().await;
}

async fn timed(what: &str, work: impl Future<Output = ()>) {
    let began = Instant::now();
    work.await;
    println!("{what} took {:.1?}", began.elapsed());
    assert!(began.elapsed() < 50 * SECOND, "{what} took as long as the broker's timeout");
}
