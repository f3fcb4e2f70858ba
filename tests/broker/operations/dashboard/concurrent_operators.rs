//! Tests of several operators on one queue.

use queuey_tests::simple_queue;
use std::{process::Command, sync::Barrier, thread};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_replay_makes_way_for_other_readers_and_replays_each_job_once() {
    let url = shared_broker();
    let check = async |kind| {
        let dead = Graveyard::dig(&url, "dashboard_slow", kind, 600).await;
        let server = Server::start(&url, &["--write", &dead.queue]);
        let (root, queue) = (&server.url, &dead.queue);
        let form = format!("queue={queue}&cause=exhausted&limit=594&rate=1/s");
        assert_eq!(post(&format!("{root}api/replay"), &form), 202);
        let replay = || get_json(&format!("{root}api/operations"))["operations"][0].take();
        eventually("the replay runs", async || replay()["done"] != 0).await;

        assert_eq!(listing(root, &format!("queue={queue}&cause=fatal"))["matched"], 6);
        let page = get(&format!("{root}dead?queue={queue}&cause=fatal"));
        assert!(page.contains(&format!("Started by the dashboard on {queue} · Cause: exhausted")), "{page}");
        // The command waits for only a few seconds, which a busy machine exceeds. The replay outlasts all tries.
        eventually("the replay makes way for another process", async || {
            let listed = Command::new(env!("CARGO_BIN_EXE_command-line"))
                .args(["dead", "ls", queue, "--cause", "fatal", "--json", "--url", &url])
                .output()
                .unwrap();
            if String::from_utf8_lossy(&listed.stderr).contains("another scan") {
                return false;
            }
            assert!(listed.status.success(), "{listed:?}");
            assert_eq!(String::from_utf8(listed.stdout).unwrap().matches(r#""fatal""#).count(), 6);
            true
        })
        .await;

        let before = replay()["done"].take();
        eventually("the replay continues", async || replay()["done"] != before).await;
        assert_eq!(post(&format!("{root}api/stop"), "id=1"), 204);
        let done = finished_operations(root).await[0]["done"].as_u64().unwrap() as usize;
        assert_eq!(dead.take(queue).await, (1..=done).collect::<Vec<_>>());
        eventually("the others stay", async || {
            dead.admin.ready(&dead.dead_queue()).await as usize == 600 - done
        })
        .await;
        assert_eq!(dead.take(&dead.dead_queue()).await, (0..1).chain(done + 1..600).collect::<Vec<_>>());
        dead.end().await;
    };
    check(QueueKind::Quorum).await;
    if is_long() {
        check(QueueKind::Classic).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_scans_block_no_other_queue_and_are_dropped_when_abandoned() {
    let backend = Arc::new(MemoryBackend::new());
    queuey::Backend::declare(&*backend, &["busy", "idle"].map(simple_queue)).await.unwrap();
    backend.put("busy.dead", &vec![Message::new(vec![b'x'; 200_000]); 200]).await;
    let root = serve(queuey::dashboard(backend).layer(Extension(Access::Read))).await;
    // This download is never read, so the export keeps the queue.
    let _download = http_client().get(format!("{root}api/export?queue=busy&limit=200")).call().unwrap();
    let status =
        |query: String| http_client().get(format!("{root}api/dead?{query}")).call().unwrap().status();
    thread::scope(|scope| {
        for number in 0..40 {
            scope.spawn(move || status(format!("queue=busy&attempts={number}")));
        }
    });
    assert_eq!(status("queue=idle".to_owned()), 200);
    eventually("the scans are dropped", async || status("queue=busy".to_owned()) == 200).await;
    assert!(get_json(&format!("{root}api/operations"))["operations"][0]["finished_ms"].is_null());
}

#[tokio::test(flavor = "multi_thread")]
async fn two_operators_who_confirm_at_once_replay_each_job_once_although_it_dies_again() {
    let url = shared_broker();
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "fails")]
    struct Fails;
    let (backend, queue) = (queuey::connect(&url).await.unwrap(), Set::Work.name());
    let handler = FnHandler::<Fails, _>::new(async |_, _| Err(JobError::fatal_msg("broken")));
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
    Producer::<Set>::new_undeclared(backend).try_enqueue_many(&[(); 10].map(|()| Fails)).await.unwrap();
    let servers = [(); 2].map(|()| Server::start(&url, &["--write", queue]));
    let admin = queuey_broker_tests::Admin::new(&url);

    // The operators use one process or two. With a rate, two processes take turns.
    for (round, (second, rate)) in [(0, ""), (1, ""), (1, "&rate=10/s")].into_iter().enumerate() {
        worker.until_ended(10 * (round as u64 + 1)).await;
        eventually("all are dead", async || admin.ready(&format!("{queue}.dead")).await == 10).await;
        let roots = [&servers[0].url, &servers[second].url];
        let views = roots.map(|root| listing(root, &format!("queue={queue}")));
        let together = &Barrier::new(2);
        thread::scope(|scope| {
            for (root, view) in roots.into_iter().zip(&views) {
                let replays: Vec<_> =
                    view["dead_letters"].as_array().unwrap().iter().map(|job| &job["replays"]).collect();
                assert_eq!(replays, [round; 10]);
                let form =
                    format!("queue={queue}&limit=10&snapshot={}{rate}", view["snapshot"].as_str().unwrap());
                scope.spawn(move || {
                    together.wait();
                    assert_eq!(post(&format!("{root}api/replay"), &form), 202);
                });
            }
        });
        let (one, other) = (finished_operations(roots[0]).await, finished_operations(roots[1]).await);
        let both = [&one[0], &other[1 - second]];
        assert_eq!(
            both.iter().map(|operation| operation["done"].as_u64().unwrap()).sum::<u64>(),
            10,
            "{both:?}"
        );
        let reports =
            |problem| both.iter().any(|operation| operation["problems"].to_string().contains(problem));
        // A process waits for another one for only a few seconds.
        assert!(reports("already gone") || second == 1 && reports("another scan"), "{both:?}");
    }
    worker.until_ended(40).await;
    assert_eq!(worker.ended(), 40);
    worker.stop().await;
    admin.delete_all(queue, &[]).await;
}
