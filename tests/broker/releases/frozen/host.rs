//! A virtual host that is dumped to a snapshot, or restored from one.

use std::{collections::BTreeMap, fs, path::Path, time::Duration};

use futures_util::{StreamExt, future::join_all};
use lapin::{
    Confirmation,
    options::BasicPublishOptions,
    types::{AMQPValue, FieldTable},
};
use queuey_broker_tests::{Admin, Node, eventually, http_client};
use serde_json::{Value, json};
use tokio::{task::spawn_blocking, time::timeout};
use uuid::Uuid;

use super::snapshot::{self, AGE, Line, Message, Snapshot};

/// Silence after which a queue counts as read to its end.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct Host {
    pub(crate) url: String,
    admin: Admin,
    /// Address of the host's definitions in the management API.
    definitions: String,
}

impl Host {
    /// Creates an empty host on a node with the management API.
    pub(crate) async fn create(node: &Node) -> Self {
        let name = Uuid::now_v7();
        let api = node.management_url().replace("://", "://guest:guest@") + "/api";
        let address = format!("{api}/vhosts/{name}");
        let response = spawn_blocking(|| http_client().put(address).send_json(json!({}))).await.unwrap();
        assert!(response.unwrap().status().is_success());
        let url = format!("{}/{name}", node.url().rsplit_once('/').unwrap().0);
        Host { admin: Admin::new(&url), url, definitions: format!("{api}/definitions/{name}") }
    }

    /// Returns the exchanges, queues, bindings and messages.
    pub(crate) async fn dump(&self) -> Vec<Line> {
        let address = self.definitions.clone();
        let read = || http_client().get(address).call().unwrap().body_mut().read_json::<Value>().unwrap();
        let definitions = spawn_blocking(read).await.unwrap();
        let sorted = |kind: &str| {
            let mut entries = definitions[kind].as_array().unwrap().clone();
            entries.sort_by_key(|entry| (entry["name"].to_string(), entry.to_string()));
            entries
        };
        let mut lines = Vec::from_iter(sorted("exchanges").into_iter().map(Line::Exchange));
        lines.extend(sorted("queues").into_iter().map(Line::Queue));
        lines.extend(sorted("bindings").into_iter().map(Line::Binding));
        let queues = sorted("queues");
        let messages = join_all(queues.iter().map(|queue| self.read(queue))).await;
        lines.extend(messages.into_iter().flatten().map(Line::Message));
        lines
    }

    /// Declares all that a snapshot has, and publishes its messages.
    pub(crate) async fn restore(&self, path: &Path) -> Snapshot {
        // The declares are slow, so they precede the choice of the times.
        self.declare(&fs::read_to_string(path).unwrap()).await;
        let snapshot = Snapshot::read(path);
        self.publish(&snapshot).await;
        let mut redelivered = BTreeMap::<_, u16>::new();
        for message in snapshot.messages().filter(|message| message.redelivered) {
            *redelivered.entry(&message.queue).or_default() += 1;
        }
        for (queue, count) in redelivered {
            self.requeue(queue, count).await;
        }
        snapshot
    }

    /// Waits until the snapshot's delay queues are empty, and then these queues.
    pub(crate) async fn wait_until_empty(&self, snapshot: &Snapshot, queues: &[&str]) {
        let mut delay_queues = Vec::from_iter(snapshot.delay_queues());
        delay_queues.sort_by_key(|(_, ttl_ms)| std::cmp::Reverse(*ttl_ms));
        for queue in delay_queues.iter().map(|(name, _)| name).chain(queues) {
            eventually(&format!("{queue} is empty"), async || self.admin.ready(queue).await == 0).await;
        }
    }

    async fn declare(&self, snapshot: &str) {
        let (mut exchanges, mut queues, mut bindings) = (Vec::new(), Vec::new(), Vec::new());
        for line in snapshot::parse(snapshot) {
            match line {
                Line::Exchange(exchange) => exchanges.push(exchange),
                Line::Queue(queue) => queues.push(queue),
                Line::Binding(binding) => bindings.push(binding),
                _ => {}
            }
        }
        let definitions = json!({ "exchanges": exchanges, "queues": queues, "bindings": bindings });
        let address = self.definitions.clone();
        let mut response =
            spawn_blocking(|| http_client().post(address).send_json(definitions)).await.unwrap().unwrap();
        assert!(response.status().is_success(), "{:?}", response.body_mut().read_to_string());
    }

    async fn publish(&self, snapshot: &Snapshot) {
        let channel = self.admin.channel().await;
        channel.confirm_select(Default::default()).await.unwrap();
        let mandatory = BasicPublishOptions { mandatory: true, ..BasicPublishOptions::default() };
        for message in snapshot.messages() {
            let mut properties = message.properties();
            if let Some((_, ttl_ms)) = snapshot.delay_queues().find(|(name, _)| *name == message.queue) {
                // The message has already spent the snapshot's age in its delay queue.
                let rest_ms = ttl_ms.saturating_sub(AGE.as_millis() as u64);
                properties = properties.with_expiration(rest_ms.to_string().into());
            }
            // A schedule's record has the routing key of its job, because the header `BCC` has copied it.
            let key = if message.exchange.is_empty() { &message.queue } else { &message.routing_key };
            let exchange = message.exchange.as_str().into();
            let body = message.body(snapshot.shift);
            let publishing =
                channel.basic_publish(exchange, key.as_str().into(), mandatory, &body, properties);
            let confirm = publishing.await.unwrap().await.unwrap();
            assert!(matches!(confirm, Confirmation::Ack(None)), "{}", message.queue);
        }
    }

    /// Delivers and requeues the first messages of a queue, because a shard applies its state only to redeliveries.
    async fn requeue(&self, queue: &str, count: u16) {
        let channel = self.admin.channel().await;
        channel.basic_qos(count, Default::default()).await.unwrap();
        let consuming =
            channel.basic_consume(queue.into(), "".into(), Default::default(), FieldTable::default());
        let mut consumer = consuming.await.unwrap();
        for _ in 0..count {
            consumer.next().await.unwrap().unwrap();
        }
        channel.close(200, "done".into()).await.unwrap();
    }

    /// Returns the messages of a queue. A consumer reads them, because streams and shards refuse `basic.get`.
    async fn read(&self, queue: &Value) -> Vec<Message> {
        let name = queue["name"].as_str().unwrap();
        let mut arguments = FieldTable::default();
        if queue["arguments"]["x-queue-type"] == "stream" {
            arguments.insert("x-stream-offset".into(), AMQPValue::LongString("first".into()));
        }
        let channel = self.admin.channel().await;
        channel.basic_qos(1_000, Default::default()).await.unwrap();
        let mut consumer =
            channel.basic_consume(name.into(), "".into(), Default::default(), arguments).await.unwrap();
        let mut messages = Vec::new();
        while let Ok(delivery) = timeout(READ_TIMEOUT, consumer.next()).await {
            messages.push(Message::new(name, &delivery.unwrap().unwrap()));
        }
        messages
    }
}
