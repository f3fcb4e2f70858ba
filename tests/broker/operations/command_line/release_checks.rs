//! Tests of `topology verify` and `doctor` for a release that leaves waiting jobs behind.

use lapin::{BasicProperties, types::FieldTable};
use queuey::{
    Backend, RabbitMqBackend,
    queue_settings::{QueueConfig, QueueKind},
};
use queuey_broker_tests::{Admin, Node, eventually};
use queuey_tests::simple_queue;

use crate::{
    command_line::{run, run_for},
    fixtures::backend_and_jobs::{SECOND, job},
};

const CHECKS: [&[&str]; 2] = [&["topology", "verify", "--json"], &["doctor", "--json"]];

/// Asserts that both checks fail for the queue `stranded` alone, or that they pass if it is `None`.
async fn assert_stranded(node: &Node, release: &QueueConfig, stranded: Option<&str>) {
    for check in CHECKS {
        let ran = run_for(node, std::slice::from_ref(release), check).await;
        let problems = Vec::from_iter(ran.objects().into_iter().filter(|row| row["state"] == "problem"));
        let is_right = match (stranded, &problems[..]) {
            (Some(queue), [problem]) => ran.code == 3 && problem.to_string().contains(queue),
            (None, []) => ran.code == 0,
            _ => false,
        };
        assert!(is_right, "{check:?}, {stranded:?}: exit code {}\n{}{}", ran.code, ran.data, ran.talk);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_jobs_of_a_renamed_queue_fail_the_checks_until_it_is_drained() {
    let node = Node::options().management().start().await;
    let (backend, admin) = (RabbitMqBackend::connect(node.url()).await.unwrap(), Admin::new(node.url()));
    let [old, new, unrelated] = ["shop.mails", "shop.emails", "blog.mails"].map(QueueConfig::new);
    backend.declare(&[old.clone(), new.clone(), unrelated.clone()]).await.unwrap();
    backend.publish(&job(&unrelated, "of another application"), None).await.unwrap();
    admin.declare("shop.audit", FieldTable::default()).await.unwrap();
    admin.publish("shop.audit", b"of another library", BasicProperties::default()).await;
    assert_stranded(&node, &new, None).await;

    backend.publish(&job(&old, "ready"), None).await.unwrap();
    assert_stranded(&node, &new, Some(&old.name)).await;
    assert_stranded(&node, &new.clone().drains(&old.name), None).await;

    admin.take_all(&old.name).await;
    backend.publish(&job(&old, "delayed"), Some(1_024 * SECOND)).await.unwrap();
    eventually("the management API counts the delayed job", async || {
        let ran = run_for(&node, std::slice::from_ref(&new), CHECKS[0]).await;
        ran.data.contains("0 ready and 1 delayed")
    })
    .await;
    assert_stranded(&node, &new, Some(&old.name)).await;

    // The former release still runs.
    let _stream = backend.consume(&old).await.unwrap();
    assert_stranded(&node, &new, None).await;
    let ran = run_for(&node, std::slice::from_ref(&new), CHECKS[0]).await;
    assert!(ran.talk.contains("warning: queue `shop.mails`"), "{}", ran.talk);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_jobs_of_removed_shards_fail_the_checks_until_they_are_drained() {
    let node = Node::options().management().start().await;
    let (backend, admin) = (RabbitMqBackend::connect(node.url()).await.unwrap(), Admin::new(node.url()));
    let [plain, renamed] =
        ["shop.books", "shop.ledger"].map(|name| simple_queue(name).kind(QueueKind::Quorum));
    let old = plain.clone().shards(2);
    backend.declare(&[old.clone(), renamed.clone()]).await.unwrap();
    assert_stranded(&node, &plain, None).await;

    let shard = "shop.books.s2.1";
    admin.publish(shard, &job(&old, "keyed").to_bytes(), BasicProperties::default()).await;
    assert_stranded(&node, &plain, Some(shard)).await;
    assert_stranded(&node, &plain.clone().drains_shards(2), None).await;
    // `drains` covers no shards.
    assert_stranded(&node, &renamed.drains(&old.name), Some(shard)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_strict_verify_fails_if_it_skips_a_check() {
    let node = Node::options().management().start().await;
    let release = [QueueConfig::new("shop.mails")];
    RabbitMqBackend::connect(node.url()).await.unwrap().declare(&release).await.unwrap();
    let complete = run_for(&node, &release, &["topology", "verify", "--strict"]).await;
    assert_eq!(complete.code, 0, "{}", complete.talk);

    let spec = node.folder().join("data/release.json");
    let api = node.management_url().replace("http://", "http://guest:wrong@");
    let verify = ["topology", "verify", "--spec", spec.to_str().unwrap(), "--mgmt-url", &api];
    for (flags, code) in [(&[][..], 0), (&["--strict"], 6)] {
        let ran = run(node.url(), &[&verify, flags].concat()).await;
        let names_flag = |line: &str| line.starts_with("not checked: ") && line.contains("`--strict`");
        assert!(ran.code == code && ran.talk.lines().any(names_flag), "{}: {}", ran.code, ran.talk);
    }
}
