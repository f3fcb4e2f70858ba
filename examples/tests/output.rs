//! Checks the output of every example. Uses the memory backend, so that the output is deterministic.

use std::{net::TcpListener, path::PathBuf, process::Command};

/// Returns the path of an example's program.
fn program(example: &str) -> PathBuf {
    let test = std::env::current_exe().expect("a test has a path");
    // A test is `PROFILE/build/PACKAGE/HASH/out/PROGRAM`.
    test.ancestors().nth(5).expect("the folder of the profile").join("examples").join(example)
}

/// Runs an example and returns the lines of its standard output.
fn run(example: &str) -> Vec<String> {
    let path = program(example);
    let output = Command::new(&path)
        .env_remove("AMQP_URL")
        .output()
        .unwrap_or_else(|error| panic!("{path:?}: {error}"));
    assert!(output.status.success(), "{example}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("examples print text").lines().map(str::to_owned).collect()
}

/// Compares the lines, ignoring their order.
fn assert_lines(mut found: Vec<String>, expected: &[&str]) {
    let mut expected: Vec<&str> = expected.to_vec();
    found.sort_unstable();
    expected.sort_unstable();
    assert_eq!(found, expected);
}

fn position(lines: &[String], line: &str) -> usize {
    lines.iter().position(|found| found == line).unwrap_or_else(|| panic!("no line {line:?} in {lines:#?}"))
}

#[test]
fn quickstart_adds_up() {
    let lines = run("quickstart");
    assert_eq!(lines.last().unwrap(), "done: enqueued=7 succeeded=5 retried=2 deferred=1 discarded=1 dead=1");
}

#[test]
fn quickstart_warns_only_of_memory_and_the_attempts_that_fail_on_purpose() {
    let output = Command::new(program("quickstart")).env_remove("AMQP_URL").output().unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    let warnings: Vec<_> = log.lines().filter(|line| line.contains("WARN")).collect();
    assert!(warnings.len() == 3 && warnings[0].contains("the backend is in memory"), "{log}");
    assert!(warnings[1..].iter().all(|line| line.contains("mail server is down")), "{log}");
}

#[test]
fn quickstart_prints_its_error_without_lines_of_the_client_library() {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("amqp://{}", server.local_addr().unwrap());
    std::thread::spawn(move || server.incoming().for_each(drop));
    let output = Command::new(program("quickstart")).env("AMQP_URL", url).output().unwrap();
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(printed.contains("Error: ") && !printed.contains("ERROR"), "{printed}");
}

#[test]
fn the_program_of_the_tutorial_filters_the_client_library() {
    let tutorial = include_str!("../../docs/guide/getting-started.md");
    assert!(tutorial.contains(r#".with_env_filter("info,lapin=off")"#));
}

#[test]
fn chains_passes_the_width_to_the_next_job() {
    assert_eq!(run("chains"), ["resized photo 7", "uploaded photo 7 with width 640"]);
}

#[test]
fn answers_prints_a_price_and_a_reason() {
    assert_eq!(run("answers"), ["item 7: 1250 cents", "item 8: it was discarded: unknown item"]);
}

#[test]
fn events_come_from_an_exchange_a_queue_and_a_handler() {
    assert_lines(
        run("events"),
        &[
            "welcome ada, from user.created",
            "welcome grace, from signups",
            "audit welcomed.ada, has a cause: true",
            "audit welcomed.grace, has a cause: true",
        ],
    );
}

#[test]
fn dashboard_serves_only_on_request() {
    assert_eq!(run("dashboard"), ["pass --serve to open the dashboard"]);
}

#[test]
fn delayed_runs_in_the_order_of_the_delays() {
    let lines: Vec<String> =
        run("delayed").iter().map(|line| line.replace(" (due 1 s ago)", " (due 0 s ago)")).collect();
    assert_eq!(
        lines,
        [
            "refused: delay of 400d is longer than the queue allows (388d 8h 40m); it was refused rather than released early",
            "first: now (due 0 s ago)",
            "second: at a time (due 0 s ago)",
            "third: in two seconds (due 0 s ago)",
        ]
    );
}

#[test]
fn a_retry_delays_only_its_own_key() {
    assert_eq!(run("ordered"), ["bob: 70", "ada: 500", "ada: -200"]);
}

#[test]
fn priorities_go_first_and_equals_keep_their_order() {
    let letters = [("a complaint", 5), ("an order", 2), ("another order", 2), ("a newsletter", 0)];
    let expected = letters.map(|(letter, priority)| format!("{letter}, with priority {priority}"));
    assert_eq!(run("priorities")[1..], expected);
}

#[test]
fn outbox_runs_only_committed_jobs_and_one_job_per_key() {
    assert_lines(
        run("outbox"),
        &["order 2 is rolled back", "receipt for order 1", "receipt for order 3", "reindex shop 7"],
    );
}

#[test]
fn status_resumes_at_the_cursor_and_sums_the_answers_of_a_group() {
    assert_eq!(
        run("status"),
        [
            "waiting",
            "attempt 2 continues at page 3",
            "succeeded: 4 of 4 pages, 200 lines",
            "the group has exported 150 lines",
        ]
    );
}

#[test]
fn concurrency_runs_one_export_of_each_customer_at_a_time() {
    let lines = run("concurrency");
    let at = |line: &str| position(&lines, line);
    assert!(
        at("Ada ends export 1") < at("Ada starts export 2")
            && at("Ada ends export 2") < at("Ada starts export 3")
    );
    assert!(at("Bob starts export 1") < at("Ada starts export 3"));
}

#[test]
fn signals_wakes_the_job_with_the_first_approval() {
    assert_eq!(
        run("signals"),
        [
            "checking order 7",
            "the signal of Ada: Woken",
            "the signal of Bob: AlreadySignalled",
            "checking order 7",
            "Ada has approved order 7",
        ]
    );
}

#[test]
fn batches_are_full_except_the_last() {
    assert_eq!(
        run("batches"),
        ["indexing 100 pages", "indexing 100 pages", "indexing 50 pages", "1 discarded"]
    );
}

#[test]
fn many_jobs_have_a_result_each() {
    assert_eq!(run("many"), ["2500 enqueued", "photo 0", "photo 1000", "photo 2000"]);
}

#[test]
fn renaming_consumes_both_queues() {
    assert_lines(run("renaming"), &["to ada, by the old name", "to grace, by the new one"]);
}

#[test]
fn observing_counts_what_has_happened() {
    assert_eq!(
        run("observing"),
        ["dead: 1", "discarded: 1", "enqueued: 3", "retried: 1", "started: 4", "succeeded: 1"]
    );
}

#[test]
fn replay_reruns_only_the_matching_dead_letters() {
    assert_lines(
        run("replay"),
        &[
            "fatal: the mail server is down",
            "fatal: `nobody` is no address",
            "fatal: the mail server is down",
            "2 replayed, 1 left",
            "mail to ada, replayed 1 time",
            "mail to grace, replayed 1 time",
        ],
    );
}

#[test]
fn retries_runs_each_job_as_often_as_its_policy_says() {
    assert_lines(
        run("retries"),
        &[
            "charge order 1: attempt 1 of 3",
            "charge order 1: attempt 2 of 3",
            "charge order 1: attempt 3 of 3",
            "ship order 2: attempt 1 of 2",
            "ship order 2: attempt 2 of 2",
            "given up: max attempts (2) exhausted after attempt 2: carrier is closed",
            "retried 3 times",
        ],
    );
}

#[test]
fn deferral_comes_back_ahead_of_the_backlog() {
    let lines = run("deferral");
    let second_run = position(&lines, "/busy: attempt 1, deferred 1 times");
    assert!(second_run < position(&lines, "/6: attempt 1, deferred 0 times"), "{lines:#?}");
    assert_eq!(lines.iter().filter(|line| line.starts_with("/closed: attempt 1")).count(), 4);
    position(&lines, "given up: max deferrals (3) exhausted: 429 too many requests");
    assert_eq!(lines.last().unwrap(), "deferred 4 times");
}

#[test]
fn cancelling_leaves_one_reminder() {
    assert_eq!(run("cancelling"), ["reminder for order 18", "2 cancelled"]);
}

#[test]
fn pausing_keeps_the_jobs_of_one_queue() {
    assert_eq!(
        run("pausing"),
        ["order taken", "pausing.mails is paused by ana: the provider moves", "mail sent"]
    );
}

#[test]
fn rates_let_another_customer_overtake() {
    assert_eq!(run("rates"), ["export for ada", "export for bob", "export for ada"]);
}

#[test]
fn breakers_spare_only_the_service_that_fails() {
    let calls = ["ada", "ada", "ada", "bob"].map(|customer| format!("calling the service of {customer}"));
    assert_eq!(run("breakers"), calls);
}

#[test]
fn recurring_goes_on_with_another_worker() {
    assert_eq!(
        run("recurring"),
        [
            "ada fires",
            "ada has stopped",
            "ada has written 2 reports",
            "grace fires",
            "grace has stopped",
            "grace has written 1 reports",
        ]
    );
}

#[test]
fn dead_letters_prints_cause_and_reason() {
    assert_lines(
        run("dead_letters"),
        &[
            "fatal: card was stolen",
            "exhausted: max attempts (1) exhausted after attempt 1: panicked: order 2 is corrupt",
            "no-handler: no handler for job `orders.refund` in this worker",
            r#"succeeded: 1, dead: {"exhausted": 1, "fatal": 1, "no-handler": 1}"#,
        ],
    );
}

#[test]
fn shutdown_finishes_returns_and_aborts() {
    let lines = run("shutdown");
    assert_eq!(lines.last().unwrap(), "finished: 2, returned: 1, aborted: 1");
    assert!(!lines.contains(&"waiting begins".to_owned()) && !lines.contains(&"endless ends".to_owned()));
}

#[test]
fn shutdown_ends_the_process_before_its_blocking_work() {
    assert!(!run("shutdown").contains(&"the blocking work ends".to_owned()));
}

#[test]
fn handlers_register_themselves_and_share_state() {
    assert_eq!(
        run("handlers"),
        [
            "charge 20, attempt 1 of 2",
            "charge 22, attempt 1 of 2",
            "charge a lot, attempt 1 of 2",
            "given up: reading the amount: invalid digit found in string",
            "ship order 1",
            "in the till: 42",
        ]
    );
}

#[test]
fn middleware_counts_every_result() {
    assert_eq!(run("middleware"), ["task ok: 2", "task panic: 2", "task timeout: 2"]);
}

#[test]
fn health_is_probed_until_the_drain_is_over() {
    assert_eq!(
        run("health"),
        [
            "before: live 200 ok, ready 503 worker: it does not consume yet",
            "at work: live 200 ok, ready 200 ok",
            "draining: live 200 ok, ready 503 worker: it is shutting down",
            "after: nobody answers",
        ]
    );
}
