//! Runs the terminal sessions shown in the documentation, and compares their output.

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
    time::{Duration, UNIX_EPOCH},
};

use queuey::{Backend, Envelope, RabbitMqBackend, operate::Operate};
use queuey_broker_tests::{Graveyard, Node, shared_broker};
use queuey_core::operate::{Death, Message};
use queuey_tests::simple_queue;
use serde_json::value::RawValue;
use tokio::task::spawn_blocking;
use uuid::Uuid;

/// Initial dead letters: id suffix, job type, payload, cause and reason.
const DEAD: [(u128, &str, &str, &str, &str); 5] = [
    (
        1,
        "emails.send",
        r#"{"to":"ada@example.org"}"#,
        "exhausted",
        "max attempts (5) exhausted after attempt 5: the mail server is down",
    ),
    (2, "emails.send", r#"{"to":"nobody"}"#, "fatal", "`nobody` is no address"),
    (
        3,
        "emails.send",
        r#"{"to":"grace@example.org"}"#,
        "exhausted",
        "max attempts (5) exhausted after attempt 5: the mail server is down",
    ),
    (
        4,
        "emails.receipt",
        r#"{"order":17}"#,
        "no-handler",
        "no handler for job `emails.receipt` in this worker",
    ),
    (
        5,
        "emails.send",
        r#"{"to":"alan@example.org"}"#,
        "exhausted",
        "max attempts (5) exhausted after attempt 5: the mail server is down",
    ),
];

async fn set_the_scene(url: &str) {
    let backend = RabbitMqBackend::connect(url).await.unwrap();
    backend.declare(&[simple_queue("myapp.emails"), simple_queue("myapp.reports")]).await.unwrap();
    let letter = |(number, job_type, payload, cause, reason): (u128, &str, &str, &str, &str)| {
        let payload = RawValue::from_string(payload.to_owned()).unwrap();
        let mut job = Envelope::raw(job_type, "myapp.emails", payload);
        job.job_id = Uuid::from_u128(0x0190_b2c0_5000_7000_8000_0000_0000_0000 + number);
        job.attempt = if cause == "exhausted" { 5 } else { 1 };
        job.enqueued_at_ms = 1_797_562_800_000;
        let at = UNIX_EPOCH + Duration::from_secs(1_797_562_980 + 60 * number as u64);
        let death =
            Death::new("myapp.emails", cause, reason).with_attempts(Some(job.attempt)).with_time(Some(at));
        Message::new(job.to_bytes()).with_death(death)
    };
    for put in backend.put("myapp.emails.dead", &DEAD.map(letter)).await {
        put.unwrap();
    }
    backend.close().await.unwrap();
}

/// Runs a command in a 120-column terminal with `answers` as input, and returns the terminal's output.
fn on_a_terminal(node: (&str, &str), folder: &Path, command: &str, answers: &str) -> String {
    let program = env!("CARGO_BIN_EXE_command-line");
    let typed = format!("stty cols 120 -echo; queuey() {{ {program} \"$@\"; }}; {command}");
    let mut terminal = Command::new("script");
    terminal.args(["--quiet", "--return", "--command", &typed, "/dev/null"]).current_dir(folder);
    terminal
        .env("SHELL", "/bin/bash")
        .env("QUEUEY_URL", node.0)
        .env("QUEUEY_MGMT_URL", node.1)
        .env("NO_COLOR", "1");
    let mut running =
        terminal.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("there is `script`");
    let mut input = running.stdin.take().unwrap();
    std::io::Write::write_all(&mut input, answers.as_bytes()).unwrap();
    let output = running.wait_with_output().unwrap();
    drop(input);
    String::from_utf8(output.stdout).unwrap().replace('\r', "")
}

/// Returns the contents of the `console` code blocks in a Markdown document.
fn sessions(document: &str) -> Vec<String> {
    let blocks = document.split("```console\n").skip(1);
    blocks.map(|block| block.split("\n```").next().unwrap_or_default().to_owned()).collect()
}

/// Strips the broker version, which varies between runs, from the end of a line.
fn any_version(line: &str) -> &str {
    let is_number = |rest: &&str| rest.starts_with(|c: char| c.is_ascii_digit());
    let version = line.rsplit_once("RabbitMQ ").filter(|(_, rest)| is_number(rest));
    version.map_or(line, |(before, _)| before).trim_end()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_session_of_the_documents_prints_what_they_show() {
    let node = Node::options().management().start().await;
    set_the_scene(node.url()).await;
    let folder = node.folder().join("data");
    let node_urls = (node.url().to_owned(), node.management_url());
    let (shown, seen) = spawn_blocking(move || {
        let (mut shown, mut seen) = (String::new(), String::new());
        for name in ["operating/dead-letters.md", "reference/cli.md"] {
            let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs").join(name);
            for session in sessions(&fs::read_to_string(path).unwrap()) {
                shown += &format!("{session}\n");
                for command in session.lines().filter_map(|line| line.strip_prefix("$ ")) {
                    let answers = if session.contains("[y/N] y") { "y\n" } else { "" };
                    let printed = on_a_terminal((&node_urls.0, &node_urls.1), &folder, command, answers);
                    // The input may be echoed, because it can arrive before `stty -echo` takes effect.
                    let printed = printed.strip_prefix("y\n").unwrap_or(&printed);
                    let printed = printed.replace("[y/N] ", "[y/N] y\n");
                    seen += &format!("$ {command}\n{printed}");
                }
            }
        }
        (shown, seen)
    })
    .await
    .unwrap();
    let trimmed = |text: &str| text.lines().map(any_version).collect::<Vec<_>>().join("\n");
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        println!("{}", trimmed(&seen));
        return;
    }
    assert_eq!(trimmed(&seen), trimmed(&shown), "the documents show something else");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_from_a_pipe_needs_yes() {
    let url = shared_broker();
    let yard = Graveyard::dig(&url, "pipe", queuey::queue_settings::QueueKind::Classic, 3).await;
    let import = format!("queuey dead import <(queuey dead export {} 2>/dev/null)", yard.queue);
    let command = format!("{import}; echo exit $?; wait $!; {import} --yes");
    let run = move || on_a_terminal((&url, ""), &std::env::temp_dir(), &command, "y\n");
    let printed = spawn_blocking(run).await.unwrap();
    assert!(printed.contains("needs `--yes`") && printed.contains("exit 5"), "{printed}");
    assert_eq!(yard.admin.ready(&yard.queue).await, 3, "{printed}");
    yard.end().await;
}
