//! A second application on the same tables and in the same processes. Its tracked job has the name and the ids of the
//! first application's. It also imports keyed rows in groups that are cancelled and submitted again.

use std::{collections::HashMap, sync::Arc};

use queuey::{Question, prelude::*, status::Tracked};
use queuey_sqlx::{Begun, Error, Group, GroupState, Progress, Store as Jobs, Tracker};
use queuey_tests::simple_queue;
use sqlx::Pool;
use uuid::Uuid;

use super::program::{Fate, LEASE, Task};
use crate::{
    DB,
    jobs::Work,
    test_database::{Store, add_fact, enqueuer},
};

/// Number of the rows of one import.
const IMPORTED_ROWS: usize = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Twin;

thread_local! {
    static NAME: &'static str = format!("{}.twin", Work.name()).leak();
}

impl QueueSet for Twin {
    fn all() -> &'static [Self] {
        &[Twin]
    }

    fn name(&self) -> &'static str {
        NAME.with(|name| *name)
    }

    fn config(&self) -> QueueConfig {
        simple_queue(self.name()).prefetch(8).redelivery_limit(1_000)
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == Twin.name()).then_some(Twin)
    }
}

#[derive(Serialize, Deserialize)]
struct Namesake(Task);

impl Job for Namesake {
    type Queue = Twin;
    const NAME: &'static str = Task::NAME;
    const QUEUE: Twin = Twin;
    const IS_TRACKED: bool = true;
}

impl Question for Namesake {
    type Answer = usize;
}

impl Tracked for Namesake {
    type Answer = usize;
}

#[derive(Serialize, Deserialize)]
struct Row(Task);

impl Job for Row {
    type Queue = Twin;
    const NAME: &'static str = "row";
    const QUEUE: Twin = Twin;
}

pub(super) async fn twin_worker(backend: Arc<dyn Backend>, pool: Pool<DB>) -> Worker<Twin> {
    let builder = Jobs::builder(pool, backend).without_relay().tracker(|tracker| tracker.lease(LEASE));
    let store: Jobs<Twin, DB> =
        builder.once(|once| once.lease(LEASE).key(|row: &Row| row.0.number)).start().await.unwrap();
    let (builder, state) = (store.worker(), store.clone());
    let namesake = FnHandler::<Namesake, _>::answering(move |Namesake(task), ctx| {
        let (store, progress) = (store.clone(), Progress::of(&ctx));
        async move {
            let writing = async {
                let mut tx = store.pool.begin().await?;
                add_fact::<DB>(&mut tx, "twin", &task.number.to_string()).await?;
                store.on(&mut tx).save_cursor(&progress, "written").await?;
                Ok::<_, Error>(tx.commit().await?)
            };
            if progress.cursor::<String>().unwrap().is_none() {
                writing.await.map_err(|_| JobError::requeue())?;
            }
            Ok(task.number)
        }
    });
    builder.handler(namesake).handler(FnHandler::<Row, _>::with(state, import)).build().await.unwrap()
}

async fn import(store: Jobs<Twin, DB>, Row(task): Row, ctx: JobContext) -> JobResult {
    let writing = async {
        let mut tx = store.pool.begin().await?;
        if store.on(&mut tx).begin_once(&ctx).await? == Begun::First {
            add_fact::<DB>(&mut tx, "import", &task.number.to_string()).await?;
        }
        Ok::<_, Error>(tx.commit().await?)
    };
    writing.await.map_err(|_| JobError::requeue())
}

/// The jobs of the second application.
#[derive(Default)]
pub(super) struct Twins {
    namesakes: HashMap<Uuid, usize>,
    /// The last group of each import.
    imports: Vec<Uuid>,
    members: usize,
}

impl Twins {
    /// Enqueues a namesake for each fourth job.
    pub(super) async fn enqueue(&mut self, pool: &Pool<DB>, ids: &[Uuid]) -> anyhow::Result<()> {
        let store = enqueuer::<Twin, DB>(pool).await;
        let (mut tx, new) =
            (pool.begin().await?, Vec::from_iter(ids.iter().copied().step_by(4).zip(self.namesakes.len()..)));
        for &(id, number) in &new {
            let (job, options) =
                (Namesake(Task { number, fate: Fate::Succeed }), EnqueueOptions::now().job_id(id));
            store.on(&mut tx).enqueue_with(&job, options).await?;
        }
        tx.commit().await?;
        self.namesakes.extend(new);
        Ok(())
    }

    /// Submits an import. If it has a group, cancels that group first.
    pub(super) async fn submit(&mut self, pool: &Pool<DB>, import: usize) -> anyhow::Result<()> {
        let store = enqueuer::<Twin, DB>(pool).await;
        if let Some(earlier) = self.imports.get(import) {
            store.tracker.cancel_group(*earlier).await?;
        }
        let rows = (0..IMPORTED_ROWS)
            .map(|row| Row(Task { number: import * IMPORTED_ROWS + row, fate: Fate::Succeed }));
        let mut tx = pool.begin().await?;
        let id = store.on(&mut tx).enqueue_group(Group::new().jobs_from(rows)).await?;
        tx.commit().await?;
        self.imports.splice(import..self.imports.len().min(import + 1), [id]);
        self.members += IMPORTED_ROWS;
        Ok(())
    }

    /// Checks that each namesake and each row has had its effect once. Returns the number of statuses.
    pub(super) async fn check(&self, store: &Store<DB>) -> usize {
        let tracker = Tracker::new(store.pool.clone());
        for (id, number) in &self.namesakes {
            assert_eq!(tracker.status::<Namesake>(*id).await.unwrap().unwrap().answer, Some(*number));
        }
        for id in &self.imports {
            assert_eq!(tracker.group(*id).await.unwrap().unwrap().state, GroupState::Succeeded);
        }
        for (kind, count) in [("twin", self.namesakes.len()), ("import", self.imports.len() * IMPORTED_ROWS)]
        {
            let mut expected = Vec::from_iter((0..count).map(|number| number.to_string()));
            expected.sort();
            assert_eq!(store.facts(kind).await, expected, "{kind}");
        }
        self.namesakes.len() + self.members
    }
}
