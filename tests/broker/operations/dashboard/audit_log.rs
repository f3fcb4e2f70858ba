//! Tests of the log of changes. They run on one thread, whose log they capture.

use queuey::ops::{Dashboard, Operator};
use queuey_broker_tests::{Captured, captured_at, until};
use queuey_tests::simple_queue;
use tokio::task::spawn_blocking;

use super::*;

/// Returns a backend with 20 dead letters on `queue`, and their ids.
async fn backend_with_dead_letters(queue: &str) -> (Arc<MemoryBackend>, Vec<String>) {
    let backend = Arc::new(MemoryBackend::new());
    queuey::Backend::declare(&*backend, &[simple_queue(queue)]).await.unwrap();
    let jobs = [(); 20].map(|()| Envelope::raw("task", queue, Default::default()));
    let dead = |job: &Envelope| Message::new(job.to_bytes()).with_death(Death::new(queue, "fatal", "broken"));
    backend.put(&format!("{queue}.dead"), &jobs.each_ref().map(dead)).await;
    (backend, jobs.iter().map(|job| job.job_id.to_string()).collect())
}

async fn fetch(url: String) -> String {
    spawn_blocking(move || get(&url)).await.unwrap()
}

async fn change(root: &str, route: &str, form: &str) -> u16 {
    let (url, form) = (format!("{root}api/{route}"), form.to_owned());
    spawn_blocking(move || post(&url, &form)).await.unwrap()
}

/// Waits for event number `index`, and checks that it is the last and has `words`.
async fn assert_event(log: &Captured, index: usize, words: &[&str]) {
    until("the change is logged", || log.text().lines().count() > index).await;
    let text = log.text();
    let events: Vec<_> = text.lines().skip(index).collect();
    assert!(events.len() == 1 && words.iter().all(|word| events[0].contains(word)), "{words:?} in {text}");
}

#[tokio::test]
async fn each_change_is_logged_once_with_its_author_subject_and_result() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task(Value);
    let ((log, _guard), queue) = (captured_at("queuey::audit=info"), Set::Work.name());
    let (backend, ids) = backend_with_dead_letters(queue).await;
    let handler = FnHandler::<Task, _>::new(async |_, _| Ok(()));
    let builder = Worker::<Set>::builder(backend.clone()).close_backend_on_shutdown(false);
    let worker = Running::start(builder.control(true).handler(handler)).await;
    let dashboard: Router = queuey::dashboard(backend);
    let root = serve(dashboard.layer(Extension(Access::Write)).layer(Extension(Operator::new("ana")))).await;
    let workers: Value = serde_json::from_str(&fetch(format!("{root}api/workers")).await).unwrap();
    let (q, id) = (format!("queue={queue}"), &*ids[9]);

    assert_eq!(change(&root, "pause", &format!("{q}&minute=1")).await, 400);
    let changes: [(_, _, &[&str]); 8] = [
        (
            "replay",
            format!("{q}&limit=2&reason=bro"),
            &["INFO", queue, "Error contains: bro", "replayed 2 of 2"],
        ),
        ("replay", format!("{q}&limit=1&id={id}&new_payload=[true]"), &["edit and replay", id, "1 of 1"]),
        ("delete", format!("{q}&limit=1&fingerprint=0"), &["WARN", "deleted 0 of 1", "already gone"]),
        ("delete", format!("{q}&limit=1&snapshot=0"), &["WARN", "delete", "has expired"]),
        ("outbox/put-back", "row=7".to_owned(), &["WARN", "outbox put-back", "row: 7", "no database"]),
        ("signal", format!("id={id}&value=[true]"), &["WARN", "signal", id, "with a value", "no database"]),
        ("stop", "id=1".to_owned(), &["INFO", "stop", queue, "had already ended"]),
        ("pause", format!("{q}&why=a%0Ab"), &["INFO", "pause", queue, r"why: a\nb"]),
    ];
    for (index, (route, form, words)) in changes.into_iter().enumerate() {
        change(&root, route, &form).await;
        assert_event(&log, index, words).await;
    }
    assert!(fetch(format!("{root}queues")).await.contains("Paused by ana"));
    assert_eq!(fetch(format!("{root}api/export?{q}&limit=3")).await.lines().count(), 3);
    assert_event(&log, 8, &["export", "exported 3 of 3"]).await;
    change(&root, "resume", &q).await;
    assert_event(&log, 9, &["INFO", "resume", queue]).await;
    change(&root, "drain", &format!("id={}", workers["workers"][0]["id"].as_str().unwrap())).await;
    assert_event(&log, 10, &["INFO", "asked to drain"]).await;
    assert_eq!((log.lines_with(&[r#"user="ana""#]), log.lines_with(&["[true]"])), (11, 0));
    worker.join().await.unwrap();
}

#[tokio::test]
async fn a_shutdown_logs_how_far_a_replay_got_and_marks_the_name_as_unverified() {
    let (log, _guard) = captured_at("queuey::audit=info");
    let (backend, _) = backend_with_dead_letters("mails").await;
    let dashboard = Dashboard::new(backend.clone());
    let server = dashboard.bind("127.0.0.1:0".parse().unwrap(), Some("0123456789abcdef")).await.unwrap();
    let root = format!("http://ana:0123456789abcdef@{}/", server.address());
    let letters = DeadLetters::open(&backend, "mails").await.unwrap();
    let work = async {
        assert_eq!(change(&root, "replay", "queue=mails&limit=20&rate=1/s").await, 202);
        until("a job is replayed", || !backend.pending("mails").is_empty()).await;
    };
    server.run_until(Access::Write, work).await;
    let result = format!("replayed {} of 20", 20 - letters.count().await.unwrap());
    assert_event(&log, 0, &["WARN", "ana (unverified) from 127.0.0.1:", &result, "shut down"]).await;
}

#[test]
fn the_end_of_an_application_logs_how_far_a_replay_got() {
    let (log, _guard) = captured_at("queuey::audit=info");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let (backend, _) = backend_with_dead_letters("mails").await;
        let root = serve(queuey::dashboard(backend.clone()).layer(Extension(Access::Write))).await;
        assert_eq!(change(&root, "replay", "queue=mails&limit=20&rate=1/h").await, 202);
        until("a job is replayed", || !backend.pending("mails").is_empty()).await;
    });
    drop(runtime);
    assert_eq!(log.lines_with(&["the dashboard", "replayed 1 of 20", "interrupted"]), 1, "{}", log.text());
}
