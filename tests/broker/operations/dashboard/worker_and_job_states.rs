//! The pages show frozen workers, workers that ignore a pause, blocked keys and the outcomes of schedules.

use std::time::Duration;

use queuey::prelude::*;
use queuey_broker_tests::{Browser, Proxy, Running, queue_set, shared_broker, until};

use super::{confirm, server_process::Server};
use crate::control::fixtures::Place;

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_ignores_a_pause_or_is_frozen_is_counted() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;
    let (url, browser) = (shared_broker(), Browser::start());
    let start = async |url: &str, has_control| {
        let builder = Worker::<Set>::builder(queuey::connect(url).await.unwrap()).control(has_control);
        Running::start(builder.handler(FnHandler::<Task, _>::new(async |_, _| Ok(())))).await
    };
    let (proxy, queue) = (Proxy::start(&url).await, Set::Work.name());
    let (controlled, other) = (start(proxy.url(), true).await, start(&url, false).await);
    let server = Server::start(&url, &["--write", queue, "mistyped"]);
    browser.open(&server.url);
    browser.sees(".notice", "The broker has no queue mistyped");
    browser.sees("footer", "127.0.0.1:");
    confirm(&browser, "button", "Pause");
    browser.sees(".badge", "Paused on 1 of 2 workers");
    confirm(&browser, "button", "Resume");
    other.stop().await;
    browser.sees("[data-label=Workers]:not(:has(small))", "1");
    proxy.stall();
    browser.sees(".notice", &format!("1 worker of {queue} doesn't answer"));
    proxy.resume();
    controlled.stop().await;
    browser.assert_no_errors();
    Place::broker(&url).clear::<Set>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blocked_key_leads_to_its_job_and_a_schedule_shows_its_outcome() {
    const DELAY: Duration = Duration::from_secs(600);
    queue_set!(Set {
        Work: |queue| queue.kind(QueueKind::Quorum).shards(1).retry(RetryPolicy::fixed(2, DELAY))
    });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "book", key = account)]
    struct Book {
        account: String,
    }
    #[derive(Default, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "doomed", every = "2s")]
    struct Doomed;
    let (url, browser) = (shared_broker(), Browser::start());
    let backend = queuey::connect(&url).await.unwrap();
    let builder = Worker::<Set>::builder(backend.clone())
        .control(true)
        .handler(FnHandler::<Book, _>::new(async |_, _| Err(JobError::retryable_msg("<b>locked"))))
        .handler(FnHandler::<Doomed, _>::new(async |_, _| Err(JobError::fatal_msg("doomed"))));
    let (running, producer) = (Running::start(builder).await, Producer::<Set>::new_undeclared(backend));
    let book = Book { account: "<i>acme".to_owned() };
    let (first, _) = (producer.enqueue(&book).await.unwrap(), producer.enqueue(&book).await.unwrap());

    let server = Server::start(&url, &[Set::Work.name()]);
    browser.open(&server.url);
    browser.sees("td small", &format!("Key <i>acme is blocked by job {first}"));
    browser.click("td small a", &first.to_string());
    browser.sees("#job .badge", "Waiting in a worker");
    browser.sees("#job dd", "<b>locked");
    browser.sees("#payload", r#""account": "<i>acme""#);
    browser.click("nav a", "Schedules");
    browser.click("[data-label=Outcome] a", "Dead");
    browser.sees("#job pre", "doomed");
    browser.assert_no_errors();

    let hiding = Server::start(&url, &[Set::Work.name(), "--hide-field", "account"]);
    let (id, job) = (first.to_string(), format!("job?id={first}"));
    for (route, reported) in [("queues", &*id), ("workers", &*id), (&*job, r#""state":"waiting""#)] {
        // A view lacks the job if the worker's reply was late. No view may have the key.
        until(&format!("`{route}` has the worker's report"), || {
            let json = super::get(&format!("{}api/{route}", hiding.url));
            assert!(!json.contains("acme"), "{json}");
            json.contains(reported)
        })
        .await;
    }
    running.stop().await;
    Place::broker(&url).clear::<Set>().await;
}
