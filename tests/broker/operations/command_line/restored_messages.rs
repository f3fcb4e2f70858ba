//! Tests of operations during which a crashed broker restores acknowledged messages.

use std::{future::poll_fn, pin::Pin, sync::Arc, task::Poll};

use queuey::{
    RabbitMqBackend,
    operate::Operate,
    ops::{DeadLetters, Filter, OperationProgress, Replay},
    queue_settings::QueueKind,
};
use queuey_broker_tests::{Graveyard, Node, Proxy, eventually, shared_broker};
use queuey_core::operate::Message;
use queuey_ops::{Move, relocate};
use queuey_tests::simple_queue;

use crate::command_line::queues_and_workers::run;

/// Number of messages that an operation processes before the crash: two batches.
const BEFORE_CRASH: u64 = 400;

/// Dead letters, and a backend that reaches them through a proxy.
struct Scene {
    yard: Graveyard,
    proxy: Proxy,
    backend: Arc<dyn Operate>,
    letters: DeadLetters,
}

impl Scene {
    async fn new(url: &str, name: &str, count: usize) -> Self {
        let yard = Graveyard::dig(url, name, QueueKind::Classic, count).await;
        let proxy = Proxy::start(url).await;
        let backend: Arc<dyn Operate> = Arc::new(RabbitMqBackend::connect(proxy.url()).await.unwrap());
        let letters = DeadLetters::of(backend.clone(), &yard.queue).await.unwrap();
        Scene { yard, proxy, backend, letters }
    }

    /// Runs `work`. After two batches, cuts its connections and restores all dead letters.
    async fn crash_during<T>(
        &self,
        progress: &OperationProgress,
        mut work: Pin<Box<impl Future<Output = T>>>,
    ) -> T {
        let (Scene { yard, proxy, .. }, mut messages) = (self, Vec::new());
        let direct = yard.letters().await;
        let mut scan = direct.scan(Filter::new(), u64::MAX).await.unwrap();
        while let Some(letter) = scan.next_letter().await.unwrap() {
            messages.push(letter.message);
        }
        scan.end().await;
        eventually("all are back", async || direct.count().await.unwrap() == messages.len() as u64).await;
        poll_fn(|context| {
            assert!(work.as_mut().poll(context).is_pending());
            if progress.done() < BEFORE_CRASH { Poll::Pending } else { Poll::Ready(()) }
        })
        .await;
        let connections = proxy.connections();
        proxy.cut();
        yard.admin.delete(&yard.dead_queue()).await;
        yard.admin.declare(&yard.dead_queue(), Default::default()).await.unwrap();
        assert!(yard.backend.put(&yard.dead_queue(), &messages).await.iter().all(Result::is_ok));
        eventually("the backend has reconnected", async || {
            self.backend.level(&yard.queue).await.is_ok() && proxy.connections() > connections
        })
        .await;
        work.await
    }

    async fn move_through_a_crash(&self) -> queuey_ops::MoveReport {
        let request = Move::new(self.yard.dead_queue(), simple_queue(&self.yard.queue));
        let progress = OperationProgress::default();
        let moving = Box::pin(relocate(&self.backend, None, &request, &progress));
        self.crash_during(&progress, moving).await.unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_removes_restored_dead_letters_without_a_second_job() {
    let url = shared_broker();
    for limit in [BEFORE_CRASH as usize, 900] {
        let scene = Scene::new(&url, "restored_replay", 1_000).await;
        let Scene { yard, letters, .. } = &scene;
        let replay = Replay::of(Filter::new().cause("exhausted")).limit(limit as u64);
        let report = scene.crash_during(letters.progress(), Box::pin(letters.replay(replay))).await.unwrap();
        let jobs: Vec<_> = (0..1_000).filter(|number| number % 100 != 0).take(limit).collect();
        assert_eq!((report.replayed as usize, report.remaining as usize), (limit, 1_000 - limit));
        assert_eq!(yard.take(&yard.queue).await, jobs);
        scene.yard.end().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_removes_restored_dead_letters_without_a_second_line() {
    let url = shared_broker();
    let (scene, mut file) = (Scene::new(&url, "restored_export", 1_000).await, Vec::new());
    let export = Box::pin(scene.letters.export(&mut file, Filter::new(), true));
    assert_eq!(scene.crash_during(scene.letters.progress(), export).await.unwrap().done, 1_000);
    let file = String::from_utf8(file).unwrap();
    assert_eq!(file.lines().collect::<std::collections::HashSet<_>>().len(), 1_000);
    assert_eq!(scene.letters.settled_count().await.unwrap(), 0);
    scene.yard.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_removes_restored_jobs_without_a_second_copy() {
    let url = shared_broker();
    let scene = Scene::new(&url, "restored_move", 1_000).await;
    let report = scene.move_through_a_crash().await;
    assert_eq!((report.moved, report.remaining, report.unconfirmed), (1_000, 0, 0));
    assert_eq!(scene.yard.take(&scene.yard.queue).await, (0..1_000).collect::<Vec<_>>());
    scene.yard.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_keeps_and_reports_messages_without_an_id_that_may_be_restored() {
    let url = shared_broker();
    let scene = Scene::new(&url, "restored_no_id", 0).await;
    let put = scene.yard.backend.put(&scene.yard.dead_queue(), &vec![Message::new("ping"); 600]).await;
    assert!(put.iter().all(Result::is_ok));
    let report = scene.move_through_a_crash().await;
    assert_eq!((report.moved, report.remaining, report.unconfirmed), (600, BEFORE_CRASH, BEFORE_CRASH));
    scene.yard.end().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: scripts/test --all"]
async fn a_replay_and_a_move_through_a_killed_broker_publish_each_job_once() {
    let node = Node::start().await;
    let url = node.url();
    let replayed = Graveyard::dig(url, "replayed", QueueKind::Classic, 5_000).await;
    let moved = Graveyard::dig(url, "moved", QueueKind::Classic, 5_000).await;
    node.flush().await;
    let replay = ["dead", "replay", &replayed.queue, "--all", "--yes", "--rate", "500/s"];
    let relocate = ["queue", "move", &moved.dead_queue(), &moved.queue, "--yes", "--rate", "500/s"];
    let crash = async {
        eventually("both have begun", async || {
            replayed.admin.ready(&replayed.queue).await.min(moved.admin.ready(&moved.queue).await) > 1_000
        })
        .await;
        node.kill9().await;
        node.restart().await;
    };
    let (first, second, ()) = tokio::join!(run(url, &replay), run(url, &relocate), crash);
    for (mut yard, (code, objects, talk)) in [(replayed, first), (moved, second)] {
        println!("exit {code}: {objects:?}");
        assert!(!objects.is_empty(), "{talk}");
        let doubtful = objects[0]["unconfirmed"].as_u64().unwrap() as usize;
        assert_eq!(code, if doubtful == 0 { 0 } else { 4 }, "{talk}");
        yard.admin = queuey_broker_tests::Admin::new(url);
        let (jobs, left) = (yard.take(&yard.queue).await, yard.take(&yard.dead_queue()).await);
        let mut distinct: std::collections::HashSet<_> = jobs.iter().collect();
        assert_eq!((distinct.len(), left.len()), (jobs.len(), doubtful));
        distinct.extend(&left);
        assert_eq!(distinct.len(), 5_000);
    }
}
