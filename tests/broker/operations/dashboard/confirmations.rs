//! Tests that buttons and prompts change only the dead letters that they counted.

use std::{
    io::{Read, Write},
    process::{Command, Stdio},
};

use queuey::ops::Filter;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_button_spares_dead_letters_that_replaced_the_listed_ones() {
    let url = shared_broker();
    let browser = Browser::start();
    for (kind, verb, done) in
        [(QueueKind::Classic, "Delete", "Deleted"), (QueueKind::Quorum, "Replay", "Replayed")]
    {
        let dead = Graveyard::dig(&url, "dashboard_replaced", kind, 5).await;
        let server = Server::start(&url, &["--write", &dead.queue]);
        browser.open(&format!("{}dead?queue={}", server.url, dead.queue));
        browser.sees("button", "Delete all 5");
        eventually("the scan is over", async || dead.admin.ready(&dead.dead_queue()).await == 5).await;
        assert_eq!(dead.letters().await.remove_at_most(Filter::new(), 3).await.unwrap().done, 3);
        dead.bury(5, 5).await;
        confirm(&browser, "button", &format!("{verb} all 5"));
        browser.sees("#operations", &format!("{done} 2 of 5"));
        browser.sees("#operations", "3 dead letters were already gone");
        browser.sees("button", "Delete all 5");
        let form = format!("queue={}&limit=5&snapshot=0", dead.queue);
        assert_eq!(post(&format!("{}api/delete", server.url), &form), 409);
        eventually("five stay", async || dead.admin.ready(&dead.dead_queue()).await == 5).await;
        assert_eq!(dead.take(&dead.dead_queue()).await, [5, 6, 7, 8, 9]);
        dead.end().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_button_of_a_row_spares_another_dead_letter_with_its_id() {
    let url = shared_broker();
    let browser = Browser::start();
    let dead = Graveyard::dig(&url, "dashboard_same_id", QueueKind::Classic, 0).await;
    let mut job = Envelope::raw("task", &dead.queue, Default::default());
    let messages = [1, 2].map(|number| {
        job.payload = to_raw_value(&number).unwrap();
        Message::new(job.to_bytes()).with_death(Death::new(&dead.queue, "fatal", "broken"))
    });
    assert!(dead.backend.put(&dead.dead_queue(), &messages).await.iter().all(Result::is_ok));
    let server = Server::start(&url, &["--write", &dead.queue]);
    browser.open(&format!("{}dead?queue={}", server.url, dead.queue));
    browser.click(".entry:nth-child(2) summary", "");
    confirm(&browser, ".entry:nth-child(2) button", "Delete");
    browser.sees("button", "Delete all 1");
    eventually("one stays", async || dead.admin.ready(&dead.dead_queue()).await == 1).await;
    assert_eq!(dead.take(&dead.dead_queue()).await, [1]);
    dead.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_prompt_binds_the_dead_letters_that_it_counted() {
    let url = shared_broker();
    for (command, done) in [("rm --all", "deleted"), ("purge", "deleted"), ("replay --all", "replayed")] {
        let dead = Graveyard::dig(&url, "prompt", QueueKind::Classic, 3).await;
        let typed = format!("{} dead {command} {}", env!("CARGO_BIN_EXE_command-line"), dead.queue);
        let mut terminal = Command::new("script")
            .args(["--quiet", "--return", "--command", &typed, "/dev/null"])
            .env("QUEUEY_URL", &url)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (mut input, mut output) = (terminal.stdin.take().unwrap(), terminal.stdout.take().unwrap());
        let mut printed = String::new();
        while !printed.ends_with("[y/N] ") {
            let mut byte = [0];
            output.read_exact(&mut byte).expect(&printed);
            printed.push(byte[0].into());
        }
        assert_eq!(dead.letters().await.remove_at_most(Filter::new(), 1).await.unwrap().done, 1);
        dead.bury(3, 50).await;
        eventually("all are ready", async || dead.admin.ready(&dead.dead_queue()).await == 52).await;
        input.write_all(b"y\n").unwrap();
        output.read_to_string(&mut printed).unwrap();
        assert_eq!(terminal.wait().unwrap().code(), Some(4), "{printed}");
        assert!(
            printed.contains(&format!("2 {done}, 1 already gone; 50 dead letters are left")),
            "{printed}"
        );
        assert_eq!(dead.take(&dead.dead_queue()).await, (3..53).collect::<Vec<_>>());
        dead.end().await;
    }
}
