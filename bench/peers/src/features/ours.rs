//! The turns of queuey, through a producer or a store.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use queuey::{Chain, WorkerBuilder, prelude::*};
use queuey_sqlx::{Group, Postgres, Store};

use super::{
    bare,
    jobs::{self, Features, Numbered, handler},
    ledger::{Ledger, Payload, timed},
    rows::{Feature, Interface},
    tools,
};
use crate::{ours::purge, servers::Urls};

struct Program<'a> {
    urls: &'a Urls,
    producer: Producer<Features>,
    store: Option<Store<Features, Postgres>>,
    ledger: &'a Arc<Ledger>,
}

pub(super) async fn turn(
    urls: &Urls,
    database: &str,
    interface: Interface,
    ledger: &Arc<Ledger>,
) -> Result<Duration> {
    let url = &urls.rabbitmq;
    let backend = queuey::connect(url).await?;
    let store = match interface {
        Interface::Store => Some(Store::connect(database, backend.clone()).await?),
        _ => None,
    };
    let program = Program { urls, producer: Producer::new(backend.clone()).await?, store, ledger };
    let time = program.measure(interface).await?;
    if let Some(store) = &program.store {
        store.stop().await;
    }
    backend.close().await?;
    purge(url, Features::Usual).await?;
    bare::purge(url, &[&format!("{}.dead", Features::Usual.name())]).await?;
    Ok(time)
}

impl Program<'_> {
    async fn measure(&self, interface: Interface) -> Result<Duration> {
        let ledger = self.ledger;
        match ledger.feature {
            Feature::Enqueue { is_bulk, is_unique } => timed(self.enqueue_only(is_bulk, is_unique)).await,
            Feature::Plain | Feature::Delay(_) | Feature::Die => self.run::<jobs::Plain>().await,
            Feature::Retry => self.run::<jobs::Retried>().await,
            Feature::QueueRate => self.run::<jobs::QueueRated>().await,
            Feature::KeyRate => self.run::<jobs::KeyRated>().await,
            Feature::Order => self.run::<jobs::Ordered>().await,
            Feature::Track => self.run::<jobs::Tracked>().await,
            Feature::Limit | Feature::PauseKey => self.run::<jobs::Limited>().await,
            Feature::Event => {
                let publishing = bare::publish_events(&self.urls.rabbitmq, ledger);
                self.work(self.worker::<jobs::Subscribed>(), publishing).await
            }
            Feature::Chain => {
                let enqueuing = ledger.singly(|payload| self.enqueue_chain(payload));
                self.work(self.worker::<jobs::Plain>(), enqueuing).await
            }
            Feature::Batch => {
                let worker = jobs::with_batches(self.builder(Features::Usual), ledger);
                self.work(worker, self.fill::<jobs::Batched>()).await
            }
            Feature::Group => self.work(self.worker::<jobs::Tracked>(), self.enqueue_group()).await,
            Feature::Signal => {
                let worker = self.builder(Features::Usual).state(ledger.clone()).discover_handlers();
                self.work(worker, self.enqueue_and_signal()).await
            }
            Feature::Clear => {
                self.fill::<jobs::Plain>().await?;
                timed(self.clear()).await
            }
            Feature::RunNow => {
                self.fill::<jobs::Plain>().await?;
                tools::operate(self.urls, interface, ledger).await
            }
            Feature::Scan | Feature::Replay | Feature::Delete => {
                self.run::<jobs::Plain>().await?;
                tools::operate(self.urls, interface, ledger).await
            }
        }
    }

    fn store(&self) -> Result<&Store<Features, Postgres>> {
        self.store.as_ref().context("the feature needs a store")
    }

    fn builder(&self, queue: Features) -> WorkerBuilder<Features> {
        let builder = match &self.store {
            Some(store) => store.worker(),
            None => Worker::builder(self.producer.backend().clone()),
        };
        builder.queues(&[queue]).allow_missing_handlers().concurrency(self.ledger.slots)
    }

    fn worker<J: Numbered>(&self) -> WorkerBuilder<Features> {
        self.builder(J::QUEUE).handler(handler::<J>(self.ledger))
    }

    async fn run<J: Numbered>(&self) -> Result<Duration> {
        self.work(self.worker::<J>(), self.fill::<J>()).await
    }

    async fn work(
        &self,
        worker: WorkerBuilder<Features>,
        enqueue: impl Future<Output = Result<()>>,
    ) -> Result<Duration> {
        let worker = worker.build().await?;
        let (handle, running) = (worker.handle(), tokio::spawn(worker.run()));
        let time = self.ledger.time_to_end(enqueue).await;
        handle.shutdown();
        running.await??;
        time
    }

    async fn fill<J: Numbered>(&self) -> Result<()> {
        let options = self.ledger.feature.delay().map_or_else(EnqueueOptions::default, EnqueueOptions::after);
        let enqueue = async |payloads: Vec<Payload>| {
            let jobs = Vec::from_iter(payloads.into_iter().map(J::from));
            if let Some(store) = &self.store {
                store.enqueue_many_with(&jobs, options.clone()).await?;
                return Ok(());
            }
            let results = self.producer.enqueue_many_with(&jobs, options.clone()).await;
            Ok(results.into_iter().try_for_each(|result| result.map(drop))?)
        };
        self.ledger.in_bulk(enqueue).await
    }

    async fn enqueue_only(&self, is_bulk: bool, is_unique: bool) -> Result<()> {
        let many_unique = async |payloads: Vec<Payload>| {
            self.store()?.enqueue_many(&Vec::from_iter(payloads.into_iter().map(jobs::Single::from))).await?;
            Ok(())
        };
        let one = async |payload: Payload| {
            match &self.store {
                Some(store) if is_unique => store.enqueue(&jobs::Single::from(payload)).await?,
                Some(store) => store.enqueue(&jobs::Plain::from(payload)).await?,
                None => self.producer.enqueue(&jobs::Plain::from(payload)).await?,
            };
            Ok(())
        };
        match (is_bulk, is_unique) {
            (true, true) => self.ledger.in_bulk(many_unique).await,
            (true, false) => self.fill::<jobs::Plain>().await,
            (false, _) => self.ledger.singly(one).await,
        }
    }

    async fn enqueue_chain(&self, payload: Payload) -> Result<()> {
        let job = jobs::Plain::from(payload);
        let chain = Chain::of(&job).then(&job);
        match &self.store {
            Some(store) => store.enqueue_chain(chain).await?,
            None => chain.enqueue(&self.producer).await?,
        };
        Ok(())
    }

    /// The last job is the follow-up of all others.
    async fn enqueue_group(&self) -> Result<()> {
        let last = self.ledger.load.jobs - 1;
        let members = self.ledger.payloads(0..last).map(jobs::Tracked::from);
        let follow_up = jobs::Tracked::from(self.ledger.payload(last));
        self.store()?.enqueue_group(Group::new().jobs_from(members).then(&follow_up)).await?;
        Ok(())
    }

    async fn enqueue_and_signal(&self) -> Result<()> {
        let (store, ids) = (self.store()?, Mutex::new(Vec::new()));
        let enqueue = async |payloads: Vec<Payload>| {
            let new =
                store.enqueue_many(&Vec::from_iter(payloads.into_iter().map(jobs::Waiting::from))).await?;
            ids.lock().expect("no holder panics").extend(new);
            Ok(())
        };
        self.ledger.in_bulk(enqueue).await?;
        self.ledger.until_started().await?;
        let ids = ids.into_inner()?;
        let signal = async |payload: Payload| {
            let receipt =
                store.signal::<jobs::Waiting>(ids[payload.number as usize], jobs::WAIT, &true).await?;
            ensure!(receipt.has_counted(), "a signal didn't count: {receipt:?}");
            Ok(())
        };
        self.ledger.singly(signal).await
    }

    async fn clear(&self) -> Result<()> {
        let queue = match &self.store {
            Some(store) => store.queue(Features::Usual),
            None => self.producer.queue(Features::Usual),
        };
        let report = queue.clear().await?;
        ensure!(report.removed >= self.ledger.load.jobs, "the clear has missed jobs: {report:?}");
        Ok(())
    }
}
