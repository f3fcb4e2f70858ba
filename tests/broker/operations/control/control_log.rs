//! Tests of the control log on a real broker.

use crate::control::fixtures::{self, *};
use queuey::RabbitMqBackend;
use queuey_broker_tests::{Admin, Node, Proxy, captured, eventually};
use queuey_core::control::{ControlState, Member, Message};
use queuey_rabbitmq::topology;
use tokio::sync::Semaphore;

queue_set!(Set { Work });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task;

async fn worker(url: &str) -> Running {
    let backend = Arc::new(RabbitMqBackend::connect(url).await.unwrap());
    let handler = FnHandler::<Task, _>::new(async |_, _| Ok(()));
    Running::start(Worker::<Set>::builder(backend).control(true).handler(handler)).await
}

fn is_paused(worker: &Running) -> bool {
    !worker.handle.paused().is_empty()
}

/// Needs a dedicated node, because the test kills the broker.
#[tokio::test(flavor = "multi_thread")]
async fn a_pause_outlives_garbage_a_cut_a_deleted_log_and_the_crash_of_the_broker() {
    let node = Node::start().await;
    let (admin, proxy) = (Admin::new(node.url()), Proxy::start(node.url()).await);
    let (place, log) = (Place::broker(node.url()), log_of::<Set>());
    let steady = worker(proxy.url()).await;
    let mut tool = fixtures::tool::<Set>(&place).await;
    change(&mut tool, pause(Set::Work)).await.unwrap();
    until("it is paused", || is_paused(&steady)).await;

    // Any client can publish to the control log.
    let garbage = ["", "{", "[1]", r#"{"v":1}"#, r#"{"v":1,"rev":-1}"#, r#"{"v":9,"rev":1,"paused":7}"#];
    for body in garbage {
        admin.publish(&log, body.as_bytes(), Default::default()).await;
    }
    let second = worker(node.url()).await;
    until("it is paused too", || is_paused(&second)).await;

    proxy.cut();
    until("it is back", || proxy.open() > 0 && steady.handle.health().ready).await;
    change(&mut tool, resume(Set::Work)).await.unwrap();
    until("both go on", || !is_paused(&steady) && !is_paused(&second)).await;
    change(&mut tool, pause(Set::Work)).await.unwrap();
    until("both are paused", || is_paused(&steady) && is_paused(&second)).await;

    // Stop all workers, so that none can republish the pause after the crash.
    steady.stop().await;
    second.stop().await;
    node.flush().await;
    node.kill9().await;
    node.restart().await;
    let third = worker(node.url()).await;
    until("it is paused", || is_paused(&third)).await;
    let producer = Producer::<Set>::new(place.backend().await).await.unwrap();
    producer.enqueue(&Task).await.unwrap();

    admin.delete(&log).await;
    eventually("it is made anew with what held", async || {
        let known = Member::join(&*place.backend().await, &log, ControlState::default()).await;
        known.is_ok_and(|known| known.state().paused.len() == 1)
    })
    .await;
    assert!(is_paused(&third));
    let mut tool = fixtures::tool::<Set>(&place).await;
    assert_eq!(third.stats().started, 0);
    change(&mut tool, resume(Set::Work)).await.unwrap();
    third.until_ended(1).await;
    third.stop().await;
}

/// During an alarm, the worker cannot publish to the control log.
#[tokio::test(flavor = "multi_thread")]
async fn a_worker_started_during_an_alarm_obeys_pause_and_resume() {
    let node = Node::start().await;
    let place = Place::broker(node.url());
    let first = worker(node.url()).await;
    let mut tool = fixtures::tool::<Set>(&place).await;
    change(&mut tool, pause(Set::Work)).await.unwrap();
    until("it is paused", || is_paused(&first)).await;
    Producer::<Set>::new(place.backend().await).await.unwrap().enqueue(&Task).await.unwrap();
    node.memory_alarm(true).await;
    let second = worker(node.url()).await;
    // Sleep longer than a starting worker waits for the control state.
    tokio::time::sleep(Duration::from_secs(12)).await;
    assert!(is_paused(&second) && second.stats().started == 0, "{:?}", second.stats());
    node.memory_alarm(false).await;
    change(&mut tool, resume(Set::Work)).await.unwrap();
    until("one has run it", || first.stats().succeeded + second.stats().succeeded == 1).await;
    first.stop().await;
    second.stop().await;
}

/// The revision must survive, because workers ignore changes with an outdated revision.
#[tokio::test(flavor = "multi_thread")]
async fn a_control_log_deleted_while_nothing_is_paused_keeps_working() {
    let node = Node::start().await;
    let (admin, place, log) = (Admin::new(node.url()), Place::broker(node.url()), log_of::<Set>());
    let worker = worker(node.url()).await;
    let mut first = tool::<Set>(&place).await;
    for _ in 0..3 {
        change(&mut first, pause(Set::Work)).await.unwrap();
        // The worker must know a revision before the log is deleted.
        until("it is paused", || is_paused(&worker)).await;
        change(&mut first, resume(Set::Work)).await.unwrap();
        until("it goes on", || !is_paused(&worker)).await;
    }
    drop(first);
    admin.delete(&log).await;
    eventually("the worker has told anew what holds", async || {
        admin.exists(&log).await && tool::<Set>(&place).await.state().rev > 0
    })
    .await;
    change(&mut tool::<Set>(&place).await, pause(Set::Work)).await.unwrap();
    until("it is paused", || is_paused(&worker)).await;
    worker.stop().await;
}

/// Requeued deliveries would count as redeliveries, and healthy jobs would eventually be dead-lettered.
#[tokio::test(flavor = "multi_thread")]
async fn however_often_a_busy_queue_is_paused_no_job_counts_as_redelivered() {
    queue_set!(Busy { Work: |queue| queue.prefetch(50) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Busy::Work, name = "busy")]
    struct Quick;
    let url = shared_broker();
    let place = Place::broker(&url);
    let handler = FnHandler::<Quick, _>::new(async |_, ctx: JobContext| {
        assert_eq!((ctx.attempt, ctx.deferrals), (1, 0));
        tokio::time::sleep(Duration::from_millis(1)).await;
        Ok(())
    });
    let builder = Worker::<Busy>::builder(place.backend().await).concurrency(2).handler(handler);
    let worker = Running::start(builder).await;
    let producer = Producer::<Busy>::new(place.backend().await).await.unwrap();
    let jobs: Vec<Quick> = (0..3_000).map(|_| Quick).collect();
    assert!(producer.enqueue_many(&jobs).await.iter().all(|result| result.is_ok()));
    while worker.ended() < 2_500 {
        let ended = worker.ended();
        worker.until_ended(ended + 50).await;
        worker.handle.pause(Busy::Work).unwrap();
        until("it is paused", || !worker.handle.paused().is_empty() && worker.stats().in_flight == 0).await;
        worker.handle.resume(Busy::Work).unwrap();
    }
    worker.until_ended(3_000).await;
    let stats = worker.stats();
    eprintln!("{} returned, {} of them counted", stats.requeued, stats.redelivered);
    assert_eq!((stats.succeeded, stats.redelivered), (3_000, 0));
    worker.stop().await;
    place.clear::<Busy>().await;
}

/// Up to 4.2 a quorum queue counts every requeue. This queue dead-letters a job on its third redelivery.
#[tokio::test(flavor = "multi_thread")]
async fn redelivered_jobs_survive_any_number_of_pauses() {
    queue_set!(Counting { Work: |queue| queue.kind(QueueKind::Quorum).prefetch(20).redelivery_limit(2) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Counting::Work, name = "waits")]
    struct Waits;
    let url = shared_broker();
    let place = Place::broker(&url);
    let backend = place.backend().await;
    let producer = Producer::<Counting>::new(backend.clone()).await.unwrap();
    assert!(producer.enqueue_many(&[const { Waits }; 20]).await.iter().all(|result| result.is_ok()));
    let mut stream = backend.consume(&Counting::Work.config()).await.unwrap();
    let mut received = Vec::new();
    for _ in 0..20 {
        received.push(stream.next().await.unwrap().unwrap());
    }
    drop((received, stream));
    let gate = Arc::new(Semaphore::new(0));
    let handler = FnHandler::<Waits, _>::with(gate.clone(), async |gate: Arc<Semaphore>, _, _| {
        gate.acquire().await.unwrap().forget();
        Ok(())
    });
    let builder = Worker::<Counting>::builder(backend).concurrency(1).handler(handler);
    let worker = Running::start(builder).await;
    let admin = Admin::new(&url);
    for left in (15..20_u32).rev() {
        // The job of the previous round may still be in flight.
        until("the next one has started", || worker.stats().started == u64::from(20 - left)).await;
        until("one runs", || worker.stats().in_flight == 1).await;
        worker.handle.pause(Counting::Work).unwrap();
        gate.add_permits(1);
        let queue = Counting::Work.name();
        eventually("all others are back", async || admin.ready(queue).await == left).await;
        worker.handle.resume(Counting::Work).unwrap();
    }
    gate.add_permits(100);
    worker.until_ended(20).await;
    assert_eq!((worker.stats().succeeded, worker.stats().dead_total()), (20, 0));
    worker.stop().await;
    place.clear::<Counting>().await;
}

/// The log drops old messages, so every message carries the complete state.
#[tokio::test(flavor = "multi_thread")]
async fn a_truncated_control_log_keeps_the_current_state() {
    queue_set!(Full { Work });
    let url = shared_broker();
    let (place, admin) = (Place::broker(&url), Admin::new(&url));
    let mut tool = tool::<Full>(&place).await;
    change(&mut tool, pause(Full::Work)).await.unwrap();
    for _ in 0..40 {
        // Exceed the log's size limit with filler messages.
        admin.publish(&log_of::<Full>(), &[b' '; 100_000], Default::default()).await;
        tool.request(Request::Drain("nobody".to_owned())).await.unwrap();
    }
    assert_eq!(fixtures::tool::<Full>(&place).await.state(), tool.state());
    let backend = place.backend().await;
    let (line, mut heard) = backend.join_control(&log_of::<Full>()).await.unwrap();
    let last = Message::of(ControlState::default()).with(Request::Drain("last".to_owned()));
    line.tell(&last).await.unwrap();
    let mut kept = 0;
    while let Some(told) = heard.next().await
        && told.message.as_ref() != Some(&last)
    {
        kept += usize::from(told.message.is_none());
    }
    assert!((1..20).contains(&kept), "{kept} of 40 are kept");
    place.clear::<Full>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_marker_pauses_a_queue_when_the_control_log_is_forbidden() {
    let node = Node::start().await;
    node.ctl(&["add_user", "limited", "secret"]).await;
    node.ctl(&["set_permissions", "limited", r"Work", ".*", ".*"]).await;
    let (admin, limited) = (Admin::new(node.url()), node.url().replace("guest:guest", "limited:secret"));
    let marker = topology::pause_marker_name(Set::Work.name());
    admin.declare(&marker, Default::default()).await.unwrap();
    let worker = worker(&limited).await;
    until("it is paused", || is_paused(&worker)).await;
    assert_eq!(worker.stats().started, 0);
    admin.delete(&marker).await;
    until("it goes on", || !is_paused(&worker)).await;
    worker.stop().await;
}

#[tokio::test]
async fn a_worker_that_may_not_check_for_a_pause_warns_once() {
    let node = Node::start().await;
    let (log, _guard) = captured();
    node.ctl(&["add_user", "limited", "secret"]).await;
    let marker = topology::pause_marker_name(Set::Work.name());
    let own = format!(r"^(amq\.default|{}(\.dead|\.delay\..*)?)$", Set::Work.name().replace('.', r"\."));
    node.ctl(&["set_permissions", "limited", &own, &own, &own]).await;
    Admin::new(node.url()).declare(&marker, Default::default()).await.unwrap();
    let worker = worker(&node.url().replace("guest:guest", "limited:secret")).await;
    let is_hidden = queuey_broker_tests::broker_version(node.url()) >= (4, 3);
    until("the marker is checked", || log.text().contains("worker runs") || is_paused(&worker)).await;
    assert_eq!(is_paused(&worker), !is_hidden);
    let warnings = log.lines_with(&["WARN", "cannot check whether the queue is paused", &marker]);
    assert_eq!(warnings, usize::from(is_hidden), "{}", log.text());
    worker.stop().await;
}
