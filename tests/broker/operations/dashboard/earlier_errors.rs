//! The errors of a dead letter's earlier attempts.

use std::{process::Command, time::Duration};

use queuey::prelude::*;
use queuey_broker_tests::{Admin, Browser, Running, queue_set, shared_broker};

use super::server_process::Server;

#[tokio::test(flavor = "multi_thread")]
async fn the_page_and_the_command_line_show_why_the_first_attempt_failed() {
    queue_set!(Set { Work: |queue| queue.retry(RetryPolicy::fixed(2, Duration::ZERO)) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "charge")]
    struct Charge;
    let (url, browser) = (shared_broker(), Browser::start());
    let (backend, queue) = (queuey::connect(&url).await.unwrap(), Set::Work.name());
    let handler = FnHandler::<Charge, _>::new(async |_, ctx| {
        Err(JobError::retryable_msg(if ctx.attempt == 1 { "<b>the bank is down" } else { "declined" }))
    });
    let running = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
    let id = Producer::<Set>::new_undeclared(backend).enqueue(&Charge).await.unwrap();
    running.until_ended(1).await;
    running.stop().await;

    let mut show = Command::new(env!("CARGO_BIN_EXE_command-line"));
    let shown = show.args(["dead", "show", queue, &id.to_string(), "--url", &url]).output().unwrap();
    let shown = String::from_utf8(shown.stdout).unwrap();
    let is_first_error =
        |line: &str| line.starts_with("earlier_errors.1: attempt 1 ") && line.ends_with("is down");
    assert!(shown.lines().any(is_first_error), "{shown}");

    let server = Server::start(&url, &[queue]);
    browser.open(&format!("{}dead?queue={queue}", server.url));
    browser.click(".entry summary", "declined");
    browser.sees(".entry dd", "<b>the bank is down");
    browser.assert_no_errors();
    Admin::new(&url).delete_all(queue, &[]).await;
}
