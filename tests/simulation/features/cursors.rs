//! A tracked job that commits pages together with its cursor.

use queuey::Chain;
use queuey_sqlx::Progress;

use super::prelude::*;
use crate::database::{Db, query};

const ONCE: &str = "each page commits exactly once";
const EXPORT: &str = "export";
const NEXT: &str = "job after the export";

/// Note for each row of the table `pages`.
const PAGE: &str = "page";

const PAGES: u64 = 4;

/// The page at which a run fails or rolls back.
const ODD_PAGE: u64 = 2;

#[derive(Debug, Clone, Copy, Default)]
struct Cursors {
    at_ms: u64,
    fails_once: bool,
    /// True if the job rolls one page back, and continues at its cursor.
    rolls_back: bool,
    /// True if the job begins a chain, whose enqueue is repeated.
    is_chain: bool,
}

side_job!(Export in Queue {
    const NAME: &'static str = "export";
    const QUEUE: Queue = Queue::Left;
    const IS_TRACKED: bool = true;
});

side_job!(Notify in Queue {
    const NAME: &'static str = "export.notify";
    const QUEUE: Queue = Queue::Left;
});

pub(super) fn generate(random: &mut Rng, _: &Scenario) -> Rc<dyn Feature> {
    let [fails_once, rolls_back, is_chain] = [2, 4, 4].map(|odds| random.u8(..odds) == 0);
    Rc::new(Cursors { at_ms: start_time(random), fails_once, rolls_back, is_chain })
}

impl Feature for Cursors {
    fn names(&self) -> Vec<&'static str> {
        vec!["cursors"]
    }

    fn fits(&self, scenario: &Scenario) -> bool {
        scenario.outbox.is_some()
    }

    fn equip(&self, builder: WorkerBuilder<Queue>, host: &Host) -> WorkerBuilder<Queue> {
        let plan = *self;
        let export =
            host.handler_with::<Export, _>(move |host, job, ctx| Box::pin(plan.export(host, job, ctx)));
        builder.handler(export).handler(host.handler::<Notify>())
    }

    fn play<'a>(&'a self, stage: &'a Stage) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            query(stage.pool(), "create table pages (page text)").await;
            wait(self.at_ms).await;
            let job = stage.add(EXPORT, Queue::Left, 0);
            if self.is_chain {
                let next = stage.add(NEXT, Queue::Left, 0);
                for round in 1..=2 {
                    Chain::of(&Export(job))
                        .then(&Notify(next))
                        .id(job.id())
                        .enqueue(&stage.producer)
                        .await
                        .unwrap();
                    let successes =
                        |job: &SideJob| job.outcomes.iter().filter(|it| it.2 == "succeeded").count();
                    stage.wait_for_each(&[EXPORT], |job| successes(job) >= round).await;
                }
            } else {
                stage.enqueue(Export(job), EnqueueOptions::now()).await;
            }
            stage.wait_for_jobs(&[EXPORT, NEXT]).await;
            for page in query(stage.pool(), "select page from pages").await {
                stage.jobs.note(job, PAGE, page.parse().unwrap());
            }
        })
    }

    fn check(&self, view: &View<'_>) {
        [EXPORT, NEXT].into_iter().for_each(|role| view.check_promises(role));
        for (job, page) in
            view.jobs(EXPORT).into_iter().flat_map(|job| (0..PAGES).map(move |page| (job, page)))
        {
            if job.notes.iter().filter(|note| **note == (PAGE, page)).count() != 1 {
                view.report(ONCE, &[job]);
            }
        }
    }
}

impl Cursors {
    async fn export(mut self, host: Host, job: Payload, ctx: JobContext) -> JobResult {
        let progress = Progress::of(&ctx);
        while let page @ ..PAGES = progress.cursor()?.unwrap_or(0) {
            if self.fails_once && (page, ctx.attempt) == (ODD_PAGE, 1) {
                return Err(JobError::retryable_msg("failed"));
            }
            let store = host.store.as_ref().unwrap();
            let mut tx = store.pool.begin().await?;
            sqlx::Sqlite::run(&mut tx, &format!("insert into pages values ('{page}')")).await?;
            store.on(&mut tx).save_cursor(&progress, &(page + 1)).await?;
            let rolls_back = page == ODD_PAGE && ctx.deferrals == 0 && std::mem::take(&mut self.rolls_back);
            if rolls_back { tx.rollback().await } else { tx.commit().await }?;
            wait(500).await;
            host.program.is_frozen.wait_for(|is_frozen| !is_frozen).await;
        }
        host.run(job, &ctx).await
    }
}

#[test]
fn each_rule_can_fail() {
    let broken = |pages: &[u64]| {
        let job = pages.iter().fold(forged::job(EXPORT, 0).ran(10_000), |job, page| job.noted(PAGE, *page));
        forged::broken(&Cursors::default(), &[job])
    };
    assert_eq!(
        [broken(&[0, 1, 2, 3]), broken(&[0, 1, 3]), broken(&[0, 1, 1, 2, 3])],
        [vec![], vec![ONCE], vec![ONCE]]
    );
}
