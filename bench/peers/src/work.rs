//! The work that each framework gets, and its measurement.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use tokio::{
    sync::Notify,
    task::JoinSet,
    time::{sleep, timeout},
};

pub(crate) const COLUMNS: [&str; 5] =
    ["Consume/s", "Enqueue/s, 1 task", "64 tasks", "1,000 per call", "Latency in ms"];

/// Results of one turn, in the order of [`COLUMNS`].
pub(crate) type Figures = [f64; COLUMNS.len()];

/// Consuming ends with the last job of the backlog, or after this time.
const CONSUME_TIME: Duration = Duration::from_secs(4);

const ENQUEUE_TIME: Duration = Duration::from_secs(1);
const JOBS_PER_CALL: u64 = 1_000;
const LATENCY_JOBS: u64 = 21;

/// Number of tasks that commit jobs while a worker runs, and the time for which they do so.
const COMMITTERS: usize = 32;
const COMMIT_TIME: Duration = Duration::from_secs(2);

/// Time in which the worker must finish the committed jobs.
const DRAIN_TIME: Duration = Duration::from_secs(120);

/// A payload with 200 bytes of JSON, like the one in `bench/src`.
#[derive(Debug, Clone, Serialize, Deserialize, riverqueue::JobArgs)]
#[river(kind = "bench_noop")]
pub(crate) struct Noop {
    number: u64,
    name: String,
    tags: Vec<String>,
    text: String,
}

pub(crate) fn noop(number: u64) -> Noop {
    let tags = vec!["alpha".into(), "beta".into()];
    Noop { number, name: "a name of some length".into(), tags, text: "x".repeat(120) }
}

/// Concurrency of the worker, number of waiting jobs, and length of a job.
#[derive(Clone, Copy)]
pub(crate) struct Plan {
    pub(crate) slots: usize,
    pub(crate) backlog: u64,
    pub(crate) job: Duration,
}

/// A client of one framework, with one queue.
pub(crate) trait Framework: Send + Sync + 'static {
    fn enqueue(&self, job: Noop) -> impl Future<Output = Result<()>> + Send;
    fn enqueue_many(&self, jobs: Vec<Noop>) -> impl Future<Output = Result<()>> + Send;
    /// Runs a worker until `until` ends.
    fn work(
        &self,
        slots: usize,
        handler: Arc<Handler>,
        until: impl Future<Output = ()> + Send,
    ) -> impl Future<Output = Result<()>> + Send;
    /// Deletes all jobs.
    fn clear(&self) -> impl Future<Output = Result<()>> + Send;
}

/// The handler of all frameworks. It counts the finished jobs.
#[derive(Default)]
pub(crate) struct Handler {
    length: Duration,
    finished: AtomicU64,
    awaited: AtomicU64,
    reached: Notify,
}

impl Handler {
    pub(crate) async fn run(&self, job: Noop) {
        std::hint::black_box(job);
        if !self.length.is_zero() {
            sleep(self.length).await;
        }
        if self.finished.fetch_add(1, SeqCst) + 1 == self.awaited.load(SeqCst) {
            self.reached.notify_one();
        }
    }

    pub(crate) fn finished(&self) -> u64 {
        self.finished.load(SeqCst)
    }

    pub(crate) async fn until(&self, jobs: u64) {
        self.awaited.store(jobs, SeqCst);
        while self.finished.load(SeqCst) < jobs {
            self.reached.notified().await;
        }
    }
}

pub(crate) async fn measure(framework: impl Framework, plan: Plan) -> Result<Figures> {
    let framework = Arc::new(framework);
    let latency = latency(&*framework, plan.slots).await?;
    let (single, concurrent) = (enqueue_rate(&framework, 1).await?, enqueue_rate(&framework, 64).await?);
    framework.clear().await?;
    let many = fill(&*framework, plan.backlog).await?;
    let consumed = consume(&*framework, plan).await?;
    framework.clear().await?;
    Ok([consumed, single, concurrent, many, latency])
}

/// Returns a number of jobs that keeps the slots busy for the whole measurement.
pub(crate) fn sufficient_backlog(slots: usize, job: Duration) -> u64 {
    let jobs = (CONSUME_TIME.div_duration_f64(job) * slots as f64) as u32;
    u64::from(jobs).next_multiple_of(JOBS_PER_CALL)
}

/// Returns the jobs per second of a worker with a backlog, and the latency.
pub(crate) async fn backlog(framework: impl Framework, plan: Plan) -> Result<[f64; 2]> {
    let latency = latency(&framework, plan.slots).await?;
    fill(&framework, plan.backlog).await?;
    let consumed = consume(&framework, plan).await?;
    framework.clear().await?;
    Ok([consumed, latency])
}

/// Returns the jobs per second from the first enqueue to the end of the last handler, and the latency.
pub(crate) async fn end_to_end(
    framework: impl Framework,
    plan: Plan,
    jobs_per_call: u64,
) -> Result<[f64; 2]> {
    let framework = Arc::new(framework);
    let latency = latency(&*framework, plan.slots).await?;
    let (handler, mut rate) = (Arc::new(Handler { length: plan.job, ..Handler::default() }), Ok(0.0));
    let measured = async {
        // The first job shows that the worker has started.
        framework.enqueue(noop(0)).await?;
        timeout(DRAIN_TIME, handler.until(1)).await.context("the first job didn't run")?;
        let began = Instant::now();
        let jobs = enqueue(&framework, COMMITTERS, jobs_per_call, COMMIT_TIME).await?;
        timeout(DRAIN_TIME, handler.until(1 + jobs)).await.context("a job didn't run")?;
        anyhow::Ok(jobs as f64 / began.elapsed().as_secs_f64())
    };
    framework.work(plan.slots, handler.clone(), async { rate = measured.await }).await?;
    framework.clear().await?;
    Ok([rate?, latency])
}

/// Enqueues a backlog, and returns the jobs per second.
async fn fill(framework: &impl Framework, backlog: u64) -> Result<f64> {
    let began = Instant::now();
    for first in (0..backlog).step_by(JOBS_PER_CALL as usize) {
        framework.enqueue_many((first..first + JOBS_PER_CALL).map(noop).collect()).await?;
    }
    Ok(backlog as f64 / began.elapsed().as_secs_f64())
}

/// Returns the jobs per second of `tasks` tasks, each of which awaits every job.
async fn enqueue_rate(framework: &Arc<impl Framework>, tasks: usize) -> Result<f64> {
    let began = Instant::now();
    Ok(enqueue(framework, tasks, 1, ENQUEUE_TIME).await? as f64 / began.elapsed().as_secs_f64())
}

/// Enqueues from several tasks for some time, and returns the number of jobs.
async fn enqueue(
    framework: &Arc<impl Framework>,
    tasks: usize,
    jobs_per_call: u64,
    time: Duration,
) -> Result<u64> {
    let began = Instant::now();
    let tasks = JoinSet::from_iter((0..tasks).map(|_| {
        let framework = framework.clone();
        async move {
            let mut jobs = 0;
            while began.elapsed() < time {
                match jobs_per_call {
                    1 => framework.enqueue(noop(jobs)).await?,
                    _ => framework.enqueue_many((jobs..jobs + jobs_per_call).map(noop).collect()).await?,
                }
                jobs += jobs_per_call;
            }
            anyhow::Ok(jobs)
        }
    }));
    tasks.join_all().await.into_iter().sum()
}

/// Returns the jobs per second of a new worker, from its first job on.
async fn consume(framework: &impl Framework, plan: Plan) -> Result<f64> {
    let (handler, mut rate) = (Arc::new(Handler { length: plan.job, ..Handler::default() }), 0.0);
    let measured = async {
        let _ = timeout(CONSUME_TIME, handler.until(1)).await;
        let began = Instant::now();
        let _ = timeout(CONSUME_TIME, handler.until(plan.backlog)).await;
        rate = handler.finished.load(SeqCst) as f64 / began.elapsed().as_secs_f64();
    };
    framework.work(plan.slots, handler.clone(), measured).await?;
    ensure!(
        rate > 0.0 && handler.finished.load(SeqCst) <= plan.backlog,
        "no job has run, or a job has run twice"
    );
    Ok(rate)
}

/// Returns the median milliseconds from an enqueue to its handler on an idle worker.
async fn latency(framework: &impl Framework, slots: usize) -> Result<f64> {
    let (handler, mut times) = (Arc::new(Handler::default()), Ok(Vec::new()));
    let one_by_one = async {
        let mut times = Vec::new();
        for number in 1..=LATENCY_JOBS {
            // Uneven gaps keep the jobs out of step with a peer's polling.
            sleep(Duration::from_millis(5 + number * 7 % 23)).await;
            let began = Instant::now();
            let handled = async {
                timeout(CONSUME_TIME, handler.until(number)).await.context("a job didn't run")?;
                Ok(began.elapsed().as_secs_f64() * 1_000.0)
            };
            times.push(tokio::try_join!(handled, framework.enqueue(noop(number)))?.0);
        }
        anyhow::Ok(times)
    };
    framework.work(slots, handler.clone(), async { times = one_by_one.await }).await?;
    Ok(crate::median(times?.into_iter()))
}
