//! Late and failing jobs, as the health of two workers and the doctor see them.

use std::{
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    time::Duration,
};

use queuey::{Pause, QueueSet, ops::Fleet, worker_monitoring::CheckState};
use queuey_ops::{Severity, examine_all};
use queuey_tests::{Running, captured};
use tokio::time::sleep;

use crate::fixtures::*;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
enum Shop {
    #[queue(start_within = "30s", concurrency = 2)]
    Mails,
    #[queue(start_within = "1h", concurrency = 2)]
    Bulk,
    #[queue(concurrency = 2)]
    Plain,
    #[queue(start_within = "30s", shards = 1, concurrency = 2)]
    Ledger,
}

/// The course of a job until the application is repaired.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum Does {
    Take(u32),
    Fail,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "reset")]
struct Reset(Does);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "report")]
struct Report(Does);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Bulk, name = "import")]
struct Import(Does);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Plain, name = "sweep")]
struct Sweep(Does);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Ledger, name = "book", key = 1)]
struct Book(Does, u32);

struct Site {
    backend: Arc<MemoryBackend>,
    producer: Producer<Shop>,
    workers: Vec<Running>,
    is_repaired: Arc<AtomicBool>,
}

impl Site {
    async fn start() -> Self {
        let backend = Arc::new(MemoryBackend::new());
        let producer = Producer::new(backend.clone()).await.unwrap();
        let mut site = Site { backend, producer, workers: Vec::new(), is_repaired: Arc::default() };
        site.add_workers(true).await;
        site
    }

    async fn add_workers(&mut self, has_control: bool) {
        for _ in 0..2 {
            let builder = Worker::<Shop>::builder(self.backend.clone())
                .control(has_control)
                .handler(self.handler(|job: Reset| job.0))
                .handler(self.handler(|job: Report| job.0))
                .handler(self.handler(|job: Import| job.0))
                .handler(self.handler(|job: Sweep| job.0))
                .handler(self.handler(|job: Book| job.0));
            self.workers.push(Running::start(builder).await);
        }
        sleep(SECOND).await;
    }

    async fn stop_workers(&mut self) {
        for worker in self.workers.drain(..) {
            worker.stop().await;
        }
    }

    fn handler<J: Job>(&self, does: fn(J) -> Does) -> impl JobHandler<Job = J> + use<J> {
        FnHandler::<J, _>::with(self.is_repaired.clone(), move |is_repaired, job, _| {
            act(does(job), is_repaired)
        })
    }

    async fn add<J: Job<Queue = Shop>>(&self, count: u32, job: impl Fn(u32) -> J) {
        for number in 0..count {
            self.producer.enqueue(&job(number)).await.unwrap();
        }
    }

    /// Returns the workers' degraded checks, except those of the slots.
    fn checks(&self) -> String {
        let healths = Vec::from_iter(self.workers.iter().map(|worker| worker.handle.health()));
        assert!(healths.iter().all(|health| health.live && health.ready), "{healths:?}");
        let checks = healths.iter().flat_map(|health| &health.checks);
        let degraded = checks.filter(|check| check.state != CheckState::Ok && check.name != "slots");
        Vec::from_iter(degraded.map(|check| format!("{}: {}", check.name, check.detail))).join("\n")
    }

    /// Returns the findings that are not fine.
    async fn findings(&self) -> String {
        let known = Vec::from_iter(Shop::all().iter().map(Shop::config));
        let mut findings = examine_all(&*self.backend, None, &known, None).await;
        findings.retain(|finding| finding.severity != Severity::Fine && finding.about != "management");
        Vec::from_iter(findings.iter().map(|it| format!("{}: {}", it.severity.as_str(), it.detail)))
            .join("\n")
    }

    async fn assert_quiet(&self) {
        assert_eq!([self.checks(), self.findings().await], ["", ""]);
    }

    async fn assert_recovers(&self) {
        self.is_repaired.store(true, SeqCst);
        sleep(3 * MINUTE).await;
        assert_eq!(self.findings().await, "");
        // A worker that gets no further job of a failing type can't see its successes.
        sleep(13 * MINUTE).await;
        self.assert_quiet().await;
    }
}

async fn act(does: Does, is_repaired: Arc<AtomicBool>) -> JobResult {
    match does {
        Does::Fail if !is_repaired.load(SeqCst) => {
            return Err(JobError::retry_after(20 * SECOND, "status 503"));
        }
        Does::Fail => {}
        Does::Take(seconds) => {
            for _ in (0..seconds).take_while(|_| !is_repaired.load(SeqCst)) {
                sleep(SECOND).await;
            }
        }
    }
    Ok(())
}

#[track_caller]
fn assert_has_line(text: &str, parts: &[&str]) {
    assert!(text.lines().any(|line| parts.iter().all(|part| line.contains(part))), "{parts:?} in {text:?}");
}

#[tokio::test(start_paused = true)]
async fn ready_jobs_without_a_worker_are_reported() {
    let mut site = Site::start().await;
    site.stop_workers().await;
    site.assert_quiet().await;
    site.add(3, |_| Reset(Does::Take(0))).await;
    assert_has_line(&site.findings().await, &["warning", "`shop.mails`", "no worker"]);
    site.add_workers(true).await;
    site.assert_quiet().await;
}

#[tokio::test(start_paused = true)]
async fn one_failing_type_in_twenty_is_named_with_its_error_and_its_beginning() {
    let site = Site::start().await;
    for _ in 0..60 {
        site.add(1, |_| Report(Does::Fail)).await;
        site.add(19, |_| Reset(Does::Take(0))).await;
        sleep(3 * SECOND).await;
    }
    let (checks, findings) = (site.checks(), site.findings().await);
    assert_has_line(&checks, &["job report", "`shop.mails`"]);
    assert!(!checks.contains("503"), "health has no login: {checks}");
    assert_has_line(&findings, &["warning", "`report`", "`shop.mails`", "status 503", "3m ago", "`queuey "]);
    assert_eq!(findings.lines().count(), 1, "{findings}");
    site.assert_recovers().await;
}

#[tokio::test(start_paused = true)]
async fn broken_jobs_that_keep_retrying_are_no_outage() {
    let mut site = Site::start().await;
    site.add(1, |_| Sweep(Does::Fail)).await;
    site.add(500, |number| Reset(if number % 50 == 25 { Does::Fail } else { Does::Take(0) })).await;
    for minute in 0..6 {
        sleep(MINUTE).await;
        site.assert_quiet().await;
        if minute == 3 {
            site.stop_workers().await;
            site.add_workers(true).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_flood_and_hanging_handlers_put_their_queue_behind_and_name_their_type() {
    for (seconds, reports) in [(5, 200), (3_600, 200), (3_600, 4)] {
        let (log, _guard) = captured();
        let site = Site::start().await;
        for _ in 0..reports {
            site.add(1, |_| Report(Does::Take(seconds))).await;
            sleep(SECOND / 100).await;
        }
        site.add(1, |_| Reset(Does::Take(0))).await;
        sleep(20 * SECOND).await;
        site.assert_quiet().await;
        sleep(MINUTE).await;
        assert_has_line(&site.checks(), &["queue shop.mails", "behind", "wait 1m", "30s", "`report`"]);
        let findings = site.findings().await;
        assert_has_line(&findings, &["warning", "`shop.mails` is behind", "30s", "`report`", "`queuey "]);
        assert_eq!(findings.lines().count(), 1, "{findings}");
        assert_has_line(&log.text(), &["WARN", "shop.mails", "behind"]);
        site.assert_recovers().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_backlog_within_its_target_and_long_jobs_without_a_backlog_are_quiet() {
    let site = Site::start().await;
    site.add(100, |_| Import(Does::Take(60))).await;
    site.add(2, |_| Report(Does::Take(500))).await;
    for _ in 0..3 {
        sleep(6 * MINUTE).await;
        site.assert_quiet().await;
    }
}

#[tokio::test(start_paused = true)]
async fn without_a_target_only_the_tools_warn_after_a_quarter_of_an_hour() {
    let site = Site::start().await;
    site.add(100, |_| Sweep(Does::Take(60))).await;
    sleep(14 * MINUTE).await;
    assert!(!site.findings().await.contains("behind"));
    sleep(3 * MINUTE + 40 * SECOND).await;
    assert_has_line(&site.findings().await, &["`shop.plain` is behind", "`sweep`", "`start_within`"]);
    assert_eq!(site.checks(), "");
}

#[tokio::test(start_paused = true)]
async fn an_ordered_queue_is_behind_for_lack_of_slots_and_not_for_the_line_of_one_key() {
    let mut site = Site::start().await;
    site.add(12, |_| Book(Does::Take(10), 0)).await;
    sleep(75 * SECOND).await;
    site.assert_quiet().await;
    site.stop_workers().await;
    site.add_workers(true).await;
    sleep(5 * SECOND).await;
    site.assert_quiet().await;
    site.add(60, |number| Book(Does::Take(10), number % 4)).await;
    sleep(2 * MINUTE).await;
    assert_has_line(&site.checks(), &["queue shop.ledger", "behind"]);
}

#[tokio::test(start_paused = true)]
async fn a_pause_is_reported_after_an_hour_also_across_a_deploy() {
    let mut site = Site::start().await;
    let mut fleet = Fleet::join(&site.backend, "shop.control", "ana").await.unwrap();
    fleet.pause(vec!["shop.mails".into()], Pause::new("ana", "maintenance")).await.unwrap();
    site.stop_workers().await;
    site.add(3, |_| Reset(Does::Take(0))).await;
    sleep(59 * MINUTE).await;
    site.add_workers(true).await;
    site.assert_quiet().await;
    sleep(2 * MINUTE).await;
    assert_has_line(&site.findings().await, &["warning", "ana", "`queuey queue resume shop.mails`"]);
    fleet.resume(vec!["shop.mails".into()]).await.unwrap();
    site.assert_recovers().await;
}

#[tokio::test(start_paused = true)]
async fn without_reports_the_doctor_says_that_it_does_not_know() {
    let mut site = Site::start().await;
    site.stop_workers().await;
    site.add_workers(false).await;
    site.add(200, |_| Report(Does::Take(5))).await;
    sleep(MINUTE).await;
    assert_has_line(&site.checks(), &["queue shop.mails", "behind"]);
    assert_has_line(&site.findings().await, &["unseen", "`shop.mails`"]);
    assert_has_line(&site.findings().await, &["warning", "`shop.mails`", "`control(false)`"]);
    let findings = examine_all(&*site.backend, None, &[], None).await;
    assert!(findings.iter().any(|it| it.severity == Severity::Unseen && it.about == "jobs"), "{findings:?}");
}
