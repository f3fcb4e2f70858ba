//! Delivery order and prefetch.

use super::*;

pub(crate) async fn deliveries_come_in_the_order_of_publishing(world: World) {
    let config = queue("order");
    declared(&world, &config).await;
    let labels: Vec<String> = (0..200).map(|number| number.to_string()).collect();
    for label in &labels {
        publish(&world, &job(&config, label)).await;
    }
    assert_eq!(drain(&mut consumer(&world, &config).await, 200).await, labels);
}

pub(crate) async fn higher_priorities_come_first(world: World) {
    let config = queue("priorities");
    declared(&world, &config).await;
    for (label, priority) in [("a0", 0), ("b5", 5), ("c10", 10), ("d5", 5), ("e0", 0)] {
        publish(&world, &with_priority(job(&config, label), priority)).await;
    }
    assert_eq!(drain(&mut consumer(&world, &config).await, 5).await, ["c10", "b5", "d5", "a0", "e0"]);
}

pub(crate) async fn a_priority_above_the_maximum_counts_as_the_maximum(world: World) {
    let config = queue("clamped").max_priority(3);
    declared(&world, &config).await;
    for (label, priority) in [("a3", 3), ("b200", 200), ("c2", 2)] {
        publish(&world, &with_priority(job(&config, label), priority)).await;
    }
    let mut stream = consumer(&world, &config).await;
    let first = next(&mut stream).await;
    let second = next(&mut stream).await;
    assert_eq!((label(&*first), label(&*second)), ("a3".into(), "b200".into()));
    assert_eq!(second.envelope().priority, 200);
}

pub(crate) async fn a_queue_without_priorities_ignores_them(world: World) {
    let config = queue("plain").max_priority(0);
    declared(&world, &config).await;
    for (label, priority) in [("a", 0), ("b", 10)] {
        publish(&world, &with_priority(job(&config, label), priority)).await;
    }
    assert_eq!(drain(&mut consumer(&world, &config).await, 2).await, ["a", "b"]);
}

pub(crate) async fn no_more_than_the_prefetch_is_unsettled(world: World) {
    let config = queue("prefetch").prefetch(2);
    declared(&world, &config).await;
    for label in ["a", "b", "c"] {
        publish(&world, &job(&config, label)).await;
    }
    let mut stream = consumer(&world, &config).await;
    let (first, _second) = (next(&mut stream).await, next(&mut stream).await);
    assert!(is_quiet(&mut stream).await);
    settle(first, Settlement::Ack).await;
    assert_eq!(label(&*next(&mut stream).await), "c");
}

pub(crate) async fn two_consumers_share_a_queue(world: World) {
    let config = queue("shared").prefetch(1);
    declared(&world, &config).await;
    let (mut one, mut other) = (consumer(&world, &config).await, consumer(&world, &config).await);
    for label in ["a", "b"] {
        publish(&world, &job(&config, label)).await;
    }
    let (first, second) = (next(&mut one).await, next(&mut other).await);
    assert_ne!(label(&*first), label(&*second));
}

pub(crate) async fn shard_counts_are_listed_in_the_order_of_their_first_declaration(world: World) {
    let config = queue("counts").kind(queuey::queue_settings::QueueKind::Quorum);
    let transport = world.backend.shard_transport();
    declared(&world, &config).await;
    assert_eq!(transport.shard_counts(&config.name).await.unwrap(), [0; 0]);
    for shards in [2, 1, 2] {
        declared(&world, &config.clone().shards(shards)).await;
    }
    declared(&world, &config.clone().shards(1).drains_shards(7)).await;
    assert_eq!(transport.shard_counts(&config.name).await.unwrap(), [2, 7, 1]);
}

pub(crate) async fn a_shard_puts_returned_jobs_behind_those_returned_earlier(world: World) {
    let config = queue("returned").kind(queuey::queue_settings::QueueKind::Quorum).shards(1);
    declared(&world, &config).await;
    for label in ["a", "b", "c", "d", "e"] {
        let mut fields: serde_json::Value = serde_json::from_slice(&job(&config, label).to_bytes()).unwrap();
        fields["order_key"] = serde_json::json!({ "key": "k", "shards": 1 });
        publish(&world, &Envelope::from_bytes(fields.to_string().as_bytes()).unwrap()).await;
    }
    let (transport, shard) = (world.backend.shard_transport(), &config.shard_names()[0]);
    let mut received = Vec::new();
    for prefetch in [4, 2, 5] {
        let mut consumer = transport.subscribe_shards(&config.clone().prefetch(prefetch)).await.unwrap();
        let mut deliveries = Vec::new();
        for _ in 0..prefetch {
            deliveries.push(std::future::poll_fn(|cx| consumer.poll_message(cx)).await.unwrap().1.unwrap());
        }
        received.push(deliveries.iter().map(|delivery| label(&**delivery)).collect::<String>());
        drop((deliveries, consumer));
        queuey_tests::eventually("all are back", async || {
            transport.shard_level(shard).await.unwrap() == (5, 0)
        })
        .await;
    }
    assert_eq!(received, ["abcd", "ab", "cdabe"]);
}
