//! A shop whose workers have failed 1,000 invoices. An invoice succeeds when it is replayed.

use std::{sync::Mutex, time::Duration};

use queuey::{Chain, prelude::*};
use queuey_broker_tests::{Running, until};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
pub(super) enum Set {
    #[queue(retry(max_attempts = 1))]
    Invoices,
    #[queue(shards = 2)]
    Ledger,
    Mails,
    Reports,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Invoices, name = "invoices.charge")]
pub(super) struct Charge {
    pub(super) customer: String,
    pub(super) order: u64,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Ledger, name = "ledger.book", key = account)]
struct Book {
    account: u64,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Mails, name = "mails.send")]
struct Mail;

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Set::Reports, name = "reports.sales", cron = "30 2 * * mon-fri")]
struct Sales;

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Set::Reports, name = "reports.stock", every = "5s")]
struct Stock;

/// Fails once, and then runs until it is cancelled.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Reports, name = "reports.export", retry(max_attempts = 3, backoff = "none"))]
struct Export;

pub(super) struct Shop {
    /// The id of the only [`Export`].
    pub(super) export: uuid::Uuid,
    /// The worker of invoices and mails.
    pub(super) billing: Running,
    pub(super) reports: Running,
    /// The invoices that succeeded.
    pub(super) charged: Arc<Mutex<Vec<Charge>>>,
}

impl Shop {
    pub(super) async fn start(url: &str) -> Self {
        let backend = queuey::connect(url).await.unwrap();
        let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
        enqueue_backlog(&producer).await;
        let export = producer.enqueue(&Export).await.unwrap();
        tokio::spawn(enqueue_mails(producer));

        let charged: Arc<Mutex<Vec<Charge>>> = Arc::default();
        let recorded = charged.clone();
        let charge = FnHandler::<Charge, _>::new(move |job: Charge, context: JobContext| {
            if context.replays == 0 {
                return std::future::ready(Err(failure(&job)));
            }
            recorded.lock().unwrap().push(job);
            std::future::ready(Ok(()))
        });
        let mail = FnHandler::<Mail, _>::new(async |_, _| {
            tokio::time::sleep(Duration::from_millis(400)).await;
            Ok(())
        });
        let worker = |queues: &[Set]| {
            Worker::<Set>::builder(backend.clone())
                .queues(queues)
                .control(true)
                .concurrency(16)
                .close_backend_on_shutdown(false)
        };
        let billing =
            Running::start(worker(&[Set::Invoices, Set::Mails]).handler(charge).handler(mail)).await;
        let reports = worker(&[Set::Reports])
            .handler(FnHandler::<Export, _>::new(export_until_cancelled))
            .handler(FnHandler::<Sales, _>::new(async |_, _| Ok(())))
            .handler(FnHandler::<Stock, _>::new(async |_, _| Ok(())));
        let reports = Running::start(reports).await;
        until("all invoices have failed", || billing.stats().dead_total() == 1_000).await;
        Shop { export, billing, reports, charged }
    }
}

async fn export_until_cancelled(_: Export, context: JobContext) -> JobResult {
    if context.attempt == 1 {
        return Err(JobError::retryable_msg("the warehouse refused the connection"));
    }
    context.cancelled().await;
    Err(JobError::retryable_msg("stopped"))
}

async fn enqueue_backlog(producer: &Producer<Set>) {
    let customers = ["acme", "globex", "acme", "initech", "hooli", "acme", "globex", "umbrella"];
    let invoice = |order: u64| Charge { customer: customers[order as usize % 8].to_owned(), order };
    Chain::of(&invoice(48_000)).then(&Book { account: 1 }).then(&Mail).enqueue(producer).await.unwrap();
    let invoices: Vec<Charge> = (48_001..49_000).map(invoice).collect();
    assert!(producer.enqueue_many(&invoices).await.iter().all(Result::is_ok));
    for account in 0..37 {
        producer.enqueue(&Book { account }).await.unwrap();
    }
    for _ in 0..12 {
        producer.enqueue_after(&Mail, Duration::from_secs(86_400)).await.unwrap();
    }
}

async fn enqueue_mails(producer: Producer<Set>) {
    while producer.enqueue(&Mail).await.is_ok() {
        tokio::time::sleep(Duration::from_millis(fastrand::u64(20..300))).await;
    }
}

fn failure(job: &Charge) -> JobError {
    match job.order % 25 {
        0..17 => JobError::retryable_msg(format!("payment gateway returned 503 for order {}", job.order)),
        17..22 => JobError::fatal_msg("card declined: insufficient funds"),
        22..24 => JobError::retryable_msg("tax service timed out after 30 s"),
        _ => JobError::fatal_msg(format!("order {} has no billing address", job.order)),
    }
}
