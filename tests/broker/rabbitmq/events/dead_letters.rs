//! Events that fail or can't be read.

use std::{
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    time::Duration,
};

use lapin::{
    BasicProperties,
    types::{AMQPValue, FieldTable},
};
use queuey::{Envelope, prelude::*};
use queuey_broker_tests::{Running, queue_set};
use queuey_rabbitmq::topology;
use serde::Deserializer;
use serde_json::Value;

use super::{Runs, Scene, assert_died, header};

fn properties() -> BasicProperties {
    let mut headers = FieldTable::default();
    headers.insert("tenant".into(), AMQPValue::LongString("acme".into()));
    BasicProperties::default()
        .with_message_id("user-1".into())
        .with_correlation_id("request-7".into())
        .with_content_type("application/json".into())
        .with_app_id("accounts".into())
        .with_headers(headers)
}

#[track_caller]
fn assert_has_its_origin(context: &JobContext, exchange: &str) {
    assert_eq!(
        [
            context.exchange(),
            context.routing_key(),
            context.header("tenant"),
            context.correlation_id.as_deref()
        ],
        [exchange, "user.created", "acme", "request-7"].map(Some)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn other_subscribers_see_an_event_once_while_it_fails_three_times_and_is_replayed() {
    queue_set!(Set { Work: |queue| queue.retry(RetryPolicy::fixed(3, Duration::from_secs(1))) });
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "welcome", on(exchange = "test.retries", key = "user.*", declare = "topic"))]
    struct Welcome {
        user: u64,
    }
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "audit", on(exchange = "test.retries", key = "#", declare = "topic"))]
    struct Audit {
        user: u64,
    }
    let scene = Scene::new(Set::Work, "test.retries").await;
    let (welcomes, audits) = (Runs::<Welcome>::new(), Runs::<Audit>::new());
    let runs = welcomes.clone();
    let failing = FnHandler::<Welcome, _>::new(move |job: Welcome, context: JobContext| {
        let result =
            if context.replays == 0 { Err(JobError::retryable_msg("no mail server")) } else { Ok(()) };
        runs.record(job, context);
        std::future::ready(result)
    });
    let worker = Running::start(scene.worker::<Set>().handler(failing).handler(audits.handler())).await;
    scene.subscribe("#").await;

    scene.publish("user.created", br#"{"user": 1}"#, properties()).await;
    assert_died(&scene.dead_letters(1).await[0], "exhausted", "no mail server");
    assert_eq!(scene.replay().await.replayed, 1);
    let runs = welcomes.at_least(4).await;
    audits.at_least(1).await;
    worker.stop().await;

    assert_eq!(Vec::from_iter(runs.iter().map(|run| run.1.attempt)), [1, 2, 3, 1]);
    for (_, context, _) in &runs {
        assert_has_its_origin(context, scene.exchange);
        assert_eq!(context.job_id, runs[0].1.job_id);
    }
    assert_eq!((audits.all().len(), scene.admin.ready(&scene.other).await), (1, 1));
    assert_ne!(audits.all()[0].1.job_id, runs[0].1.job_id);
    scene.end(&["welcome", "audit"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreadable_event_is_kept_whole_and_runs_after_a_fix_and_a_replay() {
    queue_set!(Set { Work });
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "welcome", on(exchange = "test.unread", key = "user.*", declare = "topic"))]
    struct Welcome {
        #[serde(deserialize_with = "read_user")]
        user: String,
    }
    static IS_FIXED: AtomicBool = AtomicBool::new(false);
    /// Expects a number until the fix.
    fn read_user<'de, D: Deserializer<'de>>(field: D) -> Result<String, D::Error> {
        if IS_FIXED.load(SeqCst) {
            String::deserialize(field)
        } else {
            u64::deserialize(field).map(|id| id.to_string())
        }
    }
    let scene = Scene::new(Set::Work, "test.unread").await;
    let worker = Running::start(scene.worker::<Set>().handler(Runs::<Welcome>::new().handler())).await;
    let body = "{ \"user\":\t\"Zoë\" }\n";
    scene.publish("user.created", body.as_bytes(), properties()).await;
    let letter = scene.dead_letters(1).await.remove(0);
    worker.stop().await;

    assert_died(&letter, "decode", "doesn't fit job `welcome`");
    let dead = Envelope::from_bytes(&letter.body).unwrap();
    let kept: Value = serde_json::from_str(dead.payload.get()).unwrap();
    for (path, value) in [
        ("/body", body),
        ("/exchange", scene.exchange),
        ("/routing_key", "user.created"),
        ("/message_id", "user-1"),
        ("/correlation_id", "request-7"),
        ("/content_type", "application/json"),
        ("/app_id", "accounts"),
        ("/headers/tenant", "acme"),
    ] {
        assert_eq!(kept.pointer(path).and_then(Value::as_str), Some(value), "{path} in {kept}");
    }

    IS_FIXED.store(true, SeqCst);
    let runs = Runs::<Welcome>::new();
    let worker = Running::start(scene.worker::<Set>().handler(runs.handler())).await;
    assert_eq!(scene.replay().await.replayed, 1);
    let (job, context, _) = runs.at_least(1).await.remove(0);
    assert_eq!((&*job.user, context.job_id, context.replays), ("Zoë", dead.job_id, 1));
    assert_has_its_origin(&context, scene.exchange);
    worker.stop().await;
    scene.end(&["welcome"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_above_the_limit_becomes_a_malformed_dead_letter_and_the_next_event_runs() {
    queue_set!(Set { Work });
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "welcome", on(exchange = "test.large", key = "user.*", declare = "topic"))]
    struct Welcome {
        user: u64,
    }
    let scene = Scene::new(Set::Work, "test.large").await;
    let runs = Runs::<Welcome>::new();
    let worker = Running::start(scene.worker::<Set>().handler(runs.handler())).await;
    // Only a compressed body has this limit.
    let body = vec![0; (8 << 20) + 1];
    scene.publish("user.created", &body, properties().with_content_encoding("gzip".into())).await;
    let next = format!(r#"{{"user": 2, "photo": "{}"}}"#, "x".repeat(9 << 20));
    scene.publish("user.created", next.as_bytes(), BasicProperties::default()).await;

    let letter = scene.dead_letters(1).await.remove(0);
    assert_died(&letter, "malformed", "8388608 is the maximum");
    assert!(letter.body == body, "the body has changed");
    let names = [
        topology::HEADER_ORIGINAL_MESSAGE_ID,
        topology::HEADER_EXCHANGE,
        topology::HEADER_ROUTING_KEY,
        "tenant",
    ];
    assert_eq!(names.map(|name| header(&letter, name)), ["user-1", scene.exchange, "user.created", "acme"]);
    runs.at_least(1).await;
    worker.stop().await;
    assert_eq!(Vec::from_iter(runs.all().iter().map(|run| run.0.user)), [2]);
    scene.end(&["welcome"]).await;
}
