//! Signals whose type differs between releases.

use queuey::{
    Question,
    ops::{Filter, QueueAccess, Replay},
    outbox::OutboxTables,
};
use queuey_broker_tests::{Running, until};
use queuey_sqlx::{Error, Tables};

use super::*;

macro_rules! release {
    ($module:ident { $($field:tt)* } $($option:tt)*) => {
        mod $module {
            use super::*;

            #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
            #[queues(prefix = "payouts")]
            pub(super) enum Set {
                Work,
            }

            #[derive(Serialize, Deserialize, Job)]
            #[job(queue = Set::Work, name = "payout", answer = String, signal = Decision, $($option)*)]
            pub(super) struct Payout;

            #[derive(Serialize, Deserialize)]
            pub(super) struct Decision { $($field)* }
        }
    };
}

release!(old {});
release!(new { pub(super) cents: Option<Option<u32>> });
release!(cleaned {} ignores = "cents");

const PARTIAL: new::Decision = new::Decision { cents: Some(Some(50)) };

struct Bank {
    database: Store<DB>,
    backend: Arc<MemoryBackend>,
    store: queuey_sqlx::Store<new::Set, DB>,
}

impl Bank {
    async fn open() -> Self {
        let (database, backend) = (Store::<DB>::shared().await, Arc::new(MemoryBackend::new()));
        let store = queuey_sqlx::Store::without_relay(database.pool.clone(), backend.clone()).await.unwrap();
        Bank { database, backend, store }
    }

    /// Enqueues a job on the broker, and sends its signal.
    async fn decide(&self, decision: &new::Decision) -> Uuid {
        let id = self.store.producer.enqueue(&new::Payout).await.unwrap();
        assert_eq!(self.store.signal::<new::Payout>(id, NAME, decision).await.unwrap(), SignalReceipt::Kept);
        id
    }

    /// Runs a worker whose jobs answer with their signal, until it has settled this number of jobs.
    async fn run<J: Signalled + Question<Answer = String>>(
        &self,
        patience: Duration,
        jobs: u64,
    ) -> queuey::Stats {
        let store = queuey_sqlx::Store::<J::Queue, DB>::without_relay(
            self.database.pool.clone(),
            self.backend.clone(),
        );
        let handler = FnHandler::<J, _>::answering(async |_, ctx| {
            Ok(serde_json::to_string(&Signals::<J>::of(&ctx).wait(NAME, HOUR).await?)?)
        });
        let worker =
            Running::start(store.await.unwrap().worker().wait_for_handler(patience).handler(handler)).await;
        until("the jobs are settled", || worker.ended() + worker.stats().deferred >= jobs).await;
        let stats = worker.stats();
        worker.stop().await;
        stats
    }

    async fn answer(&self, id: Uuid) -> Option<String> {
        self.store.tracker.status::<new::Payout>(id).await.unwrap().unwrap().answer
    }

    async fn replay(&self) {
        let dead = self.store.queue(new::Set::Work).dead().await.unwrap();
        dead.replay(Replay::of(Filter::new())).await.unwrap();
    }
}

#[tokio::test]
async fn a_worker_that_would_drop_a_field_leaves_the_job_to_one_that_knows_or_ignores_it() {
    let bank = Bank::open().await;
    let (whole, partial) = (bank.decide(&new::Decision { cents: None }).await, bank.decide(&PARTIAL).await);
    let stats = bank.run::<old::Payout>(HOUR, 2).await;
    assert_eq!((stats.succeeded, stats.retried), (1, 0));
    assert_eq!((bank.answer(whole).await.as_deref(), bank.answer(partial).await), (Some("{}"), None));
    let again = bank.store.signal::<new::Payout>(partial, NAME, &PARTIAL).await.unwrap();
    assert_eq!(again, SignalReceipt::AlreadySignalled);
    bank.backend.advance_delays(new::Set::Work, HOUR);
    bank.run::<new::Payout>(HOUR, 1).await;
    assert_eq!(bank.answer(partial).await.unwrap(), r#"{"cents":50}"#);

    let ignored = bank.decide(&PARTIAL).await;
    bank.run::<cleaned::Payout>(HOUR, 1).await;
    assert_eq!(bank.answer(ignored).await.unwrap(), "{}");

    let changed =
        bank.store.signal::<new::Payout>(ignored, "other", &new::Decision { cents: Some(None) }).await;
    assert!(matches!(changed, Err(Error::Json(_))), "{changed:?}");
}

#[tokio::test]
async fn a_dead_letter_names_the_field_and_only_the_signal_of_an_operator_can_be_replaced() {
    let bank = Bank::open().await;
    let tables = Tables::new(bank.database.pool.clone());
    let by_program = bank.decide(&PARTIAL).await;
    let by_operator = bank.store.producer.enqueue(&new::Payout).await.unwrap();
    assert_eq!(tables.signal(by_operator, NAME, r#"{"cent":7}"#).await.unwrap(), Some(SignalReceipt::Kept));
    bank.run::<old::Payout>(Duration::ZERO, 2).await;
    let dead = bank.backend.dead_letters(new::Set::Work);
    for (id, field, receipt) in [
        (by_program, r#""cents""#, SignalReceipt::AlreadySignalled),
        (by_operator, r#""cent""#, SignalReceipt::Replaced),
    ] {
        assert!(dead.iter().any(|(job, reason)| job.job_id == id && reason.contains(field)), "{dead:?}");
        assert_eq!(tables.signal(id, NAME, r#"{"cents":7}"#).await.unwrap(), Some(receipt));
    }
    bank.replay().await;
    bank.run::<new::Payout>(HOUR, 2).await;
    assert_eq!(bank.answer(by_program).await.unwrap(), r#"{"cents":50}"#);
    assert_eq!(bank.answer(by_operator).await.unwrap(), r#"{"cents":7}"#);
}
