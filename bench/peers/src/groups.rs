//! The cost of one member in groups of two sizes, from the enqueue to the follow-up.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use queuey::prelude::*;
use queuey_sqlx::{Group, Store};
use riverqueue::sqlx::{self, PgPool};
use tokio::{sync::Notify, time::timeout};

use crate::{
    median,
    ours::{Bench, Tracked},
    servers::Urls,
    work::noop,
};

const SIZES: [u64; 2] = [10_000, 100_000];
const SLOTS: usize = 2_000;
const TIME_LIMIT: Duration = Duration::from_secs(300);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Bench::Tracked, name = "bench.summary")]
struct Summary;

/// Prints the microseconds per member, and the peak memory after the first group of each size.
pub(crate) async fn compare(urls: Urls, rounds: u64) -> Result<()> {
    let store =
        Store::start(PgPool::connect(&urls.postgres).await?, queuey::connect(&urls.rabbitmq).await?).await?;
    let ended = Arc::new(Notify::new());
    let summary = FnHandler::<Summary, _>::with(ended.clone(), |ended: Arc<Notify>, _, _| async move {
        ended.notify_one();
        Ok(())
    });
    let worker = Worker::<Bench>::builder(queuey::connect(&urls.rabbitmq).await?)
        .allow_missing_handlers()
        .queues(&[Bench::Tracked])
        .layer(store.tracker.clone())
        .handler(FnHandler::<Tracked, _>::new(|_, _| async { Ok(()) }))
        .handler(summary)
        .concurrency(SLOTS);
    tokio::spawn(worker.build().await?.run());
    let mut costs = Vec::new();
    for round in 0..=rounds {
        let mut cost = [0.0; SIZES.len()];
        for (size, cost) in SIZES.into_iter().zip(&mut cost) {
            sqlx::query("TRUNCATE queuey_jobs, queuey_outbox").execute(&store.pool).await?;
            let (began, mut tx) = (Instant::now(), store.pool.begin().await?);
            let group = Group::new().jobs_from((0..size).map(|number| Tracked(noop(number)))).then(&Summary);
            let id = store.on(&mut tx).enqueue_group(group).await?;
            tx.commit().await?;
            timeout(TIME_LIMIT, ended.notified()).await.context("the group didn't end")?;
            *cost = began.elapsed().as_secs_f64() * 1e6 / size as f64;
            ensure!(store.tracker.group(id).await?.is_some_and(|group| group.succeeded == size));
            eprintln!("round {round}, {size} members: {cost:.0} µs each, peak memory {}", peak_memory());
        }
        // The first round is a warm-up.
        costs.extend((round > 0).then_some(cost));
    }
    let [small, large] = [0, 1].map(|size| median(costs.iter().map(|cost| cost[size])));
    let ratio = median(costs.iter().map(|cost| cost[1] / cost[0]));
    println!(
        "µs per member: {small:.0} in a group of {}, {large:.0} in one of {}; ratio {ratio:.2}",
        SIZES[0], SIZES[1]
    );
    Ok(())
}

pub(crate) fn peak_memory() -> String {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap_or("unknown").trim().to_owned()
}
