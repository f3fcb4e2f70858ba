//! Test fixture: a queue with dead letters.

use std::{
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use queuey::{
    Backend, Envelope, RabbitMqBackend, operate::Operate, ops::DeadLetters, queue_settings::QueueKind,
};
use queuey_core::operate::{Death, Message};
use queuey_rabbitmq::topology::dead_queue_name;
use queuey_tests::simple_queue;
use serde_json::value::to_raw_value;

use crate::{
    admin::{self, Admin},
    unique,
};

/// A queue with dead letters whose payloads are consecutive numbers. Multiples of 100 have the cause `fatal`,
/// the others `exhausted`.
#[derive(Debug)]
pub struct Graveyard {
    /// Name of the work queue.
    pub queue: String,
    /// Backend that declared the queue and publishes the dead letters.
    pub backend: Arc<RabbitMqBackend>,
    /// Independent client for inspecting the queues.
    pub admin: Admin,
}

impl Graveyard {
    /// Declares a uniquely named queue and adds `letters` dead letters, numbered from 0.
    pub async fn dig(url: &str, name: &str, kind: QueueKind, letters: usize) -> Self {
        let backend = Arc::new(RabbitMqBackend::connect(url).await.expect("the broker answers"));
        Self::dig_by(backend, url, name, kind, letters).await
    }

    /// Works like [`dig`](Self::dig), but uses an existing backend.
    pub async fn dig_by(
        backend: Arc<RabbitMqBackend>,
        url: &str,
        name: &str,
        kind: QueueKind,
        letters: usize,
    ) -> Self {
        let queue = unique("dead_letters", name);
        backend.declare(&[simple_queue(&queue).kind(kind)]).await.expect("it is declared");
        let yard = Graveyard { queue, backend, admin: Admin::new(url) };
        yard.bury(0, letters).await;
        yard
    }

    /// Adds `letters` dead letters, numbered from `first`.
    pub async fn bury(&self, first: usize, letters: usize) {
        let at = UNIX_EPOCH + Duration::from_secs(1_700_000_000);
        let letter = |number: usize| {
            let job = Envelope::raw("task", &self.queue, to_raw_value(&number).expect("a number is JSON"));
            let cause = if number.is_multiple_of(100) { "fatal" } else { "exhausted" };
            let death = Death::new(&self.queue, cause, "timeout").with_attempts(Some(5)).with_time(Some(at));
            Message::new(job.to_bytes()).with_death(death)
        };
        for row in (first..first + letters).collect::<Vec<_>>().chunks(5_000) {
            let messages: Vec<Message> = row.iter().copied().map(letter).collect();
            let put = self.backend.put(&self.dead_queue(), &messages).await;
            put.into_iter().for_each(|put| put.expect("it is put there"));
        }
    }

    /// Returns the name of the dead-letter queue.
    pub fn dead_queue(&self) -> String {
        dead_queue_name(&self.queue, ".dead")
    }

    /// Opens the [`DeadLetters`] API for the queue.
    pub async fn letters(&self) -> DeadLetters {
        DeadLetters::open(&self.backend, &self.queue).await.expect("there are some")
    }

    /// Empties `queue` and returns the numbers of its jobs, in order.
    pub async fn take(&self, queue: &str) -> Vec<usize> {
        let number = |message: admin::Message| {
            let job = Envelope::from_bytes(&message.body).expect("it is a job");
            job.payload.get().parse().expect("it is a number")
        };
        self.admin.take_all(queue).await.into_iter().map(number).collect()
    }

    /// Asserts that every `fatal` job is on the work queue, and that the others are still dead letters in
    /// their original order. Then deletes the queues and returns the number of duplicate jobs.
    pub async fn assert_fatal_ones_were_replayed(self, letters: usize) -> usize {
        let mut jobs = self.take(&self.queue).await;
        let all = jobs.len();
        jobs.sort_unstable();
        jobs.dedup();
        let dead = self.take(&self.dead_queue()).await;
        assert_eq!(jobs, (0..letters).step_by(100).collect::<Vec<_>>());
        assert_eq!(dead, (0..letters).filter(|number| !number.is_multiple_of(100)).collect::<Vec<_>>());
        let twice = all - jobs.len();
        self.end().await;
        twice
    }

    /// Closes the backend and deletes the work queue and the dead-letter queue.
    pub async fn end(self) {
        self.backend.close().await.expect("it closes");
        self.admin.delete_all(&self.queue, &[]).await;
    }
}
