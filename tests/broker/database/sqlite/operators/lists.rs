//! Lists of tracked jobs in the command line and in the dashboard, and the repair of a group.

use queuey::{prelude::*, status::JobState};
use queuey_broker_tests::Browser;
use serde_json::json;
use tokio::task::spawn_blocking;
use uuid::Uuid;

use super::statuses::{Export, Scene, get, get_json};
use crate::command_line::{HOSTILE, assert_has};

/// Adds a retrying job for each of two customers, and returns that of the first.
async fn add_retries(scene: &Scene) -> Uuid {
    let mut id = Uuid::nil();
    for customer in ["customer-18", "customer-17"] {
        let options = EnqueueOptions::now().tag(customer).tag(HOSTILE);
        id = scene.parts.producer.enqueue_with(&Export::RetryLate, options).await.unwrap();
        scene.reaches(id, JobState::Retrying).await;
    }
    id
}

#[tokio::test]
async fn the_commands_list_jobs_page_by_page_and_waive_a_dead_member() {
    let scene = Scene::start().await;
    let (cli, retrying, Scene { group, dead, running, .. }) = (&scene.cli, add_retries(&scene).await, &scene);
    let table = cli.run("jobs --tag customer-17 --state Retrying,waiting --type export", 0).await.out;
    assert_has(&table, &["ID\tTYPE\tQUEUE\tSTATE", &retrying.to_string(), "customer-17", "<img src=x"]);
    assert_eq!(table.lines().count(), 2);

    let first = cli.json(&format!("jobs --group {group} --limit 2"), 0).await;
    let rest =
        cli.json(&format!("jobs --group {group} --after {}", first[0]["next"].as_str().unwrap()), 0).await;
    assert_eq!(
        json!([first[0]["id"], first[0]["state"], first[1]["id"], rest[0]["next"]]),
        json!([dead, "dead", running, null])
    );
    assert!(rest.len() == 1 && !rest[0].to_string().contains("s3cret"));
    assert_has(&cli.run("jobs --queue none", 0).await.err, &["no jobs match", "add `tracked`"]);
    assert_has(&cli.run("jobs --state failed", 2).await.err, &["one of waiting, running"]);

    let waived = cli.run(&format!("waive {dead} {running} {retrying} --yes"), 4).await.out;
    assert_has(&waived, &["counts as discarded", "its state is `running`", "no member of a group"]);
    cli.run(&format!("waive {dead} --yes"), 1).await;
    let kept = cli.run(&format!("erase {dead} {group} {retrying} --yes"), 1).await.out;
    assert_has(
        &kept,
        &[&format!("erase its group {group}"), &format!("{retrying} stays, because it has yet")],
    );
    scene.finish().await;
}

#[tokio::test]
async fn the_routes_list_jobs_without_their_hidden_parts() {
    let scene = Scene::start().await;
    let (retrying, (_server, url)) = (add_retries(&scene).await, scene.dashboard(""));
    let list = get_json(format!("{url}api/jobs?tag=customer-17&state=retrying&type=&limit=1")).await;
    assert_eq!(
        json!([list["jobs"][0]["id"], list["next"], list["has_stopped"]]),
        json!([retrying, null, false])
    );
    for mistake in ["state=failed", "group=7", "limit=0", "tags=a", "after=7"] {
        get(format!("{url}api/jobs?{mistake}"), 400).await;
    }
    assert_has(&get(format!("{url}jobs?id=customer-17"), 200).await, &["jobs?tag=customer-17"]);
    let page = get(format!("{url}jobs"), 200).await;
    assert_has(&page, &["Tracked jobs", "<code>tracked</code>", "Dead letter"]);
    assert!(!page.contains("<img src=x") && !page.contains("data-route"));

    let (_server, url) = scene.dashboard(" --hide-payloads");
    get(format!("{url}api/jobs?tag=customer-17"), 400).await;
    for route in ["api/jobs", "jobs?type=export"] {
        let shown = get(format!("{url}{route}"), 200).await;
        assert!(
            ["s3cret", ">customer-1", "\"customer-18", "img src=x"].iter().all(|text| !shown.contains(text)),
            "{shown}"
        );
    }
    scene.finish().await;
}

#[tokio::test]
async fn an_operator_finds_a_customers_retries_and_repairs_a_failed_group_in_the_browser() {
    let scene = Scene::start_with(true).await;
    let (retrying, gate) = (add_retries(&scene).await, scene.gate.clone());
    let (_server, url) = scene.dashboard(" --write");
    let visit = move || {
        let browser = Browser::start();
        browser.open(&format!("{url}queues"));
        browser.click("nav a", "Jobs");
        browser.fill("#tracked input[name=tag]", "customer-17");
        browser.evaluate("document.querySelector('#tracked select').value = 'retrying'");
        browser.click("#tracked button", "Apply filter");
        browser.sees("#tracked:has(option[value=retrying][selected]) tr:only-child", &retrying.to_string());
        browser.sees("#tracked td[data-label='Latest error']", "<img src=x");
        browser.sees("#tracked td[data-label=Due]", "in ");
        let colleague = Browser::start();
        colleague.open(&url);
        browser.confirm_before(&colleague, "#tracked button", "Cancel job");
        browser.sees("#tracked .empty", "No jobs");
        colleague.confirm();

        browser.click("nav a", "Groups");
        browser.click("#newest a", "<img src=x");
        browser.click("#group a", "Show the dead members");
        browser.sees("#tracked tbody tr:only-child", "max attempts (2) exhausted");
        browser.confirm_before(&colleague, "#tracked button", "Waive");
        browser.sees("#tracked .empty", "No jobs");
        colleague.confirm_in_vain("can't be waived");
        gate.add_permits(1);
        browser.click("#tracked a", "Show the group");
        browser.sees("#group", "has succeeded");
        assert_eq!(browser.evaluate("document.querySelectorAll('main img').length"), 0);
        browser.assert_no_errors();
    };
    spawn_blocking(visit).await.unwrap();
    scene.finish().await;
}
