//! Tests of the `Backend` contract.

pub(crate) mod dead_letters;
pub(crate) mod delays;
pub(crate) mod errors;
pub(crate) mod order;
pub(crate) mod settling;
pub(crate) mod shards;

use std::time::Duration;

use futures_util::StreamExt;
use queuey::{Envelope, Error, Result, queue_settings::QueueConfig};
use queuey_core::{Delivery, DeliveryStream, SettleError, Settlement};
use queuey_tests::{World, default_kind, simple_queue, unique};
use serde_json::value::to_raw_value;

/// Returns a queue configuration with a name unique to `case`.
fn queue(case: &str) -> QueueConfig {
    simple_queue(unique("backend", case)).kind(default_kind()).prefetch(100)
}

async fn declared(world: &World, config: &QueueConfig) {
    world.backend.declare(std::slice::from_ref(config)).await.expect("declared");
}

/// Builds an envelope with `label` as its payload.
fn job(config: &QueueConfig, label: &str) -> Envelope {
    Envelope::raw("job", &config.name, to_raw_value(label).expect("text is JSON"))
}

fn with_priority(mut envelope: Envelope, priority: u8) -> Envelope {
    envelope.priority = priority;
    envelope
}

async fn publish(world: &World, envelope: &Envelope) {
    world.backend.publish(envelope, None).await.expect("published");
}

async fn consumer(world: &World, config: &QueueConfig) -> DeliveryStream {
    world.backend.consume(config).await.expect("consumed")
}

/// Returns the next item, or `None` if the stream ended. Panics after a minute.
async fn next_item(stream: &mut DeliveryStream) -> Option<Result<Box<dyn Delivery>>> {
    tokio::time::timeout(Duration::from_secs(60), stream.next()).await.expect("nothing came")
}

async fn next(stream: &mut DeliveryStream) -> Box<dyn Delivery> {
    next_item(stream).await.expect("the stream ended").expect("an error came")
}

/// Returns true if the stream stays pending for a second.
async fn is_quiet(stream: &mut DeliveryStream) -> bool {
    tokio::time::timeout(Duration::from_secs(1), stream.next()).await.is_err()
}

fn label(delivery: &dyn Delivery) -> String {
    serde_json::from_str(delivery.envelope().payload.get()).expect("payloads here are text")
}

async fn settle(delivery: Box<dyn Delivery>, settlement: Settlement) {
    delivery.settle(settlement).await.expect("settled");
}

/// Receives and acks `count` jobs, and returns their labels.
async fn drain(stream: &mut DeliveryStream, count: usize) -> Vec<String> {
    let mut labels = Vec::new();
    for _ in 0..count {
        let delivery = next(stream).await;
        labels.push(label(&*delivery));
        delivery.ack().await.expect("acked");
    }
    labels
}

fn refused(result: Result<()>) -> Error {
    result.expect_err("not refused")
}

fn given_back(result: Result<(), SettleError>) -> (Error, Box<dyn Delivery>) {
    let SettleError { error, delivery } = result.expect_err("settled");
    (error, delivery.expect("given back"))
}
