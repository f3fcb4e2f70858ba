//! The queues that a scenario may have on the broker. AMQP can't list them.

use std::collections::BTreeSet;

use futures_util::StreamExt;
use lapin::{Connection, ConnectionProperties, options::BasicConsumeOptions};
use queuey::{Envelope, QueueSet};
use queuey_broker_tests::Admin;
use queuey_core::{backend::shard_counts_name, cancel::cancel_stream_names};
use queuey_rabbitmq::topology::{
    dead_queue_name, deferred_queue_name, delay_level_name, pause_marker_name, schedule_queue_name,
};
use queuey_tests::simple_queue;

use crate::{
    program::{Queue, control_log},
    scenario::Scenario,
};

/// Delays of the hold queues, in seconds. A rate defers jobs for powers of two.
const HOLDS: [u32; 11] = [64, 32, 16, 8, 7, 6, 5, 4, 3, 2, 1];

const MAX_DELAY_LEVEL: u8 = 6;

pub(super) struct Queues {
    url: String,
    admin: Admin,
    /// Queues in which jobs wait. A job only moves to a later one, so a count in this order misses none.
    with_jobs: Vec<String>,
    others: Vec<String>,
}

impl Queues {
    pub(super) fn new(url: &str, scenario: &Scenario) -> Self {
        let (mut with_jobs, mut others) = (Vec::new(), vec![control_log()]);
        others.extend(cancel_stream_names(&control_log()));
        let counts = BTreeSet::from_iter(scenario.releases().filter_map(|release| release.shards));
        for name in Queue::all().iter().map(QueueSet::name) {
            let shards = counts.iter().flat_map(|count| simple_queue(name).shards(*count).shard_names());
            let shards = Vec::from_iter(shards);
            others.extend(shards.iter().map(|shard| format!("{shard}.state")));
            others.extend([dead_queue_name(name, ".dead"), format!("{name}.rate-permits")]);
            others.extend([schedule_queue_name(name), pause_marker_name(name), shard_counts_name(name)]);
            with_jobs.extend((0..=MAX_DELAY_LEVEL).rev().map(|level| delay_level_name(name, level)));
            if !scenario.queue.is_quorum {
                with_jobs
                    .extend(HOLDS.map(|seconds| deferred_queue_name(name, ".deferred", seconds * 1_000)));
            }
            with_jobs.push(name.to_owned());
            with_jobs.extend(shards);
        }
        Queues { url: url.to_owned(), admin: Admin::new(url), with_jobs, others }
    }

    pub(super) async fn ready(&self, queue: &str) -> usize {
        self.admin.ready(queue).await as usize
    }

    /// Returns the number of jobs that are ready or delayed.
    pub(super) async fn waiting(&self) -> usize {
        let mut count = 0;
        for queue in &self.with_jobs {
            count += self.ready(queue).await;
        }
        count
    }

    /// Deletes all queues, and returns the jobs that were ready or delayed.
    pub(super) async fn delete(&self) -> Vec<Envelope> {
        let mut jobs = Vec::new();
        for queue in &self.with_jobs {
            jobs.extend(self.take_jobs(queue).await);
        }
        for queue in self.with_jobs.iter().chain(&self.others) {
            self.admin.delete(queue).await;
        }
        // Each delay level has an exchange of its name.
        for level in self.with_jobs.iter().filter(|queue| queue.contains(".delay.")) {
            self.admin.delete_exchange(level).await;
        }
        jobs
    }

    /// Consumes the ready jobs of a queue, because a shard refuses `basic.get`.
    async fn take_jobs(&self, queue: &str) -> Vec<Envelope> {
        if self.ready(queue).await == 0 {
            return Vec::new();
        }
        let connection = Connection::connect(&self.url, ConnectionProperties::default()).await.unwrap();
        let channel = connection.create_channel().await.unwrap();
        let options = BasicConsumeOptions { no_ack: true, ..Default::default() };
        let consuming = channel.basic_consume(queue.into(), "".into(), options, Default::default());
        let deliveries = consuming.await.unwrap().take_until(crate::driver::wait(super::BROKER_LAG_MS * 2));
        let jobs = deliveries.map(|delivery| Envelope::from_bytes(&delivery.unwrap().data).unwrap());
        let jobs = jobs.collect().await;
        let _ = connection.close(200, "done".into()).await;
        jobs
    }
}
