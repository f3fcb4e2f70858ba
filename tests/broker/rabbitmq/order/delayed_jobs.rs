//! The route of delayed jobs into the shards of an ordered queue.

use std::time::Instant;

use queuey::{
    Envelope,
    operate::Operate,
    prelude::*,
    queue_settings::{QueueConfig, QueueKind},
};
use queuey_broker_tests::{Admin, Node, captured, eventually, shared_broker, unique};
use queuey_rabbitmq::topology::{delay_level_name, keyed_level_name};
use queuey_tests::simple_queue;

use crate::fixtures::backend_and_jobs::{SECOND, connect, job};

fn ordered(case: &str) -> QueueConfig {
    simple_queue(unique("ordered-delays", case)).kind(QueueKind::Quorum).shards(1)
}

fn keyed(config: &QueueConfig) -> Envelope {
    let mut fields: serde_json::Value = serde_json::from_slice(&job(config, "").to_bytes()).unwrap();
    fields["order_key"] = serde_json::json!({ "key": "k", "shards": config.shards });
    Envelope::from_bytes(fields.to_string().as_bytes()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_of_a_deleted_shard_reach_the_queue_and_a_cleanup_deletes_their_route() {
    let url = shared_broker();
    let (admin, old) = (Admin::new(&url), ordered("deleted"));
    let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
    backend.declare(std::slice::from_ref(&old)).await.unwrap();
    backend.publish(&keyed(&old), Some(SECOND)).await.unwrap();
    eventually("the job is in its shard", async || admin.ready(&old.shard_names()[0]).await == 1).await;
    admin.delete(&old.shard_names()[0]).await;
    let (fresh, _) =
        connect(&url, RabbitMqOptions::default().topology(queuey::rabbitmq_settings::TopologyMode::Assume))
            .await;
    fresh.declare(std::slice::from_ref(&old)).await.unwrap();
    let began = Instant::now();
    for (backend, delay) in [(&backend, SECOND), (&backend, 2 * SECOND), (&fresh, SECOND)] {
        backend.publish(&keyed(&old), Some(delay)).await.unwrap();
    }
    eventually("the jobs are in the queue", async || admin.ready(&old.name).await == 3).await;
    assert!(began.elapsed() >= 2 * SECOND);

    // The deleted shard must not keep a later declare from binding its own shards.
    let new = old.clone().shards(2);
    let (later, _) = connect(&url, RabbitMqOptions::default()).await;
    later.declare(std::slice::from_ref(&new)).await.unwrap();
    // Nor may a program of the former release unbind them.
    connect(&url, RabbitMqOptions::default()).await.0.declare(std::slice::from_ref(&old)).await.unwrap();
    let (shard, lowest) = (keyed(&new).shard().unwrap(), delay_level_name(&old.name, 0));
    let channel = admin.channel().await;
    let key = format!("{}.k0", &shard[old.name.len() + 1..]);
    channel
        .basic_publish(lowest.into(), key.into(), Default::default(), b"", Default::default())
        .await
        .unwrap();
    eventually("the new shard is bound", async || admin.ready(&shard).await == 1).await;

    let level = keyed_level_name(&old.name);
    assert!(backend.companions(&old.name).contains(&level));
    backend.delete(&level).await.unwrap();
    for exchange in [format!("{level}.unbound"), level] {
        let passive = lapin::options::ExchangeDeclareOptions { passive: true, ..Default::default() };
        let channel = admin.channel().await;
        let found = channel.exchange_declare(
            exchange.into(),
            lapin::ExchangeKind::Topic,
            passive,
            Default::default(),
        );
        assert!(found.await.is_err());
    }
    for shard in [old.shard_names(), new.shard_names()].concat() {
        admin.delete(&format!("{shard}.state")).await;
        admin.delete(&shard).await;
    }
    admin.delete(&format!("{}.shard-counts", old.name)).await;
    admin.delete_all(&old.name, &[]).await;
    admin.delete_levels(&old.name, 1).await;
}

mod extra {
    use super::*;

    #[tokio::test]
    async fn a_user_who_may_not_bind_the_shards_delays_jobs_to_the_queue() {
        let node = Node::start().await;
        let ((log, _guard), admin) = (captured(), Admin::new(node.url()));
        node.ctl(&["add_user", "narrow", "secret"]).await;
        let write = r"^(amq\.default|.*\.delay\..*|levels)$";
        node.ctl(&["set_permissions", "narrow", ".*", write, ".*"]).await;
        let url = node.url().replace("guest:guest", "narrow:secret");
        let config = simple_queue("levels").kind(QueueKind::Quorum).shards(1);
        let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
        backend.declare(std::slice::from_ref(&config)).await.unwrap();
        for _ in 0..2 {
            backend.publish(&keyed(&config), Some(SECOND)).await.unwrap();
        }
        eventually("the jobs are in the queue", async || admin.ready("levels").await == 2).await;
        assert_eq!(log.lines_with(&["WARN", "through the workers", "levels"]), 1, "{}", log.text());
        backend.close().await.unwrap();
        assert_eq!(log.lines_with(&["wait in classic queues"]), 0);
    }
}
