//! Order per key with worker processes, and in the command line.

use std::cell::RefCell;

use futures_util::future::join_all;
use lapin::types::{AMQPValue, FieldTable};
use queuey::{Backend, Envelope, Error, RabbitMqBackend, prelude::*, rabbitmq_settings::TopologyMode};
use queuey_broker_tests::{Admin, ClosedPort, Node, Running, eventually, queue_set, shared_broker, unique};
use queuey_tests::simple_queue;

use crate::{
    fixtures::command_line::run,
    order::worker_processes::{Fleet, POISON, run_with_changing_workers},
};

#[tokio::test(flavor = "multi_thread")]
async fn keys_keep_their_order_while_workers_change() {
    let url = shared_broker();
    run_with_changing_workers(vec![url]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_poison_job_is_the_only_dead_letter_of_an_ordered_queue() {
    let url = shared_broker();
    let healthy = (0..60).map(|n| (n % 12, n / 12));
    let fleet = Fleet::new(vec![url.clone()], "poison", [(0, POISON)].into_iter().chain(healthy)).await;
    let (admin, dead) = (Admin::new(&url), format!("{}.dead", fleet.queue.name));
    // Each worker has its own time limit, because a busy broker slows down each start.
    for crashes in 0.. {
        let (worker, done) = (RefCell::new(fleet.spawn()), fleet.check());
        assert!(crashes <= 20, "the poison job still runs after {crashes} crashes");
        let has_ended = || worker.borrow_mut().try_wait().unwrap().is_some();
        let what = format!("after {crashes} crashes and {done} jobs, the worker crashes or all jobs end");
        eventually(&what, async || has_ended() || fleet.check() + admin.ready(&dead).await as usize >= 61)
            .await;
        if worker.into_inner().wait().unwrap().success() {
            break;
        }
    }
    assert_eq!((fleet.check(), admin.ready(&dead).await), (60, 1));
    fleet.delete().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_declares_nothing_finishes_former_shards_that_are_partly_retired() {
    let url = shared_broker();
    queue_set!(Set { Work: |queue| queue.kind(QueueKind::Quorum).shards(1) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "late")]
    struct Late;
    // Shards need a job with a key.
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "keyed", key = 0)]
    struct Keyed(u8);
    let (admin, own, former) = (Admin::new(&url), Set::Work.config(), Set::Work.config().shards(2));
    let record = queuey_core::backend::shard_counts_name(&own.name);
    let connect = async |mode| {
        RabbitMqBackend::with_options(&url, RabbitMqOptions::default().topology(mode)).await.unwrap()
    };
    for config in [&former, &own] {
        connect(TopologyMode::Declare).await.declare(std::slice::from_ref(config)).await.unwrap();
    }
    // The mode of the former release must not keep it from recording its number.
    admin.delete(&record).await;
    connect(TopologyMode::Verify).await.declare(std::slice::from_ref(&former)).await.unwrap();
    admin.delete(&former.shard_names()[0]).await;
    for mode in [TopologyMode::Verify, TopologyMode::Assume] {
        let job = Envelope::new(&Late).unwrap().to_bytes();
        for shard in [&former.shard_names()[1], &own.shard_names()[0]] {
            admin.publish(shard, &job, Default::default()).await;
        }
        let builder = Worker::<Set>::builder(std::sync::Arc::new(connect(mode).await));
        let worker = Running::start(builder.handler(FnHandler::<Late, _>::new(async |_, _| Ok(())))).await;
        worker.until_ended(2).await;
        worker.stop().await;
    }
    for shard in [own.shard_names(), former.shard_names()].concat() {
        admin.delete(&format!("{shard}.state")).await;
        admin.delete(&shard).await;
    }
    admin.delete(&record).await;
    admin.delete_all(&own.name, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_programs_keep_all_shard_counts_in_one_message() {
    let url = shared_broker();
    let (admin, queue) = (Admin::new(&url), unique("ordered", "counts"));
    let config = |shards| simple_queue(&queue).kind(QueueKind::Quorum).shards(shards);
    let connect = async || RabbitMqBackend::connect(&url).await.unwrap();
    let declare = async |shards| connect().await.declare(&[config(shards)]).await.unwrap();
    declare(2).await;
    join_all([1, 2, 1, 1].map(declare)).await;
    let record = format!("{queue}.shard-counts");
    let readers = join_all([(); 3].map(|()| connect())).await;
    let read = async |reader: &RabbitMqBackend| reader.shard_transport().shard_counts(&queue).await.unwrap();
    eventually("one message has both counts", async || {
        if join_all(readers.iter().map(read)).await != [[2, 1]; 3] {
            return false;
        }
        // The broker doesn't confirm a requeue, so the readers' messages may still be on their way back.
        eventually("a message is back", async || admin.ready(&record).await > 0).await;
        admin.ready(&record).await == 1
    })
    .await;
    for shard in [1, 2].into_iter().flat_map(|shards| config(shards).shard_names()) {
        admin.delete(&format!("{shard}.state")).await;
        admin.delete(&shard).await;
    }
    admin.delete(&record).await;
    admin.delete_all(&queue, &[]).await;
    admin.delete_levels(&queue, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_shard_stops_the_later_jobs_of_a_key() {
    let url = shared_broker();
    queue_set!(Set { Work: |queue| queue.kind(QueueKind::Quorum).shards(1) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "book", key = 0)]
    struct Book(u8);
    let (admin, shard) = (Admin::new(&url), Set::Work.config().shard_names().remove(0));
    let mut limited = FieldTable::default();
    limited.insert("x-max-length".into(), AMQPValue::LongInt(5));
    limited.insert("x-overflow".into(), AMQPValue::LongString("reject-publish".into()));
    admin.declare(&shard, limited).await.unwrap();
    let backend = Arc::new(RabbitMqBackend::connect(&url).await.unwrap());
    let producer = Producer::<Set>::new_undeclared(backend.clone());
    let jobs: Vec<_> = (0..3_000).map(|_| Book(1)).collect();
    // The first refusal finds up to 99 later jobs in flight. After it, the producer waits for each confirm.
    let mut max_behind_gap = 99;
    // The producer waits for only a minute, which the second call must not outlast on a busy machine.
    for jobs in [&jobs[..], &jobs[..300]] {
        let emptying = async {
            loop {
                queuey::operate::Operate::purge(&*backend, &shard).await.unwrap();
            }
        };
        let results = tokio::select! {
            results = producer.enqueue_many(jobs) => results,
            () = emptying => unreachable!(),
        };
        let rest = &results[results.iter().position(Result::is_err).unwrap_or(jobs.len())..];
        assert!(rest.iter().all(|result| matches!(result, Ok(_) | Err(Error::Refused { .. }))));
        let last_accepted = rest.iter().rposition(Result::is_ok).unwrap_or(0);
        assert!(last_accepted <= max_behind_gap, "job {last_accepted} behind the gap was accepted");
        max_behind_gap = if rest.is_empty() { max_behind_gap } else { 0 };
    }
    admin.delete(&shard).await;
}

mod extra {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn commands_count_and_protect_the_jobs_in_shards() {
        let node = Node::options().management().start().await;
        let fleet = Fleet::new(vec![node.url().to_owned()], "commands", (0..30).map(|key| (key, 0))).await;
        let (api, queue) = (node.management_url(), &fleet.queue.name);
        let command = async |line: String| {
            let arguments: Vec<_> = line.split(' ').chain(["--json", "--yes", "--mgmt-url", &api]).collect();
            run(node.url(), &arguments).await
        };
        assert_eq!(command(format!("stats {queue}")).await.objects()[0]["ready"], 30);
        assert_eq!(
            command(format!("queue wait {queue} --empty --timeout 1s")).await.objects()[0]["ready"],
            30
        );
        assert_eq!(command(format!("queue retire {queue} --blind")).await.code, 5);
        let peeked = command(format!("queue peek {queue}.s8.0 --count-a-delivery")).await;
        assert!(peeked.talk.contains("would reorder"), "{}", peeked.talk);
        let peeked = command(format!("queue peek {queue} --count-a-delivery")).await;
        assert!(peeked.code == 1 && peeked.talk.contains("30 ready jobs"), "{}", peeked.talk);

        let stranded = async || command("doctor".into()).await.data.contains("drains_shards = 8");
        assert!(!stranded().await, "the only shards wait for their workers");
        let backend = RabbitMqBackend::connect(node.url()).await.unwrap();
        backend.declare(&[fleet.queue.clone().shards(1)]).await.unwrap();
        assert!(stranded().await);
        fleet.delete().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn commands_find_former_shards_without_the_management_api() {
        let url = shared_broker();
        let (admin, queue, closed) = (Admin::new(&url), unique("ordered", "former"), ClosedPort::new());
        let config = |shards| simple_queue(&queue).kind(QueueKind::Quorum).shards(shards);
        let backend = RabbitMqBackend::connect(&url).await.unwrap();
        for shards in [1, 2] {
            backend.declare(&[config(shards)]).await.unwrap();
        }
        let (former, job) = (format!("{queue}.s1.0"), Envelope::raw("job", &queue, Default::default()));
        admin.publish(&former, &job.to_bytes(), Default::default()).await;
        let spec = std::env::temp_dir().join(&queue);
        std::fs::write(&spec, serde_json::json!({ "v": 1, "queues": [config(2)] }).to_string()).unwrap();
        let api = format!("http://{}", closed.address());
        let command = async |line: String| {
            let arguments: Vec<_> = line.split(' ').chain(["--json", "--yes", "--mgmt-url", &api]).collect();
            run(&url, &arguments).await
        };
        let mut wrong = Vec::new();
        for (line, code, text) in [
            (format!("stats {queue}"), 0, r#""ready":1"#),
            (format!("queue move {queue} {queue}.dead"), 4, r#""remaining":1"#),
            (format!("queue peek {queue} --count-a-delivery"), 1, "in its shards"),
            (format!("queue wait {queue} --empty"), 6, "ordered queue"),
            (format!("doctor --spec {}", spec.display()), 3, former.as_str()),
            (format!("topology verify --spec {}", spec.display()), 3, former.as_str()),
            (format!("queue retire {former} --blind"), 5, "drains_shards = 1"),
            (format!("queue move {former} {queue}.dead"), 5, "--reorder"),
            (format!("queue retire {queue} --blind"), 5, "it has shards"),
            (format!("queue move {former} {queue}.dead --reorder"), 0, r#""moved":1"#),
        ] {
            let ran = command(line.clone()).await;
            let output = ran.data + &ran.talk;
            if ran.code != code || !output.contains(text) {
                wrong.push(format!("{line}: {} {output}", ran.code));
            }
        }
        assert!(wrong.is_empty(), "{wrong:#?}");
        for shard in [1, 2].into_iter().flat_map(|shards| config(shards).shard_names()) {
            admin.delete(&format!("{shard}.state")).await;
            admin.delete(&shard).await;
        }
        assert_eq!(command(format!("queue retire {queue} --blind")).await.code, 0);
        assert!(!admin.exists(&format!("{queue}.shard-counts")).await);
        admin.delete_all(&queue, &[]).await;
        std::fs::remove_file(spec).unwrap();
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_policy_that_rejects_publishes_keeps_no_old_state() {
        let node = Node::options().start().await;
        node.ctl(&["set_policy", "reject", ".*", r#"{"overflow":"reject-publish"}"#, "--apply-to", "queues"])
            .await;
        let config = simple_queue(unique("ordered", "policy")).kind(QueueKind::Quorum).shards(1);
        let backend = RabbitMqBackend::connect(node.url()).await.unwrap();
        backend.declare(std::slice::from_ref(&config)).await.unwrap();
        let (transport, shard) = (backend.shard_transport(), config.shard_names().remove(0));
        for state in 0..8 {
            transport.save_shard_state(&shard, vec![state]).await.unwrap();
        }
        let mut consumer = transport.subscribe_shards(&config).await.unwrap();
        assert_eq!(consumer.take_over_receiving(&[0], &mut drop).await.unwrap(), [(vec![7], true)]);
        assert_eq!(consumer.take_over_receiving(&[0], &mut drop).await.unwrap(), [(vec![7], false)]);
    }
}
