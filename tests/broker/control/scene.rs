//! Fixtures for the tests of control messages.

use std::sync::Mutex;

use super::*;
use queuey::{
    QueueSet, RabbitMqBackend,
    control::{ControlState, Member, control_name},
};
use queuey_broker_tests::Admin;

/// The memory backend or broker that the workers and operators of a test share.
pub(crate) enum Place {
    Memory(MemoryBackend),
    /// The broker's URL, and the backends that `tool` keeps connected.
    Broker(String, Mutex<Vec<Arc<dyn Backend>>>),
}

impl Place {
    pub(crate) fn broker(url: &str) -> Self {
        Place::Broker(url.to_owned(), Mutex::default())
    }

    /// Returns a clone of the memory backend, or a newly connected RabbitMQ backend.
    pub(crate) async fn backend(&self) -> Arc<dyn Backend> {
        match self {
            Place::Memory(backend) => Arc::new(backend.clone()),
            Place::Broker(url, _) => Arc::new(RabbitMqBackend::connect(url).await.unwrap()),
        }
    }

    /// Deletes the queues and the control log of `Q` from the broker. Does nothing in memory.
    pub(crate) async fn clear<Q: QueueSet>(&self) {
        let Place::Broker(url, _) = self else { return };
        let admin = Admin::new(url);
        for queue in Q::all() {
            admin.delete_all(queue.name(), &[Duration::from_secs(1), Duration::from_secs(600)]).await;
        }
        admin.delete(&log_of::<Q>()).await;
        for stream in queuey::cancel::cancel_stream_names(&log_of::<Q>()) {
            admin.delete(&stream).await;
        }
    }
}

pub(crate) fn log_of<Q: QueueSet>() -> String {
    control_name(Q::all().iter().map(QueueSet::name))
}

/// Joins the control log of `Q` as an operator.
pub(crate) async fn tool<Q: QueueSet>(place: &Place) -> Member {
    let backend = place.backend().await;
    if let Place::Broker(_, kept) = place {
        kept.lock().unwrap().push(backend.clone());
    }
    Member::join(&*backend, &log_of::<Q>(), ControlState::default()).await.unwrap()
}

pub(crate) fn pause(queue: impl QueueSet) -> Change {
    Change::Pause(vec![queue.name().to_owned()], Pause::new("ana@host", "a test"))
}

pub(crate) fn resume(queue: impl QueueSet) -> Change {
    Change::Resume(vec![queue.name().to_owned()])
}

pub(crate) async fn change(tool: &mut Member, change: Change) -> queuey::Result<()> {
    tool.change(&change, "ana@host").await
}

/// Requests worker reports and waits for `workers` replies.
pub(crate) async fn answers(tool: &mut Member, workers: usize) -> Vec<WorkerReport> {
    let answers = tool.ask().await.unwrap().take(workers).collect::<Vec<_>>();
    let answers = tokio::time::timeout(Duration::from_secs(120), answers).await.expect("all answer");
    answers.iter().map(|answer| WorkerReport::from_bytes(answer).unwrap()).collect()
}
