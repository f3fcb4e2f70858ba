//! The built-in command line and its dashboard.

use std::io::{BufRead, BufReader};

use queuey_broker_tests::http_client;
use serde_json::{Value, json};

use crate::site::{OPS, Program, Site};

const TOKEN: &str = "a token for this test";

#[tokio::test(flavor = "multi_thread")]
async fn operators_verify_the_queues_pause_a_worker_and_need_the_token_for_the_dashboard() {
    let site = Site::start().await;
    assert!(site.ops("topology verify", 3).contains("shop.orders.intake.orders.record_payment"));
    site.ops("topology declare --yes", 0);
    site.ops("topology verify", 0);
    assert!(site.ops("topology print", 0).contains("quorum"));

    let mut in_memory = site.command(env!("CARGO_BIN_EXE_service-worker"));
    let refusal = in_memory.env("AMQP_URL", "memory://shop").output().unwrap();
    assert!(!refusal.status.success() && String::from_utf8_lossy(&refusal.stderr).contains("amqp"));

    let [mut web, mut worker] = site.deploy().await;
    site.ops("doctor", 0);
    site.ops("dead prune shop.orders --older-than 30d --yes", 0);
    site.ops("queue pause shop.imports --yes", 0);
    assert!(worker.probe("/health").1.contains("paused"));
    assert_eq!(web.post("/imports", &json!({ "to": "ada@example.org", "rows": "1,c1@example.org" })), 202);

    let mut command = site.command(OPS);
    command.args(["dashboard", "--write", "--listen", "127.0.0.1:0", "--json"]);
    let mut dashboard = Program::start(command.env("QUEUEY_DASHBOARD_TOKEN", TOKEN));
    let started = BufReader::new(dashboard.child.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
    let url = serde_json::from_str::<Value>(&started).unwrap()["url"].as_str().unwrap().to_owned();
    for (path, text) in [("api/queues", "shop.orders"), ("api/groups", "imports.row")] {
        let request = || http_client().get(format!("{url}{path}"));
        assert_eq!(request().call().unwrap().status(), 401);
        let mut response = request().header("authorization", format!("Bearer {TOKEN}")).call().unwrap();
        let body = response.body_mut().read_to_string().unwrap();
        assert!(body.contains(text), "{body}");
    }

    site.ops("queue resume shop.imports --yes", 0);
    worker.logs("1 imported").await;
    dashboard.stop_without_warnings();
    web.stop_without_warnings();
    worker.stop_without_warnings();
}
