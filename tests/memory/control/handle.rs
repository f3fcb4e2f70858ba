//! The handle of a queue: its counts, its pause and its clear.

use std::time::{Duration, UNIX_EPOCH};

use queuey::{
    Backend, Pause,
    ops::{Clear, Filter, Fleet, QueueAccess, QueueError, QueueHandle},
};
use queuey_core::{
    backend::now_ms,
    control::{Change, ControlState, Member},
};
use queuey_ops::{Severity, examine_all};
use queuey_tests::{Hooked, Running};
use tokio::time::{Instant, sleep, timeout};

use crate::fixtures::{faulty_backend::Faulty, *};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "admin")]
enum Shop {
    Mails,
    Other,
    #[queue(shards = 2)]
    Ledger,
}

/// A job that runs for this number of seconds.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "mail")]
struct Mail(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "empty")]
struct Empty;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Other, name = "other")]
struct Other;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Ledger, name = "book", key = account)]
struct Book {
    account: u32,
    seconds: u64,
}

struct Site {
    backend: Arc<MemoryBackend>,
    producer: Producer<Shop>,
    mails: QueueHandle,
    /// The seconds of each job that has finished.
    finished: Log<u64>,
}

impl Site {
    async fn new() -> Self {
        let backend = Arc::new(MemoryBackend::new());
        let producer = Producer::new(backend.clone()).await.unwrap();
        Site { mails: producer.queue(Shop::Mails), backend, producer, finished: Log::default() }
    }

    async fn worker(&self, has_control: bool) -> Running {
        self.worker_on(self.backend.clone(), has_control).await
    }

    async fn worker_on(&self, backend: Arc<dyn Backend>, has_control: bool) -> Running {
        let run = async |finished: Log<u64>, seconds| {
            sleep(Duration::from_secs(seconds)).await;
            note(&finished, seconds);
            Ok(())
        };
        let clear = async |mails: QueueHandle, _, _| Ok(mails.clear().await.map(drop)?);
        let builder = Worker::<Shop>::builder(backend)
            .queues(&[Shop::Mails, Shop::Ledger])
            .concurrency(1)
            .control(has_control)
            .handler(FnHandler::<Mail, _>::with(self.finished.clone(), move |log, job, _| run(log, job.0)))
            .handler(FnHandler::<Book, _>::with(self.finished.clone(), move |log, job, _| {
                run(log, job.seconds)
            }))
            .handler(FnHandler::<Empty, _>::with(self.mails.clone(), clear));
        let worker = Running::start(builder).await;
        sleep(SECOND).await;
        worker
    }

    /// Starts a mail of a minute, behind which mails of a second wait.
    async fn block_with(&self, waiting: usize) {
        self.producer.enqueue(&Mail(60)).await.unwrap();
        self.producer.try_enqueue_many(&Vec::from_iter((0..waiting).map(|_| Mail(1)))).await.unwrap();
        sleep(SECOND).await;
    }

    async fn fleet(&self) -> Fleet {
        Fleet::join(&self.backend, "admin.control", "ana").await.unwrap()
    }

    async fn member(&self) -> Member {
        Member::join(&*self.backend, "admin.control", ControlState::default()).await.unwrap()
    }

    async fn warnings(&self) -> Vec<String> {
        let findings = examine_all(&*self.backend, None, &[Shop::Mails.config()], None).await;
        Vec::from_iter(findings.into_iter().filter(|it| it.severity >= Severity::Warning).map(|it| it.detail))
    }

    async fn pause(&self) -> Option<Pause> {
        self.mails.counts().await.unwrap().pause
    }
}

#[tokio::test(start_paused = true)]
async fn a_count_that_needs_a_missing_source_is_none() {
    let site = Site::new().await;
    site.producer.enqueue(&Mail(60)).await.unwrap();
    site.producer.enqueue_after(&Mail(1), HOUR).await.unwrap();
    let counts = site.mails.counts().await.unwrap();
    assert_eq!([counts.ready, counts.delayed, counts.dead], [1, 1, 0].map(Some));
    assert_eq!([counts.running, counts.workers, counts.held, counts.in_flight], [None; 4]);
    assert_eq!(counts.is_paused, None);

    let _worker = site.worker(true).await;
    let counts = site.mails.counts().await.unwrap();
    assert_eq!([counts.ready, counts.running, counts.workers], [0, 1, 1].map(Some));
    assert_eq!(counts.is_paused, Some(false));
    let _deaf = site.worker(false).await;
    assert_eq!(site.mails.counts().await.unwrap().running, None);
    assert_eq!(site.mails.dead().await.unwrap().count().await.unwrap(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_pause_that_a_worker_ignores_is_an_error_and_its_clear_changes_nothing() {
    let site = Site::new().await;
    let deaf = site.worker(false).await;
    site.block_with(50).await;
    let error = site.mails.pause("why").await.unwrap_err();
    assert!(matches!(error, QueueError::NoControlLog { .. }), "{error}");
    assert!(matches!(site.mails.clear().await, Err(QueueError::Refused { .. })));

    let _worker = site.worker(true).await;
    assert!(matches!(site.mails.clear().await, Err(QueueError::Refused { .. })));
    assert_eq!(site.pause().await, None);
    let error = site.mails.pause("why").await.unwrap_err();
    assert!(matches!(error, QueueError::NotObeyed { workers: 1, .. }), "{error}");
    assert_eq!(site.mails.counts().await.unwrap().is_paused, None);

    deaf.stop().await;
    site.mails.clone().by("ana").pause("why").await.unwrap();
    let counts = site.mails.counts().await.unwrap();
    assert_eq!((counts.is_paused, counts.pause), (Some(true), Some(Pause::new("ana", "why"))));
    site.mails.resume().await.unwrap();
    sleep(HOUR).await;
    assert_eq!(noted(&site.finished).iter().filter(|seconds| **seconds == 1).count(), 50);
}

#[tokio::test(start_paused = true)]
async fn a_dropped_clear_goes_on_and_spares_the_running_job_and_all_later_ones() {
    let site = Site::new().await;
    let _worker = site.worker(true).await;
    site.block_with(600).await;
    site.producer.enqueue_after(&Mail(1), HOUR / 2).await.unwrap();
    site.producer.enqueue(&Other).await.unwrap();
    site.producer.enqueue(&Mail(1)).await.unwrap();
    timeout(Duration::ZERO, site.mails.clear()).await.unwrap_err();
    for _ in 0..20 {
        site.producer.enqueue(&Mail(2)).await.unwrap();
        site.producer.enqueue_after(&Mail(2), HOUR / 2).await.unwrap();
        sleep(SECOND / 4).await;
    }
    sleep(HOUR).await;
    assert_eq!(noted(&site.finished), [vec![60], vec![2; 40]].concat());
    assert_eq!(site.backend.pending(Shop::Other).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_clear_waits_until_a_worker_has_returned_its_jobs_and_names_one_that_takes_too_long() {
    for (seconds, is_complete) in [(0, true), (10, true), (40, false)] {
        let site = Site::new().await;
        let slow = Faulty::passing(MemoryBackend::clone(&site.backend))
            .settling(move || Box::pin(sleep(Duration::from_secs(seconds))));
        let _worker = site.worker_on(Arc::new(Hooked(slow)), true).await;
        site.block_with(10).await;
        let began = Instant::now();
        let report = site.mails.clear().await.unwrap();
        assert_eq!(report.is_complete(), is_complete, "{report:?}");
        assert_eq!(report.gaps.iter().any(|gap| gap.text.contains("has not confirmed")), !is_complete);
        assert!(began.elapsed() < Duration::from_secs(seconds.min(30) * 3 / 2 + 3), "{:?}", began.elapsed());
        sleep(HOUR).await;
        assert_eq!(noted(&site.finished) == [60], is_complete, "{seconds} s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_handler_can_clear_its_own_queue() {
    let site = Site::new().await;
    site.producer.enqueue(&Empty).await.unwrap();
    site.producer.try_enqueue_many(&[Mail(1), Mail(1)]).await.unwrap();
    let worker = site.worker(true).await;
    sleep(HOUR).await;
    assert_eq!((worker.stats().succeeded, noted(&site.finished).len()), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_clear_restores_an_earlier_pause_and_refuses_a_second_clear() {
    let site = Site::new().await;
    let _worker = site.worker(true).await;
    site.block_with(20).await;
    // During a short pause, the prefetched jobs stay in the worker.
    let short = Pause::new("ana", "short").until_ms(now_ms() + 120_000);
    site.fleet().await.pause(vec![Shop::Mails.name().to_owned()], short.clone()).await.unwrap();
    let later = async {
        sleep(2 * SECOND).await;
        site.mails.clear().await
    };
    let (first, second) = tokio::join!(site.mails.clear(), later);
    assert_eq!(first.unwrap().removed, 20);
    assert!(second.unwrap_err().to_string().contains("another clear"));
    assert_eq!(site.pause().await, Some(short));

    site.mails.pause("long").await.unwrap();
    site.producer.enqueue(&Mail(1)).await.unwrap();
    assert_eq!(site.mails.clear().await.unwrap().removed, 1);
    assert_eq!(site.pause().await.unwrap().why, "long");
}

#[tokio::test(start_paused = true)]
async fn the_doctor_names_the_pause_of_a_crashed_clear_which_only_its_own_filter_finishes() {
    let site = Site::new().await;
    let _worker = site.worker(true).await;
    site.block_with(0).await;
    site.producer.enqueue(&Mail(3)).await.unwrap();
    site.producer.enqueue_with(&Mail(1), EnqueueOptions::now().tag("wrong")).await.unwrap();
    let observer = async {
        let pause = loop {
            if let Some(pause) = site.pause().await {
                break pause;
            }
        };
        let record = site.member().await.state().clear_of(&pause).unwrap().clone();
        Change::PauseForClear(vec![Shop::Mails.name().to_owned()], pause, record)
    };
    let filter = Filter::new().tag("wrong");
    let (report, pause) = tokio::join!(site.mails.clear_with(Clear::new().filter(filter.clone())), observer);
    // A crash leaves this pause, and a job from before the cut-off.
    site.member().await.change(&pause, "ana").await.unwrap();
    let late = site.producer.enqueue_with(&Mail(2), EnqueueOptions::now().tag("wrong")).await.unwrap();
    let mut left = site.backend.pending(Shop::Mails).into_iter().find(|job| job.job_id == late).unwrap();
    left.enqueued_at_ms -= 60_000;
    site.backend.publish(&left, None).await.unwrap();

    assert_eq!(site.warnings().await, [""; 0]);
    sleep(270 * SECOND).await;
    let [warning] = &site.warnings().await[..] else { panic!("{:?}", site.warnings().await) };
    assert!(warning.contains("`queuey queue clear admin.mails --finish 20"), "{warning}");
    assert!(!site.pause().await.unwrap().why.contains("wrong"));
    // Neither another filter nor a stopped repetition ends that pause.
    let until = report.unwrap().until;
    for other in [
        Clear::new(),
        Clear::new().until(until),
        Clear::new().until(until).filter(filter.clone().job_type("empty")),
        Clear::finish(until).filter(Filter::new().job_type("mail")),
        Clear::finish(until - SECOND),
    ] {
        assert!(matches!(site.mails.clear_with(other).await, Err(QueueError::Refused { .. })));
    }
    let stopped = Clear::new().until(until).filter(filter);
    stopped.progress().stop();
    assert!(!site.mails.clear_with(stopped).await.unwrap().is_complete());
    assert_eq!(site.warnings().await.len(), 1);
    assert_eq!(site.mails.clear_with(Clear::finish(until)).await.unwrap().removed, 1);
    sleep(HOUR).await;
    assert_eq!(noted(&site.finished), [60, 3, 2]);
    assert!(!serde_json::to_string(site.member().await.state()).unwrap().contains("wrong"));
}

#[tokio::test(start_paused = true)]
async fn a_stored_clear_is_finished_and_one_without_a_record_gets_no_command() {
    let site = Site::new().await;
    let _worker = site.worker(true).await;
    let until = UNIX_EPOCH + Duration::from_secs(1_700_000_000);
    let stored = serde_json::from_str(include_str!("../../wire/golden/control_clear.json")).unwrap();
    Member::join(&*site.backend, "admin.control", stored).await.unwrap();
    assert!(site.mails.clear_with(Clear::finish(until)).await.unwrap().is_complete());
    assert_eq!(site.pause().await, None);

    let why = "a clear began at 2023-11-14T22:13:20.001Z; if its process has ended, run `queuey queue clear admin.mails \
        --until 2023-11-14T22:13:20.000Z` WITH THE SAME FILTERS";
    site.mails.pause(why).await.unwrap();
    let mut texts = site.warnings().await;
    for options in [Clear::new(), Clear::new().until(until), Clear::finish(until)] {
        texts.push(site.mails.clear_with(options).await.unwrap_err().to_string());
    }
    assert_eq!(texts.len(), 4);
    for text in texts {
        assert!(text.contains("its filter is unknown") && !text.contains("queue clear"), "{text}");
    }
    site.mails.pause("to repeat the clear").await.unwrap();
    assert!(site.mails.clear_with(Clear::new().until(until)).await.unwrap().is_complete());
}

#[tokio::test(start_paused = true)]
async fn a_clear_waits_a_while_for_the_shard_of_a_running_job() {
    let site = Site::new().await;
    let _worker = site.worker(true).await;
    let ledger = site.producer.queue(Shop::Ledger);
    for (running, is_complete) in [(10, true), (100, false)] {
        for seconds in [running, 1, 1, 1] {
            site.producer.enqueue(&Book { account: 1, seconds }).await.unwrap();
        }
        sleep(SECOND).await;
        let report = ledger.clear().await.unwrap();
        assert_eq!((report.is_complete(), report.removed), (is_complete, if is_complete { 3 } else { 0 }));
        sleep(10 * SECOND).await;
    }
    let filtered = ledger.clear_with(Clear::new().filter(Filter::new().job_type("book"))).await;
    assert!(matches!(filtered, Err(QueueError::Refused { .. })), "{filtered:?}");
    sleep(HOUR).await;
    assert_eq!(noted(&site.finished), [10, 100, 1, 1, 1]);
}
