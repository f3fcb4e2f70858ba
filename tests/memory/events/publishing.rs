//! Events that this program publishes.

use queuey::{Event, testing::published};

use super::*;

#[derive(Debug, PartialEq, Serialize, Deserialize, Event)]
#[event(exchange = "events", key = "user.{action}")]
struct Changed {
    user: u64,
    action: String,
}

fn changed(action: &str) -> Changed {
    Changed { user: 1, action: action.to_owned() }
}

#[tokio::test(start_paused = true)]
async fn an_event_carries_its_cause_and_metadata_to_its_subscriber() {
    let scene = Scene::default();
    let (worker, producer) =
        (scene.builder().build().await.unwrap(), Producer::<Shop>::new(scene.backend.clone()).await.unwrap());
    let mut cause = JobContext::new::<Welcome>(1, 1);
    cause.correlation_id = Some("signup".into());
    let options = EnqueueOptions::now().caused_by(&cause).metadata("tenant", "acme");
    let id = producer.publish_with(&changed("created"), options).await.unwrap();
    drain(&scene.backend, worker).await.unwrap();
    let (ctx, event) = (&scene.contexts()[0], &scene.backend.published_events()[0]);
    assert_eq!((ctx.cause(), &ctx.correlation_id), (Some(&*cause.job_id.to_string()), &cause.correlation_id));
    assert_eq!((ctx.header("tenant"), ctx.routing_key()), (Some("acme"), Some("user.created")));
    assert_eq!(
        (event.body(), &event.message_id),
        (&br#"{"user":1,"action":"created"}"#[..], &Some(id.to_string()))
    );
    assert_eq!((ctx.message_id(), ctx.message_type()), (Some(&*id.to_string()), Some("Changed")));
    assert!(event.timestamp.is_some() && ctx.message_timestamp() == event.timestamp);
    assert_eq!(published::<Changed>(&scene.backend), [changed("created")]);
}

#[tokio::test]
async fn an_event_needs_its_exchange_and_by_default_a_subscriber() {
    #[derive(Serialize, Event)]
    #[event(exchange = "events", key = "seen", allow_no_subscriber = true)]
    struct Seen;
    let producer = Producer::<Shop>::new(Arc::new(MemoryBackend::new())).await.unwrap();
    assert!(matches!(producer.publish(&Seen).await, Err(Error::Unroutable { .. })));
    producer.declare_exchange("events", ExchangeKind::Topic).await.unwrap();
    producer.publish(&Seen).await.unwrap();
    let error = producer.publish(&changed("created")).await.unwrap_err().to_string();
    assert!(error.contains("exchange `events` is missing, or has no subscriber"), "{error}");
}

#[tokio::test]
async fn an_event_that_amqp_cannot_carry_is_refused() {
    let backend = Arc::new(MemoryBackend::new());
    backend.add_subscriber("events", "#");
    let (producer, now) = (Producer::<Shop>::new(backend.clone()).await.unwrap(), EnqueueOptions::now);
    for (action, options) in [
        ("x".repeat(251), now()),
        (String::new(), now().metadata("large", "x".repeat(40_000))),
        (String::new(), now().metadata("CC", "other")),
        (String::new(), now().tag("import")),
        (String::new(), EnqueueOptions::after(Duration::from_secs(1))),
    ] {
        let result = producer.publish_with(&changed(&action), options).await;
        assert!(matches!(result, Err(Error::InvalidOption { .. })), "{result:?}");
    }
    assert!(backend.published_events().is_empty());
}

#[tokio::test]
async fn an_event_that_a_subscriber_could_not_read_is_refused() {
    #[derive(Serialize, Event)]
    #[event(exchange = "amq.topic", key = "large", allow_no_subscriber = true)]
    struct Large(String);
    let producer = Producer::<Shop>::new(Arc::new(MemoryBackend::new())).await.unwrap();
    let quoted = |size: usize| Large("x".repeat(size - 2));
    producer.publish(&quoted(queuey_core::events::MAX_BODY_BYTES)).await.unwrap();
    let result = producer.publish(&quoted(queuey_core::events::MAX_BODY_BYTES + 1)).await;
    assert!(matches!(result, Err(Error::TooLarge { .. })), "{result:?}");
}

#[tokio::test]
async fn a_lost_tag_and_a_dot_in_a_field_are_logged_once() {
    #[derive(Serialize, Event)]
    #[event(exchange = "amq.topic", key = "host.{0}", allow_no_subscriber = true)]
    struct Host(&'static str);
    let (log, _guard) = queuey_tests::captured();
    let producer = Producer::<Shop>::new(Arc::new(MemoryBackend::new())).await.unwrap();
    producer.publish(&Host("localhost")).await.unwrap();
    assert_eq!(log.lines_with(&["WARN"]), 0, "{}", log.text());
    let producer = producer.with_hook(|job| {
        job.add_tag("tenant");
        Ok(())
    });
    for _ in 0..2 {
        producer.publish(&Host("example.org")).await.unwrap();
    }
    assert_eq!(
        ["has a dot", "without the tag"].map(|words| log.lines_with(&[words])),
        [1, 1],
        "{}",
        log.text()
    );
}

#[tokio::test]
async fn the_options_choose_the_exchange_of_an_event_and_of_no_job() {
    let backend = Arc::new(MemoryBackend::new());
    backend.add_subscriber("staging.events", "#");
    let producer = Producer::<Shop>::new(backend.clone()).await.unwrap();
    let options = || EnqueueOptions::now().exchange("staging.events");
    producer.publish_with(&changed("created"), options()).await.unwrap();
    assert_eq!(backend.published_events()[0].exchange, "staging.events");
    assert_eq!(published::<Changed>(&backend), [changed("created")]);
    let refused = producer.enqueue_with(&Welcome { user: 1, name: String::new() }, options()).await;
    assert!(matches!(refused, Err(Error::InvalidOption { .. })), "{refused:?}");
}
