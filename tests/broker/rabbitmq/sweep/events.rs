//! Events that a worker moves from a source to its queue. The ledger has them under ids of their own.

use std::{
    collections::HashSet,
    sync::{Arc, Mutex},
};

use lapin::{
    BasicProperties,
    types::{AMQPValue, FieldTable},
};
use queuey::{Source, prelude::*};
use queuey_broker_tests::{Admin, Ledger, eventually};
use uuid::Uuid;

use crate::sweep::scenario::Queue;

/// Number of events that wait for the first worker.
const BACKLOG: usize = 3;

/// The source of a run.
#[derive(Clone)]
pub(crate) struct Events {
    queue: Queue,
    source: String,
    ledger: Arc<Ledger>,
    /// Each event that has run, with the id of its job.
    ids: Arc<Mutex<HashSet<(Uuid, Uuid)>>>,
}

#[derive(Serialize, Deserialize)]
struct Announced {
    event: Uuid,
    queue: String,
}

/// Implemented manually, because each run uses a different queue.
impl Job for Announced {
    type Queue = Queue;
    const NAME: &'static str = "announced";
    const QUEUE: Queue = Queue { name: "sweep", kind: QueueKind::Classic };

    fn queue_of(job: &Self) -> Queue {
        Queue { name: job.queue.clone().leak(), ..Self::QUEUE }
    }
}

impl Events {
    pub(crate) fn new(queue: Queue, ledger: Arc<Ledger>) -> Self {
        Events { queue, source: format!("{}.source", queue.name), ledger, ids: Arc::default() }
    }

    /// Declares the source like an intake queue, and publishes its backlog.
    pub(crate) async fn fill_source(&self, admin: &Admin) {
        let kind = if self.queue.kind == QueueKind::Quorum { "quorum" } else { "classic" };
        let mut arguments = FieldTable::default();
        arguments.insert("x-queue-type".into(), AMQPValue::LongString(kind.into()));
        arguments.insert("x-single-active-consumer".into(), AMQPValue::Boolean(true));
        admin.declare(&self.source, arguments).await.unwrap();
        for _ in 0..BACKLOG {
            self.publish(admin).await;
        }
    }

    pub(crate) async fn publish(&self, admin: &Admin) {
        let event = Uuid::now_v7();
        let body = serde_json::to_vec(&Announced { event, queue: self.queue.name.to_owned() }).unwrap();
        let properties = BasicProperties::default().with_message_id(event.to_string().into());
        admin.publish(&self.source, &body, properties).await;
        self.ledger.enqueued(event);
    }

    /// Adds the source and the handler of its job.
    pub(crate) fn add_to(&self, worker: WorkerBuilder<Queue>) -> WorkerBuilder<Queue> {
        let handler =
            FnHandler::<Announced, _>::with(self.clone(), async |events: Events, job, ctx: JobContext| {
                events.ids.lock().unwrap().insert((job.event, ctx.job_id));
                events.ledger.started(job.event);
                events.ledger.finished(job.event);
                Ok(())
            });
        worker.handler(handler).source(Source::queue(&self.source).json::<Announced>().belongs_to(self.queue))
    }

    /// Asserts that each event had one job id of its own, and is acknowledged. The workers must have ended.
    pub(crate) async fn assert_moved(&self, admin: &Admin) {
        let ids = self.ids.lock().unwrap().clone();
        let jobs: HashSet<_> = ids.iter().map(|(_, job)| job).collect();
        assert_eq!([ids.len(), jobs.len()], [self.ledger.len(); 2], "events and their jobs: {ids:?}");
        let state = async || admin.queue(&self.source).await.unwrap();
        eventually("the source has no consumer", async || state().await.consumers == 0).await;
        assert_eq!(state().await.ready, 0, "an event lacks its ack");
    }
}
