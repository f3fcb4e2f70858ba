//! The waits that an open import and a cancelled backlog cause.

use std::{
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use anyhow::Result;
use queuey::{WorkerHandle, prelude::*};
use queuey_sqlx::{Group, Store};
use riverqueue::sqlx::{PgPool, Postgres};
use tokio::time::sleep;

use crate::{limits::until, servers::Urls};

const IMPORTED: u64 = 400;
const IMPORT_TIME: Duration = Duration::from_secs(60);
const CONTROL_TIME: Duration = Duration::from_secs(5);
const REQUEST_INTERVAL: Duration = Duration::from_millis(50);

const CANCELLED: u64 = 5_000;

/// Query that has a row until the relay has held a backlog.
const IS_DUE: &str = "select id from queuey_outbox where due_at < 1e3 * extract(epoch from now()) limit 1";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "tenants")]
enum Queue {
    Work,
    Limited,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Queue::Work, name = "refresh", unique = "until_started")]
struct Refresh(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Queue::Work, name = "rebuild", unique)]
struct Rebuild(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Queue::Work, name = "mail")]
struct Mail(usize);

/// The job of a tenant, with the number of its measurement if it has one.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Queue::Limited, name = "sync", concurrency = 1, concurrency_by = 0)]
struct Sync(u64, Option<usize>);

/// The enqueue of a measured job, and its wait once it has run.
type Measurement = (Instant, Option<Duration>);

#[derive(Clone, Default)]
struct Ledger(Arc<Mutex<Vec<Measurement>>>);

struct Program {
    urls: Urls,
    store: Store<Queue, Postgres>,
    ledger: Ledger,
}

pub(crate) async fn measure(urls: Urls) -> Result<()> {
    let program = Program { store: store(&urls).await?, urls, ledger: Ledger::default() };
    for (name, is_open, time) in
        [("Without an import", false, CONTROL_TIME), ("Beside an import", true, IMPORT_TIME)]
    {
        let (job, request) = program.beside_import(is_open, time).await?;
        println!("{name}, a job waits at most {job:.2?}, and a request {request:.2?}");
    }
    program.start_workers(8).await?;
    for (tenant, name) in [(0, "tag"), (1, "group")] {
        let (call, next) = program.cancel(tenant, name == "tag").await?;
        println!(
            "Cancelling a {name} of {CANCELLED} jobs takes {call:.2?}, and the next job then waits {next:.2?}"
        );
    }
    Ok(())
}

async fn store(urls: &Urls) -> Result<Store<Queue, Postgres>> {
    Ok(Store::start(PgPool::connect(&urls.postgres).await?, queuey::connect(&urls.rabbitmq).await?).await?)
}

impl Program {
    /// Repeats unique jobs that wait, and starts two workers. Returns the longest waits of other jobs and of requests.
    async fn beside_import(&self, is_open: bool, time: Duration) -> Result<(Duration, Duration)> {
        let Store { pool, .. } = &self.store;
        let mut open = None;
        for stays_open in [false, is_open] {
            let mut tx = pool.begin().await?;
            self.store.on(&mut tx).enqueue_many(&Vec::from_iter((0..IMPORTED).map(Refresh))).await?;
            self.store.on(&mut tx).enqueue_many(&Vec::from_iter((0..IMPORTED).map(Rebuild))).await?;
            if stays_open { open = Some(tx) } else { tx.commit().await? }
        }
        let workers = self.start_workers(2).await?;
        let began = Instant::now();
        let mut longest_request = Duration::ZERO;
        while began.elapsed() < time {
            let asked_at = Instant::now();
            let number = self.ledger.begin();
            let mut tx = pool.begin().await?;
            // Half of these keys are the import's.
            self.store.on(&mut tx).enqueue(&Refresh(number as u64 * 7 % (2 * IMPORTED))).await?;
            self.store.on(&mut tx).enqueue(&Mail(number)).await?;
            tx.commit().await?;
            longest_request = longest_request.max(asked_at.elapsed());
            sleep(REQUEST_INTERVAL).await;
        }
        drop(open);
        let longest_job = self.ledger.take_longest().await?;
        workers.iter().for_each(WorkerHandle::shutdown);
        Ok((longest_job, longest_request))
    }

    /// Cancels a held backlog. Returns the time of that call, and the wait of the tenant's next job.
    async fn cancel(&self, tenant: u64, by_tag: bool) -> Result<(Duration, Duration)> {
        let Store { pool, producer, tracker, .. } = &self.store;
        let jobs = Vec::from_iter((0..CANCELLED).map(|_| Sync(tenant, None)));
        let mut tx = pool.begin().await?;
        let mut group = None;
        if by_tag {
            self.store.on(&mut tx).enqueue_many_with(&jobs, EnqueueOptions::now().tag("import")).await?;
        } else {
            group = Some(self.store.on(&mut tx).enqueue_group(Group::of(&jobs)).await?);
        }
        tx.commit().await?;
        while riverqueue::sqlx::query(IS_DUE).fetch_optional(pool).await?.is_some() {
            sleep(REQUEST_INTERVAL).await;
        }
        let began = Instant::now();
        match group {
            Some(group) => _ = tracker.cancel_group(group).await?,
            None => producer.cancel_tag("import").await?,
        }
        let call = began.elapsed();
        let mut tx = pool.begin().await?;
        self.store.on(&mut tx).enqueue(&Sync(tenant, Some(self.ledger.begin()))).await?;
        tx.commit().await?;
        Ok((call, self.ledger.take_longest().await?))
    }

    async fn start_workers(&self, count: usize) -> Result<Vec<WorkerHandle>> {
        let mut handles = Vec::new();
        for _ in 0..count {
            let mail =
                FnHandler::<Mail, _>::with(self.ledger.clone(), async |ledger: Ledger, job: Mail, _| {
                    ledger.end(job.0);
                    Ok(())
                });
            let sync =
                FnHandler::<Sync, _>::with(self.ledger.clone(), async |ledger: Ledger, job: Sync, _| {
                    job.1.into_iter().for_each(|number| ledger.end(number));
                    sleep(Duration::from_millis(100)).await;
                    Ok(())
                });
            let builder = store(&self.urls).await?.worker().control(true).handler(mail).handler(sync);
            let builder = builder.handler(FnHandler::<Refresh, _>::new(async |_, _| Ok(())));
            let worker = builder.handler(FnHandler::<Rebuild, _>::new(async |_, _| Ok(()))).build().await?;
            handles.push(worker.handle());
            tokio::spawn(worker.run());
        }
        Ok(handles)
    }
}

impl Ledger {
    /// Returns the number of a new measurement.
    fn begin(&self) -> usize {
        let mut waits = self.0.lock().unwrap();
        waits.push((Instant::now(), None));
        waits.len() - 1
    }

    fn end(&self, number: usize) {
        if let Some((began, wait)) = self.0.lock().unwrap().get_mut(number) {
            wait.get_or_insert(began.elapsed());
        }
    }

    /// Waits for the end of all measurements, and starts afresh.
    async fn take_longest(&self) -> Result<Duration> {
        until(|| self.0.lock().unwrap().iter().all(|(_, wait)| wait.is_some())).await?;
        Ok(self.0.lock().unwrap().drain(..).filter_map(|(_, wait)| wait).max().unwrap_or_default())
    }
}
