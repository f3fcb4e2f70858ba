//! The turns of BullMQ, on a Redis that syncs its log before each reply.

use std::{sync::Arc, time::Duration};

use anyhow::{Result, ensure};
use bullmq::{
    BulkJob, DeduplicationOptions, FlowJob, FlowProducer, FlowProducerOptions, Job, JobOptions, Queue,
    QueueOptions, RateLimiterOptions, Worker, WorkerOptions,
    options::RedisConnectionOptions,
    types::{BackoffStrategy, RemoveOnFinish},
    worker::CancellationToken,
};
use serde::Deserialize;

use super::{
    ledger::{Ledger, PAUSE, Payload, Verdict, timed},
    rows::Feature,
};

const NAME: &str = "features";

/// Number of jobs that one script moves or lists, as BullMQ's default is.
const PAGE: u32 = 1_000;

pub(super) async fn turn(url: &str, ledger: &Arc<Ledger>) -> Result<Duration> {
    let connection = RedisConnectionOptions { url: url.into(), ..Default::default() };
    let queue = Queue::with_options(NAME, QueueOptions::new().connection(connection.clone())).await?;
    let time = measure(&queue, connection, ledger).await?;
    queue.obliterate(true, 10_000).await?;
    Ok(time)
}

async fn measure(
    queue: &Queue,
    connection: RedisConnectionOptions,
    ledger: &Arc<Ledger>,
) -> Result<Duration> {
    let flows = FlowProducer::with_options(FlowProducerOptions::new().connection(connection.clone())).await?;
    let flow = |payload: &Payload| FlowJob::new(NAME, NAME, payload);
    let one = async |payload: Payload| {
        let options = options(ledger.feature, &payload);
        Ok(queue.add(NAME, payload).options(options).await.map(drop)?)
    };
    let many = async |payloads: Vec<Payload>| {
        let jobs = payloads.iter().map(|job| BulkJob::with_options(NAME, job, options(ledger.feature, job)));
        Ok(queue.add_bulk(jobs.collect()).await.map(drop)?)
    };
    let chain =
        async |payload: Payload| Ok(flows.add(flow(&payload)?.add_child(flow(&payload)?)).await.map(drop)?);
    let group = async {
        let last = ledger.load.jobs - 1;
        let members = ledger.payloads(0..last).map(|payload| flow(&payload)).collect::<Result<_, _>>()?;
        Ok(flows.add(flow(&ledger.payload(last))?.children(members)).await.map(drop)?)
    };
    match ledger.feature {
        Feature::Enqueue { is_bulk: false, .. } => return timed(ledger.singly(one)).await,
        Feature::Enqueue { is_bulk: true, .. } => return timed(ledger.in_bulk(many)).await,
        Feature::Chain => return work(connection, ledger, ledger.singly(chain)).await,
        Feature::Group => return work(connection, ledger, group).await,
        Feature::RunNow | Feature::Clear => ledger.in_bulk(many).await?,
        feature => {
            let time = work(connection, ledger, ledger.in_bulk(many)).await?;
            if !feature.needs_dead_letters() {
                return Ok(time);
            }
        }
    }
    timed(operate(queue, ledger)).await
}

fn options(feature: Feature, payload: &Payload) -> JobOptions {
    let options = JobOptions::default();
    match (feature, feature.delay()) {
        (Feature::Enqueue { is_unique: true, .. }, _) => options
            .deduplication(DeduplicationOptions { id: payload.number.to_string(), ..Default::default() }),
        (Feature::Retry, _) => options.attempts(2).backoff(BackoffStrategy::Fixed(PAUSE.as_millis() as u64)),
        (_, Some(delay)) => options.delay(delay),
        _ => options,
    }
}

async fn work(
    connection: RedisConnectionOptions,
    ledger: &Arc<Ledger>,
    enqueue: impl Future<Output = Result<()>>,
) -> Result<Duration> {
    let keeps_status = matches!(ledger.feature, Feature::Track | Feature::Group);
    let options = WorkerOptions {
        connection,
        concurrency: ledger.slots,
        remove_on_complete: (!keeps_status).then_some(RemoveOnFinish::Bool(true)),
        limiter: (ledger.feature == Feature::QueueRate)
            .then(|| RateLimiterOptions::new(1_000_000, Duration::from_secs(1))),
        ..Default::default()
    };
    let own = ledger.clone();
    let process = move |job: Job, _: CancellationToken| {
        let ledger = own.clone();
        async move {
            match (ledger.run(Payload::deserialize(job.data())?.number), ledger.feature) {
                (Verdict::Again, Feature::Retry) => Err(bullmq::Error::ProcessingError("not yet".into())),
                (Verdict::Die, _) => Err(bullmq::Error::Unrecoverable("never".into())),
                _ => Ok(serde_json::Value::Null),
            }
        }
    };
    let worker = Worker::with_options(NAME, process, options).await?;
    let time = ledger.time_to_end(enqueue).await;
    worker.close(10_000).await?;
    time
}

async fn operate(queue: &Queue, ledger: &Ledger) -> Result<()> {
    let jobs = ledger.load.jobs;
    match ledger.feature {
        Feature::Replay => queue.retry_jobs("failed", PAGE, None).await?,
        Feature::RunNow => queue.promote_jobs(PAGE).await?,
        Feature::Clear => queue.drain(true).await?,
        Feature::Delete => drop(queue.clean(0, 0, "failed").await?),
        _ => {
            for first in (0..jobs as i64).step_by(PAGE as usize) {
                ensure!(
                    !queue.get_failed(first, first + i64::from(PAGE) - 1).await?.is_empty(),
                    "jobs are missing"
                );
            }
            return Ok(());
        }
    }
    let waiting = if matches!(ledger.feature, Feature::Replay | Feature::RunNow) { jobs } else { 0 };
    let found = (queue.get_waiting_count().await?, queue.get_failed_count().await?);
    ensure!(found == (waiting, 0), "the jobs are in the wrong state: {found:?}");
    Ok(())
}
