//! `#[handler(breaker)]`, beside a service that hangs or fails.

use std::collections::HashMap;

use queuey::{Error, FnBatchHandler, error_details::BuildError, job_handling::Breaker, ops::Fleet};
use queuey_core::control::QueueReport;
use queuey_ops::{Severity, examine_all};
use queuey_tests::{captured, is_long};
use tokio::time::{Instant, sleep};

use super::*;

const MINUTE: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "outage")]
enum Shop {
    #[queue(max_deferrals = 1, start_within = "45s")]
    Work,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "sync", timeout = "30s")]
struct Synchronize {
    is_broken: bool,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "hook", rate = "50/s", rate_by = 0)]
struct Hook(String);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "export", breaker_by = customer)]
struct Export {
    customer: u32,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "charge")]
struct Charge;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "mail")]
struct Mail;

#[derive(Clone, Copy, Default, PartialEq)]
enum Fault {
    #[default]
    None,
    Hangs,
    Refuses,
    Limits,
}

/// The service behind `sync`, and the records of all handlers.
#[derive(Clone, Default)]
struct World {
    fault: Arc<Mutex<Fault>>,
    calls: Log<Instant>,
    /// The start and the wait of each mail.
    mails: Log<(Instant, Duration)>,
    hooks: Log<String>,
}

#[handler(breaker)]
async fn sync(job: Synchronize, State(world): State<World>) -> JobResult {
    note(&world.calls, Instant::now());
    let fault = *world.fault.lock().unwrap();
    if fault == Fault::Limits {
        return Err(JobError::key_limited(10 * MINUTE, "status 429"));
    }
    sleep(if fault == Fault::Hangs { Duration::MAX } else { SECOND / 10 }).await;
    if job.is_broken || fault == Fault::Refuses { Err(JobError::retryable_msg("status 503")) } else { Ok(()) }
}

#[handler(breaker(failures = 3, max_pause = "20s"))]
async fn hook(Hook(host): Hook, State(world): State<World>) -> JobResult {
    note(&world.hooks, host.clone());
    if host.starts_with("down") { Err(JobError::retryable_msg("status 502")) } else { Ok(()) }
}

#[handler]
async fn export(job: Export) -> JobResult {
    if job.customer == 0 { Err(JobError::retryable_msg("status 500")) } else { Ok(()) }
}

#[handler(concurrency = 1, breaker(at_once))]
async fn charge(_: Charge) -> JobResult {
    Err(JobError::retryable_msg("status 503"))
}

#[handler]
async fn mail(_: Mail, ctx: JobContext, State(world): State<World>) {
    note(&world.mails, (Instant::now(), ctx.age));
}

struct Site {
    fixture: Fixture<Shop>,
    world: World,
    worker: Running,
}

impl Site {
    async fn start() -> Self {
        let fixture = Fixture::<Shop>::new().await;
        let world = World::default();
        let worker =
            Running::start(fixture.builder().control(true).discover_handlers().state(world.clone())).await;
        Site { fixture, world, worker }
    }

    /// Enqueues a job of `sync` and a mail in each second of `time`.
    async fn run_with(&self, fault: Fault, time: Duration) {
        *self.world.fault.lock().unwrap() = fault;
        for _ in 0..time.as_secs() {
            self.fixture.enqueue([Synchronize { is_broken: false }]).await;
            self.fixture.enqueue([Mail]).await;
            sleep(SECOND).await;
        }
    }

    async fn findings(&self) -> Vec<String> {
        let mut findings = examine_all(&*self.fixture.backend, None, &[Shop::Work.config()], None).await;
        findings.retain(|finding| finding.severity >= Severity::Warning);
        findings.into_iter().map(|finding| finding.detail).collect()
    }

    async fn fleet(&self) -> Fleet {
        Fleet::join(&self.fixture.backend, "outage.control", "ana").await.unwrap()
    }

    async fn report(&self) -> QueueReport {
        self.fleet().await.workers().await.unwrap()[0].queues[Shop::Work.name()].clone()
    }

    fn has_check(&self, name: &str) -> bool {
        self.worker.handle.health().checks.iter().any(|check| check.name == name)
    }
}

/// Returns the minutes of an outage.
fn outage() -> u32 {
    if is_long() { 30 } else { 10 }
}

#[tokio::test(start_paused = true)]
async fn a_service_that_hangs_holds_up_no_other_type_and_its_backlog_follows_its_recovery() {
    let (log, _guard) = captured();
    let site = Site::start().await;
    site.run_with(Fault::None, MINUTE).await;
    let began = Instant::now();
    site.run_with(Fault::Hangs, MINUTE).await;
    assert!(details(&site.worker).contains("its breaker is open"), "{}", details(&site.worker));
    site.run_with(Fault::Hangs, (outage() - 1) * MINUTE).await;
    let [behind, failing] = &site.findings().await[..] else { panic!("{:?}", site.findings().await) };
    let wait = format!("its jobs wait {}m", outage() - 1);
    assert!(behind.contains(&wait) && behind.contains("breaker of `sync`"), "{behind}");
    assert!(failing.contains("`sync`") && failing.contains("breaker is open"), "{failing}");

    *site.world.fault.lock().unwrap() = Fault::None;
    let before = site.worker.stats().succeeded;
    sleep(2 * MINUTE).await;
    assert!(site.worker.stats().succeeded > before + 100);
    sleep(10 * MINUTE).await;
    let stats = site.worker.stats();
    assert_eq!((stats.succeeded, stats.dead_total()), (u64::from(2 * (outage() + 1) * 60), 0));
    let longest =
        |from| noted(&site.world.mails).into_iter().filter(|(at, _)| *at >= from).map(|(_, wait)| wait).max();
    assert!(
        longest(began) <= Some(TIMEOUT) && longest(began + 5 * MINUTE) <= Some(SECOND),
        "{:?}",
        longest(began)
    );
    assert_eq!(
        ["the breaker is open", "the breaker is closed"].map(|text| log.text().matches(text).count()),
        [1, 1]
    );
    assert_eq!(site.findings().await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_service_that_refuses_gets_few_calls_and_an_operator_can_close_its_breaker() {
    let site = Site::start().await;
    site.run_with(Fault::Refuses, outage() * MINUTE).await;
    let (calls, seconds) = (noted(&site.world.calls).len() as u64, u64::from(outage()) * 60);
    assert!((seconds / 45..=seconds / 9).contains(&calls), "{calls}");
    *site.world.fault.lock().unwrap() = Fault::None;
    sleep(2 * MINUTE).await;
    assert!(site.worker.stats().succeeded > seconds + 100);
    sleep(MINUTE).await;
    assert_eq!(site.worker.stats().succeeded, 2 * seconds);

    site.run_with(Fault::Refuses, 2 * MINUTE).await;
    *site.world.fault.lock().unwrap() = Fault::None;
    let mut fleet = site.fleet().await;
    let pause = fleet.workers().await.unwrap()[0].queues[Shop::Work.name()].paused_keys[0].clone();
    assert_eq!([&pause.job_type, &pause.key, &pause.reason], ["sync", "", "the breaker is open: status 503"]);
    assert!(fleet.resume_key(Shop::Work.name(), &pause).await.unwrap());
    let calls = noted(&site.world.calls).len();
    site.run_with(Fault::None, SECOND).await;
    assert!(noted(&site.world.calls).len() > calls);
}

#[tokio::test(start_paused = true)]
async fn jobs_that_always_fail_leave_the_breaker_closed_and_become_dead_letters() {
    let site = Site::start().await;
    site.fixture.enqueue((0..500).map(|number| Synchronize { is_broken: number % 50 == 7 })).await;
    site.worker.until_ended(500).await;
    while site.worker.stats().dead_total() < 10 {
        sleep(10 * MINUTE).await;
    }
    let stats = site.worker.stats();
    assert_eq!((stats.succeeded, stats.deferred, stats.retried), (490, 0, 10 * 39));
}

#[tokio::test(start_paused = true)]
async fn the_retries_of_broken_jobs_keep_no_breaker_open() {
    let site = Site::start().await;
    site.fixture.enqueue((0..20).map(|_| Synchronize { is_broken: true })).await;
    sleep(10 * MINUTE).await;
    assert!(site.has_check("job sync"));
    site.run_with(Fault::None, 2 * MINUTE).await;
    assert_eq!(site.worker.stats().succeeded, 2 * 120);
}

#[tokio::test(start_paused = true)]
async fn an_open_key_pauses_only_itself_and_only_several_make_their_type_fail() {
    let site = Site::start().await;
    let call = async |hosts: &[&str]| {
        for _ in 0..120 {
            site.fixture.enqueue(hosts.iter().map(|host| Hook((*host).to_owned()))).await;
            sleep(SECOND).await;
        }
    };
    call(&["down"]).await;
    assert!(!site.has_check("job hook"), "{}", details(&site.worker));
    let reports = site.fleet().await.workers().await.unwrap();
    assert_eq!(
        Vec::from_iter(reports[0].queues[Shop::Work.name()].paused_keys.iter().map(|pause| &pause.key)),
        ["down"]
    );
    call(&["down", "up"]).await;
    let mut calls = HashMap::<_, u32>::new();
    for host in noted(&site.world.hooks) {
        *calls.entry(host).or_default() += 1;
    }
    assert!(calls["up"] == 120 && calls["down"] < 40, "{calls:?}");
    sleep(3 * MINUTE).await;
    call(&["down", "down 2", "down 3"]).await;
    assert!(site.has_check("job hook"), "{}", details(&site.worker));
}

#[tokio::test(start_paused = true)]
async fn the_wait_behind_the_breaker_of_a_type_counts_while_it_is_open_and_afterwards() {
    let site = Site::start().await;
    site.run_with(Fault::Refuses, 40 * SECOND).await;
    site.fixture.enqueue((0..300).map(|_| Synchronize { is_broken: false })).await;
    sleep(MINUTE).await;
    // Between the returns of the burst, no job arrives for a while.
    for _ in 0..24 {
        let wait_ms = site.report().await.activity.unwrap().wait_ms;
        assert!(wait_ms > 45_000, "{wait_ms}");
        sleep(5 * SECOND).await;
    }
    assert!(site.findings().await[0].contains("is behind"), "{:?}", site.findings().await);
    let report = site.report().await;
    assert!(report.paused_keys[0].wait_ms > Some(170_000), "{:?}", report.paused_keys);
    let totals = report.activity.unwrap().types["sync"].totals;
    assert!(totals.wait_ms / totals.waits > 170_000, "{totals:?}");

    *site.world.fault.lock().unwrap() = Fault::None;
    let mut latency = None;
    while site.worker.stats().succeeded < 40 + 340 {
        sleep(SECOND / 10).await;
        latency = latency.max(site.worker.stats().latency);
    }
    assert!(latency > Some(3 * MINUTE), "{latency:?}");
    sleep(2 * MINUTE).await;
    assert_eq!(site.findings().await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn the_pause_of_a_whole_type_counts_as_a_wait_of_its_queue() {
    let site = Site::start().await;
    site.run_with(Fault::Limits, 30 * SECOND).await;
    assert!(site.findings().await.iter().all(|finding| !finding.contains("is behind")));
    site.run_with(Fault::Limits, MINUTE).await;
    let findings = site.findings().await;
    assert!(findings.iter().any(|finding| finding.contains("is behind")), "{findings:?}");
    assert_eq!(noted(&site.world.calls).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_customer_has_its_own_breaker_without_a_rate_and_only_its_row_shows_its_wait() {
    let site = Site::start().await;
    site.fixture.enqueue((0..500).map(|_| Export { customer: 0 })).await;
    sleep(3 * MINUTE).await;
    site.fixture.enqueue((1..=20).map(|customer| Export { customer })).await;
    sleep(SECOND).await;
    let stats = site.worker.stats();
    assert!(stats.succeeded == 20 && stats.retried < 40, "{stats:?}");
    let report = site.report().await;
    let [pause] = &report.paused_keys[..] else { panic!("{:?}", report.paused_keys) };
    assert!(pause.key == "0" && pause.wait_ms > Some(170_000), "{pause:?}");
    assert!(report.activity.unwrap().types["export"].totals.longest_wait_ms < 1_000);
    assert_eq!(site.findings().await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn an_option_opens_the_breaker_of_a_type_at_once() {
    let site = Site::start().await;
    site.fixture.enqueue((0..50).map(|_| Charge)).await;
    sleep(SECOND).await;
    assert_eq!(site.worker.stats().started, 5);
    assert_eq!(site.report().await.paused_keys[0].job_type, "charge");
}

#[tokio::test]
async fn a_breaker_that_cannot_work_is_refused() {
    queuey_tests::queue_set!(Set { Plain: with_defaults, Ordered: |queue| with_defaults(queue).shards(2) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Ordered, name = "book", key = 0)]
    struct Book(u32);
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Plain, name = "call")]
    struct Call;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Plain, name = "import", concurrency = 1, concurrency_group = "api")]
    struct Import;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Plain, name = "export", concurrency = 1, concurrency_group = "api")]
    struct Export;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Plain, name = "index", breaker_by = 0)]
    struct Index(u32);

    async fn refusal<J: Job<Queue = Set>>(breaker: Breaker) -> String {
        let handler = FnHandler::<J, _>::new(async |_, _| Ok(())).breaker(breaker);
        let Err(Error::Build(errors)) = Fixture::<Set>::new().await.builder().handler(handler).build().await
        else {
            return String::new();
        };
        errors
            .iter()
            .filter(|error| matches!(error, BuildError::InvalidBreaker { .. }))
            .map(ToString::to_string)
            .collect()
    }
    assert!(refusal::<Book>(Breaker::new()).await.contains("block their shard"));
    assert!(refusal::<Import>(Breaker::new()).await.contains("concurrency group `api`"));
    assert!(refusal::<Export>(Breaker::new()).await.contains("concurrency group `api`"));
    assert!(refusal::<Call>(Breaker::new().failures(1)).await.contains("`failures`"));
    assert!(refusal::<Call>(Breaker::new().max_pause(Duration::ZERO)).await.contains("`max_pause`"));
    assert_eq!(refusal::<Call>(Breaker::new()).await, "");

    let batches = FnBatchHandler::<Index, _>::new(10, async |_| Ok(()));
    let built = Fixture::<Set>::new().await.builder().batch_handler(batches).build().await;
    assert!(built.is_err_and(|error| error.to_string().contains("`breaker_by`")));
}
