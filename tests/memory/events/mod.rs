//! Messages of other services on the memory backend.

use std::fmt::Debug;

use queuey::{
    Source,
    events::{ExchangeKind, Message},
    testing::drain,
};

use crate::fixtures::scripted_backend::*;

mod message_bodies;
mod celery;
mod health;
mod publishing;
mod releases;
mod subscribing;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
enum Shop {
    #[queue(retry(max_attempts = 2))]
    Mails,
    #[queue(kind = "quorum", shards = 2)]
    Accounts,
}

#[derive(Debug, Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "welcome", on(exchange = "events", key = "user.*", declare = "topic"))]
struct Welcome {
    user: u64,
    #[serde(default)]
    name: String,
}

/// A backend, and the runs of its jobs.
#[derive(Default)]
struct Scene {
    backend: Arc<MemoryBackend>,
    runs: Log<(String, JobContext)>,
}

impl Scene {
    fn handler<J: Job + Debug>(&self) -> impl JobHandler<Job = J> + use<J> {
        FnHandler::<J, _>::with(self.runs.clone(), async |runs: Log<_>, job, ctx| {
            note(&runs, (format!("{job:?}"), ctx));
            Ok(())
        })
    }

    fn builder(&self) -> WorkerBuilder<Shop> {
        Worker::<Shop>::builder(self.backend.clone())
            .allow_missing_handlers()
            .handler(self.handler::<Welcome>())
    }

    /// Builds a worker, publishes the messages, and runs the worker until nothing is left.
    async fn run(&self, builder: WorkerBuilder<Shop>, messages: &[Message]) {
        let worker = builder.build().await.unwrap();
        for message in messages {
            self.backend.publish_message(message).unwrap();
        }
        drain(&self.backend, worker).await.unwrap();
    }

    fn jobs(&self) -> Vec<String> {
        noted(&self.runs).into_iter().map(|(job, _)| job).collect()
    }

    fn contexts(&self) -> Vec<JobContext> {
        noted(&self.runs).into_iter().map(|(_, ctx)| ctx).collect()
    }

    #[track_caller]
    fn assert_dead(&self, words: &[&str]) {
        let reasons =
            Vec::from_iter(self.backend.dead_letters(Shop::Mails).into_iter().map(|(_, reason)| reason));
        assert_eq!(reasons.len(), words.len(), "{reasons:?}");
        assert!(
            words.iter().all(|words| reasons.iter().any(|reason| reason.contains(words))),
            "{reasons:#?}"
        );
    }
}

fn created(body: impl Into<Vec<u8>>) -> Message {
    Message::new("events", "user.created", body)
}

fn with(mut message: Message, change: impl FnOnce(&mut Message)) -> Message {
    change(&mut message);
    message
}
