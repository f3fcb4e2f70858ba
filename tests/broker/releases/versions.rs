//! The tools show the version of each worker in a mixed fleet.

use std::{collections::BTreeSet, process::Command, sync::Arc};

use queuey::{
    RabbitMqBackend,
    ops::{Access, Dashboard},
};
use queuey_broker_tests::{Admin, ClosedPort, eventually, http_client, shared_broker};
use queuey_core::control::control_name;
use serde_json::Value;
use tokio::task::spawn_blocking;

use crate::{Fleet, LAST_COMMIT, Release, program, with_fleet};

/// The version of the last release. Its build appends the commit.
const LAST_VERSION: &str = "0.2.0";

const VERSION: &str = env!("CARGO_PKG_VERSION");

#[tokio::test(flavor = "multi_thread")]
async fn the_command_line_and_the_dashboard_show_both_versions_of_a_mixed_fleet() {
    assert_ne!(VERSION, LAST_VERSION);
    let name = format!("versions-{}", program::LIMITED);
    with_fleet(&name, async |fleet| list_the_versions(fleet).await).await;
}

async fn list_the_versions(fleet: &Fleet) {
    assert_eq!(run(&["--version"]).await, format!("queuey {VERSION}\n"));
    let workers = [Release::Old, Release::New].map(|release| fleet.spawn(release, None));
    let versions = [format!("{LAST_VERSION}-{LAST_COMMIT}"), VERSION.to_owned()];
    let log = control_name([fleet.queue.as_str()]);
    eventually("the command lists both versions", async || {
        let version = |line| serde_json::from_str::<Value>(line).unwrap()["version"].to_string();
        let listed = run(&["workers", "--json", "--log", &log]).await;
        BTreeSet::from_iter(listed.lines().map(version))
            == versions.each_ref().map(|it| format!("{it:?}")).into()
    })
    .await;

    let backend = Arc::new(RabbitMqBackend::connect(&shared_broker()).await.unwrap());
    let dashboard = Dashboard::new(backend).queues([program::config(&fleet.queue)]);
    let server = dashboard.bind("127.0.0.1:0".parse().unwrap(), None).await.unwrap();
    let url = format!("http://{}/workers", server.address());
    let reading = eventually("the page has both versions", async || {
        let url = url.clone();
        let read = move || http_client().get(url).call().unwrap().body_mut().read_to_string().unwrap();
        let page = spawn_blocking(read).await.unwrap();
        versions.iter().all(|version| page.contains(&format!(">{version}<")))
    });
    server.run_until(Access::Read, reading).await;

    for worker in workers {
        fleet.stop(worker).await;
    }
    Admin::new(&shared_broker()).delete(&format!("{}.rate-permits", fleet.queue)).await;
    fleet.delete_streams().await;
}

/// Runs `queuey` without a management API, and returns its standard output.
async fn run(arguments: &[&str]) -> String {
    let no_api = ClosedPort::new();
    let mut command = Command::new(env!("CARGO_BIN_EXE_command-line"));
    command.args(arguments).env("QUEUEY_URL", shared_broker());
    command.env("QUEUEY_MGMT_URL", format!("http://{}", no_api.address()));
    String::from_utf8(spawn_blocking(move || command.output().unwrap()).await.unwrap().stdout).unwrap()
}
