//! Tests of the dashboard, in headless Chromium and over HTTP.

mod confirmations;
mod worker_and_job_states;
mod server_process;
mod sample_shop;
mod all_pages;
mod earlier_errors;
mod audit_log;
mod hidden_fields;
mod concurrent_operators;
mod dead_letter_list;
mod intake_queues;

use std::time::Instant;

use axum::{Extension, Router};
use queuey::{
    Envelope,
    operate::Operate,
    ops::{Access, DeadLetters},
    prelude::*,
};
use queuey_broker_tests::{
    Browser, Graveyard, Proxy, Running, eventually, http_client, is_long, queue_set, shared_broker,
};
use queuey_core::operate::{Death, Message};
use serde_json::{Value, json, value::to_raw_value};

use server_process::Server;

const HOSTILE: &str = r#"'"></textarea></pre><img src=x onerror=alert(1)><script>alert(2)</script>&lt;"#;

/// Clicks a button, and confirms its dialog.
#[track_caller]
fn confirm(browser: &Browser, selector: &str, label: &str) {
    browser.click(selector, label);
    browser.confirm();
}

fn get(url: &str) -> String {
    http_client().get(url).call().unwrap().body_mut().read_to_string().unwrap()
}

/// Posts a form as the page does, and returns the status.
fn post(url: &str, form: &str) -> u16 {
    http_client().post(url).header("x-queuey-dashboard", "1").send(form).unwrap().status().as_u16()
}

fn get_json(url: &str) -> Value {
    serde_json::from_str(&get(url)).unwrap()
}

/// Requests `GET /api/dead` until its scan has finished or was refused.
fn listing(root: &str, query: &str) -> Value {
    let mut views = std::iter::repeat_with(|| get_json(&format!("{root}api/dead?{query}"))).take(1_000);
    views.find(|view| !view["finished_ms"].is_null() || !view["error"].is_null()).unwrap()
}

/// Waits until all operations have finished, and returns them, newest first.
async fn finished_operations(root: &str) -> Vec<Value> {
    let list = || get_json(&format!("{root}api/operations"))["operations"].as_array().unwrap().clone();
    eventually("all have finished", async || list().iter().all(|one| one["finished_ms"].is_u64())).await;
    list()
}

/// Serves an application, and returns its address with a final slash.
async fn serve(app: Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let root = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, app).into_future());
    root
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_page_reports_an_outage_and_recovers() {
    let url = shared_broker();
    let browser = Browser::start();
    let dead = Graveyard::dig(&url, "dashboard_outage", QueueKind::Classic, 3).await;
    let proxy = Proxy::start(&url).await;
    let server = Server::start(proxy.url(), &[&dead.queue]);
    browser.open(&server.url);
    browser.sees(".notice", "rates and unknown queues are missing");
    browser.sees("[data-label=Delayed]", "?");
    browser.sees("header", "Read-only");

    proxy.refuse_new().await;
    proxy.cut();
    browser.sees("#banner", "The broker is unreachable");
    browser.sees(".stale [data-label=Dead]", "3");
    dead.bury(3, 4).await;
    proxy.accept_new().await;
    browser.click("#banner:empty + main:not(.stale) [data-label=Dead] a", "7");
    browser.sees("a", "Export all 7");
    assert_eq!(browser.evaluate("document.querySelector('[data-route]')"), Value::Null);

    drop(server);
    browser.sees("#banner", "The dashboard does not respond");
    browser.assert_no_errors();
    dead.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_in_shards_are_counted_without_the_management_api() {
    let url = shared_broker();
    queue_set!(Set { Work: |queue| queue.kind(QueueKind::Quorum).shards(1) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "book", key = 0)]
    struct Book(u8);
    let producer = Producer::<Set>::new(queuey::connect(&url).await.unwrap()).await.unwrap();
    producer.enqueue(&Book(1)).await.unwrap();
    let (queue, admin) = (Set::Work.name(), queuey_broker_tests::Admin::new(&url));
    let server = Server::start(&url, &[queue]);
    let overview: Value = serde_json::from_str(&get(&format!("{}api/queues", server.url))).unwrap();
    assert_eq!(overview["queues"][0]["ready"], 1, "{overview}");
    for suffix in ["s1.0", "s1.0.state", "shard-counts"] {
        admin.delete(&format!("{queue}.{suffix}")).await;
    }
    admin.delete_all(queue, &[]).await;
    admin.delete_levels(queue, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hostile_jobs_stay_text() {
    let url = shared_broker();
    let browser = Browser::start();
    let dead = Graveyard::dig(&url, r#"<img>'"&é"#, QueueKind::Classic, 0).await;
    let job = || {
        let mut job = Envelope::raw(
            HOSTILE,
            &dead.queue,
            to_raw_value(&json!({ "<img>": "'><img>", "text": HOSTILE })).unwrap(),
        );
        job.metadata.insert(HOSTILE.to_owned(), HOSTILE.to_owned());
        job.to_bytes()
    };
    let bodies = [job(), job(), b"\xff<img>".repeat(9_000)];
    let messages =
        bodies.map(|body| Message::new(body).with_death(Death::new(&dead.queue, HOSTILE, HOSTILE)));
    assert!(dead.backend.put(&dead.dead_queue(), &messages).await.iter().all(Result::is_ok));
    let server = Server::start(&url, &["--write", &dead.queue]);
    let assert_only_text = || {
        assert_eq!(
            browser.evaluate("document.querySelector(':is(main, dialog) :is(img, script, [onerror])')"),
            Value::Null
        );
    };

    browser.open(&server.url);
    assert_only_text();
    browser.click("[data-label=Dead] a", "3");
    browser.click("#groups a", HOSTILE);
    browser.sees("h1", &dead.queue);
    browser.sees(".entry", "Not a job");
    browser.click("a", "Export 3");
    let file =
        browser.download(&format!("{}.dead.jsonl", dead.queue.replace(['<', '>', '\'', '"', '&', 'é'], "_")));
    let reasons: Vec<Value> =
        file.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()["reason"].take()).collect();
    assert_eq!(reasons, [HOSTILE; 3]);
    assert_only_text();

    browser.click(".values a", "'><img>");
    browser.sees(".toolbar", "2 of 3");
    for (action, rest) in [("Edit and replay", "1 of 2"), ("Delete", "0 of 1")] {
        browser.click(".entry summary", HOSTILE);
        browser.sees("dd", HOSTILE);
        assert_only_text();
        confirm(&browser, ".entry button", action);
        browser.sees(".toolbar", &format!("{rest} dead letter"));
        browser.sees("main:not(:has([data-busy]))", "");
    }
    let replayed = dead.admin.take_all(&dead.queue).await;
    let payload = |body: &[u8]| Envelope::from_bytes(body).unwrap().payload.get().to_owned();
    assert_eq!((replayed.len(), payload(&replayed[0].body)), (1, payload(&messages[0].body)));
    browser.assert_no_errors();
    dead.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_checks_token_and_origin_and_shows_no_password() {
    let url = shared_broker();
    let closed = queuey_broker_tests::ClosedPort::new();
    let open =
        Server::start(&url, &["--write", "--mgmt-url", &format!("http://ana:s3cret@{}", closed.address())]);
    let locked = Server::start(&url, &["--token", "0123456789abcdef"]);
    let status = |server: &Server, name: &str, value: &str| {
        http_client()
            .get(format!("{}api/operations", server.url))
            .header(name, value)
            .call()
            .unwrap()
            .status()
            .as_u16()
    };
    assert_eq!(status(&open, "host", "localhost"), 200);
    let without_token = format!("http://{}api/export", open.url.split_once('@').unwrap().1);
    assert_eq!(http_client().get(without_token).call().unwrap().status(), 401);
    assert_eq!(status(&open, "sec-fetch-site", "cross-site"), 403);
    assert_eq!(
        ["Bearer 0123456789abcdef", "Bearer 0"].map(|token| status(&locked, "authorization", token)),
        [200, 401]
    );

    assert_eq!(get(&format!("{}live", locked.url)), "ok\n");
    assert_eq!(http_client().get(format!("{}other", locked.url)).call().unwrap().status(), 401);

    let stop = format!("{}api/stop", open.url);
    let without_header = http_client().post(&stop).send("id=1").unwrap();
    assert_eq!((without_header.status().as_u16(), post(&stop, "id=1")), (403, 404));
    assert!(
        without_header.headers()["content-security-policy"]
            .to_str()
            .unwrap()
            .starts_with("default-src 'none'")
    );
    for path in ["queues", "health", "api/queues", "api/health"] {
        let text = get(&format!("{}{path}", open.url));
        assert!(
            text.contains("management API") && !text.contains("s3cret") && !text.contains("amqp:"),
            "{text}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_names_the_parameter_that_it_would_ignore() {
    let url = shared_broker();
    let server = Server::start(&url, &["--write"]);
    let refusal = |route: &str, form: &str| {
        let request = http_client().post(format!("{}api/{route}", server.url));
        let mut response = request.header("x-queuey-dashboard", "1").send(form).unwrap();
        let body: Value = serde_json::from_str(&response.body_mut().read_to_string().unwrap()).unwrap();
        format!("{} {}", response.status().as_u16(), body["error"].as_str().unwrap())
    };
    for (route, form, expected) in [
        ("delete?payload=customer=c1", "queue=q&limit=9", "`payload` is in the URL"),
        ("delete", "queue=q&limit=9&reason=z&reason=a", "`reason` is repeated"),
        ("replay", "queue=q&limit=9&limit=1", "`limit` is repeated"),
        ("replay", "queue=q&limit=9&rat=1/s", "`rat` is unknown"),
        ("pause", "queue=q&minute=1", "`minute` is unknown"),
        ("pause", "queue=q&why=a&why=b", "`why` is repeated"),
        ("resume", "queue=q&queue=r", "`queue` is repeated"),
        ("stop", "id=1&all=1", "`all` is unknown"),
        ("drain", "id=1&all=1", "`all` is unknown"),
    ] {
        let refusal = refusal(route, form);
        assert!(refusal.starts_with(&format!("400 the parameter {expected}")), "{route}: {refusal}");
    }
    let repeatable = format!(
        "queue={}&limit=1&payload=a=1&payload=b=2",
        queuey_broker_tests::unique("dashboard", "absent")
    );
    assert!(refusal("delete", &repeatable).starts_with("404"));
    assert_eq!(refusal("stop", &"x".repeat(2 * 1024 * 1024 + 1)), "413 the form is too large");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_works_with_the_token_in_its_address_and_names_a_missing_page() {
    let url = shared_broker();
    let browser = Browser::start();
    let dead = Graveyard::dig(&url, "dashboard_token", QueueKind::Classic, 3).await;
    let server = Server::start(&url, &["--write", "--token", "0123456789abcdef", &dead.queue]);
    let address = server.url.replace("://", "://u:0123456789abcdef@");
    browser.open(&format!("{address}dead?queue={}&page=3", dead.queue));
    browser.sees("#jobs", "There is no page 3");
    confirm(&browser, "button", "Delete all 3");
    browser.sees("#operations", "Deleted 3 of 3");
    browser.assert_no_errors();
    drop(server);
    dead.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_browser_finds_the_first_page_below_a_stripped_prefix_with_or_without_a_slash() {
    let browser = Browser::start();
    // Like a proxy, this router removes the prefix and leaves no trace of it.
    let forget_prefix = axum::middleware::map_request(async |mut request: axum::extract::Request| {
        request.extensions_mut().remove::<axum::extract::NestedPath>();
        request
    });
    let dashboard: Router = queuey::dashboard(Arc::new(MemoryBackend::new()));
    let app =
        Router::new().nest_service("/ops/q", dashboard.layer(forget_prefix).layer(Extension(Access::Read)));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let root = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, app).into_future());
    for path in ["/ops/q", "/ops/q/"] {
        browser.open(&format!("{root}{path}"));
        assert_eq!(browser.evaluate("location.pathname"), "/ops/q/queues");
        browser.sees("h1", "Queues");
    }
    browser.assert_no_errors();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_nested_dashboard_in_memory_changes_only_what_is_allowed_and_confirmed() {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "fails")]
    struct Fails;
    let (backend, queue) = (Arc::new(MemoryBackend::new()), Set::Work.name());
    let fails = FnHandler::<Fails, _>::new(async |_, _| Err(JobError::fatal_msg("broken")));
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).control(true).handler(fails)).await;
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    assert!(producer.enqueue_many(&[Fails, Fails, Fails]).await.iter().all(Result::is_ok));
    worker.until_ended(3).await;

    let dashboard: Router = queuey::dashboard(backend.clone());
    let app = Router::new()
        .nest("/open", dashboard.clone())
        .nest("/jobs", dashboard.clone().layer(Extension(Access::Read)))
        .nest("/admin/jobs", dashboard.layer(Extension(Access::Write)));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let root = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, app).into_future());
    for path in ["", "/queues", &format!("/api/export?queue={queue}&limit=3")] {
        let mut refused = http_client().get(format!("{root}/open{path}")).call().unwrap();
        assert_eq!(refused.status(), 403);
        assert!(refused.body_mut().read_to_string().unwrap().contains("insert(queuey::ops::Access::Read)"));
    }

    assert!(get(&format!("{root}/admin/jobs")).contains(&format!("Pause {queue}?")));
    let form = format!("queue={queue}&limit=2");
    for route in ["replay", "delete", "stop", "pause", "resume", "drain"] {
        assert_eq!(post(&format!("{root}/jobs/api/{route}"), &form), 403, "{route}");
    }
    let delete = format!("{root}/admin/jobs/api/delete");
    assert_eq!([post(&delete, &format!("queue={queue}")), post(&delete, &form)], [400, 202]);
    eventually("the deletion ends", async || !get(&format!("{root}/jobs/api/operations")).contains("null"))
        .await;
    assert_eq!(DeadLetters::open(&backend, queue).await.unwrap().count().await.unwrap(), 1);
    worker.stop().await;
}

mod alone {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn many_dead_letters_are_paged_and_their_replay_can_be_stopped() {
        let url = shared_broker();
        let browser = Browser::start();
        let thousands: usize = if is_long() { 20 } else { 3 };
        let dead = Graveyard::dig(&url, "dashboard_many", QueueKind::Classic, thousands * 1_000).await;
        let server = Server::start(&url, &["--write", &dead.queue]);
        browser.open(&server.url);
        let started = Instant::now();
        browser.open(&format!("{}dead?queue={}", server.url, dead.queue));
        browser.sees(".entry:nth-child(25) code", "24");
        println!("first page after {:?}", started.elapsed());
        browser.sees("button", &format!("Replay all {thousands},000"));
        println!("all counts after {:?}", started.elapsed());
        browser.click("a[rel=next]", "");
        browser.sees(".entry:first-child code", "25");

        browser.click("button", "Replay all");
        browser.evaluate("document.querySelector('[name=rate]').value = '10/s'");
        browser.click("#confirm", "");
        browser.sees("#operations progress:not([value='0'])", "");
        confirm(&browser, "button", "Stop");
        browser.sees("#operations", "Stopped with");
        browser.sees("button", "Replay all");
        let replayed = dead.take(&dead.queue).await.len();
        browser.sees("#operations", &format!("Replayed {replayed} of"));
        let rest = thousands * 1_000 - replayed;
        eventually("the others stay", async || dead.admin.ready(&dead.dead_queue()).await as usize == rest)
            .await;
        browser.open(&format!("{}dead?queue={}&page=6", server.url, dead.queue));
        browser.sees(".entry:first-child code", &(replayed + 125).to_string());
        drop(server);
        dead.end().await;
    }
}
