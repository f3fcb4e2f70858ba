//! Subscriptions and existing queues.

use queuey::{events::Binding, operate::Operate, testing::inject};
use serde_json::json;

use super::*;

#[derive(Debug, Serialize, Deserialize, Job)]
#[job(queue = Shop::Accounts, name = "book", key = account)]
#[job(on(exchange = "amq.topic", key = "booked", id = number))]
struct Book {
    account: u32,
    number: u32,
}

#[derive(Debug, Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "resize")]
struct Resize(Vec<u8>);

#[tokio::test(start_paused = true)]
async fn a_retry_has_the_properties_of_its_message_and_reaches_no_other_subscriber() {
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Shop::Mails, name = "audit", on(exchange = "events", key = ["#", "user.created"]))]
    struct Audit {}
    let (scene, trace) = (Scene::default(), "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01");
    let audit = FnHandler::<Audit, _>::with(scene.runs.clone(), async |runs: Log<_>, _, ctx: JobContext| {
        if ctx.attempt == 1 {
            return Err(JobError::retryable_msg("busy"));
        }
        note(&runs, ("audit".to_owned(), ctx));
        Ok(())
    });
    let message = with(created(r#"{"user":1}"#), |message| {
        message.correlation_id = Some("signup".to_owned());
        let headers =
            json!({"tenant": "acme", "version": 2, "traceparent": trace, "large": "x".repeat(9_000)});
        message.headers = serde_json::from_value(headers).unwrap();
    });
    scene.run(scene.builder().handler(audit), &[message]).await;
    assert_eq!(scene.jobs(), [r#"Welcome { user: 1, name: "" }"#, "audit"]);
    let ctx = &scene.contexts()[1];
    assert_eq!((ctx.exchange(), ctx.routing_key()), (Some("events"), Some("user.created")));
    assert_eq!(["tenant", "version", "large"].map(|name| ctx.header(name)), [Some("acme"), Some("2"), None]);
    assert_eq!(ctx.correlation_id.as_deref(), Some("signup"));
    assert_eq!(scene.backend.succeeded(Shop::Mails)[1].trace.as_ref().unwrap().traceparent(), trace);
}

#[tokio::test(start_paused = true)]
async fn only_messages_with_one_id_are_one_job() {
    let (scene, event) = (Scene::default(), created(r#"{"user":1}"#));
    let with_id = |id: &str| with(event.clone(), |message| message.message_id = Some(id.to_owned()));
    let booked =
        |account| Message::new("amq.topic", "booked", json!({"account": account, "number": 7}).to_string());
    let messages =
        [with_id("7"), with_id("7"), with_id("8"), event.clone(), event.clone(), booked(1), booked(2)];
    scene.run(scene.builder().handler(scene.handler::<Book>()), &messages).await;
    let ids = std::collections::BTreeSet::from_iter(scene.contexts().iter().map(|ctx| ctx.job_id));
    assert_eq!((scene.jobs().len(), ids.len()), (7, 5));
}

#[tokio::test(start_paused = true)]
async fn keys_keep_the_order_of_their_source_across_workers_and_stops() {
    let scene = Scene::default();
    let start = || Running::start(scene.builder().handler(scene.handler::<Book>()));
    let mut oldest = start().await;
    for round in 0..4 {
        let next = start().await;
        for number in round * 300..(round + 1) * 300 {
            inject(&scene.backend, "amq.topic", "booked", &json!({"account": number % 3, "number": number}));
        }
        tokio::task::yield_now().await;
        std::mem::replace(&mut oldest, next).stop().await;
    }
    until("all have run", || scene.jobs().len() >= 1_200).await;
    oldest.stop().await;
    let runs = scene.backend.succeeded(Shop::Accounts).into_iter().map(|job| job.decode::<Book>().unwrap());
    let mut runs = Vec::from_iter(runs.map(|job| (job.account, job.number)));
    runs.sort_by_key(|(account, _)| *account);
    assert!(runs.len() == 1_200 && runs.is_sorted());
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_message_runs_after_a_fix_and_a_replay() {
    let scene = Scene::default();
    scene.backend.add_exchange("images", ExchangeKind::Fanout);
    let builder = |map: fn(&Message) -> Result<Resize, &'static str>| {
        let source = Source::queue("legacy").map(map).declare().bind(Binding::new("images", ""));
        scene.builder().handler(scene.handler::<Resize>()).source(source)
    };
    let message = with(Message::new("images", "small", [0xff, 0]), |message| {
        message.app_id = Some("camera".to_owned());
    });
    scene.run(builder(|_| Err("unknown format")), &[message]).await;
    scene.assert_dead(&["from queue `legacy`: unknown format"]);
    let replay = async || {
        let (dead, _) = scene.backend.dead_letters(Shop::Mails).remove(0);
        scene.backend.purge("mails.dead").await.unwrap();
        scene.backend.publish(&dead.replayed(), None).await.unwrap();
    };
    replay().await;
    scene.run(builder(|_| panic!("a defect")), &[]).await;
    scene.assert_dead(&["its decoding panics"]);
    replay().await;
    let fixed =
        |message: &Message| message.app_id.as_ref().map(|_| Resize(message.body().to_vec())).ok_or("no app");
    scene.run(builder(fixed), &[]).await;
    assert_eq!(scene.jobs(), ["Resize([255, 0])"]);
    assert_eq!((scene.contexts()[0].routing_key(), scene.contexts()[0].replays), (Some("small"), 2));
}

#[tokio::test(start_paused = true)]
async fn a_source_that_cannot_work_fails_the_build() {
    #[derive(Debug, Serialize, Deserialize, Job)]
    #[job(queue = Shop::Mails, name = "typo", on(exchange = "evnts", key = "#"))]
    struct Typo;
    let scene = Scene::default();
    let with_source = |name| scene.builder().source(Source::queue(name).json::<Welcome>());
    for (builder, words) in [
        (scene.builder().handler(scene.handler::<Typo>()), "exchange `evnts` is missing"),
        (with_source("legacy"), "call `declare()`"),
        (with_source("mails"), "also a queue of jobs"),
        (with_source("legacy").queues(&[Shop::Accounts]), "doesn't consume"),
        (scene.builder().source(Source::queue("legacy").json::<Resize>()), "has no handler"),
    ] {
        let error = builder.build().await.unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_function_gets_the_text_of_a_message_and_may_drop_it() {
    let scene = Scene::default();
    let wanted = |message: &Message| message.text().map(|text| (text == "a").then(|| Resize(text.into())));
    let builder = scene.builder().handler(scene.handler::<Resize>());
    let messages = ["\u{feff}a", "b"].map(|body| Message::new("", "legacy", body));
    scene.run(builder.source(Source::queue("legacy").filter_map(wanted).declare()), &messages).await;
    assert_eq!(scene.jobs(), ["Resize([97])"]);
    scene.assert_dead(&[]);
}

#[tokio::test(start_paused = true)]
async fn messages_that_share_a_message_id_are_one_job_only_if_they_are_copies() {
    let scene = Scene::default();
    let messages = [("user.created", 1), ("user.created", 1), ("user.paid", 1), ("user.created", 2)].map(
        |(key, user)| {
            with(Message::new("events", key, json!({ "user": user }).to_string()), |it| {
                it.message_id = Some("7".into());
            })
        },
    );
    scene.run(scene.builder(), &messages).await;
    assert_eq!(std::collections::BTreeSet::from_iter(scene.contexts().iter().map(|ctx| ctx.job_id)).len(), 3);
}

#[tokio::test(start_paused = true)]
async fn the_id_from_a_named_field_never_changes() {
    let scene = Scene::default();
    let booked = Message::new("amq.topic", "booked", r#"{"account": 1, "number": 7}"#);
    scene.run(scene.builder().handler(scene.handler::<Book>()), &[booked]).await;
    assert_eq!(scene.contexts()[0].job_id.to_string(), "e61ea13b-c571-50f1-bca2-8d1b6ed62405");
}

#[tokio::test(start_paused = true)]
async fn the_age_of_a_job_counts_from_the_timestamp_of_its_message() {
    #[derive(Debug, Serialize, Deserialize, Job)]
    #[job(queue = Shop::Mails, name = "code", expires_after = "60s", on(exchange = "amq.topic", key = "code"))]
    struct Code(usize);
    let (scene, now) = (Scene::default(), queuey_core::backend::now_ms());
    let (fresh, stale) = (now - 30_000, now - 62_000);
    let cases = [
        (Some(stale / 1_000), None, false),
        (Some(stale), None, false),
        (Some(stale * 1_000_000), None, false),
        (Some(stale / 1_000), Some("900000"), false),
        (Some(fresh / 1_000), Some("20000"), true),
        (Some(fresh), Some("0"), true),
        (Some(now / 1_000 + 900), None, true),
        (Some(0), Some("soon"), true),
        (None, Some("20000"), true),
    ];
    let messages = Vec::from_iter(cases.iter().enumerate().map(|(number, (timestamp, expiration, _))| {
        with(Message::new("amq.topic", "code", number.to_string()), |message| {
            (message.timestamp, message.expiration) = (*timestamp, expiration.map(str::to_owned));
        })
    }));
    scene.run(scene.builder().handler(scene.handler::<Code>()), &messages).await;
    assert_eq!(
        scene.jobs(),
        Vec::from_iter((0..cases.len()).filter(|at| cases[*at].2).map(|at| format!("Code({at})")))
    );
}

#[tokio::test(start_paused = true)]
async fn a_binding_with_three_hashes_fails_the_build_as_on_the_broker() {
    let scene = Scene::default();
    let source =
        Source::queue("legacy").json::<Welcome>().declare().bind(Binding::new("amq.topic", "#.a.#.b.#"));
    let error = scene.builder().source(source).build().await.unwrap_err().to_string();
    assert!(error.contains("more than two `#`"), "{error}");
}

#[test]
#[expect(deprecated, reason = "the derive must warn of the key, and still accept it")]
fn a_job_with_three_hashes_in_a_key_compiles_with_a_warning() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "any", on(exchange = "amq.topic", key = "#.a.#.b.#"))]
    struct Any;
    assert_eq!(Any::BINDINGS[0].key, "#.a.#.b.#");
}

#[tokio::test(start_paused = true)]
async fn a_job_outlasts_the_expiration_of_its_message() {
    let scene = Scene::default();
    let worker = Running::start(scene.builder()).await;
    worker.handle.pause(Shop::Mails).unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    for ms in [20_000, 40_000] {
        let event =
            with(created(json!({ "user": ms }).to_string()), |it| it.expiration = Some(ms.to_string()));
        scene.backend.publish_message(&event).unwrap();
    }
    tokio::time::sleep(Duration::from_secs(30)).await;
    worker.handle.resume(Shop::Mails).unwrap();
    worker.until_ended(2).await;
    assert_eq!(scene.jobs().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn an_event_with_an_old_timestamp_gets_its_retries() {
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Shop::Mails, name = "history", on(exchange = "amq.topic", key = "history"))]
    #[job(retry(max_attempts = 9, backoff = "fixed", delay = "25s", give_up_after = "1m"))]
    struct History;
    let (scene, attempts) = (Scene::default(), Log::default());
    let handler =
        FnHandler::<History, _>::with(attempts.clone(), async |attempts: Log<u32>, _, ctx: JobContext| {
            note(&attempts, ctx.attempt);
            Err(JobError::retryable_msg("down"))
        });
    let mut event = Message::new("amq.topic", "history", "");
    event.timestamp = Some(queuey_core::backend::now_ms() / 1_000 - 7_200);
    scene.run(scene.builder().handler(handler), &[event]).await;
    assert_eq!(noted(&attempts), [1, 2, 3, 4]);
}
