//! Real clients of other languages talk to workers and producers.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::UNIX_EPOCH,
};

use queuey::{
    Envelope, Event, Source,
    events::{Binding, ExchangeKind},
    prelude::*,
};
use queuey_broker_tests::{Admin, Client, Node, Running, queue_set, until};
use queuey_sqlx::Store;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::events::{Runs, Scene, Sqlite, assert_died};

#[tokio::test(flavor = "multi_thread")]
async fn an_event_from_pika_runs_and_pika_reads_the_event_that_it_causes() {
    queue_set!(Set { Work });
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "welcome", on(exchange = "test.pika", key = "user.*"))]
    struct Welcome {
        user: u64,
    }
    #[derive(Serialize, Event)]
    #[event(exchange = "test.pika", key = "mail.{region}.sent", name = "MailSent")]
    struct Sent {
        region: String,
        user: u64,
    }
    let scene = Scene::new(Set::Work, "test.pika").await;
    let pika = Client::python("with_pika.py", &scene.url);
    let (producer, runs) = (scene.producer::<Set>().await, Runs::<Welcome>::new());
    producer.declare_exchange(scene.exchange, ExchangeKind::Topic).await.unwrap();
    scene.subscribe("mail.#").await;
    let worker = Running::start(scene.worker::<Set>().handler(runs.handler())).await;

    let body = r#"{"user": 9007199254740993, "unknown": "é"}"#;
    pika.run(&["publish", scene.exchange, "user.created", body]).await;
    let (Welcome { user }, context, _) = runs.at_least(1).await.remove(0);
    assert_eq!(user, (1 << 53) + 1);
    assert_eq!([context.exchange(), context.routing_key()], [scene.exchange, "user.created"].map(Some));
    let headers = ["tenant", "version", "flags"].map(|name| context.header(name));
    assert_eq!(headers, ["acme", "2", r#"{"beta":true}"#].map(Some));

    let options = EnqueueOptions::now().caused_by(&context).metadata("shop", "north");
    let id = producer.publish_with(&Sent { region: "eu".to_owned(), user }, options).await.unwrap();
    let read: Value = serde_json::from_str(&pika.run(&["get", &scene.other]).await).unwrap();
    for (name, value) in [
        ("key", json!("mail.eu.sent")),
        ("body", json!({ "region": "eu", "user": user })),
        ("content_type", json!("application/json")),
        ("delivery_mode", json!(2)),
        ("message_id", json!(id)),
        ("type", json!("MailSent")),
        ("priority", json!(0)),
        ("correlation_id", json!("request-7")),
        ("headers", json!({ "x-cause-id": context.job_id, "shop": "north" })),
    ] {
        assert_eq!(read[name], value, "{name}");
    }
    worker.stop().await;
    scene.end(&["welcome"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn equal_bodies_from_amqp_publish_are_separate_jobs_and_a_source_reads_any_bytes() {
    queue_set!(Set { Work });
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "note", on(exchange = "test.tools", key = "note", declare = "direct"))]
    struct Note {
        text: String,
    }
    let scene = Scene::new(Set::Work, "test.tools").await;
    let tool = Client::amqp_publish(&scene.url);
    scene.admin.declare(&scene.other, Default::default()).await.unwrap();
    let source = Source::queue(&scene.other)
        .map(|message| String::from_utf8(message.body().to_vec()).map(|text| Note { text }));
    let runs = Runs::<Note>::new();
    let worker = Running::start(scene.worker::<Set>().handler(runs.handler()).source(source)).await;

    for _ in 0..2 {
        tool.run(&["-e", scene.exchange, "-r", "note", "-b", r#"{"text": "twice"}"#]).await;
    }
    let twice = runs.at_least(2).await;
    assert_ne!(twice[0].1.job_id, twice[1].1.job_id);
    tool.run(&["-r", &scene.other, "-b", "no JSON"]).await;
    let texts = runs.at_least(3).await.into_iter().map(|(note, ..)| note.text);
    assert_eq!(Vec::from_iter(texts), ["twice", "twice", "no JSON"]);
    worker.stop().await;
    scene.end(&["note"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn celery_tasks_keep_their_arguments_and_options_or_become_dead_letters_that_say_why() {
    queue_set!(Set { Work });
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "images.resize")]
    struct Resize {
        label: String,
        width: u64,
        image: Option<Uuid>,
    }
    let scene = Scene::new(Set::Work, "test.celery").await;
    let celery = Client::python("with_celery.py", &scene.url);
    let send = async |group: &str| -> BTreeMap<String, Uuid> {
        serde_json::from_str(&celery.run(&[&scene.other, group]).await).unwrap()
    };
    // Celery declares the queue, and these tasks wait in it.
    let refused = send("unsupported").await;
    let (runs, source) = (Runs::<Resize>::new(), Source::celery(&scene.other));
    let worker = Running::start(scene.worker::<Set>().handler(runs.handler()).source(source)).await;
    let letters = scene.dead_letters(2).await;
    for (label, words) in [("pickle", "\"pickle\"; send the task with"), ("chain", "the field `chain`")] {
        let mut letters = letters.iter();
        let letter =
            letters.find(|letter| Envelope::from_bytes(&letter.body).unwrap().job_id == refused[label]);
        assert_died(letter.expect(label), "decode", words);
    }

    let ids = send("supported").await;
    worker.until_ended((refused.len() + ids.len()) as u64).await;
    assert_eq!(worker.stats().expired, 1);
    let mut seen = Vec::new();
    for (Resize { label, width, image }, context, started) in runs.all() {
        assert_eq!(context.job_id, ids[&label], "{label}");
        if label == "eta" {
            // Its width is its `eta`.
            assert!(started.duration_since(UNIX_EPOCH).unwrap().as_millis() >= u128::from(width));
        }
        seen.push((if label == "eta" { 0 } else { width }, image.map(|id| id.as_u128()), context.priority));
    }
    seen.sort_unstable();
    let large = (1 << 53) + 1;
    assert_eq!(
        seen,
        [(0, None, 0), (1, None, 0), (2, None, 0), (4, Some(51966), 0), (5, None, 7), (large, None, 0)]
    );
    worker.stop().await;
    scene.admin.delete_exchange(&scene.other).await;
    scene.end(&[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_event_from_pika_runs_despite_binary_properties_and_a_reused_id() {
    queue_set!(Set { Work });
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "any", on(exchange = "test.binary", key = "user.*", declare = "topic"))]
    struct Any(u32);
    let (scene, runs) = (Scene::new(Set::Work, "test.binary").await, Runs::<Any>::new());
    let worker = Running::start(scene.worker::<Set>().concurrency(1).handler(runs.handler())).await;
    Client::python("with_pika.py", &scene.url).run(&["binary", scene.exchange]).await;
    let contexts = Vec::from_iter(runs.at_least(6).await.into_iter().map(|(_, context, _)| context));
    assert_eq!(BTreeSet::from_iter(contexts.iter().map(|context| context.job_id)).len(), 6);
    assert_eq!(
        [contexts[0].correlation_id.as_deref(), contexts[2].header("e9"), contexts[3].routing_key()],
        ["ff00", r#"{"e9":"nested"}"#, "user.e9"].map(Some)
    );
    worker.stop().await;
    scene.end(&["any"]).await;
}

queue_set!(Tasks { Work });

#[derive(Clone, Serialize, Deserialize, Job)]
#[job(queue = Tasks::Work, name = "images.resize")]
struct Labelled(String, u32);

#[tokio::test(flavor = "multi_thread")]
async fn celery_tasks_with_one_id_all_run_and_their_bytes_and_uuids_have_one_form() {
    let (node, database, runs) = (Node::start().await, Sqlite::new().await, Runs::<Labelled>::new());
    Client::python("with_celery.py", node.url()).run(&["rust", "texts"]).await;
    let backend = queuey::connect(node.url()).await.unwrap();
    let store = Store::<Tasks, _>::without_relay(database.pool.clone(), backend).await.unwrap();
    let worker = Running::start(store.worker().handler(runs.handler()).source(Source::celery("rust"))).await;
    worker.until_ended(3).await;
    let labels = BTreeSet::from_iter(runs.all().into_iter().map(|(Labelled(label, _), ..)| label));
    assert_eq!(labels, ["QUFFQw==", "/w==", "00000000-0000-0000-0000-00000000cafe"].map(String::from).into());
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delayed_celery_task_for_a_quorum_queue_arrives_through_the_documented_binding() {
    let (node, runs) = (Node::start().await, Runs::<Labelled>::new());
    let binding = Binding::new("celery_delayed_delivery", "#.rust").declare(ExchangeKind::Topic);
    let source = Source::celery("rust").argument("x-queue-type", "quorum").bind(binding);
    let builder = Worker::<Tasks>::builder(queuey::connect(node.url()).await.unwrap());
    let worker = Running::start(builder.handler(runs.handler()).source(source)).await;
    Client::python("with_celery.py", node.url()).run(&["rust", "delayed"]).await;
    until("the task runs", || runs.all().len() == 1).await;
    assert_eq!(runs.all()[0].1.exchange().map(|name| name.starts_with("celery_delayed")), Some(true));
    assert_eq!(Admin::new(node.url()).ready("rust").await, 0);
    worker.stop().await;
}
