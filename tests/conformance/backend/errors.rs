//! Rejected operations, and their isolation from other jobs and queues.

use super::*;
use queuey::job_handling::DeadLetterCause;
use queuey_tests::simple_queue;
use serde_json::value::RawValue;

pub(crate) async fn a_missing_queue_is_unroutable(world: World) {
    let config = queue("missing");
    let envelope = job(&config, "a");
    let error = refused(world.backend.publish(&envelope, None).await);
    assert!(
        matches!(&error, Error::Unroutable { job_id, queue } if *job_id == envelope.job_id && *queue == config.name),
        "{error}"
    );
}

pub(crate) async fn an_undeclared_queue_cannot_be_consumed(world: World) {
    let config = queue("undeclared");
    let error = world.backend.consume(&config).await.err().expect("consumed");
    assert!(matches!(&error, Error::UnknownQueue(queue) if *queue == config.name), "{error}");
}

pub(crate) async fn bad_queues_are_refused_before_anything_is_made(world: World) {
    let good = queue("good");
    let dead = simple_queue(format!("{}.dead", good.name));
    let hold = simple_queue(format!("{}.deferred.1000", good.name));
    let long = simple_queue("q".repeat(236));
    for bad in [dead, hold, long, simple_queue("amq.q"), simple_queue("a\nb"), queue("none").prefetch(0)] {
        let error = refused(world.backend.declare(&[good.clone(), bad]).await);
        assert!(matches!(error, Error::InvalidQueue { .. }), "{error}");
    }
    let error = refused(world.backend.publish(&job(&good, "a"), None).await);
    assert!(matches!(error, Error::Unroutable { .. }), "{error}");
}

pub(crate) async fn a_queue_with_other_arguments_is_a_mismatch(world: World) {
    let config = queue("mismatch");
    declared(&world, &config).await;
    let others = [
        (config.clone().max_priority(5), "x-max-priority"),
        (config.clone().message_ttl(Duration::from_secs(1)).dead_letter_expired(false), "x-message-ttl"),
        (config.clone().durable(false), "durable"),
    ];
    for (other, differs) in others {
        match refused(world.backend.declare(&[other]).await) {
            Error::QueueMismatch { queue, argument, .. } => {
                assert_eq!((&*queue, &*argument), (&*config.name, differs));
            }
            error => panic!("{error}"),
        }
    }
    publish(&world, &job(&config, "a")).await;
}

pub(crate) async fn declaring_again_changes_nothing(world: World) {
    let config = queue("again");
    declared(&world, &config).await;
    publish(&world, &job(&config, "a")).await;
    // Settings that only affect workers may differ.
    declared(&world, &config.clone().prefetch(3).max_deferrals(1)).await;
    assert_eq!(drain(&mut consumer(&world, &config).await, 1).await, ["a"]);
}

pub(crate) async fn a_message_too_large_is_refused_and_its_neighbours_are_not(world: World) {
    let config = queue("large");
    declared(&world, &config).await;
    let mut envelopes = ["a", "too large", "b"].map(|label| job(&config, label));
    let large = format!("\"{}\"", "x".repeat(world.max_message_size));
    envelopes[1].payload = RawValue::from_string(large).unwrap();
    let results = world.backend.publish_many(&envelopes).await;
    assert!(results[0].is_ok() && results[2].is_ok(), "{results:?}");
    match &results[1] {
        Err(Error::TooLarge { size, limit }) => assert!(size > limit),
        other => panic!("{other:?}"),
    }
    assert_eq!(drain(&mut consumer(&world, &config).await, 2).await, ["a", "b"]);
}

pub(crate) async fn a_long_correlation_id_is_refused(world: World) {
    let config = queue("correlation");
    declared(&world, &config).await;
    let long = job(&config, "a").with_correlation_id("x".repeat(256));
    for result in
        [world.backend.publish(&long, None).await, world.backend.defer(&long, Duration::from_secs(1)).await]
    {
        assert!(matches!(refused(result), Error::InvalidOption { .. }));
    }
    publish(&world, &job(&config, "a").with_correlation_id("x".repeat(255))).await;
}

pub(crate) async fn an_invalid_envelope_is_refused_on_publish(world: World) {
    let config = queue("n01");
    declared(&world, &config).await;
    let changed = |change: fn(&mut Envelope)| {
        let mut envelope = job(&config, "a");
        change(&mut envelope);
        envelope
    };
    let bad = [
        (changed(|envelope| envelope.attempt = 0), "attempt is 0"),
        (changed(|envelope| envelope.job_type.clear()), "no job name"),
        (changed(|envelope| envelope.queue.clear()), "no queue"),
    ];
    for (envelope, why) in &bad {
        let many = world.backend.publish_many(&[job(&config, "good"), envelope.clone()]).await;
        let [Ok(()), Err(of_many)] = <[_; 2]>::try_from(many).unwrap() else { panic!("{why}") };
        for error in [
            of_many,
            refused(world.backend.publish(envelope, None).await),
            refused(world.backend.publish(envelope, Some(Duration::ZERO)).await),
            refused(world.backend.publish(envelope, Some(Duration::from_secs(1))).await),
            refused(world.backend.defer(envelope, Duration::from_secs(1)).await),
        ] {
            assert!(
                matches!(&error, Error::InvalidOption { why: said, .. } if said.contains(why)),
                "{error}"
            );
        }
    }
    assert_eq!(world.operator.held(&config.name).await, 0);
    assert_eq!(drain(&mut consumer(&world, &config).await, bad.len()).await, ["good"; 3]);
}

pub(crate) async fn an_invalid_envelope_from_another_client_can_be_settled(world: World) {
    // An invalid envelope that is already queued must still be settled.
    let config = queue("n01-foreign");
    declared(&world, &config).await;
    let mut stream = consumer(&world, &config).await;
    let mut foreign = job(&config, "a").with_correlation_id("x".repeat(300));
    foreign.job_type.clear();
    foreign.queue.clear();
    world.operator.publish_bytes(&config.name, &foreign.to_bytes()).await;
    let delivery = next(&mut stream).await;
    let successor = delivery.envelope().next_attempt();
    settle(delivery, Settlement::Retry { next: successor, delay: Duration::from_secs(1) }).await;
    let delivery = next(&mut stream).await;
    let successor = delivery.envelope().deferred(10);
    settle(delivery, Settlement::Defer { next: successor, delay: Duration::from_secs(1) }).await;
    let settlement = Settlement::DeadLetter { cause: DeadLetterCause::NoHandler, reason: "x".into() };
    settle(next(&mut stream).await, settlement).await;
    assert_eq!(world.operator.dead(&config.name).await.len(), 1);
}

pub(crate) async fn publish_many_returns_a_result_per_job(world: World) {
    let (config, missing) = (queue("many"), queue("many-missing"));
    declared(&world, &config).await;
    let envelopes: Vec<Envelope> = (0..100)
        .map(|number| job(if number % 10 == 3 { &missing } else { &config }, &number.to_string()))
        .collect();
    let results = world.backend.publish_many(&envelopes).await;
    assert_eq!(results.len(), 100);
    for (number, result) in results.iter().enumerate() {
        match result {
            Ok(()) => assert_ne!(number % 10, 3),
            Err(Error::Unroutable { job_id, .. }) => assert_eq!(*job_id, envelopes[number].job_id),
            Err(error) => panic!("{error}"),
        }
    }
    let delivered = drain(&mut consumer(&world, &config).await, 90).await;
    let numbers: Vec<usize> = delivered.iter().map(|label| label.parse().unwrap()).collect();
    assert!(numbers.is_sorted());
}

pub(crate) async fn malformed_bodies_are_dead_lettered(world: World) {
    let config = queue("p01");
    declared(&world, &config).await;
    let good = String::from_utf8(job(&config, "good").to_bytes()).unwrap();
    let bad: Vec<Vec<u8>> = vec![
        b"".to_vec(),
        b"{".to_vec(),
        b"null".to_vec(),
        b"[]".to_vec(),
        b"\"x\"".to_vec(),
        b"\xff\xfe\xfd".to_vec(),
        ["\u{feff}", &good].concat().into_bytes(),
        b"\x1f\x8b\x08\x00\x00".to_vec(),
        "[".repeat(10_000).into_bytes(),
        good.replace(r#""attempt":1"#, r#""attempt":"1""#).into_bytes(),
        good.replace(r#","payload":"good""#, "").into_bytes(),
        good.replace(r#""attempt":1"#, r#""attempt":1,"attempt":1"#).into_bytes(),
        good.replace(r#""attempt":1"#, r#""attempt":-1"#).into_bytes(),
        good.replace(r#""attempt":1"#, r#""attempt":1099511627776"#).into_bytes(),
        format!("\"{}\"", "x".repeat(4 * 1024 * 1024)).into_bytes(),
    ];
    for body in &bad {
        world.operator.publish_bytes(&config.name, body).await;
        publish(&world, &job(&config, "good")).await;
    }
    let mut stream = consumer(&world, &config).await;
    let (mut malformed, mut delivered) = (0, 0);
    while malformed + delivered < 2 * bad.len() {
        match next_item(&mut stream).await.expect("the stream goes on") {
            Ok(delivery) => {
                delivered += 1;
                delivery.ack().await.unwrap();
            }
            Err(Error::Malformed { queue, body, .. }) => {
                malformed += 1;
                assert_eq!(queue, config.name);
                assert!(body.0.len() <= 64 * 1024);
            }
            Err(error) => panic!("{error}"),
        }
    }
    assert_eq!((malformed, delivered), (bad.len(), bad.len()));
    let mut dead: Vec<Vec<u8>> =
        world.operator.dead(&config.name).await.into_iter().map(|dead| dead.body).collect();
    let mut expected = bad;
    dead.sort();
    expected.sort();
    assert!(dead == expected, "each is there once, byte for byte");
}

pub(crate) async fn a_closed_backend_refuses_everything_and_ends_its_streams(world: World) {
    let config = queue("closed");
    declared(&world, &config).await;
    let mut stream = consumer(&world, &config).await;
    publish(&world, &job(&config, "a")).await;
    let delivery = next(&mut stream).await;
    world.backend.close().await.unwrap();
    world.backend.close().await.unwrap();
    delivery.lost().await;
    let settled = delivery.ack().await.expect_err("settled after the close");
    assert!(settled.delivery.is_none());
    assert!(next_item(&mut stream).await.is_none());
    for error in [
        refused(world.backend.publish(&job(&config, "b"), None).await),
        refused(world.backend.publish(&job(&config, "b"), Some(Duration::from_secs(1))).await),
        refused(world.backend.defer(&job(&config, "b"), Duration::from_secs(1)).await),
        refused(world.backend.declare(std::slice::from_ref(&config)).await),
        refused(world.backend.consume(&config).await.map(drop)),
    ] {
        assert!(matches!(error, Error::ShutDown), "{error}");
    }
    let health = world.backend.health().await;
    assert!(!health.connected && health.consuming.is_empty());
}

pub(crate) async fn health_lists_the_consumed_queues(world: World) {
    let config = queue("health");
    declared(&world, &config).await;
    let health = world.backend.health().await;
    assert!(health.connected && health.blocked.is_none() && health.reconnecting.is_none());
    assert!(health.consuming.is_empty());
    let stream = consumer(&world, &config).await;
    assert_eq!(world.backend.health().await.consuming, std::slice::from_ref(&config.name));
    drop(stream);
    queuey_tests::eventually("the consumer is gone", || async {
        world.backend.health().await.consuming.is_empty()
    })
    .await;
}
