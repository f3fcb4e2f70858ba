//! The dashboard with a database.

use queuey::{
    ops::{Access, Management},
    prelude::*,
};
use queuey_broker_tests::{Admin, Browser, Node, eventually, http_client};
use queuey_sqlx::Unique;
use sqlx::Sqlite;

use crate::{
    command_line::{Cli, HOSTILE, enqueue_unique, get, set_all_aside, start_dashboard},
    jobs::{HOUR, Order, Work, rabbit},
    test_database::Store,
};

pub(super) fn post(url: &str, form: &str) -> u16 {
    http_client().post(url).header("x-queuey-dashboard", "1").send(form).unwrap().status().as_u16()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_puts_back_deletes_and_releases_in_the_browser() {
    let store = Store::<Sqlite>::shared().await;
    let (cli, broker) = Cli::with_broker(&store.url);
    let browser = Browser::start();
    let _backend = rabbit(&broker).await;
    enqueue_unique(&store, "shop", Unique::key(HOSTILE)).await;
    store.enqueue(&Order(2), EnqueueOptions::now()).await;
    enqueue_unique(&store, "", Unique::key("kept")).await;
    set_all_aside(&store).await;
    let (_server, url) = start_dashboard(&cli, " --write");
    browser.open(&format!("{url}health"));
    browser.sees("td", "in scope shop is set aside");
    browser.click("nav a", "Outbox");
    browser.sees("#keys td", "<img src=x");
    assert_eq!(browser.evaluate("document.querySelectorAll('main img').length"), 0);

    let colleague = Browser::start();
    colleague.open(&url);
    browser.confirm_before(&colleague, "[data-key='1'] button", "Put back");
    browser.sees("#set-aside tr[data-key='2']:first-child", "");
    colleague.confirm_in_vain("not set aside");
    browser.confirm_before(&colleague, "[data-key='2'] button", "Delete");
    browser.sees("#set-aside tr[data-key='3']:only-child", "");
    colleague.confirm_in_vain("is missing");
    assert_eq!(store.sql("select id || (due_at is null) from queuey_outbox order by id").await, ["10", "31"]);
    assert_eq!(post(&format!("{url}api/outbox/delete"), "row=1"), 404, "the row is no longer set aside");

    browser.fill("[name=key]", "kept\n");
    browser.sees("#keys tbody tr:only-child", "kept");
    browser.confirm_before(&colleague, "#keys button", "Release");
    browser.sees("#keys", "No job holds this key");
    colleague.confirm_in_vain("no longer holds the key");
    assert_eq!(store.sql("select scope from queuey_once where key_mode is not null").await, ["shop"]);
    browser.assert_no_errors();
    Admin::new(&broker).delete_all(Work.name(), &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dashboard_changes_only_with_permission_and_within_its_scope() {
    let store = Store::<Sqlite>::shared().await;
    let (cli, _) = Cli::with_broker(&store.url);
    let id = enqueue_unique(&store, "shop", Unique::key(1)).await;
    set_all_aside(&store).await;
    let name = &store.sql("select name from queuey_once where key_mode is not null").await[0];
    let key = format!("id={id}&name={name}");
    for (options, status, is_listed) in [("", 403, true), (" --write --scope other", 404, false)] {
        let (_server, url) = start_dashboard(&cli, options);
        assert_eq!(get(&format!("{url}api/outbox")).contains(&id.to_string()), is_listed);
        assert!(!get(&format!("{url}outbox")).contains("data-route"));
        for (route, form) in [("put-back", "row=1"), ("delete", "row=1"), ("release", &key)] {
            assert_eq!(post(&format!("{url}api/outbox/{route}"), form), status, "{route}");
        }
    }
    let (_server, url) = start_dashboard(&Cli { database: None, ..cli }, "");
    assert!(!get(&format!("{url}queues")).contains("Outbox"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hidden_unique_key_is_neither_shown_nor_found_and_can_be_released() {
    let store = Store::<Sqlite>::shared().await;
    let id = enqueue_unique(&store, "", Unique::key("s3cret")).await;
    let names = async || store.sql("select name from queuey_once where key_mode is not null").await;
    let tables = Arc::new(queuey_sqlx::Tables::new(store.pool.clone()));
    let dashboard =
        queuey::ops::Dashboard::new(Arc::new(MemoryBackend::new())).outbox(tables).hide_fields(["pin"]);
    let server = dashboard.bind("127.0.0.1:0".parse().unwrap(), None).await.unwrap();
    let url = format!("http://{}/api/outbox", server.address());
    tokio::spawn(server.run_until(queuey::ops::Access::Write, std::future::pending()));
    let view = get(&url);
    assert!(!view.contains("s3cret") && !view.contains(&names().await[0]), "{view}");
    assert!(get(&format!("{url}?key=s3cret")).contains("can't be searched"));
    let name = serde_json::from_str::<serde_json::Value>(&view).unwrap()["keys"][0]["name"].take();
    assert_eq!(post(&format!("{url}/release"), &format!("id={id}&name={}", name.as_str().unwrap())), 204);
    assert!(names().await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_gives_its_parts_to_its_dashboard_and_its_handles_and_closes_all_connections() {
    let (node, database) = (Node::options().management().start().await, Store::<Sqlite>::shared().await);
    let api = Management::new(node.url(), Some(&node.management_url())).unwrap();
    let backend =
        RabbitMqBackend::with_options(node.url(), RabbitMqOptions::default().connection_name("shop"))
            .await
            .unwrap();
    let builder = queuey_sqlx::Store::<Work, _>::builder(database.pool.clone(), Arc::new(backend));
    let store = builder.scope("eu").management(api).start().await.unwrap();
    let own =
        store.enqueue_unique_with(&Order(0), Unique::key(1), EnqueueOptions::after(HOUR)).await.unwrap().id();
    let foreign = enqueue_unique(&database, "us", Unique::key(1)).await;

    // Only the management API knows the jobs in flight.
    eventually("the handle has the management API", async || {
        store.queue(Work).counts().await.unwrap().in_flight.is_some()
    })
    .await;
    let without_api = database.builder::<Work>().start().await.unwrap();
    assert_eq!(without_api.queue(Work).counts().await.unwrap().in_flight, None);

    let server = store.dashboard().await.unwrap().bind("127.0.0.1:0".parse().unwrap(), None).await.unwrap();
    let url = format!("http://{}/api", server.address());
    tokio::spawn(server.run_until(Access::Read, std::future::pending()));
    let keys = get(&format!("{url}/outbox"));
    assert!(keys.contains(&own.to_string()) && !keys.contains(&foreign.to_string()), "{keys}");
    let has_api = async || get(&format!("{url}/queues")).contains(r#""in_flight":0"#);
    eventually("the dashboard has the management API", has_api).await;

    let connections = async || node.ctl(&["list_connections", "client_properties"]).await;
    let (before, names) = (connections().await, ["shop (publish)", "shop dashboard (publish)"]);
    assert!(names.iter().all(|name| before.contains(name)), "{before}");
    store.close().await.unwrap();
    eventually("all connections are closed", async || !connections().await.contains("shop ")).await;
    assert!(matches!(store.dashboard().await, Err(queuey::Error::ShutDown)));
}
