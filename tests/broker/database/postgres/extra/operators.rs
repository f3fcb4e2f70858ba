//! `queuey outbox`.

use std::process::Command;

use queuey::prelude::*;
use queuey_broker_tests::{Admin, eventually};
use queuey_sqlx::Unique;

use crate::{
    command_line::{Cli, Service, enqueue_unique},
    jobs::{Work, rabbit},
    test_database::Store,
};

#[tokio::test]
async fn the_relay_publishes_the_rows_of_its_scope_until_it_is_terminated() {
    let store = Store::<sqlx::Postgres>::shared().await;
    let (cli, url) = Cli::with_broker(&store.url);
    let (_backend, admin) = (rabbit(&url).await, Admin::new(&url));
    let (mut relay, _) = Service::start(&cli, "outbox relay --scope shop");
    enqueue_unique(&store, "", Unique::key(1)).await;
    enqueue_unique(&store, "shop", Unique::key(1)).await;
    eventually("the job arrives", async || admin.ready(Work.name()).await == 1).await;
    Command::new("sh").args(["-c", &format!("kill -TERM {}", relay.0.id())]).status().unwrap();
    assert!(relay.0.wait().unwrap().success());
    assert_eq!(store.sql("select scope from queuey_outbox").await, [""]);
    admin.delete_all(Work.name(), &[]).await;
}
