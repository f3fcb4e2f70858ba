//! Handlers that go beyond one wait. Each does what it reads like, or becomes a dead letter that names the remedy.

use std::sync::Mutex;

use queuey::job_handling::JobErrorKind;
use queuey_sqlx::Begun;

use super::*;

type Jobs = queuey_sqlx::Store<Office, DB>;

/// A store whose jobs run only in [`run`](Self::run).
#[derive(Clone)]
struct Desk {
    store: Jobs,
    backend: Arc<MemoryBackend>,
    effects: Arc<Mutex<Vec<String>>>,
    database: Arc<Store<DB>>,
}

impl Desk {
    async fn open() -> Self {
        let (database, backend) = (Arc::new(Store::<DB>::shared().await), Arc::new(MemoryBackend::new()));
        let store = Jobs::without_relay(database.pool.clone(), backend.clone()).await.unwrap();
        Desk { store, backend, effects: Arc::default(), database }
    }

    fn note(&self, effect: impl Into<String>) {
        self.effects.lock().unwrap().push(effect.into());
    }

    fn worker<F>(&self, handle: fn(Desk, Refund, JobContext) -> F) -> WorkerBuilder<Office>
    where
        F: Future<Output = JobResult> + Send + 'static,
    {
        self.store
            .worker()
            .allow_missing_handlers()
            .handler(FnHandler::<Refund, _>::with(self.clone(), handle))
    }

    /// Runs all jobs that are awake, and returns their sorted effects.
    async fn run(&self, worker: WorkerBuilder<Office>) -> Vec<String> {
        self.store.run_all(&self.backend, worker).await.unwrap();
        let mut effects = std::mem::take(&mut *self.effects.lock().unwrap());
        effects.sort();
        effects
    }

    async fn enqueue(&self, jobs: u64) -> Vec<Uuid> {
        self.store.enqueue_many(&Vec::from_iter((0..jobs).map(Refund))).await.unwrap()
    }

    async fn signal(&self, id: Uuid, name: &str) -> SignalReceipt {
        self.store.signal::<Refund>(id, name, &1.0).await.unwrap()
    }

    fn assert_dead(&self, count: usize, remedy: &str) {
        let dead = self.backend.dead_letters(Office::Work);
        assert!(dead.len() == count && dead.iter().all(|(_, reason)| reason.contains(remedy)), "{dead:?}");
    }

    /// Commits an effect behind `begin_once`.
    async fn once(&self, store: &Jobs, ctx: &JobContext, effect: &str) -> JobResult {
        let mut tx = store.begin().await?;
        let begun = store.on(&mut tx).begin_once(ctx).await?;
        tx.commit().await?;
        if begun == Begun::First {
            self.note(effect);
        }
        Ok(())
    }
}

#[tokio::test]
async fn a_second_effect_behind_one_mark_fails_the_job_even_if_its_error_is_ignored() {
    async fn refund(desk: Desk, Refund(case): Refund, ctx: JobContext) -> JobResult {
        desk.once(&desk.store, &ctx, "asked").await?;
        Signals::<Refund>::of(&ctx).wait(NAME, HOUR).await?;
        let paid = desk.once(&desk.store, &ctx, "paid").await;
        if case == 0 { paid } else { Ok(()) }
    }
    let desk = Desk::open().await;
    let ids = desk.enqueue(2).await;
    assert_eq!(desk.run(desk.worker(refund)).await, ["asked", "asked"]);
    for id in ids {
        assert_eq!(desk.signal(id, NAME).await, SignalReceipt::Woken);
    }
    assert_eq!(desk.run(desk.worker(refund)).await, [""; 0]);
    desk.assert_dead(2, "make both changes in one transaction");
}

#[tokio::test]
async fn a_run_may_ask_for_its_mark_again_after_a_rollback_or_in_another_scope() {
    async fn refund(desk: Desk, _: Refund, ctx: JobContext) -> JobResult {
        for _ in ctx.attempt..3 {
            let mut tx = desk.store.begin().await?;
            desk.note(format!("{:?}", desk.store.on(&mut tx).begin_once(&ctx).await?));
            tx.rollback().await?;
        }
        if ctx.attempt == 1 {
            desk.once(&desk.store, &ctx, "paid").await?;
        }
        desk.once(&desk.database.enqueuer_in("books").await, &ctx, "booked").await?;
        if ctx.attempt == 1 { Err(JobError::retryable_msg("busy")) } else { Ok(()) }
    }
    let desk = Desk::open().await;
    desk.enqueue(1).await;
    assert_eq!(desk.run(desk.worker(refund)).await, ["AlreadyDone", "First", "First", "booked", "paid"]);
    desk.assert_dead(0, "");
}

#[tokio::test]
async fn two_waits_at_once_make_a_dead_letter_whichever_signals_have_come() {
    async fn refund(desk: Desk, Refund(case): Refund, ctx: JobContext) -> JobResult {
        let signals = Signals::<Refund>::of(&ctx);
        let (approval, withdrawal) = (signals.wait(NAME, HOUR), signals.wait("withdrawal", HOUR));
        if case < 4 {
            tokio::select! { _ = approval => {}, _ = withdrawal => {} }
        } else {
            let _ = tokio::join!(approval, withdrawal);
        }
        desk.note("paid");
        Ok(())
    }
    let desk = Desk::open().await;
    let signals: [&[&str]; 4] = [&[], &[NAME], &["withdrawal"], &[NAME, "withdrawal"]];
    for (id, names) in desk.enqueue(8).await.into_iter().zip(signals.iter().cycle()) {
        for name in *names {
            assert_eq!(desk.signal(id, name).await, SignalReceipt::Kept);
        }
    }
    assert_eq!(desk.run(desk.worker(refund)).await, [""; 0]);
    desk.assert_dead(8, "wait under one name for an enum; for both, wait for each in turn");
}

#[tokio::test]
async fn waits_whose_results_are_read_later_happen_in_turn() {
    async fn refund(desk: Desk, _: Refund, ctx: JobContext) -> JobResult {
        let signals = Signals::<Refund>::of(&ctx);
        let (approval, payment) = (signals.wait(NAME, HOUR), signals.wait("payment", HOUR));
        let (approval, payment) = (approval.await, payment.await);
        desk.note(format!("{:?} {:?}", approval?, payment?));
        Ok(())
    }
    let desk = Desk::open().await;
    let ids = desk.enqueue(2).await;
    desk.run(desk.worker(refund)).await;
    assert_eq!(desk.signal(ids[0], NAME).await, SignalReceipt::Woken);
    assert_eq!(desk.signal(ids[1], "payment").await, SignalReceipt::Kept);
    assert_eq!(desk.run(desk.worker(refund)).await, [""; 0]);
    assert!(!desk.store.pass_deadline::<Refund>(ids[0], NAME).await.unwrap());
    for (id, name) in [(ids[0], "payment"), (ids[1], NAME)] {
        assert!(desk.store.pass_deadline::<Refund>(id, name).await.unwrap());
    }
    assert_eq!(desk.run(desk.worker(refund)).await, ["None Some(1.0)", "Some(1.0) None"]);
    assert_eq!(desk.database.count("queuey_outbox").await, 0);
}

#[tokio::test]
async fn a_sleep_is_no_error_for_the_handler_and_a_deferral_for_its_layers() {
    async fn refund(desk: Desk, _: Refund, ctx: JobContext) -> JobResult {
        let outcome = Signals::<Refund>::of(&ctx).wait(NAME, HOUR).await;
        desk.note(if outcome.is_ok() { "shipped" } else { "refunded" });
        outcome.map(drop)
    }
    let desk = Desk::open().await;
    // This layer turns every error into a success.
    let worker = || {
        let effects = desk.effects.clone();
        desk.worker(refund).layer(move |ctx: JobContext, next: Next| {
            let effects = effects.clone();
            async move {
                let kind = next.run(ctx).await.err().map(|error| error.kind());
                effects.lock().unwrap().push(format!("{kind:?}"));
                Ok(())
            }
        })
    };
    let id = desk.enqueue(1).await[0];
    assert_eq!(desk.run(worker()).await, [format!("{:?}", Some(JobErrorKind::Deferred(HOUR)))]);
    assert_eq!(desk.signal(id, NAME).await, SignalReceipt::Woken);
    assert_eq!(desk.run(worker()).await, ["None", "shipped"]);
}

#[tokio::test]
async fn a_loop_over_one_name_makes_a_dead_letter_after_one_round() {
    async fn confirm(desk: Desk, _: Refund, ctx: JobContext) -> JobResult {
        let signals = Signals::<Refund>::of(&ctx);
        for _ in 0..10 {
            if signals.wait(NAME, HOUR).await.is_ok_and(|signal| signal.is_none()) {
                desk.note("reminded");
            }
        }
        Ok(())
    }
    let desk = Desk::open().await;
    let id = desk.enqueue(1).await[0];
    assert_eq!(desk.run(desk.worker(confirm)).await, [""; 0]);
    assert!(desk.store.pass_deadline::<Refund>(id, NAME).await.unwrap());
    assert_eq!(desk.run(desk.worker(confirm)).await, ["reminded"]);
    desk.assert_dead(1, "enqueue the reminder as a delayed job of its own");
}

#[tokio::test]
async fn a_wait_that_has_lost_a_select_is_closed() {
    async fn refund(desk: Desk, _: Refund, ctx: JobContext) -> JobResult {
        let signals = Signals::<Refund>::of(&ctx);
        tokio::select! { biased; _ = signals.wait(NAME, HOUR) => unreachable!(), () = async {} => {} }
        desk.note(format!("{:?}", signals.wait(NAME, HOUR).await?));
        Ok(())
    }
    let desk = Desk::open().await;
    let id = desk.enqueue(1).await[0];
    assert!(desk.signal(id, NAME).await.has_counted());
    assert_eq!(desk.run(desk.worker(refund)).await, ["Some(1.0)"]);
}

#[tokio::test]
async fn one_read_serves_all_waits_that_have_their_outcome() {
    async fn refund(desk: Desk, _: Refund, ctx: JobContext) -> JobResult {
        let signals = Signals::<Refund>::of(&ctx);
        signals.wait("0", HOUR).await?;
        desk.database.sql("delete from queuey_signals").await;
        desk.note(format!("{:?}", signals.wait("1", HOUR).await?));
        Ok(())
    }
    let desk = Desk::open().await;
    let id = desk.enqueue(1).await[0];
    for name in ["0", "1"] {
        assert!(desk.signal(id, name).await.has_counted());
    }
    assert_eq!(desk.run(desk.worker(refund)).await, ["Some(1.0)"]);
}
