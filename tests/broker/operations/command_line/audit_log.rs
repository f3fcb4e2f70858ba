//! Tests of the log of changes, and of the messages of `queuey dashboard`.

use std::{
    fs::{self, File},
    io::{BufRead, BufReader, Write},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use queuey::queue_settings::QueueKind;
use queuey_broker_tests::{ClosedPort, Graveyard, Proxy, eventually, http_client, shared_broker, until};
use serde_json::Value;

use crate::command_line::{
    prompts::Terminal,
    {program, run},
};

fn temporary(yard: &Graveyard, extension: &str) -> PathBuf {
    std::env::temp_dir().join(format!("{}.{extension}", yard.queue))
}

/// Returns the text of a log, and deletes the log.
fn take(path: &Path) -> String {
    let text = fs::read_to_string(path).unwrap_or_default();
    let _ = fs::remove_file(path);
    text
}

fn interrupt(mut process: Child) -> Option<i32> {
    assert!(Command::new("kill").args(["-INT", &process.id().to_string()]).status().unwrap().success());
    process.wait().unwrap().code()
}

#[track_caller]
fn assert_one_event(log: &str, parts: &[&str]) {
    assert!(log.lines().count() == 1 && parts.iter().all(|part| log.contains(part)), "{parts:?}: {log}");
    assert!(!log.contains(['\u{1b}', '\u{202e}']) && !log.contains("amqp://"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_confirmed_command_logs_one_event_with_its_result() {
    let url = shared_broker();
    let yard = Graveyard::dig(&url, "audit", QueueKind::Classic, 5).await;
    let (queue, path) = (&*yard.queue, temporary(&yard, "log"));
    let options = ["--audit-log", path.to_str().unwrap(), "--url", &url];
    let logged = async |line: &str| {
        let words = line.split(' ').map(|word| if word == "Q" { queue } else { word });
        let ran = run(&url, &Vec::from_iter(words.chain(options))).await;
        assert!(!ran.talk.contains("operator"), "{}", ran.talk);
        take(&path)
    };
    for line in ["dead ls Q", "dead export Q", "dead rm Q --all", "dead purge Q --dry-run --yes"] {
        assert_eq!(logged(line).await, "", "{line}");
    }
    let prompt = format!("dead replay {queue} --limit 2 --audit-log {}", path.display());
    assert_eq!((Terminal::prompt(&url, &prompt).answer("n").end().0, &*take(&path)), (5, ""));
    Terminal::prompt(&url, &prompt).answer("y").end();
    let subject = format!(r#"action="dead replay" subject="{queue} --limit 2" result="2 replayed; 3 dead"#);
    assert_one_event(&take(&path), &["INFO", "user=\"", &subject]);
    assert_one_event(
        &logged("dead rm Q --reason a\n\u{1b}[2J\u{202e} --yes").await,
        &[r"'a\n\u{1b}[2J\u{202e}'"],
    );
    assert_one_event(
        &logged("dead replay Q --all --to nowhere --yes").await,
        &["WARN", "3 failed", "exit code 1"],
    );
    let cancelled = logged(&format!("cancel --tag a --log {queue}.control --yes")).await;
    assert_one_event(&cancelled, &[r#"action="cancel" subject="--tag a"#]);
    for suffix in ["control", "control.cancel", "control.packs"] {
        yard.admin.delete(&format!("{queue}.{suffix}")).await;
    }
    assert_eq!(run(&url, &["dead", "purge", queue, "--yes", "--audit-log", "/nowhere/log"]).await.code, 2);
    assert_one_event(&logged("dead purge Q --yes").await, &["INFO", "3 deleted"]);
    yard.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_command_logs_its_progress() {
    let url = shared_broker();
    let yard = Graveyard::dig(&url, "audit_signal", QueueKind::Classic, 600).await;
    let (path, lines) = (temporary(&yard, "log"), run(&url, &["dead", "export", &yard.queue]).await.data);
    for arguments in
        [&["dead", "replay", &yard.queue, "--all", "--rate", "10/s"][..], &["dead", "import", "-"]]
    {
        let (before, mut command) = (yard.admin.ready(&yard.queue).await, program(&url, arguments));
        command.arg("--yes").env("QUEUEY_AUDIT_LOG", &path).stdout(Stdio::null()).stderr(Stdio::null());
        let mut process = command.stdin(Stdio::piped()).spawn().unwrap();
        let mut input = process.stdin.take().unwrap();
        if arguments[1] == "import" {
            input.write_all(lines.as_bytes()).unwrap();
        }
        eventually("it has begun", async || yard.admin.ready(&yard.queue).await > before).await;
        assert_eq!(interrupt(process), Some(130));
        let count = if arguments[1] == "import" { " done; " } else { " replayed" };
        assert_one_event(&take(&path), &["WARN", count, "interrupted; exit code 130"]);
    }
    yard.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dashboard_starts_without_its_broker_and_later_names_a_missing_queue() {
    let url = shared_broker();
    let (yard, proxy) =
        (Graveyard::dig(&url, "late_broker", QueueKind::Classic, 3).await, Proxy::start(&url).await);
    let (path, closed, mistyped) = (temporary(&yard, "err"), ClosedPort::new(), format!("{}x", yard.queue));
    proxy.refuse_new().await;
    let mut process =
        program(proxy.url(), &["dashboard", "--json", "--listen", "127.0.0.1:0", &yard.queue, &mistyped])
            .env("QUEUEY_MGMT_URL", format!("http://{}", closed.address()))
            .env_remove("QUEUEY_DASHBOARD_TOKEN")
            .stdout(Stdio::piped())
            .stderr(File::create(&path).unwrap())
            .spawn()
            .unwrap();
    let line = BufReader::new(process.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let address = queuey_broker_tests::dashboard_url(&serde_json::from_str::<Value>(&line).unwrap());
    let queues = || {
        http_client().get(format!("{address}api/queues")).call().unwrap().body_mut().read_to_string().unwrap()
    };
    let has_printed = |text: &str| fs::read_to_string(&path).unwrap().contains(text);
    assert!(queues().contains("unreachable; reconnecting"));
    until("it warns", || has_printed("connecting to the broker again")).await;
    assert!(!has_printed("cannot show"));
    proxy.accept_new().await;
    until("it shows the queue", || queues().contains(&yard.queue)).await;
    until("it names the other queue", || has_printed(&format!("`{mistyped}`: it doesn't exist"))).await;
    assert_eq!((interrupt(process), take(&path).matches("cannot show").count()), (Some(0), 1));

    let broker = url.strip_suffix("/%2f").unwrap_or(&url);
    for refused in [url.replacen("guest:guest", "guest:wrong", 1), format!("{broker}/missing")] {
        if refused != url {
            assert_eq!(run(&refused, &["dashboard", "--listen", "127.0.0.1:0"]).await.code, 6);
        }
    }
    yard.end().await;
}
