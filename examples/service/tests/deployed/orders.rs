//! The outbox, the event of the billing service, and the telemetry.

use queuey_broker_tests::{Client, until};
use serde_json::json;

use crate::site::{Program, Site};

/// Publishes an event in the way that the README shows.
async fn pay(billing: &Client, payment: &str, order: i64) {
    let event = json!({ "payment": payment, "order": order }).to_string();
    billing.run(&["-e", "billing", "-r", "payment.received", "-p", "-b", &event]).await;
}

async fn settles(worker: &Program, job: &str, outcome: &str) {
    let metric =
        format!(r#"queuey_jobs_settled_total{{queue="shop.orders",job_type="{job}",outcome="{outcome}""#);
    until(&metric, || worker.probe("/metrics").1.contains(&metric)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_is_confirmed_once_in_the_trace_of_its_request_and_paid_by_an_event() {
    let site = Site::start().await;
    let billing = Client::amqp_publish(site.node.url());
    let [mut web, mut worker] = site.deploy().await;

    let order = json!({ "id": 7, "email": "ada@example.org" });
    assert_eq!([web.post("/orders", &order), web.post("/orders", &order)], [201, 409]);
    assert_eq!(web.post("/orders", &json!({ "id": 8, "email": "nowhere" })), 422);
    let mail = worker.logs("mail sent").await;
    assert_eq!([&mail["fields"]["key"], &mail["fields"]["to"]], ["order-7", "ada@example.org"]);
    settles(&worker, "orders.confirm", "succeeded").await;

    pay(&billing, "p-1", 7).await;
    site.counts("select count(*) from orders where id = 7 and payment = 'p-1'", 1).await;
    pay(&billing, "p-1", 7).await;
    settles(&worker, "orders.record_payment", "discarded").await;

    until("the web service has metrics", || web.probe("/metrics").1.contains("queuey_outbox_lag_seconds"))
        .await;
    assert_eq!([web.probe("/live").0, worker.probe("/live").0], [200, 200]);
    web.stop_without_warnings();
    worker.stop_without_warnings();
    assert_eq!(worker.lines("mail sent").len(), 1);

    let trace = u128::from_str_radix(mail["span"]["trace_id"].as_str().unwrap(), 16).unwrap().to_be_bytes();
    let exports = site.exports.lock().unwrap();
    for span in ["place_order", "process shop.orders"] {
        let has = |body: &[u8], part: &[u8]| body.windows(part.len()).any(|window| window == part);
        assert!(exports.iter().any(|body| has(body, span.as_bytes()) && has(body, &trace)), "{span}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_is_rolled_back_with_its_job_and_its_payment_becomes_a_dead_letter() {
    let site = Site::start().await;
    let billing = Client::amqp_publish(site.node.url());
    let [web, worker] = site.deploy().await;

    site.execute("alter table queuey_outbox add constraint refuse check (false)").await;
    assert_eq!(web.post("/orders", &json!({ "id": 7, "email": "ada@example.org" })), 500);
    site.counts("select count(*) from orders", 0).await;

    pay(&billing, "p-1", 7).await;
    settles(&worker, "orders.record_payment", "dead").await;
    assert!(site.ops("dead ls shop.orders --json", 0).contains("order 7 is unknown"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: scripts/test --all"]
async fn an_order_from_a_broker_outage_is_confirmed_afterwards() {
    let site = Site::start().await;
    let [web, worker] = site.deploy().await;
    site.node.stop().await;
    assert_eq!(web.post("/orders", &json!({ "id": 7, "email": "ada@example.org" })), 201);
    site.node.restart().await;
    worker.logs("order-7").await;
}
