//! Another team's publisher chooses the properties and the routes of events. It uses pika.

mod expiration;
mod routes;

use queuey::prelude::*;
use queuey_broker_tests::{Client, Node, Running, Starts, queue_set};

/// Publishes the numbers below `count` to an exchange, with a routing key and the properties of a JSON object.
async fn publish(node: &Node, [exchange, key]: [&str; 2], count: u64, properties: &str) {
    let pika = Client::python("with_pika.py", node.url());
    pika.run(&["numbers", exchange, key, &count.to_string(), properties]).await;
}

async fn builder<J: Job>(url: &str) -> WorkerBuilder<J::Queue> {
    let builder = Worker::<J::Queue>::builder(queuey::connect(url).await.unwrap());
    builder.handler(Starts::default().handler::<J>())
}
