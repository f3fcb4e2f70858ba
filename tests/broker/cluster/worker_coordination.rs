//! Cancelling, shared rates, order and schedules on a cluster.

use std::{
    panic::{AssertUnwindSafe, resume_unwind},
    sync::Mutex,
    time::Instant,
};

use futures_util::FutureExt;
use queuey::{Envelope, prelude::*, queue_settings::QueueKind::Quorum};
use queuey_broker_tests::{
    Admin, Cluster, Node, Running, eventually, is_long, node_release, queue_set, until,
};
use queuey_core::{cancel::cancel_stream_names, control::control_name};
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
#[job(queue = Set::Ordered, name = "book", key = key)]
struct Book {
    key: u32,
}

#[derive(Serialize, Deserialize, Default, Job)]
#[job(queue = Set::Scheduled, name = "sweep", every = "1s")]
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
    producer.try_enqueue_many(&Vec::from_iter((0..3_000).map(|_| Call))).await.unwrap();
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
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let builder = Worker::<Set>::builder(backend).control(true).handler(book);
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
    let go_on = async |running: &Node| {
        if let Err(panic) = AssertUnwindSafe(go_on()).catch_unwind().await {
            println!("{:#?}", worker.handle.health());
            diagnose(running).await;
            resume_unwind(panic);
        }
    };
    go_on(&cluster.members()[0]).await;
    for (node, running) in cluster.members().iter().zip(cluster.members().iter().cycle().skip(1)) {
        println!("killing a node");
        node.kill9().await;
        go_on(running).await;
        node.restart().await;
    }
    println!("longest gaps: limited {:.1?}, scheduled {:.1?}", calls.longest_gap(), sweeps.longest_gap());
    worker.stop().await;
}

/// Prints for each companion whether it confirms a publish from a new connection, and its replicas and consumers. Without a
/// confirm, the queue has no majority. With one, a channel has missed a change of leader, or the consumer keeps failing.
async fn diagnose(node: &Node) {
    let companions =
        [format!("{}.rate-permits", Set::Work.name()), format!("{}.cron", Set::Scheduled.name())];
    for queue in companions.into_iter().chain(Set::Ordered.config().shard_names()) {
        let admin = Admin::new(node.url());
        let publish = AssertUnwindSafe(admin.publish(&queue, b"probe", Default::default())).catch_unwind();
        let is_confirmed = matches!(tokio::time::timeout(10 * SECOND, publish).await, Ok(Ok(())));
        let status = format!(r#"rabbit_quorum_queue:status(<<"/">>, <<"{queue}">>)."#);
        println!("{queue}: confirmed: {is_confirmed}; replicas: {}", node.ctl(&["eval", &status]).await);
        let consumers = format!(
            r#"{{ok, Queue}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{queue}">>)),
            [{{node(element(1, It)), It}} || It <- rabbit_amqqueue:consumers(Queue)]."#
        );
        println!("{queue}: consumers: {}", node.ctl(&["eval", &consumers]).await);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn with_a_limit_on_the_wait_for_the_cancel_log_jobs_continue_beside_a_frozen_node() {
    queue_set!(Set {
        Plain: |queue| QueueConfig::new(queue.name),
        Ordered: |queue| QueueConfig::new(queue.name).shards(2),
        Limited: |queue| shared_rate(QueueConfig::new(queue.name), "50/s")
    });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = [Set::Plain, Set::Ordered, Set::Limited], name = "tick")]
    struct Tick;
    // Shards need a job with a key.
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Ordered, name = "keyed", key = 0)]
    struct Keyed(u8);
    let cluster = Cluster::start().await;
    cluster.set_failover_policy().await;
    // The node of the first declares leads all queues and streams.
    let (frozen, starts) = (&cluster.members()[0], Arc::<Mutex<Vec<(&str, Instant)>>>::default());
    let handler = || {
        FnHandler::<Tick, _>::with(
            starts.clone(),
            async |starts: Arc<Mutex<Vec<(&'static str, Instant)>>>, _, ctx: JobContext| {
                starts.lock().unwrap().push((ctx.queue, Instant::now()));
                Ok(())
            },
        )
    };
    Running::start(
        Worker::<Set>::builder(queuey::connect(frozen.url()).await.unwrap())
            .control(true)
            .handler(handler())
            .close_backend_on_shutdown(true),
    )
    .await
    .stop()
    .await;
    let producer = Producer::<Set>::new(connect_at(&cluster, &cluster.members()[1]).await).await.unwrap();
    let builder = Worker::<Set>::builder(connect_at(&cluster, frozen).await).control(true);
    let worker = Running::start(builder.wait_for_cancel_log(5 * SECOND).handler(handler())).await;
    let enqueue = async {
        loop {
            for queue in [TickQueue::Plain, TickQueue::Ordered, TickQueue::Limited] {
                let producer = producer.clone();
                tokio::spawn(async move { producer.enqueue(&Tick.on(queue)).await });
            }
            tokio::time::sleep(SECOND / 5).await;
        }
    };
    let until_all_run = async || {
        let began = Instant::now();
        let runs = |queue: &Set| {
            starts
                .lock()
                .unwrap()
                .iter()
                .filter(|it| it.0 == queue.name() && it.1 > began + 2 * SECOND)
                .count()
                >= 20
        };
        until("all queues run", || Set::all().iter().all(runs)).await;
    };
    let is_before_4 = !node_release().starts_with('4');
    let print_gaps = || {
        let starts = std::mem::take(&mut *starts.lock().unwrap());
        for queue in Set::all() {
            let times = Vec::from_iter(starts.iter().filter(|it| it.0 == queue.name()).map(|it| it.1));
            let gap = times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap();
            println!("{queue:?}: longest gap {gap:.1?}");
            // The broker keeps a single active consumer until the consumer's node counts as down. For as long,
            // a new channel of RabbitMQ 3 may not publish to or consume a queue whose leader has frozen.
            let may_wait = *queue != Set::Plain || is_before_4;
            // On later versions, a channel that opens before the election waits 30 s for the frozen leader.
            // A reconnect may precede and follow that.
            assert!(may_wait || gap < 55 * SECOND, "jobs waited as long as for the broker's timeout");
        }
    };
    let freeze = async {
        until_all_run().await;
        for connection in
            [None, Some("(consume)"), Some("(shards)")].into_iter().take(if is_long() { 3 } else { 2 })
        {
            let frozen = match connection {
                Some(name) => cluster.connected_to(name).await,
                None => frozen,
            };
            let places = ["(consume)", "(shards)", "(rates)"]
                .map(async |name| (name, cluster.connected_to(name).await.url() == frozen.url()));
            println!("connections on the frozen node: {:?}", futures_util::future::join_all(places).await);
            frozen.pause().await;
            until_all_run().await;
            frozen.resume().await;
            until_all_run().await;
            print_gaps();
            // A dropped node of RabbitMQ 3 may rejoin its cluster only after a restart.
            if is_before_4 {
                frozen.kill9().await;
                frozen.restart().await;
                until_all_run().await;
            }
        }
    };
    tokio::select! { () = freeze => {}, _ = enqueue => {} }
    worker.stop().await;
}

async fn timed(what: &str, work: impl Future<Output = ()>) {
    let began = Instant::now();
    work.await;
    println!("{what} took {:.1?}", began.elapsed());
    assert!(began.elapsed() < 50 * SECOND, "{what} took as long as the broker's timeout");
}
