//! Tests of the cancel log on a real broker.

use std::{collections::HashMap, sync::Mutex};

use futures_util::{future::join_all, stream};
use queuey::{Envelope, worker_monitoring::CheckState};
use queuey_broker_tests::{Admin, Node, Proxy, eventually, is_long};
use queuey_core::cancel::{CancelledJobs, cancel_stream_names};
use tokio::{sync::Notify, time::sleep};
use uuid::Uuid;

use crate::control::fixtures::*;

const SECOND: Duration = Duration::from_secs(1);

/// Declares the queue set `Set` and its job `Task`.
macro_rules! tasks {
    () => {
        queue_set!(Set { Work: |queue| queue.redelivery_limit(1_000) });
        #[derive(Serialize, Deserialize, Job)]
        #[job(queue = Set::Work, name = "task")]
        struct Task;
    };
}

/// Time of the last start of each job.
type Starts = Arc<Mutex<HashMap<Uuid, Instant>>>;

async fn worker<J: Job>(url: &str, starts: &Starts) -> Running {
    let handler = FnHandler::<J, _>::with(starts.clone(), async |starts: Starts, _, ctx: JobContext| {
        let now = Instant::now();
        starts.lock().unwrap().insert(ctx.job_id, now);
        Ok(())
    });
    let builder = Worker::<J::Queue>::builder(queuey::connect(url).await.unwrap());
    Running::start(builder.control(true).handler(handler)).await
}

async fn producer<Q: QueueSet>(url: &str) -> Producer<Q> {
    Producer::new(queuey::connect(url).await.unwrap()).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn no_cancelled_job_starts_and_no_other_is_lost_despite_restarts() {
    tasks!();
    let node = Node::start().await;
    let (url, starts) = (node.url(), Starts::default());
    let (jobs, seconds) = if is_long() { (3_000, 20) } else { (600, 6) };
    let mut workers = vec![worker::<Task>(url, &starts).await, worker::<Task>(url, &starts).await];
    let backend = Arc::new(RabbitMqBackend::connect(url).await.unwrap());
    let producer = &Producer::<Set>::new(backend).await.unwrap();
    let options = |job: u32| EnqueueOptions::after(fastrand::u32(1..=seconds) * SECOND).tag(job.to_string());
    let enqueues = stream::iter(0..jobs).map(|job| producer.enqueue_with(&Task, options(job)));
    let ids: Vec<Uuid> = enqueues.buffered(500).map(Result::unwrap).collect().await;
    let cancels = ids.iter().enumerate().step_by(2).map(|(job, &id)| async move {
        sleep((seconds * SECOND).mul_f64(fastrand::f64())).await;
        let cancel = || if job % 4 == 0 { producer.cancel(id) } else { producer.cancel_tag(job.to_string()) };
        eventually("the job is cancelled", || async { cancel().await.is_ok() }).await;
        (id, Instant::now())
    });
    let restarts = async {
        for round in 0..seconds / 2 {
            sleep(SECOND).await;
            workers.remove(0).cut_off().await;
            if round == seconds / 4 {
                node.stop().await;
                node.restart().await;
            }
            workers.push(worker::<Task>(url, &starts).await);
        }
    };
    let (cancelled, (), ()) = tokio::join!(join_all(cancels), restarts, sleep((seconds + 1) * SECOND));
    let has_run = |id| starts.lock().unwrap().contains_key(id);
    until("all other jobs have run", || ids.iter().skip(1).step_by(2).all(has_run)).await;
    let admin = Admin::new(url);
    eventually("the queue is empty", async || admin.ready(Set::Work.name()).await == 0).await;
    join_all(workers.into_iter().map(Running::stop)).await;
    let starts = starts.lock().unwrap();
    let late = cancelled.iter().filter(|(id, returned)| starts.get(id) > Some(returned)).count();
    eprintln!("{} of {} cancelled jobs never ran", ids.len() - starts.len(), cancelled.len());
    assert!(late == 0 && starts.len() < ids.len(), "{late} jobs started after their cancellation");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_on_a_stalled_connection_starts_no_cancelled_job() {
    tasks!();
    let url = shared_broker();
    let (proxy, producer, gate) =
        (Proxy::start(&url).await, producer::<Set>(&url).await, Arc::new(Notify::new()));
    let handler = FnHandler::<Task, _>::with(gate.clone(), async |gate: Arc<Notify>, _, _| {
        gate.notified().await;
        Ok(())
    });
    let heard = queuey_broker_tests::Heard::default();
    let builder = Worker::<Set>::builder(queuey::connect(proxy.url()).await.unwrap()).observer(heard.clone());
    let worker = Running::start(builder.control(true).concurrency(1).handler(handler)).await;
    producer.enqueue(&Task).await.unwrap();
    let id = producer.enqueue(&Task).await.unwrap();
    until("one runs and one waits", || heard.count("delivered") == 2 && worker.stats().started == 1).await;
    proxy.stall();
    producer.cancel(id).await.unwrap();
    gate.notify_one();
    sleep(SECOND / 2).await;
    assert_eq!(worker.stats().started, 1);
    proxy.resume();
    until("the job is discarded", || worker.stats().cancelled == 1).await;
    worker.stop().await;
    Place::broker(&url).clear::<Set>().await;
}

/// The lease depends on this behaviour of the broker.
#[tokio::test(flavor = "multi_thread")]
async fn a_read_reaches_the_end_only_after_all_confirmed_messages() {
    queue_set!(Set { Work });
    let url = shared_broker();
    let (place, [log, _]) = (Place::broker(&url), cancel_stream_names(&log_of::<Set>()));
    let streams = place.backend().await.cancel_streams();
    streams.declare(&log).await.unwrap();
    let mut reader = streams.subscribe(&log, 0).await.unwrap();
    for count in [1, 127, 128, 129, 1_000, 0, 1] {
        join_all((0..count).map(|_| streams.append(&log, vec![7; 2_000])))
            .await
            .into_iter()
            .for_each(Result::unwrap);
        sleep(SECOND / 10).await;
        let mut messages = Vec::new();
        while !reader.read(&mut messages).await.unwrap() {}
        assert_eq!(messages.len(), count);
    }
    place.clear::<Set>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_worker_reads_the_packs_and_the_rest_of_even_a_recreated_log() {
    tasks!();
    let url = shared_broker();
    let (starts, admin, producer) = (Starts::default(), Admin::new(&url), producer::<Set>(&url).await);
    let ([log, packs], first) = (cancel_stream_names(&log_of::<Set>()), worker::<Task>(&url, &starts).await);
    for stream in [&log, &packs] {
        admin.publish(stream, b"qyc1 garbage", Default::default()).await;
    }
    let jobs: Vec<_> = (0..2_200).map(|_| Envelope::new(&Task).unwrap()).collect();
    let ids: Vec<_> = jobs.iter().map(|job| job.job_id).collect();
    join_all(ids.chunks(10).map(|ids| producer.cancel_many(ids))).await.into_iter().for_each(Result::unwrap);
    let streams = producer.backend().cancel_streams();
    let mut reader = streams.subscribe(&packs, 1).await.unwrap();
    tokio::time::timeout(60 * SECOND, reader.readable()).await.expect("a pack is written");
    first.stop().await;
    let assert_discarded = async |jobs: &[Envelope]| {
        producer.backend().publish_many(jobs).await;
        let worker = worker::<Task>(&url, &starts).await;
        worker.until_ended(jobs.len() as u64).await;
        assert_eq!(worker.stats().started, 0);
        worker.stop().await;
    };
    assert_discarded(&jobs).await;

    admin.delete(&log).await;
    streams.declare(&log).await.unwrap();
    let old_and_new = [jobs[0].clone(), Envelope::new(&Task).unwrap()];
    producer.cancel(old_and_new[1].job_id).await.unwrap();
    assert_discarded(&old_and_new).await;
    Place::broker(&url).clear::<Set>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_started_during_an_alarm_knows_the_cancellations() {
    tasks!();
    let node = Node::start().await;
    let (starts, producer) = (Starts::default(), producer::<Set>(node.url()).await);
    worker::<Task>(node.url(), &starts).await.stop().await;
    producer.cancel(producer.enqueue(&Task).await.unwrap()).await.unwrap();
    producer.enqueue(&Task).await.unwrap();
    node.memory_alarm(true).await;
    let worker = worker::<Task>(node.url(), &starts).await;
    worker.until_ended(2).await;
    assert_eq!(worker.stats().cancelled, 1);
    node.memory_alarm(false).await;
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_cancels_ids_and_tags_and_reports_a_dead_letter() {
    tasks!();
    let url = shared_broker();
    let (starts, producer, queue) = (Starts::default(), producer::<Set>(&url).await, Set::Work.name());
    let cancel = async |rest: &[&str]| {
        crate::command_line::queues_and_workers::run(&url, &[&["cancel", "--queue", queue], rest].concat())
            .await
    };
    let (code, _, talk) = cancel(&["--tag", "a", "--yes"]).await;
    assert!(code == 1 && talk.contains("control(true)"), "{talk}");
    let first = worker::<Task>(&url, &starts).await;
    let undecodable = Envelope::raw("task", queue, serde_json::value::to_raw_value(&7).unwrap());
    producer.backend().publish(&undecodable, None).await.unwrap();
    first.until_ended(1).await;
    first.stop().await;

    let (id, dead) = (producer.enqueue(&Task).await.unwrap().to_string(), undecodable.job_id.to_string());
    producer.enqueue_with(&Task, EnqueueOptions::now().tag("a")).await.unwrap();
    assert_eq!((cancel(&["--yes"]).await.0, cancel(&[&id]).await.0), (2, 5));
    let (code, lines, talk) = cancel(&[&id, &dead, "--tag", "a", "--yes"]).await;
    assert!(
        code == 4 && lines[0]["cancelled"] == true && lines[1]["dead_letter_of"] == queue,
        "{lines:?} {talk}"
    );
    let second = worker::<Task>(&url, &starts).await;
    second.until_ended(2).await;
    assert_eq!(second.stats().cancelled, 2);
    second.stop().await;
    Place::broker(&url).clear::<Set>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_writes_its_cancellations_back_to_a_deleted_log() {
    tasks!();
    let url = shared_broker();
    let (starts, producer) = (Starts::default(), producer::<Set>(&url).await);
    let ([log, _], first) = (cancel_stream_names(&log_of::<Set>()), worker::<Task>(&url, &starts).await);
    let job = Envelope::new(&Task).unwrap();
    producer.cancel(job.job_id).await.unwrap();
    producer.backend().publish(&job, None).await.unwrap();
    first.until_ended(1).await;
    Admin::new(&url).delete(&log).await;
    eventually("the log has the cancellation again", async || {
        let mut messages = Vec::new();
        let Ok(mut reader) = producer.backend().cancel_streams().subscribe(&log, 0).await else {
            return false;
        };
        sleep(SECOND / 5).await;
        let _ = reader.read(&mut messages).await;
        messages.iter().any(|(_, body)| body.windows(16).any(|bytes| bytes == job.job_id.as_bytes()))
    })
    .await;
    first.stop().await;
    Place::broker(&url).clear::<Set>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_default_worker_leaves_deleted_logs_missing_and_follows_new_ones() {
    tasks!();
    let url = shared_broker();
    let (admin, producer) = (Admin::new(&url), producer::<Set>(&url).await);
    let builder = || {
        Worker::<Set>::builder(producer.backend().clone())
            .handler(FnHandler::<Task, _>::new(async |_, _| Ok(())))
    };
    drop(builder().control(true).build().await.unwrap());
    let job = Envelope::new(&Task).unwrap();
    producer.cancel(job.job_id).await.unwrap();
    producer.backend().publish(&job, None).await.unwrap();
    let worker = Running::start(builder()).await;
    worker.until_ended(1).await;
    assert_eq!(worker.stats().cancelled, 1);

    let [log, packs] = cancel_stream_names(&log_of::<Set>());
    let streams = [log, packs, log_of::<Set>()];
    for stream in &streams {
        admin.delete(stream).await;
    }
    // The lease ends meanwhile.
    sleep(SECOND).await;
    producer.enqueue(&Task).await.unwrap();
    worker.until_ended(2).await;
    let is_healthy = || worker.handle.health().checks.iter().all(|check| check.state == CheckState::Ok);
    eventually("the worker is healthy", async || is_healthy()).await;
    for stream in &streams {
        assert!(!admin.exists(stream).await, "{stream}");
    }

    drop(builder().control(true).build().await.unwrap());
    let backend = producer.backend().cancel_streams();
    eventually("the worker has written its cancellation back", async || {
        CancelledJobs::read(&*backend, &log_of::<Set>()).await.is_ok_and(|known| known.contains(&job))
    })
    .await;
    worker.stop().await;
    Place::broker(&url).clear::<Set>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancellation_waits_for_the_longer_lease_of_a_slow_link() {
    tasks!();
    let url = shared_broker();
    let (admin, proxy, producer) = (Admin::new(&url), Proxy::start(&url).await, producer::<Set>(&url).await);
    let (worker, slow) =
        (worker::<Task>(proxy.url(), &Starts::default()).await, format!("{}.slow", log_of::<Set>()));
    proxy.set_latency(queuey_broker_tests::Direction::ToClient, SECOND * 3 / 10);
    eventually("the slow link is announced", || admin.exists(&slow)).await;
    let began = Instant::now();
    producer.cancel(Uuid::now_v7()).await.unwrap();
    assert!(began.elapsed() > SECOND);
    worker.stop().await;
    admin.delete(&slow).await;
    Place::broker(&url).clear::<Set>().await;
}
