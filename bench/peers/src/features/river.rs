//! The turns of River.

use std::{sync::Arc, time::Duration};

use anyhow::{Result, ensure};
use riverqueue::{
    BoxError, Client, ClientBuilder, InsertOpts, Job, JobDeleteManyParams, JobListParams, JobRow,
    MaintenanceConfig, QueueConfig, RetryPolicy, UniqueOpts, WorkContext, WorkError, WorkOutcome, Workers,
    jiff::Timestamp,
    migrate::PostgresMigrator,
    sqlx::{self, PgPool},
};

use super::{
    ledger::{Ledger, PAUSE, Payload, Verdict, timed, until},
    rows::Feature,
};
use crate::river::TUNED_COOLDOWN;

/// Interval of the searches for due jobs. River's defaults of one and five seconds would dominate the delays.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The most jobs that River lists or deletes in one call.
const PAGE: u32 = 10_000;

struct FixedDelay;

impl RetryPolicy for FixedDelay {
    fn next_retry(&self, _: &JobRow, _: &WorkError, _: Timestamp) -> Duration {
        PAUSE
    }
}

pub(super) async fn turn(database: &str, ledger: &Arc<Ledger>) -> Result<Duration> {
    let pool = PgPool::connect(database).await?;
    PostgresMigrator::new(pool.clone()).migrate_up().await?;
    let client = builder(&pool).build()?;
    let one = async |payload: Payload| Ok(client.insert(payload).opts(options(ledger)).await.map(drop)?);
    let many = async |payloads: Vec<Payload>| {
        let options = options(ledger);
        client.insert_many::<Payload, _>(payloads.into_iter().map(|job| (job, options.clone()))).await?;
        Ok(())
    };
    match ledger.feature {
        Feature::Enqueue { is_bulk: false, .. } => return timed(ledger.singly(one)).await,
        Feature::Enqueue { is_bulk: true, .. } => return timed(ledger.in_bulk(many)).await,
        Feature::RunNow | Feature::Clear => ledger.in_bulk(many).await?,
        feature => {
            let time = work(&pool, ledger, ledger.in_bulk(many)).await?;
            if !feature.needs_dead_letters() {
                return Ok(time);
            }
        }
    }
    timed(operate(&client, ledger)).await
}

fn builder(pool: &PgPool) -> ClientBuilder {
    let maintenance = MaintenanceConfig::default().with_scheduler_interval(POLL_INTERVAL);
    Client::builder(pool.clone())
        .fetch_cooldown(TUNED_COOLDOWN)
        .maintenance(maintenance)
        .retry_policy(FixedDelay)
}

fn options(ledger: &Ledger) -> InsertOpts {
    let options = InsertOpts::default();
    match (ledger.feature, ledger.feature.delay()) {
        (Feature::Enqueue { is_unique: true, .. }, _) => {
            options.with_unique(UniqueOpts::new().with_by_args(true))
        }
        (_, Some(delay)) => options.with_scheduled_at(Timestamp::now() + delay),
        _ => options,
    }
}

async fn work(
    pool: &PgPool,
    ledger: &Arc<Ledger>,
    enqueue: impl Future<Output = Result<()>>,
) -> Result<Duration> {
    let (mut workers, own) = (Workers::new(), ledger.clone());
    workers.add_fn(move |_: WorkContext, job: Job<Payload>| {
        std::future::ready(match own.run(job.args.number) {
            Verdict::Succeed => Ok(WorkOutcome::Complete),
            Verdict::Again => Err(BoxError::from("not yet")),
            Verdict::Die => Ok(WorkOutcome::Discard),
        })
    })?;
    let queue = QueueConfig::new(ledger.slots).with_fetch_poll_interval(POLL_INTERVAL);
    let mut running = builder(pool).workers(workers).queue("default", queue).build()?.start()?;
    let time = ledger.time_to_end(enqueue).await;
    running.stop().await?;
    sqlx::query("ANALYZE river_job").execute(pool).await?;
    time
}

/// River retries one job per call. The ids of a new table count from one.
async fn operate(client: &Client, ledger: &Ledger) -> Result<()> {
    let (page, mut seen) = (|| JobListParams::default().limit(PAGE), 0);
    if matches!(ledger.feature, Feature::Replay | Feature::RunNow) {
        return ledger
            .singly(async |job| Ok(client.jobs().retry(job.number as i64 + 1).await.map(drop)?))
            .await;
    }
    until(async || {
        let jobs = match ledger.feature {
            Feature::Scan => client.jobs().list(page().after_id(seen as i64)).await?.jobs,
            _ => client.jobs().delete_many(JobDeleteManyParams::matching(page().queues(["default"]))).await?,
        };
        ensure!(!jobs.is_empty(), "jobs are missing");
        seen += jobs.len() as u64;
        Ok(seen == ledger.load.jobs)
    })
    .await
}
