//! The output, confirmations and interruptions of the `queuey` binary.

use std::{
    io::{BufRead, BufReader},
    process::{Child, Command, Stdio},
    time::Duration,
};

use queuey::{RabbitMqBackend, operate::Operate, prelude::*, queue_settings::QueueKind};
use queuey_broker_tests::{
    Admin, ClosedPort, Graveyard, Node, Proxy, Running, eventually, is_long, queue_set, shared_broker, until,
};
use queuey_core::operate::{Death, Message};
use serde_json::Value;
use tokio::task::spawn_blocking;

use super::{Ran, program, run};
use crate::fixtures::backend_and_jobs::memory;

#[tokio::test(flavor = "multi_thread")]
async fn commands_print_json_and_change_nothing_without_confirmation() {
    let url = shared_broker();
    let yard = Graveyard::dig(&url, "commands", QueueKind::Classic, 300).await;
    let queue = &*yard.queue.clone();
    let listed = run(&url, &["dead", "ls", queue, "--cause", "fatal", "--json"]).await;
    let letters = listed.objects();
    assert_eq!((listed.code, letters.len()), (0, 3), "{}", listed.talk);
    assert_eq!(
        (&letters[0]["cause"], &letters[0]["type"], &letters[0]["attempts"]),
        (&"fatal".into(), &"task".into(), &5.into())
    );
    let id = letters[1]["id"].as_str().unwrap();
    let shown = run(&url, &["dead", "show", queue, id, "--json"]).await;
    assert!(shown.code == 0 && shown.objects()[0].get("payload").is_none(), "{}", shown.talk);
    let shown = run(&url, &["dead", "show", queue, id, "--payload", "--json"]).await;
    assert_eq!(shown.objects()[0]["payload"], "100");
    // The name of the dead-letter queue, as shown in the management UI, also works.
    let plain = run(&url, &["dead", "ls", &yard.dead_queue(), "--limit", "2"]).await;
    assert_eq!((plain.code, plain.data.lines().count()), (0, 3), "{}", plain.talk);
    assert!(plain.data.starts_with("ID\tTYPE\tCAUSE\tDEAD AT\tREASON\n"), "{}", plain.data);
    assert!(plain.talk.contains("`--limit` shows more"), "{}", plain.talk);
    let all = run(&url, &["dead", "ls", queue, "--limit", "300"]).await;
    assert_eq!((all.code, &*all.talk), (0, ""));

    let dead_queue = yard.dead_queue();
    for (arguments, code) in [
        (vec!["dead", "replay", queue, "--all"], 5),
        (vec!["dead", "replay", queue, "--yes"], 2),
        (vec!["dead", "rm", queue, "--yes"], 2),
        (vec!["dead", "rm", queue, "--all"], 5),
        (vec!["dead", "purge", queue], 5),
        (vec!["dead", "prune", queue, "--older-than", "1d"], 5),
        (vec!["dead", "export", queue, "--remove"], 5),
        // Refused because stdout is a pipe, whose reader could die with unsaved data.
        (vec!["dead", "export", queue, "--remove", "--yes"], 5),
        (vec!["dead", "show", queue, "00000000-0000-0000-0000-000000000000"], 1),
        (vec!["dead", "ls", queue, "--id", "00000000-0000-0000-0000-000000000000"], 1),
        (vec!["dead", "rm", queue, "00000000-0000-0000-0000-000000000000", "--yes"], 1),
        (vec!["dead", "replay", queue, "00000000-0000-0000-0000-000000000000", "--yes"], 1),
        (vec!["dead", "ls", "nowhere"], 1),
        (vec!["dead", "ls"], 2),
        (vec!["dead", "rm", queue, "--reason", "", "--yes"], 2),
        (vec!["dead", "ls", queue, "--cause", "bogus"], 2),
        (vec!["dead", "ls", queue, "--limit", "0"], 2),
        (vec!["dead", "show", queue, "nonsense"], 2),
        (vec!["dead", "replay", queue, "--all", "--yes", "--to", &dead_queue], 1),
        (vec!["dead", "replay", queue, "--limit", "1", "--yes", "--to", "nowhere"], 1),
        (vec!["dead", "import", "/", "--yes"], 2),
        (vec!["dead", "import", "/nowhere", "--yes"], 2),
        (vec!["dead", "prune", queue, "--older-than", "1d", "--export", "/nowhere/x", "--yes"], 2),
        (vec!["schedules", "nowhere"], 1),
        (vec!["topology", "print"], 2),
        (vec!["--help"], 0),
    ] {
        let ran = run(&url, &arguments).await;
        assert_eq!(ran.code, code, "{arguments:?}: {}", ran.talk);
    }
    // A program sees a closed stdout as `/dev/null`.
    let mut nowhere = program(&url, &["dead", "export", queue, "--remove", "--yes"]);
    let status = spawn_blocking(move || nowhere.stdout(Stdio::null()).status().unwrap()).await.unwrap();
    assert_eq!(status.code(), Some(5));
    let mut unread = program(&url, &["dead", "export", queue]).stdout(Stdio::piped()).spawn().unwrap();
    drop(unread.stdout.take());
    assert_eq!(spawn_blocking(move || unread.wait().unwrap()).await.unwrap().code(), Some(0));
    // The exit code reports the result even if stdout has no reader.
    let mut unread = program(&url, &["queue", "wait", &dead_queue, "--empty", "--timeout", "1s"]);
    let mut unread = unread.stdout(Stdio::piped()).spawn().unwrap();
    drop(unread.stdout.take());
    assert_eq!(spawn_blocking(move || unread.wait().unwrap()).await.unwrap().code(), Some(3));
    let tried = run(&url, &["dead", "replay", queue, "--all", "--dry-run", "--json"]).await;
    assert_eq!((tried.code, &tried.objects()[0]["replayed"]), (0, &300.into()), "{}", tried.talk);

    let replayed = run(&url, &["dead", "replay", queue, "--payload-has", "/=100", "--yes"]).await;
    assert_eq!(replayed.code, 0, "{}", replayed.talk);
    let replayed = run(&url, &["dead", "replay", queue, "--id", id, "--yes", "--json"]).await;
    assert_eq!((replayed.code, &replayed.objects()[0]["replayed"]), (0, &1.into()), "{}", replayed.talk);
    assert_eq!(yard.take(queue).await, [100]);
    let pruned = run(&url, &["dead", "prune", queue, "--older-than", "1d", "--yes", "--json"]).await;
    assert_eq!(
        (&pruned.objects()[0]["removed"], &pruned.objects()[0]["remaining"]),
        (&299.into(), &0.into())
    );
    yard.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_password_is_shown_whatever_goes_wrong() {
    let closed = ClosedPort::new();
    let nowhere = format!("amqp://guest:s3cret@{}/%2f", closed.address());
    for (url, code) in [(nowhere.as_str(), 6), ("amqp://guest:s3cret#@host", 2), ("s3cret", 2), ("", 2)] {
        for arguments in [
            &["dead", "ls", "q"][..],
            &["doctor"],
            &["dead"],
            &["--json", "dead", "ls", "q"],
            &["queue", "pause", "q", "--yes"],
            &["workers"],
            &["stats"],
        ] {
            let ran = run(url, arguments).await;
            assert!(
                ran.code == code || ran.code == 6 || ran.code == 2,
                "{url} {arguments:?}: {} {}",
                ran.code,
                ran.talk
            );
            assert!(!(ran.talk.clone() + &ran.data).contains("s3cret"), "{}", ran.talk);
        }
        let help = run(url, &["dead", "replay", "--help"]).await;
        assert!(
            help.code == 0 && !help.data.contains("s3cret") && help.data.contains("256"),
            "{}",
            help.data
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_import_prints_the_line_to_resume_from() {
    let url = shared_broker();
    let yard = Graveyard::dig(&url, "import", QueueKind::Classic, 300).await;
    let path = std::env::temp_dir().join(format!("{}.jsonl", yard.queue));
    let exported = run(&url, &["dead", "export", &yard.queue]).await;
    std::fs::write(&path, exported.data).unwrap();
    let arguments = ["dead", "import", path.to_str().unwrap(), "--rate", "50/s", "--yes"];
    let importing = program(&url, &arguments).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let admin = Admin::new(&url);
    eventually("it has begun", async || admin.ready(&yard.queue).await > 0).await;
    let signal = Command::new("kill").args(["-INT", &importing.id().to_string()]).status().unwrap();
    assert!(signal.success());
    let ran = Ran::of(spawn_blocking(move || importing.wait_with_output().unwrap()).await.unwrap());
    let there = admin.ready(&yard.queue).await;
    assert_eq!(ran.code, 130, "{} {}", ran.data, ran.talk);
    assert!(
        there < 300 && ran.talk.contains(&format!("`--from-line {}`", there + 1)),
        "{there}: {}",
        ran.talk
    );
    std::fs::remove_file(&path).unwrap();
    yard.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_signal_ends_a_replay_and_says_what_may_still_arrive() {
    let url = shared_broker();
    let (proxy, yard) =
        (Proxy::start(&url).await, Graveyard::dig(&url, "signals", QueueKind::Classic, 300).await);
    let replay = ["dead", "replay", &yard.queue, "--all", "--rate", "20/s", "--yes"];
    let mut replaying =
        program(proxy.url(), &replay).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    eventually("it has begun", async || yard.admin.ready(&yard.queue).await > 0).await;
    proxy.stall();
    let id = replaying.id().to_string();
    let interrupt = || assert!(Command::new("kill").args(["-INT", &id]).status().unwrap().success());
    let mut lines = BufReader::new(replaying.stderr.take().unwrap()).lines().map(|line| line.unwrap());
    interrupt();
    // A signal is ignored for a second after the command has handled the first one.
    assert!(lines.any(|line| line.contains("interrupted: finishing")));
    tokio::time::sleep(Duration::from_millis(1_100)).await;
    interrupt();
    let mut ran = Ran::of(spawn_blocking(move || replaying.wait_with_output().unwrap()).await.unwrap());
    ran.talk = Vec::from_iter(lines).join("\n");
    assert!(
        ran.code == 130 && ran.talk.contains("already sent may still arrive"),
        "{} {}",
        ran.code,
        ran.talk
    );
    drop(proxy);
    yard.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stats_reports_rates_and_queue_wait_waits_for_running_jobs() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task {
        is_long: bool,
    }
    let node = Node::options().management().start().await;
    let (api, backend) = (node.management_url(), RabbitMqBackend::connect(node.url()).await.unwrap());
    let backend = Arc::new(backend);
    let handler = FnHandler::<Task, _>::new(async |job: Task, ctx: JobContext| {
        if job.is_long {
            ctx.cancelled().await;
        }
        Ok(())
    });
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
    let producer = Producer::<Set>::new(backend).await.unwrap();
    let arguments = ["stats", Set::Work.name(), "--json", "--mgmt-url", &api];
    eventually("both rates are told", async || {
        for _ in 0..100 {
            producer.enqueue(&Task { is_long: false }).await.unwrap();
        }
        let stats = run(node.url(), &arguments).await.objects();
        ["in_per_s", "out_per_s"].iter().all(|rate| stats[0][rate].as_f64() > Some(0.0))
    })
    .await;
    // The broker's count of unacknowledged messages lags by a few seconds.
    let waiting =
        |time| ["queue", "wait", Set::Work.name(), "--empty", "--timeout", time, "--mgmt-url", &api];
    assert_eq!(run(node.url(), &waiting("1m")).await.code, 0);
    producer.enqueue(&Task { is_long: true }).await.unwrap();
    until("it runs", || worker.stats().in_flight == 1).await;
    let waited = run(node.url(), &waiting("1s")).await;
    assert_eq!(waited.code, 3, "{}", waited.data);
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_that_is_killed_loses_none() {
    let url = shared_broker();
    let (count, kills) = if is_long() { (8_000, 8) } else { (3_000, 4) };
    let yard = Graveyard::dig(&url, "killed", QueueKind::Classic, count).await;
    let arguments = ["dead", "replay", &yard.queue, "--cause", "fatal", "--yes"];
    let admin = Admin::new(&url);
    for _ in 0..kills {
        let begin = || program(&url, &arguments).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let (before, mut running) = (admin.ready(&yard.queue).await, begin());
        // Wait until the replay makes progress, so that the kill does not hit its startup.
        while admin.ready(&yard.queue).await == before {
            match running.try_wait().unwrap() {
                Some(status) if status.success() => break,
                // Refused, because the broker still holds the scan lock of the killed process.
                Some(_) => running = begin(),
                None => tokio::time::sleep(Duration::from_millis(5)).await,
            }
        }
        tokio::time::sleep(Duration::from_millis(fastrand::u64(0..30))).await;
        running.kill().unwrap();
        spawn_blocking(move || running.wait().unwrap()).await.unwrap();
    }
    // The broker may still hold the scan lock of the killed process.
    let mut ran = run(&url, &arguments).await;
    while ran.talk.contains("another scan") {
        ran = run(&url, &arguments).await;
    }
    assert_eq!(ran.code, 0, "{}", ran.talk);
    let twice = yard.assert_fatal_ones_were_replayed(count).await;
    println!("{kills} kills: 0 of {count} lost, {twice} replayed twice");
    assert!(twice <= 256 * kills);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_that_is_killed_while_it_removes_loses_none() {
    let url = shared_broker();
    let (count, kills) = if is_long() { (8_000, 8) } else { (3_000, 4) };
    let yard = Graveyard::dig(&url, "exported", QueueKind::Quorum, count).await;
    let path = std::env::temp_dir().join(format!("{}.jsonl", yard.queue));
    let file = || std::fs::File::options().create(true).append(true).open(&path).unwrap();
    let arguments = ["dead", "export", &yard.queue, "--remove", "--yes"];
    let export = || program(&url, &arguments).stdout(file()).stderr(Stdio::null()).spawn().unwrap();
    let ended = async |mut running: Child| spawn_blocking(move || running.wait().unwrap()).await.unwrap();
    for _ in 0..kills {
        let mut running = export();
        tokio::time::sleep(Duration::from_millis(fastrand::u64(50..500))).await;
        running.kill().unwrap();
        ended(running).await;
    }
    // The broker may still hold the scan lock of the killed process.
    eventually("one comes to its end", async || ended(export()).await.success()).await;
    assert_eq!(std::os::unix::fs::MetadataExt::mode(&file().metadata().unwrap()) & 0o777, 0o600);
    // A kill may truncate a line. The next run exports that dead letter again.
    let lines = std::fs::read_to_string(&path).unwrap();
    let number = |line: &str| serde_json::from_str::<Value>(line).ok()?["envelope"]["payload"].as_u64();
    let mut numbers: Vec<_> = lines.lines().filter_map(number).collect();
    numbers.extend(yard.take(&yard.dead_queue()).await.into_iter().map(|number| number as u64));
    numbers.sort_unstable();
    numbers.dedup();
    assert_eq!(numbers.len(), count);
    std::fs::remove_file(&path).unwrap();
    yard.end().await;
}

/// Adds dead letters of `size` bytes. They are raw bytes, because jobs are slower to create and parse.
async fn bury(yard: &Graveyard, letters: usize, size: usize) {
    let message = Message::new(vec![0xFF; size]).with_death(Death::new(&yard.queue, "fatal", "timeout"));
    let mut left = letters;
    while left > 0 {
        let row = vec![message.clone(); left.min(1_000)];
        for put in yard.backend.put(&yard.dead_queue(), &row).await {
            match put {
                Ok(()) => left -= 1,
                // A busy broker may confirm too late. An extra dead letter does no harm.
                Err(queuey::Error::Unconfirmed { .. } | queuey::Error::NotConnected) => {}
                Err(error) => panic!("{error}"),
            }
        }
    }
}

/// Returns the peak memory of `queuey dead ls` for `letters` dead letters, in MiB.
async fn memory_to_list(url: &str, queue: &str, letters: usize) -> usize {
    let mut listing = program(url, &["dead", "ls", queue, "--limit", &letters.to_string(), "--json"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let (id, lines) = (listing.id(), listing.stdout.take().unwrap());
    let reading = spawn_blocking(move || {
        let (mut most, mut read) = (0, 0);
        for line in BufReader::new(lines).lines() {
            line.unwrap();
            read += 1;
            if read % 50 == 0 {
                most = memory(id, "VmHWM").unwrap_or(most);
            }
        }
        assert!(listing.wait().unwrap().success());
        (most, read)
    });
    let (most, read) = reading.await.unwrap();
    assert_eq!(read, letters);
    most
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_leaves_no_warning_in_the_log_of_the_broker() {
    let node = Node::start().await;
    let yard = Graveyard::dig(node.url(), "quiet", QueueKind::Quorum, 3).await;
    let log = || std::fs::read_to_string(node.folder().join("log/node.log")).unwrap();
    let before = node.log().await.len();
    let listed = run(node.url(), &["dead", "ls", &yard.queue]).await;
    assert_eq!((listed.code, listed.data.lines().count()), (0, 4), "{}", listed.talk);
    until("the end of the connections is logged", || log()[before..].contains("closing AMQP connection"))
        .await;
    let loud = |line: &&str| line.contains("[warning]") || line.contains("[error]");
    assert_eq!(log()[before..].lines().find(loud), None);
}

#[test]
fn the_help_of_put_back_says_that_moved_jobs_lose_their_order() {
    let help = Ran::of(program("", &["outbox", "put-back", "--help"]).output().unwrap());
    let text = Vec::from_iter(help.data.split_whitespace()).join(" ");
    assert!(text.contains("lose their order"), "{text}{}", help.talk);
}

mod alone {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn listing_dead_letters_uses_bounded_memory() {
        let url = shared_broker();
        // A scan buffers a few megabytes. Either many small or few large messages fill that buffer.
        let (few, many, size) = if is_long() { (10_000, 40_000, 2_000) } else { (270, 540, 200_000) };
        let yard = Graveyard::dig(&url, "memory", QueueKind::Classic, 0).await;
        let mut peaks = Vec::new();
        for (more, letters) in [(few, few), (many - few, many)] {
            bury(&yard, more, size).await;
            peaks.push(memory_to_list(&url, &yard.queue, letters).await);
        }
        println!("{few} letters: {} MiB, {many}: {} MiB", peaks[0], peaks[1]);
        assert!(peaks[1] < peaks[0] + 30, "{peaks:?} MiB");
        yard.end().await;
    }
}
