//! Tests that a command changes only what its prompt has counted.

use std::{
    io::{Read, Write},
    process::{Child, Command, Stdio},
};

use queuey::{Envelope, ops::Filter, prelude::*, queue_settings::QueueKind};
use queuey_broker_tests::{ClosedPort, Graveyard, Running, eventually, queue_set, shared_broker};
use serde_json::value::to_raw_value;

/// A `queuey` command on a terminal.
pub(crate) struct Terminal {
    process: Child,
    printed: String,
    _closed: ClosedPort,
}

impl Terminal {
    /// Types `arguments` into a shell, and waits for the prompt.
    pub(crate) fn prompt(url: &str, arguments: &str) -> Self {
        let (typed, closed) =
            (format!("{} {arguments}", env!("CARGO_BIN_EXE_command-line")), ClosedPort::new());
        let mut process = Command::new("script")
            .args(["--quiet", "--return", "--command", &typed, "/dev/null"])
            .env("QUEUEY_URL", url)
            .env("QUEUEY_MGMT_URL", format!("http://{}", closed.address()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (output, mut printed) = (process.stdout.as_mut().unwrap(), String::new());
        while !printed.ends_with("[y/N] ") {
            let mut byte = [0];
            output.read_exact(&mut byte).expect(&printed);
            printed.push(byte[0].into());
        }
        Terminal { process, printed, _closed: closed }
    }

    pub(crate) fn answer(mut self, answer: &str) -> Self {
        writeln!(self.process.stdin.as_mut().unwrap(), "{answer}").unwrap();
        self
    }

    /// Returns the exit code, and all text on the terminal.
    pub(crate) fn end(mut self) -> (i32, String) {
        self.process.stdout.take().unwrap().read_to_string(&mut self.printed).unwrap();
        (self.process.wait().unwrap().code().unwrap(), self.printed)
    }
}

async fn enqueue(yard: &Graveyard, numbers: std::ops::Range<usize>, enqueued_at_ms: Option<u64>) {
    for number in numbers {
        let mut job = Envelope::raw("task", &yard.queue, to_raw_value(&number).unwrap());
        job.enqueued_at_ms = enqueued_at_ms.unwrap_or(job.enqueued_at_ms);
        yard.backend.publish(&job, None).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_leaves_the_jobs_that_arrive_during_its_prompt() {
    let url = shared_broker();
    // In the first case, the new jobs have the time of a slow clock. In the second, they replace the counted jobs.
    for (kind, enqueued_at_ms, moved) in [(QueueKind::Classic, Some(1), 3), (QueueKind::Quorum, None, 0)] {
        let from = Graveyard::dig(&url, "move_from", kind, 0).await;
        let to = Graveyard::dig(&url, "move_to", kind, 0).await;
        enqueue(&from, 0..3, None).await;
        eventually("all are ready", async || from.admin.ready(&from.queue).await == 3).await;
        let terminal = Terminal::prompt(&url, &format!("queue move {} {}", from.queue, to.queue));
        if moved == 0 {
            from.take(&from.queue).await;
        }
        enqueue(&from, 3..23, enqueued_at_ms).await;
        eventually("all are ready", async || from.admin.ready(&from.queue).await == 20 + moved).await;
        let (code, printed) = terminal.answer("y").end();
        assert!(
            code == 4 && printed.contains("20 are left") && printed.contains("after the count"),
            "{printed}"
        );
        assert_eq!(to.take(&to.queue).await, Vec::from_iter(0..moved as usize));
        assert_eq!(from.take(&from.queue).await, Vec::from_iter(3..23));
        tokio::join!(from.end(), to.end());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_and_an_import_change_only_what_their_prompts_counted() {
    let url = shared_broker();
    let yard = Graveyard::dig(&url, "export_prompt", QueueKind::Classic, 3).await;
    let path = std::env::temp_dir().join(format!("{}.jsonl", yard.queue));
    let terminal =
        Terminal::prompt(&url, &format!("dead export {} --remove >> {}", yard.queue, path.display()));
    assert_eq!(yard.letters().await.remove_at_most(Filter::new(), 1).await.unwrap().done, 1);
    yard.bury(3, 20).await;
    eventually("all are ready", async || yard.admin.ready(&yard.dead_queue()).await == 22).await;
    let (code, printed) = terminal.answer("y").end();
    assert!(code == 4 && printed.contains("2 exported, 1 already gone"), "{printed}");
    eventually("the others stay", async || yard.admin.ready(&yard.dead_queue()).await == 20).await;

    let (import, lines) =
        (format!("dead import {}", path.display()), std::fs::read_to_string(&path).unwrap());
    std::fs::write(&path, lines.lines().next().unwrap()).unwrap();
    let terminal = Terminal::prompt(&url, &import);
    std::fs::write(&path, lines).unwrap();
    assert_eq!(terminal.answer("y").end().0, 5);
    assert_eq!(Terminal::prompt(&url, &import).answer("y").end().0, 0);
    assert_eq!(yard.take(&yard.queue).await, [1, 2]);
    std::fs::remove_file(&path).unwrap();
    yard.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_operators_who_confirm_at_once_replay_no_job_twice() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task(usize);
    let url = shared_broker();
    let (backend, queue) = (queuey::connect(&url).await.unwrap(), Set::Work.name());
    let (admin, dead) = (queuey_broker_tests::Admin::new(&url), format!("{queue}.dead"));
    let fails = FnHandler::<Task, _>::new(async |_, _| Err(JobError::fatal_msg("again")));
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(fails)).await;
    let producer = Producer::<Set>::new(backend).await.unwrap();
    for number in 0..10 {
        producer.enqueue(&Task(number)).await.unwrap();
    }
    let all_are_dead = async || eventually("all are dead", async || admin.ready(&dead).await == 10).await;
    all_are_dead().await;
    // The third operator confirms when the jobs have died again.
    let [one, other, late] = [(); 3].map(|()| Terminal::prompt(&url, &format!("dead replay {queue} --all")));
    let mut ended = [one.answer("y"), other.answer("y")].map(Terminal::end);
    ended.sort();
    assert!(ended[0].0 == 0 && ended[0].1.contains("10 replayed"), "{ended:?}");
    assert!(
        ended[1].1.contains("0 replayed, 10 already gone") || ended[1].1.contains("another scan"),
        "{ended:?}"
    );
    all_are_dead().await;
    let (code, printed) = late.answer("y").end();
    assert!(code == 4 && printed.contains("0 replayed, 10 already gone"), "{printed}");
    all_are_dead().await;
    worker.stop().await;
    let letters = admin.take_all(&dead).await;
    assert_eq!(
        Vec::from_iter(letters.iter().map(|it| Envelope::from_bytes(&it.body).unwrap().replays)),
        [1; 10]
    );
    admin.delete_all(queue, &[]).await;
}
