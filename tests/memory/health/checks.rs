//! Health checks of a worker in each degraded or failed state.

use std::{
    fs,
    path::PathBuf,
    pin::pin,
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    time::{Duration, UNIX_EPOCH},
};

use queuey::{
    QueueSet, RunReport, WorkerHandle,
    worker_monitoring::{BackendProbe, CheckState, Health, WorkerHealth},
};
use queuey_tests::{Hooked, Running, captured, queue_set, until};
use tokio::sync::Semaphore;

use crate::fixtures::{
    faulty_backend::{Fate, Faulty},
    *,
};

queue_set!(Set { Work: |queue| queue.prefetch(2), Other });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task", retry(max_attempts = 1))]
struct Task {
    fails: bool,
}

const SECOND: Duration = Duration::from_secs(1);

fn builder(backend: &Arc<impl Backend>) -> WorkerBuilder<Set> {
    let handler =
        FnHandler::<Task, _>::new(
            async |job: Task, _| {
                if job.fails { Err(JobError::fatal_msg("broken")) } else { Ok(()) }
            },
        );
    Worker::<Set>::builder(backend.clone()).queues(&[Set::Work]).handler(handler)
}

/// Returns the name, state and detail of each check that isn't `Ok`.
fn unwell(health: &WorkerHealth) -> Vec<String> {
    let unwell = health.checks.iter().filter(|check| check.state != CheckState::Ok);
    unwell.map(|check| format!("{} {}: {}", check.name, check.state, check.detail)).collect()
}

fn is(handle: &WorkerHandle, live: bool, ready: bool) -> bool {
    let health = handle.health();
    (health.live, health.ready) == (live, ready)
}

/// Returns the state of a healthy backend with `change` applied.
fn health(change: impl FnOnce(&mut Health)) -> Health {
    let mut health = Health::default();
    (health.connected, health.consuming) = (true, vec![Set::Work.name().to_owned()]);
    change(&mut health);
    health
}

async fn told(health: Health) -> Running {
    let backend = Faulty::passing(MemoryBackend::new()).subscribing(health, |_| Box::pin(async { Ok(()) }));
    let worker = Running::start(builder(&Arc::new(Hooked(backend)))).await;
    until("it works", || !unwell(&worker.handle.health()).iter().any(|told| told.contains("consume yet")))
        .await;
    worker
}

#[tokio::test(start_paused = true)]
async fn an_idle_worker_is_live_and_ready_for_hours() {
    let backend = Arc::new(MemoryBackend::new());
    let worker = builder(&backend).build().await.unwrap();
    let handle = worker.handle();
    assert!(is(&handle, true, false), "it was not run yet");
    let worker = Running::start_built(worker);
    until("it works", || handle.health().ready).await;
    for _ in 0..100 {
        tokio::time::sleep(SECOND * 71).await;
        assert_eq!(unwell(&handle.health()), [""; 0]);
    }
    worker.stop().await;
    assert!(is(&handle, false, false));
    assert_eq!(unwell(&handle.health()), ["worker failed: it has ended"]);
}

#[tokio::test(start_paused = true)]
async fn a_hanging_dispatcher_or_drain_fails_liveness() {
    let backend = Arc::new(MemoryBackend::new());
    let endless = async |_: JobContext, _: Next| std::future::pending().await;
    let worker = builder(&backend).layer(endless).build().await.unwrap();
    let handle = worker.handle();
    let mut run = pin!(worker.run());
    // The worker is polled only inside `run_until`, so it hangs between calls.
    let mut run_until = async |what, condition: &dyn Fn() -> bool| {
        tokio::select! {
            ended = &mut run => panic!("{what}: {ended:?}"),
            () = until(what, condition) => {}
        }
    };
    run_until("it works", &|| handle.health().ready).await;
    tokio::time::advance(SECOND * 24).await;
    assert!(is(&handle, true, true));
    tokio::time::advance(SECOND * 7).await;
    assert!(is(&handle, false, false));
    let why = unwell(&handle.health());
    assert_eq!(why, ["dispatcher failed: unresponsive; look for code that blocks its thread"]);
    run_until("it goes on", &|| handle.health().ready).await;

    Producer::<Set>::new(backend).await.unwrap().enqueue(&Task { fails: false }).await.unwrap();
    run_until("a job runs", &|| handle.stats().in_flight == 1).await;
    handle.shutdown();
    assert!(is(&handle, true, false));
    // One poll starts the drain.
    assert!(futures_util::poll!(&mut run).is_pending());
    tokio::time::advance(SECOND * 35).await;
    assert!(is(&handle, true, false));
    tokio::time::advance(SECOND).await;
    assert!(is(&handle, false, false));
    assert_eq!(unwell(&handle.health()), ["worker failed: it should have shut down within 25s"]);
    assert_eq!(run.await.unwrap().aborted.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_run_that_panics_or_is_dropped_is_not_live() {
    let backend = Arc::new(MemoryBackend::new());
    let worker = builder(&backend).build().await.unwrap();
    let (handle, run) = (worker.handle(), tokio::spawn(worker.run()));
    until("it works", || handle.health().ready).await;
    run.abort();
    handle.ended().await;
    assert!(is(&handle, false, false));
    assert_eq!(unwell(&handle.health()), ["worker failed: its future was dropped"]);

    let backend =
        Faulty::passing(MemoryBackend::new()).subscribing(Health::default(), |_| panic!("on purpose"));
    let worker = builder(&Arc::new(Hooked(backend))).build().await.unwrap();
    let (handle, run) = (worker.handle(), tokio::spawn(worker.run()));
    assert!(run.await.unwrap_err().is_panic());
    assert!(is(&handle, false, false));
    assert!(unwell(&handle.health()).contains(&"worker failed: it panicked".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn a_task_panic_degrades_health_and_the_worker_continues() {
    let panics = AtomicBool::new(true);
    let backend = Faulty::new(move |_| {
        assert!(!panics.swap(false, SeqCst), "on purpose");
        Fate::Passes
    });
    let producer = Producer::<Set>::new(backend.inner.clone()).await.unwrap();
    let worker = Running::start(builder(&Arc::new(Hooked(backend)))).await;
    producer.enqueue(&Task { fails: true }).await.unwrap();
    let panicked = "worker degraded: a task panicked; its job was requeued, and other jobs are unaffected";
    until("it is told", || unwell(&worker.handle.health()).contains(&panicked.to_owned())).await;
    producer.enqueue(&Task { fails: false }).await.unwrap();
    until("others run", || worker.stats().succeeded == 1).await;
    assert!(worker.handle.health().live);
    worker.cut_off().await;
}

#[tokio::test(start_paused = true)]
async fn a_queue_without_its_consumer_is_named_after_thirty_seconds() {
    let suspended = |health: &mut Health| {
        health.suspended =
            [Set::Work, Set::Other].map(|queue| (queue.name().to_owned(), "gone".to_owned())).into();
    };
    for (health, why) in [
        (health(|health| health.consuming.clear()), "it has no consumer"),
        (health(suspended), "it can't be consumed: gone"),
    ] {
        let worker = told(health).await;
        let queue = Set::Work.name();
        assert_eq!(unwell(&worker.handle.health()), [format!("queue {queue} degraded: {why}")]);
        tokio::time::sleep(SECOND * 35).await;
        assert!(is(&worker.handle, true, false));
        assert_eq!(unwell(&worker.handle.health()), [format!("queue {queue} failed: {why}")]);
        worker.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn full_slots_and_failing_jobs_degrade_health_but_keep_readiness() {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let gate = Arc::new(Semaphore::new(0));
    let opened = gate.clone();
    let layer = move |ctx: JobContext, next: Next| {
        let opened = opened.clone();
        async move {
            opened.acquire().await.unwrap().forget();
            next.run(ctx).await
        }
    };
    let worker = Running::start(builder(&backend).layer(layer)).await;
    for _ in 0..4 {
        producer.enqueue(&Task { fails: true }).await.unwrap();
    }
    until("two run", || worker.stats().in_flight == 2).await;
    assert_eq!(unwell(&worker.handle.health()), ["slots degraded: all 2 are taken"]);
    gate.add_permits(4);
    worker.until_ended(4).await;
    let of_type = format!("job task degraded: 4 of its last 4 jobs on `{}` have failed", Set::Work.name());
    let failing = format!("queue {} degraded: 4 of the last 4 runs failed", Set::Work.name());
    assert_eq!(unwell(&worker.handle.health()), [failing, of_type.clone()]);
    assert!(is(&worker.handle, true, true));
    // Old failures stop being reported.
    tokio::time::sleep(SECOND * 130).await;
    assert_eq!(unwell(&worker.handle.health()), [of_type]);
    tokio::time::sleep(SECOND * 780).await;
    assert_eq!(unwell(&worker.handle.health()), [""; 0]);
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_check_records_its_start_time_without_being_polled() {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let endless = async |_: JobContext, _: Next| std::future::pending().await;
    let worker = Running::start(builder(&backend).layer(endless)).await;
    tokio::time::sleep(SECOND * 7).await;
    for _ in 0..2 {
        producer.enqueue(&Task { fails: false }).await.unwrap();
    }
    until("two run", || worker.stats().in_flight == 2).await;
    tokio::time::sleep(SECOND * 40).await;
    let health = worker.handle.health();
    let slots = health.checks.iter().find(|check| check.name == "slots").unwrap();
    let now = UNIX_EPOCH + Duration::from_millis(queuey::__private::now_ms());
    let full_for = now.duration_since(slots.since.unwrap()).unwrap();
    assert!((SECOND * 39..SECOND * 41).contains(&full_for), "{full_for:?}");
    worker.cut_off().await;
}

#[tokio::test(start_paused = true)]
async fn a_slow_backend_health_check_is_reported_as_unknown() {
    let slow = Faulty::passing(MemoryBackend::new()).answering_late();
    let worker = builder(&Arc::new(Hooked(slow.clone()))).build().await.unwrap();
    let worker = Running::start_built(worker);
    until("it works", || worker.handle.health().ready).await;
    let unknown = "connection degraded: unknown: the backend did not report its state immediately";
    assert_eq!(unwell(&worker.handle.health()), [unknown]);
    worker.stop().await;
    let backend = Arc::new(Hooked(slow));
    let probe = BackendProbe::new(&backend);
    assert_eq!(unwell(&probe.health()), [unknown]);
    drop(backend);
    assert_eq!(unwell(&probe.health()), ["connection failed: the backend is closed"]);
}

/// Returns a temporary path unique to this process and `name`.
fn file(name: &str) -> PathBuf {
    std::env::temp_dir().join(format!("{}.{}", Set::Work.name(), name))
}

#[tokio::test(start_paused = true)]
async fn a_heartbeat_file_is_touched_for_as_long_as_the_worker_is_live() {
    let file = file("heartbeat");
    fs::write(&file, "notes").unwrap();
    let touched_at = || fs::metadata(&file).unwrap().modified().unwrap();
    let worker = builder(&Arc::new(MemoryBackend::new())).heartbeat_file(&file).build().await.unwrap();
    fs::File::options().write(true).open(&file).unwrap().set_modified(UNIX_EPOCH).unwrap();
    let handle = worker.handle();
    let mut run = pin!(worker.run());
    let was_touched = || file.exists();
    tokio::select! {
        ended = &mut run => panic!("{ended:?}"),
        () = until("it is touched", || touched_at() > UNIX_EPOCH) => {}
    }
    assert_eq!(fs::read_to_string(&file).unwrap(), "notes", "what somebody wrote there stays");
    fs::remove_file(&file).unwrap();
    tokio::select! {
        ended = &mut run => panic!("{ended:?}"),
        () = until("it is made", was_touched) => {}
    }
    // The worker hangs, because `run` isn't polled.
    until("it is not live", || !handle.health().live).await;
    tokio::time::sleep(SECOND * 6).await;
    fs::remove_file(&file).unwrap();
    tokio::time::sleep(SECOND * 60).await;
    assert!(!file.exists());
    tokio::select! {
        ended = &mut run => panic!("{ended:?}"),
        () = until("it is touched again", was_touched) => {}
    }
    handle.shutdown();
    let _: RunReport = run.await.unwrap();
    assert!(file.exists(), "an end in order is no death");
    fs::remove_file(&file).unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_heartbeat_file_that_cannot_be_written_fails_the_build_and_later_is_logged_once() {
    let (log, _guard) = captured();
    let folder = file("folder");
    let file = folder.join("heartbeat");
    let build = builder(&Arc::new(MemoryBackend::new())).heartbeat_file(&file).build();
    let error = build.await.unwrap_err().to_string();
    assert!(error.contains(file.to_str().unwrap()), "{error}");
    let cause = fs::File::create(&file).unwrap_err().to_string();
    assert_eq!(error.matches(&cause).count(), 1, "{error}");
    fs::create_dir(&folder).unwrap();
    let worker = Running::start(builder(&Arc::new(MemoryBackend::new())).heartbeat_file(&file)).await;
    fs::remove_dir_all(&folder).unwrap();
    tokio::time::sleep(SECOND * 60).await;
    assert!(worker.handle.health().ready);
    worker.stop().await;
    let text = log.text();
    assert_eq!(text.matches("heartbeat file").count(), 1, "{text}");
    assert!(text.contains(file.to_str().unwrap()), "{text}");
}
