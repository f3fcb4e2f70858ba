//! A handler with a breaker beside one without, while their service partly works or has a large backlog.

use queuey::job_handling::Breaker;
use queuey_tests::is_long;
use tokio::time::{Instant, sleep, sleep_until};

use super::*;

const MINUTE: Duration = Duration::from_secs(60);
const QUICK: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "partly")]
enum Shop {
    Work,
}

#[derive(Clone, Copy, Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "call")]
struct Call {
    is_broken: bool,
}

#[derive(Clone, Copy, Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "hook", rate = "5/s", rate_by = host)]
struct Hook {
    host: u32,
    is_broken: bool,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "mail")]
struct Mail;

const HEALTHY: Call = Call { is_broken: false };
const BROKEN: Call = Call { is_broken: true };

/// The duration of a call, and `true` if it succeeds.
type Answer = (Duration, bool);

/// The settings of a worker.
#[derive(Clone, Copy)]
struct Setup {
    breaker: Option<Breaker>,
    slots: usize,
    max_attempts: Option<u32>,
    has_mails: bool,
}

const CONTROL: Setup = Setup { breaker: None, slots: 16, max_attempts: None, has_mails: false };
const GUARDED: Setup = Setup { breaker: Some(Breaker::new()), ..CONTROL };

/// A job that has succeeded.
#[derive(Clone, Copy)]
struct Done {
    /// Time of its enqueue, from the start of the trial.
    enqueued: Duration,
    wait: Duration,
}

struct Trial {
    fixture: Fixture<Shop>,
    worker: Running,
    began: Instant,
    done: Log<Done>,
    mails: Log<Done>,
}

/// A handler that calls a service, which gets the job and the time of the trial.
struct Client<J> {
    setup: Setup,
    service: Box<dyn Fn(J, Duration) -> Answer + Send + Sync>,
    began: Instant,
    done: Log<Done>,
}

impl<J: Job> JobHandler for Client<J> {
    type Job = J;

    async fn handle(&self, job: J, ctx: JobContext) -> JobResult {
        let now = self.began.elapsed();
        let (duration, works) = (self.service)(job, now);
        sleep(duration).await;
        if !works {
            return Err(JobError::retryable_msg("status 503"));
        }
        note(&self.done, Done { enqueued: now.saturating_sub(ctx.age), wait: ctx.age });
        Ok(())
    }

    fn retry_policy(&self, _: &J) -> Option<RetryPolicy> {
        self.setup.max_attempts.map(RetryPolicy::exponential)
    }

    fn breaker(&self) -> Option<Breaker> {
        self.setup.breaker
    }
}

impl Trial {
    async fn start<J: Job<Queue = Shop>>(
        setup: Setup,
        service: impl Fn(J, Duration) -> Answer + Send + Sync + 'static,
    ) -> Self {
        let fixture = Fixture::<Shop>::new().await;
        let began = Instant::now();
        let done = Log::default();
        let mails = Log::default();
        let client = Client { setup, service: Box::new(service), began, done: done.clone() };
        let mut builder = fixture.builder().concurrency(setup.slots).allow_missing_handlers().handler(client);
        if setup.has_mails {
            let service = Box::new(|Mail, _| (Duration::ZERO, true));
            builder = builder.handler(Client { setup: CONTROL, service, began, done: mails.clone() });
        }
        Trial { worker: Running::start(builder).await, fixture, began, done, mails }
    }

    /// Enqueues a job after each `gap`, until the trial has lasted for `end`.
    async fn stream<J: Job<Queue = Shop>>(&self, gap: Duration, end: Duration, mut job: impl FnMut() -> J) {
        while self.began.elapsed() < end {
            self.fixture.enqueue([job()]).await;
            sleep(gap).await;
        }
    }

    /// Returns the time of the trial at which this number of jobs has succeeded.
    async fn until_done(&self, jobs: usize) -> Duration {
        while self.done.lock().unwrap().len() < jobs {
            assert!(self.began.elapsed() < 120 * MINUTE, "{:?}", self.worker.stats());
            sleep(SECOND).await;
        }
        self.began.elapsed()
    }

    fn republishes(&self) -> u64 {
        let stats = self.worker.stats();
        stats.retried + stats.deferred
    }
}

/// Returns the sorted waits of the jobs that were enqueued from this time of the trial on.
fn waits(jobs: &Log<Done>, from: Duration) -> Vec<Duration> {
    let mut waits = Vec::from_iter(noted(jobs).iter().filter(|job| job.enqueued >= from).map(|job| job.wait));
    waits.sort_unstable();
    waits
}

fn longest_wait(jobs: &Log<Done>, from: Duration) -> Duration {
    waits(jobs, from).pop().unwrap()
}

fn outage_until(end: Duration) -> impl Fn(Call, Duration) -> Answer {
    move |_, now| (QUICK, now >= end)
}

#[tokio::test(start_paused = true)]
async fn a_busy_service_catches_up_after_a_short_outage() {
    for setup in [CONTROL, GUARDED] {
        // The service takes ten calls at once, and refuses further ones quickly.
        let state = Mutex::new((fastrand::Rng::with_seed(1), Vec::new()));
        let service = move |_: Call, now| {
            let (random, ends) = &mut *state.lock().unwrap();
            ends.retain(|end| *end > now);
            if (5 * SECOND..65 * SECOND).contains(&now) || ends.len() >= 10 {
                return (QUICK, false);
            }
            let duration = Duration::from_millis(random.u64(500..1_500));
            ends.push(now + duration);
            (duration, true)
        };
        let trial = Trial::start(setup, service).await;
        trial.stream(SECOND / 5, 10 * MINUTE, || HEALTHY).await;
        let done = noted(&trial.done).len();
        assert!(done >= 2_850, "{done}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_burst_of_broken_jobs_delays_no_healthy_job() {
    for setup in [CONTROL, GUARDED] {
        let service = |job: Call, _| (2 * QUICK, !job.is_broken);
        let later = Trial::start(setup, service).await;
        later.fixture.enqueue([BROKEN; 300]).await;
        sleep(10 * SECOND).await;
        later.stream(10 * SECOND, 30 * MINUTE + SECOND, || HEALTHY).await;
        later.until_done(180).await;
        later.worker.stop().await;

        let behind = Trial::start(setup, service).await;
        behind.fixture.enqueue([BROKEN; 200].into_iter().chain([HEALTHY; 20])).await;
        behind.until_done(20).await;
        behind.worker.stop().await;
        let longest = [later.done, behind.done].map(|done| longest_wait(&done, Duration::ZERO));
        assert!(longest.iter().all(|wait| *wait <= 30 * SECOND), "{longest:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_share_of_quick_failures_slows_down_nothing() {
    let mut times = Vec::new();
    for setup in [CONTROL, GUARDED] {
        let random = Mutex::new(fastrand::Rng::with_seed(1));
        let service = move |_: Call, _| match random.lock().unwrap().u64(900..1_120) {
            1_098.. => (QUICK / 10, false),
            ms => (Duration::from_millis(ms), true),
        };
        let trial = Trial::start(Setup { slots: 100, ..setup }, service).await;
        trial.fixture.enqueue([HEALTHY; 3_000]).await;
        times.push(trial.until_done(2_970).await);
    }
    assert!(times[1] <= times[0].mul_f64(1.25), "{times:?}");
}

/// Enqueues a job for one of 50 healthy hosts, and one for a hanging host, in each second. Returns the healthy jobs.
async fn call_hosts(setup: Setup, hanging: u32, end: Duration) -> Log<Done> {
    let service = |job: Hook, _| if job.is_broken { (15 * SECOND, false) } else { (QUICK, true) };
    let trial = Trial::start(setup, service).await;
    let mut random = fastrand::Rng::with_seed(1);
    let mut is_broken = false;
    let hook = || {
        is_broken = !is_broken;
        Hook { host: if is_broken { 50 + random.u32(..hanging) } else { random.u32(..50) }, is_broken }
    };
    trial.stream(SECOND / 2, end, hook).await;
    trial.until_done(end.as_secs() as usize).await;
    trial.worker.stop().await;
    trial.done
}

#[tokio::test(start_paused = true)]
async fn hosts_that_hang_leave_slots_to_the_healthy_hosts() {
    let end = if is_long() { 30 * MINUTE } else { 8 * MINUTE };
    let control = longest_wait(&call_hosts(CONTROL, 100, end).await, Duration::ZERO);
    let few = longest_wait(&call_hosts(GUARDED, 5, end).await, Duration::ZERO);
    let many = call_hosts(GUARDED, 100, end).await;
    let longest = [control, few, longest_wait(&many, Duration::ZERO), longest_wait(&many, 5 * MINUTE)];
    assert!(longest[0] > 3 * MINUTE, "{longest:?}");
    assert!(
        longest[1] <= 15 * SECOND && longest[2] <= 90 * SECOND && longest[3] <= 5 * SECOND,
        "{longest:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_backlog_that_is_alone_in_its_queue_circles_slowly() {
    let (jobs, end, most) =
        if is_long() { (100_000, 30 * MINUTE, 75_000) } else { (8_000, 2 * MINUTE, 8_000) };
    let trial = Trial::start(GUARDED, outage_until(end)).await;
    trial.fixture.enqueue(vec![HEALTHY; jobs]).await;
    sleep(MINUTE).await;
    let early = trial.worker.stats().deferred;
    sleep_until(trial.began + end).await;
    let republishes = trial.republishes();
    let recovery = trial.until_done(jobs).await - end;
    assert!(early <= 2_000 && republishes <= most, "{early} {republishes}");
    assert!(recovery <= 800 * SECOND, "{recovery:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "long: scripts/test --all"]
async fn a_backlog_that_shares_its_queue_lets_the_mails_pass() {
    let end = 30 * MINUTE;
    let trial = Trial::start(Setup { has_mails: true, ..GUARDED }, outage_until(end)).await;
    trial.fixture.enqueue(vec![HEALTHY; 100_000]).await;
    trial.stream(SECOND, end, || Mail).await;
    let republishes = trial.republishes();
    let recovery = trial.until_done(100_000).await - end;
    let wait = longest_wait(&trial.mails, 5 * MINUTE);
    assert!(republishes <= 700_000 && wait <= MINUTE, "{republishes} {wait:?}");
    assert!(recovery <= 800 * SECOND, "{recovery:?}");
}

#[tokio::test(start_paused = true)]
async fn jobs_with_few_attempts_survive_an_outage() {
    let mut dead = Vec::new();
    for setup in [CONTROL, GUARDED] {
        let trial = Trial::start(Setup { max_attempts: Some(3), ..setup }, outage_until(2 * MINUTE)).await;
        trial.stream(2 * SECOND, 2 * MINUTE, || HEALTHY).await;
        sleep(10 * MINUTE).await;
        dead.push(trial.worker.stats().dead_total());
    }
    let trial = Trial::start(Setup { max_attempts: Some(1), ..GUARDED }, outage_until(10 * MINUTE)).await;
    let jobs = if is_long() { 20_000 } else { 1_000 };
    trial.fixture.enqueue(vec![HEALTHY; jobs]).await;
    sleep(30 * MINUTE).await;
    assert_eq!(trial.worker.ended(), jobs as u64);
    dead.push(trial.worker.stats().dead_total());
    assert!(dead[0] > 50 && dead[1] <= 6 && dead[2] <= 50, "{dead:?}");
}

#[derive(Clone, Copy, Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "sync", breaker_by = customer)]
struct SyncCustomer {
    customer: u32,
}

#[tokio::test(start_paused = true)]
#[ignore = "long: scripts/test --all"]
async fn many_failing_keys_share_one_pace_and_a_recovered_key_resumes_soon() {
    const RECOVERING: u32 = 20;
    let end = 3 * MINUTE;
    let lags = Log::default();
    let noted_lags = lags.clone();
    let service = move |SyncCustomer { customer }, now| {
        let recovery = end + customer * 5 * SECOND;
        let works = customer < RECOVERING && now >= recovery;
        if works {
            note(&noted_lags, (customer, now - recovery));
        }
        (QUICK / 10, works)
    };
    let trial = Trial::start(GUARDED, service).await;
    trial.fixture.enqueue((0..10_000).map(|job| SyncCustomer { customer: job % 200 })).await;
    sleep(MINUTE / 2).await;
    let before = trial.worker.stats().deferred;
    sleep_until(trial.began + end).await;
    let per_second = (trial.worker.stats().deferred - before) / 150;
    trial.until_done(50 * RECOVERING as usize).await;

    let lags = noted(&lags);
    let first_lag = |key| lags.iter().find(|(customer, _)| *customer == key).unwrap().1;
    let resumes = Vec::from_iter((0..RECOVERING).map(first_lag));
    let mean = resumes.iter().sum::<Duration>() / RECOVERING;
    let slowest = resumes.into_iter().max().unwrap();
    let last = lags.iter().map(|(_, lag)| *lag).max().unwrap();
    println!(
        "{per_second} returns a second; keys resume in {mean:?}, at most {slowest:?}, and catch up in {last:?}"
    );
    // A key waits for the end of its pause, and then for the return of a job.
    assert!(per_second <= 180 && slowest <= (50 + 32) * SECOND);
}
