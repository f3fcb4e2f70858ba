//! Celery's protocol 2.

use serde_json::{Value, json};

use super::*;

#[derive(Debug, Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "mail", alias = "tasks.send")]
struct Mail {
    #[serde(alias = "address")]
    to: String,
    order: Option<uuid::Uuid>,
}

fn task(headers: &Value, body: &(impl ToString + ?Sized)) -> Message {
    with(Message::new("", "rust", body.to_string()), |message| {
        message.headers = serde_json::from_value(headers.clone()).unwrap();
        message.headers.entry("task".to_owned()).or_insert("tasks.send".into());
    })
}

async fn run(tasks: &[Message]) -> Scene {
    let scene = Scene::default();
    scene
        .run(scene.builder().handler(scene.handler::<Mail>()).source(Source::celery("rust").declare()), tasks)
        .await;
    scene
}

#[tokio::test(start_paused = true)]
async fn arguments_fill_the_fields_by_position_and_by_name() {
    let order = json!({"__type__": "uuid", "__value__": {"hex": "f".repeat(32)}});
    let bodies = [
        json!([["a", order], {}, null]),
        json!([["a"], {"order": order}, {"chain": []}]),
        json!([[], {"to": "a", "order": order}, {}]),
    ];
    let scene =
        run(&bodies.map(|body| task(&json!({"id": uuid::Uuid::max(), "parent_id": "first"}), &body))).await;
    assert_eq!(
        scene.jobs(),
        vec![format!("{:?}", Mail { to: "a".to_owned(), order: Some(uuid::Uuid::max()) }); 3]
    );
    assert_eq!((scene.contexts()[0].job_id, scene.contexts()[0].cause()), (uuid::Uuid::max(), Some("first")));
}

#[tokio::test(start_paused = true)]
async fn an_argument_with_further_keys_is_not_unwrapped() {
    let to = json!({"__type__": "Address", "__value__": "a", "domain": "b"});
    assert_eq!(run(&[task(&json!({}), &json!([[to], {}, null]))]).await.jobs(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_task_waits_for_its_eta_and_never_runs_after_it_expires() {
    let (start, now) = (Instant::now(), queuey::__private::now_ms() as i64);
    let at = |seconds: i64| jiff::Timestamp::from_millisecond(now + seconds * 1_000).unwrap().to_string();
    let headers = [
        json!({"eta": at(600).trim_end_matches('Z'), "expires": at(660)}),
        json!({"eta": at(600), "expires": at(300)}),
        json!({"expires": at(-1)}),
    ];
    let scene =
        run(&[0, 1, 2].map(|index| task(&headers[index], &json!([[index.to_string()], {}, null])))).await;
    assert_eq!(scene.jobs(), [r#"Mail { to: "0", order: None }"#]);
    assert!(start.elapsed() >= Duration::from_secs(599));
}

#[tokio::test(start_paused = true)]
async fn a_task_that_cannot_run_says_why() {
    let (none, body) = (json!({}), json!([["a"], {}, null]));
    let (tasks, causes): (Vec<_>, Vec<_>) = [
        (
            with(task(&none, &body), |task| {
                task.content_type = Some("application/x-python-serialize".into());
            }),
            "pickle",
        ),
        (task(&none, &json!([["a"], {}, {"chain": [{}]}])), "`chain`"),
        (task(&none, &json!([["a"], {}, {"chord": {}}])), "`chord`"),
        (task(&none, &json!([["a"], {}, {"callbacks": [{}]}])), "`callbacks`"),
        (task(&none, &json!([["a", null, 3], {}, null])), "no field for the argument `2`"),
        (task(&none, &json!([["a"], {"cc": "b"}, null])), "no field for the argument `cc`"),
        (task(&none, &json!([["a"], {"to": "b"}, null])), "duplicate field `to`"),
        (task(&json!({"eta": "soon"}), &body), "`eta` is no time"),
        (task(&json!({"task": "tasks.other"}), &body), "no handler for job `unread:tasks.other`"),
        (task(&none, "[[Infinity], {}, null]"), "Python's `inf`"),
        (Message::new("", "rust", "{}"), "`task_protocol = 2`"),
    ]
    .into_iter()
    .unzip();
    run(&tasks).await.assert_dead(&causes);
}
