//! The cost of further instances of the checklist's program to the database and the broker, beside as many clients of River.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use futures_util::future::{join_all, try_join_all};
use riverqueue::sqlx::{self, AssertSqlSafe, PgPool};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{interval, sleep, timeout},
};

use crate::{
    Arguments,
    counts::{Database, Work},
    median,
    ours::{Checked, Limits},
    river::River,
    runtime,
    servers::{Servers, Urls},
    store::{record_metrics, run},
    work::{Framework, Handler, noop},
};

/// Settings of the server, which counts statements and has room for a pool of ten and a listener in each instance.
pub(crate) const POSTGRES_OPTIONS: &str =
    "-c shared_preload_libraries=pg_stat_statements -c max_connections=700";

const SIZES: [usize; 3] = [1, 10, 50];
const SLOTS: usize = 16;

/// Time from the start to the first measurement.
const SETTLING_TIME: Duration = Duration::from_secs(15);

/// Length of each count. The intervals of the upkeep divide it.
pub(crate) const WINDOW: Duration = Duration::from_secs(30);

/// Interval of the whole fleet's jobs at the low rate.
pub(crate) const JOB_INTERVAL: Duration = Duration::from_millis(200);

/// Number of tasks that commit the jobs of the load, and the time for which they do so.
const COMMITTERS: usize = 50;
const LOAD_TIME: Duration = Duration::from_secs(5);

/// Time after the load at which the connections are counted.
const REST: Duration = Duration::from_secs(120);

const DELAYED_JOBS: u64 = 50_000;
const TIME_LIMIT: Duration = Duration::from_secs(300);

const COLUMNS: &str = "| | Idle, per second: round trips | commits | statements | rows \
    | Beside delayed jobs: round trips | commits | statements | rows | Per job: round trips | commits | statements | rows \
    | Connections: idle | low rate | after a load | Latency in ms | Broker connections | channels |";

/// An instance of a fleet, with a pool and connections of its own.
pub(crate) trait Instance: Framework + Sized {
    const NAME: &str;

    fn start(urls: &Urls) -> impl Future<Output = Result<Self>> + Send;

    /// Adds jobs that are due in a day.
    fn add_delayed(&self, jobs: u64) -> impl Future<Output = Result<()>> + Send;
}

impl Instance for Checked {
    const NAME: &str = "queuey";

    async fn start(urls: &Urls) -> Result<Self> {
        Ok(Checked::connect(urls).await?.with_limits(Limits::OtherType))
    }

    async fn add_delayed(&self, jobs: u64) -> Result<()> {
        self.enqueue_delayed(Vec::from_iter((0..jobs).map(noop)), Duration::from_hours(24)).await
    }
}

impl Instance for River {
    const NAME: &str = "River";

    async fn start(urls: &Urls) -> Result<Self> {
        Ok(River::on(PgPool::connect(&urls.postgres).await?, true).await?.in_transactions())
    }

    async fn add_delayed(&self, jobs: u64) -> Result<()> {
        let sql = format!(
            "insert into river_job (args, kind, max_attempts, queue, state, scheduled_at) \
             select jsonb_build_object('text', repeat('x', 200)), 'bench_noop', 25, 'default', 'scheduled', \
             now() + interval '1 day' from generate_series(1, {jobs})"
        );
        sqlx::query(AssertSqlSafe(sql)).execute(self.pool()).await?;
        Ok(())
    }
}

/// The results of one fleet.
struct Figures {
    idle: Work,
    beside_delayed: Work,
    per_job: Work,
    idle_connections: i64,
    working_connections: i64,
    rested_connections: i64,
    latency_ms: f64,
    broker_connections: usize,
    channels: usize,
}

/// Prints the figures of each fleet.
pub(crate) fn compare(servers: &Servers, arguments: &Arguments) -> Result<()> {
    record_metrics()?;
    runtime()?.block_on(run(&servers.urls.postgres, "create extension pg_stat_statements".to_owned()))?;
    println!("{COLUMNS}\n|{}", "---|".repeat(COLUMNS.matches('|').count() - 1));
    for size in SIZES {
        print_fleet::<Checked>(servers, size, &arguments.only)?;
        print_fleet::<River>(servers, size, &arguments.only)?;
    }
    Ok(())
}

/// Prints the figures of each fleet under load, as medians of the rounds.
pub(crate) fn compare_load(servers: &Servers, arguments: &Arguments) -> Result<()> {
    record_metrics()?;
    runtime()?.block_on(run(&servers.urls.postgres, "create extension pg_stat_statements".to_owned()))?;
    println!("| | Jobs/s | Statements per job |\n|---|---|---|");
    for size in SIZES {
        print_load::<Checked>(servers, size, arguments)?;
        print_load::<River>(servers, size, arguments)?;
    }
    Ok(())
}

/// Returns the name of a fleet, or `None` if `only` excludes it.
fn chosen_name<I: Instance>(size: usize, only: &[String]) -> Option<String> {
    let name = format!("{}, {size} of them", I::NAME);
    (only.is_empty() || only.iter().any(|text| name.contains(text))).then_some(name)
}

fn print_load<I: Instance>(servers: &Servers, size: usize, arguments: &Arguments) -> Result<()> {
    let Some(name) = chosen_name::<I>(size, &arguments.only) else { return Ok(()) };
    let measuring = async {
        let database = Database::create(&servers.urls.postgres).await?;
        let urls = Urls { postgres: database.url(), ..servers.urls.clone() };
        let fleet = Fleet::<I>::start(&urls, size).await?;
        let mut rounds = Vec::new();
        for round in 0..=arguments.rounds {
            let before = fleet.handler.finished();
            let (work, jobs_per_second) = database.work_during(fleet.run_load()).await?;
            let per_job = work.per((fleet.handler.finished() - before) as f64);
            let figures = [jobs_per_second?, per_job.statements];
            eprintln!("round {round}, {name}: {figures:.1?}");
            // The first round is a warm-up.
            rounds.extend((round > 0).then_some(figures));
        }
        fleet.stop().await?;
        anyhow::Ok([0, 1].map(|column| median(rounds.iter().map(|figures| figures[column]))))
    };
    let [jobs_per_second, statements] = runtime()?.block_on(measuring).context(name.clone())?;
    println!("| {name} | {jobs_per_second:.0} | {statements:.1} |");
    Ok(())
}

fn print_fleet<I: Instance>(servers: &Servers, size: usize, only: &[String]) -> Result<()> {
    let Some(name) = chosen_name::<I>(size, only) else { return Ok(()) };
    let figures = runtime()?.block_on(measure::<I>(servers, size)).context(name.clone())?;
    let Figures { idle, beside_delayed, per_job, .. } = figures;
    let work = [idle, beside_delayed, per_job].map(|Work { round_trips, commits, statements, rows }| {
        format!("{round_trips:.1} | {commits:.1} | {statements:.1} | {rows:.0}")
    });
    println!(
        "| {name} | {} | {} | {} | {} | {:.1} | {} | {} |",
        work.join(" | "),
        figures.idle_connections,
        figures.working_connections,
        figures.rested_connections,
        figures.latency_ms,
        figures.broker_connections,
        figures.channels
    );
    Ok(())
}

async fn measure<I: Instance>(servers: &Servers, size: usize) -> Result<Figures> {
    let database = Database::create(&servers.urls.postgres).await?;
    let urls = Urls { postgres: database.counted_url(Duration::ZERO)?, ..servers.urls.clone() };
    let fleet = Fleet::<I>::start(&urls, size).await?;
    sleep(SETTLING_TIME).await;

    let idle = database.work_during(sleep(WINDOW)).await?.0.per(WINDOW.as_secs_f64());
    let idle_connections = database.connections().await?;
    let channels = servers.channels_of_each_connection()?;

    let (work, latencies) = database.work_during(fleet.run_paced(JOB_INTERVAL, WINDOW)).await?;
    let latencies = latencies?;
    let per_job = work.without(idle, WINDOW.as_secs_f64()).per(latencies.len() as f64);
    let working_connections = database.connections().await?;

    fleet.run_load().await?;
    let rested = sleep(REST);
    fleet.instances[0].add_delayed(DELAYED_JOBS).await?;
    run(&database.url(), "vacuum analyze".to_owned()).await?;
    sleep(WINDOW).await;
    let beside_delayed = database.work_during(sleep(2 * WINDOW)).await?.0.per(2.0 * WINDOW.as_secs_f64());
    rested.await;
    let rested_connections = database.connections().await?;

    fleet.stop().await?;
    Ok(Figures {
        idle,
        beside_delayed,
        per_job,
        idle_connections,
        working_connections,
        rested_connections,
        latency_ms: median(latencies.iter().map(|latency| latency.from_enqueue)),
        broker_connections: channels.len(),
        channels: channels.iter().sum(),
    })
}

/// The milliseconds until a job's handler has run.
pub(crate) struct Latency {
    from_enqueue: f64,
    /// The time from the reply to the commit.
    pub(crate) from_commit: f64,
}

pub(crate) struct Fleet<I> {
    instances: Vec<Arc<I>>,
    handler: Arc<Handler>,
    workers: JoinSet<Result<()>>,
    stop: watch::Sender<()>,
}

impl<I: Instance> Fleet<I> {
    /// Starts the first instance, which creates the tables, and then all others at once.
    async fn start(urls: &Urls, size: usize) -> Result<Self> {
        let mut instances = vec![I::start(urls).await?];
        instances.extend(try_join_all((1..size).map(|_| I::start(urls))).await?);
        Self::of(instances).await
    }

    /// Starts the workers of these instances, and runs a first job.
    pub(crate) async fn of(instances: Vec<I>) -> Result<Self> {
        let instances = Vec::from_iter(instances.into_iter().map(Arc::new));
        let handler = Arc::new(Handler::default());
        let stop = watch::Sender::new(());
        let mut workers = JoinSet::new();
        for instance in instances.clone() {
            let handler = handler.clone();
            let mut stopped = stop.subscribe();
            workers.spawn(async move {
                instance.work(SLOTS, handler, async { _ = stopped.changed().await }).await
            });
        }
        let fleet = Fleet { instances, handler, workers, stop };
        fleet.run_job(0).await?;
        Ok(fleet)
    }

    /// Lets the instances enqueue in turn for some `time`, with this `gap` between two jobs.
    pub(crate) async fn run_paced(&self, gap: Duration, time: Duration) -> Result<Vec<Latency>> {
        let mut ticks = interval(gap);
        let mut latencies = Vec::new();
        for number in 0..time.div_duration_f64(gap) as usize {
            ticks.tick().await;
            latencies.push(self.run_job(number).await?);
        }
        ticks.tick().await;
        Ok(latencies)
    }

    async fn run_job(&self, number: usize) -> Result<Latency> {
        let awaited = self.handler.finished() + 1;
        let began = Instant::now();
        self.instances[number % self.instances.len()].enqueue(noop(number as u64)).await?;
        let committed = Instant::now();
        timeout(TIME_LIMIT, self.handler.until(awaited)).await.context("a job didn't run")?;
        let [from_enqueue, from_commit] =
            [began, committed].map(|time| time.elapsed().as_secs_f64() * 1_000.0);
        Ok(Latency { from_enqueue, from_commit })
    }

    /// Returns the jobs per second, from the first commit to the end of the last handler.
    async fn run_load(&self) -> Result<f64> {
        let before = self.handler.finished();
        let began = Instant::now();
        let committers = self.instances.iter().cycle().take(COMMITTERS).cloned().map(|instance| async move {
            let mut jobs = 0;
            while began.elapsed() < LOAD_TIME {
                instance.enqueue(noop(jobs)).await?;
                jobs += 1;
            }
            anyhow::Ok(jobs)
        });
        let jobs = JoinSet::from_iter(committers).join_all().await.into_iter().sum::<Result<u64>>()?;
        timeout(TIME_LIMIT, self.handler.until(before + jobs)).await.context("a job didn't run")?;
        Ok(jobs as f64 / began.elapsed().as_secs_f64())
    }

    pub(crate) async fn stop(mut self) -> Result<()> {
        ensure!(self.workers.try_join_next().is_none(), "a worker has ended early");
        drop(self.stop);
        self.workers.join_all().await.into_iter().collect::<Result<()>>()?;
        join_all(self.instances.iter().map(|instance| instance.clear())).await.into_iter().collect()
    }
}
