//! Tests that scans and replays preserve dead letters and their order, even during failures.

use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};

use futures_util::StreamExt;
use lapin::{
    Connection, ConnectionProperties,
    options::QueueDeclareOptions,
    types::{AMQPValue, FieldTable},
};
use queuey::{
    Backend, Envelope, Error, RabbitMqBackend, RabbitMqOptions,
    job_handling::DeadLetterCause,
    operate::Operate,
    ops::{DeadLetters, Filter, Replay},
    queue_settings::QueueKind,
};
use queuey_broker_tests::{
    Admin, Graveyard, Node, Proxy, broker_version, eventually, is_long, require, shared_broker, unique, until,
};
use queuey_core::Settlement;
use queuey_tests::simple_queue;
use serde_json::value::to_raw_value;

use crate::fixtures::command_line::run;

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_or_finished_scan_keeps_the_order() {
    let url = shared_broker();
    let count = if is_long() { 8_000 } else { 3_000 };
    for kind in [QueueKind::Classic, QueueKind::Quorum] {
        let yard = Graveyard::dig(&url, "look", kind, count).await;
        let letters = yard.letters().await;
        // Read more than one scan window, and stop in the middle of a window.
        let mut scan = letters.scan(Filter::new(), u64::MAX).await.unwrap();
        for _ in 0..count / 2 + 7 {
            assert!(scan.next().await.unwrap().is_some());
        }
        drop(scan);
        eventually("all are back", async || letters.count().await.unwrap() == count as u64).await;
        let mut scan = letters.scan(Filter::new().cause("fatal"), u64::MAX).await.unwrap();
        let mut found = 0;
        while scan.next().await.unwrap().is_some() {
            found += 1;
        }
        assert_eq!((found, scan.unseen()), (count / 100, 0));
        scan.end().await;
        assert_eq!(yard.take(&yard.dead_queue()).await, (0..count).collect::<Vec<_>>(), "{kind:?}");
        yard.end().await;
    }
}

/// The broker releases a scan's lock shortly after the scan's connection closes.
#[tokio::test(flavor = "multi_thread")]
async fn a_scan_that_just_ended_does_not_block_the_next() {
    let url = shared_broker();
    let yard = Graveyard::dig(&url, "ended", QueueKind::Classic, 3).await;
    let (letters, lock) = (yard.letters().await, format!("{}.scan", yard.dead_queue()));
    let other = Connection::connect(&url, ConnectionProperties::default()).await.unwrap();
    let exclusive = QueueDeclareOptions { exclusive: true, ..QueueDeclareOptions::default() };
    let channel = other.create_channel().await.unwrap();
    channel.queue_declare(lock.into(), exclusive, FieldTable::default()).await.unwrap();
    let cleaned_up = async {
        tokio::time::sleep(Duration::from_millis(300)).await;
        other.close(200, "done".into()).await.unwrap();
    };
    let (look, ()) = tokio::join!(letters.scan(Filter::new(), 3), cleaned_up);
    look.expect("the other one is over").end().await;
    yard.end().await;
}

/// A quorum queue requeues messages only when it has written that to its log.
#[tokio::test(flavor = "multi_thread")]
async fn the_end_of_a_scan_waits_for_the_disk_of_the_broker() {
    let node = Node::start().await;
    let yard = Graveyard::dig(node.url(), "disk", QueueKind::Quorum, 3).await;
    let letters = yard.letters().await;
    let mut scan = letters.scan(Filter::new(), u64::MAX).await.unwrap();
    while scan.next().await.unwrap().is_some() {}
    // The log's writer pauses for a moment at each of its next three events.
    let slow_down = "sys:install(ra_log_wal, {fun(Left, _, _) -> timer:sleep(200), \
        case Left of 1 -> done; _ -> Left - 1 end end, 3}).";
    node.ctl(&["eval", slow_down]).await;
    scan.end().await;
    assert_eq!(letters.count().await.unwrap(), 3);
    yard.end().await;
}

/// On 4.3 a quorum queue requeues messages after the ack timeout, and silently ignores the late acks.
#[tokio::test(flavor = "multi_thread")]
async fn a_move_slower_than_the_ack_timeout_duplicates_no_job() {
    let url = shared_broker();
    // RabbitMQ 4.0 applies the limit of the queue, even if a consumer asks for a longer one.
    require(broker_version(&url) != (4, 0), "RabbitMQ 4.3");
    let (from, to) = (unique("slowly", "from"), unique("slowly", "to"));
    let of = |name: &str| simple_queue(name).kind(QueueKind::Quorum).ack_timeout(Duration::from_secs(5));
    let backend = RabbitMqBackend::connect(&url).await.unwrap();
    backend.declare(&[of(&from), of(&to)]).await.unwrap();
    let jobs: Vec<_> = (0..100).map(|_| Envelope::raw("job", &from, Default::default())).collect();
    assert!(backend.publish_many(&jobs).await.iter().all(Result::is_ok));
    let ran = run(&url, &["queue", "move", &from, &to, "--rate", "7/s", "--yes"]).await;
    assert_eq!(ran.code, 0, "{}", ran.data);
    let admin = Admin::new(&url);
    assert_eq!((admin.ready(&from).await, admin.ready(&to).await), (0, 100));
    admin.delete_all(&from, &[]).await;
    admin.delete_all(&to, &[]).await;
}

/// A quorum queue delivers by priority, but a replay needs the order in which the jobs were dead-lettered.
#[tokio::test(flavor = "multi_thread")]
async fn a_dead_letter_has_no_priority_though_its_job_has_one() {
    let url = shared_broker();
    let (admin, queue) = (Admin::new(&url), simple_queue(unique("dead", "priority")));
    let backend = RabbitMqBackend::connect(&url).await.unwrap();
    backend.declare(std::slice::from_ref(&queue)).await.unwrap();
    let job = Envelope::raw("job", &queue.name, Default::default()).deferred(10);
    backend.publish(&job, None).await.unwrap();
    admin.publish(&queue.name, b"no job", Default::default()).await;
    let mut deliveries = backend.consume(&queue).await.unwrap();
    while let Some(delivery) = deliveries.next().await {
        match delivery {
            Ok(delivery) => {
                let (cause, reason) = (DeadLetterCause::Fatal, "a test".to_owned());
                delivery.settle(Settlement::DeadLetter { cause, reason }).await.unwrap();
            }
            Err(Error::Malformed { .. }) => break,
            Err(error) => panic!("{error}"),
        }
    }
    let dead = format!("{}.dead", queue.name);
    eventually("both are dead", async || admin.ready(&dead).await == 2).await;
    let dead = admin.take_all(&dead).await;
    assert!(dead.iter().all(|letter| *letter.properties.priority() == Some(0)), "{dead:?}");
    let kept = dead.iter().find_map(|letter| Envelope::from_bytes(&letter.body).ok()).unwrap();
    assert_eq!(kept.priority, 10);
    drop(deliveries);
    admin.delete_all(&queue.name, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_over_cut_connections_loses_none_and_keeps_the_order_of_the_rest() {
    let url = shared_broker();
    let (count, most) = if is_long() { (10_000, 20) } else { (5_000, 12) };
    let proxy = Proxy::start(&url).await;
    let yard = Graveyard::dig(&url, "cut", QueueKind::Classic, count).await;
    let backend = RabbitMqBackend::connect(proxy.url()).await.unwrap();
    let letters = DeadLetters::open(&Arc::new(backend.clone()), &yard.queue).await.unwrap();
    let replaying = tokio::spawn({
        let letters = letters.clone();
        async move { letters.replay(Replay::of(Filter::new().cause("fatal"))).await }
    });
    let mut cuts = 0;
    while !replaying.is_finished() && cuts < most {
        tokio::time::sleep(Duration::from_millis(fastrand::u64(20..900))).await;
        proxy.cut();
        cuts += 1;
    }
    let report = replaying.await.unwrap().unwrap();
    assert_eq!((report.failed, report.unseen), (0, 0), "{report:?}");
    // Unconfirmed jobs may already run, but stay dead letters until an operator replays them again.
    let again = letters.replay(Replay::of(Filter::new().cause("fatal"))).await.unwrap();
    assert_eq!((again.replayed, again.unconfirmed), (report.unconfirmed, 0), "{report:?} {again:?}");
    let twice = yard.assert_fatal_ones_were_replayed(count).await;
    println!("{cuts} cuts: 0 of {count} lost, {twice} replayed twice");
    assert!(twice <= 256 * cuts);
    backend.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_waits_while_the_broker_blocks_publishers() {
    let node = Node::start().await;
    let yard = Graveyard::dig(node.url(), "alarm", QueueKind::Classic, 2_000).await;
    let letters = yard.letters().await;
    node.memory_alarm(true).await;
    let replaying = tokio::spawn({
        let letters = letters.clone();
        async move { letters.replay(Replay::of(Filter::new())).await }
    });
    until("it has begun", || letters.progress().seen() > 0).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(!replaying.is_finished());
    node.memory_alarm(false).await;
    let report = replaying.await.unwrap().unwrap();
    assert_eq!((report.replayed, report.failed, report.remaining), (2_000, 0, 0), "{report:?}");
    assert_eq!(yard.take(&yard.queue).await, (0..2_000).collect::<Vec<_>>());
    yard.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn operations_time_out_when_the_broker_does_not_reply() {
    let url = shared_broker();
    let (proxy, config) = (Proxy::start(&url).await, simple_queue(unique("dead_letters", "silent")));
    let options = RabbitMqOptions::default().publish_timeout(Duration::from_secs(1));
    let backend = RabbitMqBackend::with_options(proxy.url(), options).await.unwrap();
    // On a busy machine, a declare can take longer than this timeout.
    eventually("it is declared", async || backend.declare(std::slice::from_ref(&config)).await.is_ok()).await;
    proxy.stall();
    let asked = async {
        [
            backend.level(&config.name).await.is_err(),
            backend.purge(&config.name).await.is_err(),
            backend.inspect(&config).await.is_err(),
        ]
    };
    // This timeout expires long before heartbeats would detect the stall.
    let told = tokio::time::timeout(Duration::from_secs(20), asked).await;
    assert_eq!(told.expect("they wait on"), [true; 3]);
    proxy.resume();
    backend.close().await.unwrap();
    Admin::new(&url).delete_all(&config.name, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_skips_new_dead_letters_and_can_be_stopped() {
    let url = shared_broker();
    let yard = Arc::new(Graveyard::dig(&url, "slow", QueueKind::Quorum, 200).await);
    let letters = yard.letters().await;
    // The replay must outlast the arrival of the new dead letters.
    let slow = Replay::of(Filter::new()).rate("30/s".parse().unwrap());
    let replaying = tokio::spawn({
        let letters = letters.clone();
        async move { letters.replay(slow).await }
    });
    until("it has begun", || letters.progress().done() > 0).await;
    yard.bury(200, 50).await;
    let report = replaying.await.unwrap().unwrap();
    assert_eq!((report.replayed, report.remaining), (200, 50), "{report:?}");
    let stopped = tokio::spawn({
        let letters = letters.clone();
        async move { letters.replay(Replay::of(Filter::new()).rate("10/s".parse().unwrap())).await }
    });
    until("it has begun again", || letters.progress().done() > 200).await;
    letters.progress().stop();
    let report = stopped.await.unwrap().unwrap();
    assert!(
        report.replayed > 0 && report.unseen > 0 && report.replayed + report.remaining == 50,
        "{report:?}"
    );
    Arc::into_inner(yard).unwrap().end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_dead_lettered_by_the_broker_have_a_cause() {
    let url = shared_broker();
    let (queue, backend) = (unique("dead_letters", "expired"), RabbitMqBackend::connect(&url).await.unwrap());
    let of_kind = |kind: QueueKind| {
        simple_queue(format!("{queue}.{kind:?}"))
            .kind(kind)
            .message_ttl(Duration::from_millis(50))
            .dead_letter_expired(true)
    };
    for config in [QueueKind::Classic, QueueKind::Quorum].map(of_kind) {
        let queue = &config.name;
        backend.declare(std::slice::from_ref(&config)).await.unwrap();
        let letters = DeadLetters::open(&Arc::new(backend.clone()), queue).await.unwrap();
        // A delayed job has also expired in its delay queue, and that expiry must be ignored.
        for delay in [None, Some(Duration::from_secs(1))] {
            let job = Envelope::raw("task", queue, to_raw_value(&1).unwrap());
            backend.publish(&job, delay).await.unwrap();
            eventually("it is dead", async || letters.count().await.unwrap() == 1).await;
            let letter = letters.get(job.job_id).await.unwrap().unwrap();
            assert_eq!((&*letter.info.cause, &letter.info.queue), ("expired", queue));
            assert!(letter.info.dead_at.is_some_and(|at| at <= SystemTime::now()));
            let report = letters.replay(Replay::of(Filter::new().cause("expired"))).await.unwrap();
            assert_eq!((report.replayed, report.skipped), (1, 0), "{report:?}");
            eventually("it expires again", async || letters.count().await.unwrap() == 1).await;
            letters.purge().await.unwrap();
        }
        Admin::new(&url).delete_all(queue, &[Duration::from_secs(1)]).await;
        Admin::new(&url).delete_levels(queue, 0).await;
    }
    backend.close().await.unwrap();
}

/// Creates a dead-letter queue with three messages as a default quorum queue, and returns its name. Since 4.0
/// such a queue drops a message that is requeued more than 20 times.
async fn foreign(admin: &Admin, queue: &str) -> String {
    let mut arguments = FieldTable::default();
    arguments.insert("x-queue-type".into(), AMQPValue::LongString("quorum".into()));
    let dead = format!("{queue}.dead");
    admin.declare(&dead, arguments).await.unwrap();
    for number in 0..3 {
        admin.publish(&dead, &[number], Default::default()).await;
    }
    dead
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_scans_drop_no_dead_letters() {
    let url = shared_broker();
    let (admin, queue) = (Admin::new(&url), unique("looks", "many"));
    let dead = foreign(&admin, &queue).await;
    let backend = Arc::new(RabbitMqBackend::connect(&url).await.unwrap());
    let letters = DeadLetters::open(&backend, &queue).await.unwrap();
    for _ in 0..50 {
        let mut scan = letters.scan(Filter::new(), 2).await.unwrap();
        while scan.next().await.unwrap().is_some() {}
        scan.end().await;
    }
    let left = admin.take_all(&dead).await;
    assert_eq!(left.iter().map(|letter| letter.body[0]).collect::<Vec<_>>(), [0, 1, 2]);
    admin.delete(&dead).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_without_write_permission_gets_an_error_before_scans_drop_dead_letters() {
    let node = Node::start().await;
    let (admin, queue) = (Admin::new(node.url()), unique("looks", "mute"));
    let dead = foreign(&admin, &queue).await;
    node.ctl(&["add_user", "reader", "secret"]).await;
    node.ctl(&["set_permissions", "reader", ".*", "^$", ".*"]).await;
    let reader = node.url().replace("guest:guest", "reader:secret");
    let backend = Arc::new(RabbitMqBackend::connect(&reader).await.unwrap());
    let letters = DeadLetters::open(&backend, &queue).await.unwrap();
    let mut refused = None;
    for _ in 0..40 {
        match letters.scan(Filter::new(), 2).await {
            Ok(scan) => scan.end().await,
            Err(error) => {
                refused = Some(error);
                break;
            }
        }
    }
    // On 4.3 only killed scans count towards the delivery limit.
    assert_eq!(refused.is_some(), broker_version(node.url()) < (4, 3));
    if let Some(error) = refused {
        assert!(matches!(&error, Error::AccessRefused { what } if what.contains(&dead)), "{error}");
    }
    eventually("all are back", async || admin.ready(&dead).await == 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_alarm_stops_a_sweep_near_the_delivery_limit_and_is_no_missing_permission() {
    let url = shared_broker();
    let (admin, proxy, queue) = (Admin::new(&url), Proxy::start(&url).await, unique("looks", "alarm"));
    let dead = foreign(&admin, &queue).await;
    for _ in 0..16 {
        admin.look_at_all(&dead).await;
        eventually("all are back", async || admin.ready(&dead).await == 3).await;
    }
    let options = RabbitMqOptions::default().blocked_timeout(Duration::ZERO);
    let backend = Arc::new(RabbitMqBackend::with_options(proxy.url(), options).await.unwrap());
    let letters = DeadLetters::open(&backend, &queue).await.unwrap();
    let connections = proxy.connections();
    proxy.set_alarm(true);
    let error = letters.remove(Filter::new()).await.unwrap_err();
    assert!(matches!(&error, Error::GaveUp { what, .. } if what.contains(&dead)), "{error}");
    assert_eq!(proxy.connections(), connections + 1, "each further scan counts towards the delivery limit");
    proxy.cut();
    admin.delete(&dead).await;
}
