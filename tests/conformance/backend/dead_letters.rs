//! Scanning, replaying, exporting and importing dead letters.

use std::time::SystemTime;

use super::*;
use queuey::{
    JobContext, JobError, RetryPolicy,
    ops::{DeadLetters, Filter, Import, Replay, import},
    prelude::*,
};
use queuey_core::operate::{Death, Message};
use queuey_tests::{Running, queue_set};
use uuid::Uuid;

async fn letters(world: &World, config: &QueueConfig) -> DeadLetters {
    DeadLetters::of(world.operable.clone(), &config.name).await.expect("opened")
}

/// Declares a queue, adds a dead letter per `(label, cause)` and returns the job ids.
async fn with_dead(world: &World, config: &QueueConfig, labels: &[(&str, &str)]) -> Vec<Uuid> {
    declared(world, config).await;
    let dead_queue = world.operable.dead_letter_queue(&config.name);
    let mut ids = Vec::new();
    let letter = |(label, cause): &(&str, &str)| {
        let mut dead = job(config, label);
        (dead.attempt, dead.deferrals) = (4, 2);
        ids.push(dead.job_id);
        let death = Death::new(&config.name, *cause, format!("{label} is broken"))
            .with_attempts(Some(4))
            .with_time(Some(SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000)));
        Message::new(dead.to_bytes()).with_death(death)
    };
    let messages: Vec<Message> = labels.iter().map(letter).collect();
    for put in world.operable.put(&dead_queue, &messages).await {
        put.expect("it is put there");
    }
    ids
}

/// Returns the job ids of all dead letters, in queue order.
async fn ids(letters: &DeadLetters) -> Vec<Uuid> {
    let mut scan = letters.scan(Filter::new(), u64::MAX).await.expect("nobody else looks");
    let mut ids = Vec::new();
    while let Some(info) = scan.next().await.unwrap() {
        ids.extend(info.id);
    }
    scan.end().await;
    ids
}

pub(crate) async fn a_dead_letter_scan_is_read_only_and_exclusive(world: World) {
    for (case, kind) in [("look", QueueKind::Classic), ("look.quorum", QueueKind::Quorum)] {
        let config = queue(case).kind(kind);
        let dead = with_dead(&world, &config, &[("a", "fatal"), ("b", "exhausted"), ("c", "fatal")]).await;
        let letters = letters(&world, &config).await;
        let mut scan = letters.scan(Filter::new().cause("fatal"), 10).await.unwrap();
        let first = scan.next().await.unwrap().unwrap();
        assert_eq!((first.id, &*first.cause, &*first.reason), (Some(dead[0]), "fatal", "a is broken"));
        assert_eq!(
            (first.job_type.as_deref(), &first.queue, first.attempts),
            (Some("job"), &config.name, Some(4))
        );
        let second = letters.scan(Filter::new(), 1).await.unwrap_err().to_string();
        assert_eq!(
            second,
            format!("another scan of {}.dead is running: try again when it is over", config.name)
        );
        assert_eq!(scan.next().await.unwrap().unwrap().id, Some(dead[2]));
        assert_eq!(scan.next().await.unwrap(), None);
        // Simulate a crash during the scan.
        drop(scan);
        queuey_tests::eventually("all are back", async || letters.count().await.unwrap() == 3).await;
        assert_eq!(ids(&letters).await, dead);
        let whole = letters.get(dead[1]).await.unwrap().unwrap();
        assert_eq!(whole.envelope.unwrap().payload.get(), "\"b\"");
        assert_eq!(letters.get(Uuid::nil()).await.unwrap(), None);
        assert_eq!(ids(&letters).await, dead);
    }
}

pub(crate) async fn replay_moves_only_matching_dead_letters(world: World) {
    let config = queue("replay");
    let dead =
        with_dead(&world, &config, &[("a", "fatal"), ("b", "exhausted"), ("c", "fatal"), ("d", "fatal")])
            .await;
    let letters = letters(&world, &config).await;
    let fatal = || Replay::of(Filter::new().cause("fatal")).limit(2);
    let rehearsed = letters.replay(fatal().dry_run()).await.unwrap();
    assert_eq!((rehearsed.replayed, rehearsed.remaining), (2, 4));
    let report = letters.replay(fatal()).await.unwrap();
    assert_eq!(
        (report.replayed, report.skipped, report.failed, report.remaining),
        (2, 0, 0, 2),
        "{report:?}"
    );
    assert_eq!(ids(&letters).await, [dead[1], dead[3]]);
    let mut stream = consumer(&world, &config).await;
    for expected in ["a", "c"] {
        let delivery = next(&mut stream).await;
        let job = delivery.envelope();
        assert_eq!(
            (label(&*delivery), job.attempt, job.deferrals, job.replays),
            (expected.to_owned(), 1, 0, 1)
        );
        assert!(job.age() < Duration::from_secs(60) && dead.contains(&job.job_id));
        delivery.ack().await.unwrap();
    }
    let kept = letters.replay(Replay::of(Filter::new()).keep_attempts()).await.unwrap();
    assert_eq!(
        (kept.replayed, kept.skipped, kept.remaining),
        (1, 1, 1),
        "an exhausted one would die at once"
    );
    let again = next(&mut stream).await;
    assert_eq!(
        (label(&*again), again.envelope().attempt, again.envelope().deferrals),
        ("d".to_owned(), 4, 2)
    );
}

pub(crate) async fn replay_skips_and_reports_malformed_messages(world: World) {
    let config = queue("foreign");
    with_dead(&world, &config, &[("a", "fatal")]).await;
    let mut stream = consumer(&world, &config).await;
    world.operator.publish_bytes(&config.name, b"no job").await;
    assert!(matches!(next_item(&mut stream).await, Some(Err(Error::Malformed { .. }))));
    let letters = letters(&world, &config).await;
    queuey_tests::eventually("both are there", async || letters.count().await.unwrap() == 2).await;
    let report = letters.replay(Replay::default()).await.unwrap();
    assert_eq!((report.replayed, report.skipped, report.remaining), (1, 1, 1));
    assert_eq!(report.stayed[0].1, "it is not a job");
    let elsewhere = letters.replay(Replay::default().to("nowhere")).await.unwrap();
    assert_eq!((elsewhere.replayed, elsewhere.failed), (0, 0));
    let malformed = Filter::new().cause("malformed");
    assert_eq!((letters.remove(malformed).await.unwrap().done, letters.count().await.unwrap()), (1, 0));
}

pub(crate) async fn replay_to_a_missing_queue_keeps_the_dead_letters(world: World) {
    let config = queue("gone");
    let dead = with_dead(&world, &config, &[("a", "fatal"), ("b", "fatal")]).await;
    let letters = letters(&world, &config).await;
    let report = letters.replay(Replay::default().to("nowhere")).await.unwrap();
    assert_eq!((report.replayed, report.failed, report.remaining), (0, 2, 2));
    assert!(report.stayed[0].1.contains("there is no queue `nowhere`"), "{report:?}");
    assert_eq!(ids(&letters).await, dead);
}

pub(crate) async fn replay_resets_the_age_of_a_job(world: World) {
    queue_set!(Set {
        Work: |queue| queue
            .retry(RetryPolicy::fixed(3, Duration::from_secs(1)).give_up_after(Duration::from_secs(3_600)))
    });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "old")]
    struct Old;
    let config = Set::Work.config();
    declared(&world, &config).await;
    let mut old = Envelope::new(&Old).unwrap();
    old.enqueued_at_ms -= 3 * 86_400_000;
    let dead_queue = world.operable.dead_letter_queue(&config.name);
    let death = Death::new(&config.name, "expired", "too old to be tried again");
    for put in world.operable.put(&dead_queue, &[Message::new(old.to_bytes()).with_death(death)]).await {
        put.unwrap();
    }
    // This failure would dead-letter the job if the replay had kept its age of three days.
    let fails_once = FnHandler::<Old, _>::new(async |_, ctx: JobContext| match ctx.attempt {
        1 => Err(JobError::retryable_msg("not yet")),
        _ if ctx.replays == 1 => Ok(()),
        _ => Err(JobError::fatal_msg("no replay")),
    });
    let worker = Running::start(Worker::<Set>::builder(world.backend.clone()).handler(fails_once)).await;
    let report = letters(&world, &config).await.replay(Replay::default()).await.unwrap();
    assert_eq!(report.replayed, 1, "{report:?}");
    worker.until_ended(1).await;
    assert_eq!(worker.handle.stats().succeeded, 1);
    worker.stop().await;
}

pub(crate) async fn export_and_import_preserve_every_byte(world: World) {
    let config = queue("export");
    let dead = with_dead(&world, &config, &[("a", "fatal"), ("b", "exhausted")]).await;
    let dead_queue = world.operable.dead_letter_queue(&config.name);
    let death = || Death::new(&config.name, "fatal", "why");
    let mut odd = job(&config, "x").to_bytes();
    odd.truncate(odd.len() - 4);
    odd.extend_from_slice(br#"{"n": 340282366920938463463374607431768211455, "f":1.50},"later":[1]}"#);
    let foreign = [
        Message::new(odd).with_death(death()),
        Message::new(b"\xff\0 no job\n".to_vec()).with_death(death()),
    ];
    for put in world.operable.put(&dead_queue, &foreign).await {
        put.unwrap();
    }
    let letters = letters(&world, &config).await;
    let all = async || {
        let mut scan = letters.scan(Filter::new(), u64::MAX).await.unwrap();
        let mut all = Vec::new();
        while let Some(letter) = scan.next_letter().await.unwrap() {
            all.push(letter);
        }
        scan.end().await;
        all
    };
    let before = all().await;
    let mut file = Vec::new();
    assert_eq!(letters.export(&mut file, Filter::new(), true).await.unwrap().done, 4);
    assert_eq!((letters.count().await.unwrap(), file.iter().filter(|byte| **byte == b'\n').count()), (0, 4));
    let report = import(&*world.operable, &*file, Import::to_dead()).await;
    assert_eq!((report.imported, report.last_line, report.stopped), (4, 4, None));
    assert_eq!(all().await, before);
    if world.is_quorum() {
        // A quorum queue delivers the malformed message first, because a missing priority counts as 4.
        let first_line = file.iter().position(|byte| *byte == b'\n').unwrap() + 1;
        file.rotate_left(first_line);
    }
    // Importing as jobs stops at the first malformed message and reports its line.
    let report = import(&*world.operable, &*file, Import::as_jobs().from_line(2)).await;
    assert_eq!((report.imported, report.last_line), (2, 3));
    assert!(report.stopped.is_some_and(|(line, why)| line == 4 && why.contains("not a job")));
    // Lines after the bad line are not imported, so resuming creates no duplicates.
    let lines: Vec<&[u8]> = file.split_inclusive(|byte| *byte == b'\n').collect();
    let elsewhere = String::from_utf8(lines[0].to_vec()).unwrap().replace(&config.name, "nowhere");
    for (wrong, why) in [
        (lines[3], "not a job"),
        (elsewhere.as_bytes(), "there is no queue"),
        (b"\xff\n", "it can't be read"),
        (b"{}\n", ""),
    ] {
        let mixed = [lines[0], wrong, lines[1]].concat();
        let report = import(&*world.operable, &*mixed, Import::as_jobs()).await;
        assert_eq!((report.imported, report.last_line, report.behind), (1, 1, 0), "{report:?}");
        assert!(
            report.stopped.as_ref().is_some_and(|(line, said)| *line == 2 && said.contains(why)),
            "{report:?}"
        );
    }
    let mut stream = consumer(&world, &config).await;
    assert_eq!(next(&mut stream).await.envelope().job_id, dead[1]);
}
