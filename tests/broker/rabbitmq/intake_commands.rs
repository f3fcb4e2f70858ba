//! Tests of the command line for intake queues and their bindings.

use std::{ffi::OsString, process::ExitCode};

use lapin::BasicProperties;
use queuey::{
    Backend, Job, QueueSet, Queues, RabbitMqBackend,
    backend::Intake,
    events::Binding,
    ops::{Management, Standing, plan_with_jobs},
};
use queuey_broker_tests::{Admin, Node, eventually};
use serde::{Deserialize, Serialize};

use crate::command_line::run_for;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "intake-commands")]
enum Shop {
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "intake-commands.welcome", on(exchange = "users", key = "created"))]
struct Welcome;

#[tokio::test(flavor = "multi_thread")]
async fn the_commands_create_check_and_count_intake_queues() {
    let Some(node) = Node::options().management().start().await else { return };
    let (backend, admin) = (RabbitMqBackend::connect(node.url()).await.unwrap(), Admin::new(node.url()));
    let (transport, api_url) = (backend.intake_transport().unwrap(), node.management_url());
    let (known, api) = ([Shop::Mails.config()], Management::new(node.url(), Some(&api_url)).unwrap());
    let welcome = Intake::of_job(Welcome::NAME, Shop::Mails.config(), &[Binding::new("users", "former")]);
    let topology = async |command: &str| {
        let words =
            ["ops", "topology", command, "--yes", "--url", node.url(), "--mgmt-url", api_url.as_str()];
        queuey::ops::run::<Shop>(words.map(OsString::from)).await
    };

    // The exchange is missing, so only the binding fails.
    assert_eq!(topology("declare").await, ExitCode::from(4));
    assert!(admin.exists(&welcome.name).await);
    assert_eq!(topology("verify").await, ExitCode::from(3));
    transport.declare_exchange("users", queuey::events::ExchangeKind::Topic).await.unwrap();
    assert_eq!(topology("declare").await, ExitCode::SUCCESS);

    let removed = Intake::of_job("removed", Shop::Mails.config(), &[]);
    for intake in [&welcome, &removed] {
        transport.declare_intake(intake).await.unwrap();
    }
    assert_eq!(topology("verify").await, ExitCode::SUCCESS);
    let plan = plan_with_jobs(&backend, &known, Some(&api)).await.unwrap();
    let others = plan.queues.into_iter().filter(|one| one.state != Standing::Fine);
    assert_eq!(
        Vec::from_iter(others.map(|one| (one.state, one.queue, one.binding))),
        [
            (Standing::Stale, welcome.name.clone(), Some(Binding::new("users", "former"))),
            (Standing::Stale, removed.name.clone(), None),
        ]
    );
    let ran = run_for(&node, &known, &["topology", "plan", "--json"]).await;
    assert!(ran.code == 0 && !ran.data.contains(".intake."), "{}{}", ran.data, ran.talk);

    admin.publish(&welcome.name, b"{}", BasicProperties::default()).await;
    eventually("the message is ready", async || admin.ready(&welcome.name).await == 1).await;
    let rows = run_for(&node, &known, &["stats", "--json"]).await.objects();
    assert_eq!((rows.len(), &rows[0]["ready"]), (1, &1.into()), "{rows:?}");
    let wait = ["queue", "wait", &known[0].name, "--empty", "--timeout", "1s", "--json"];
    let ran = run_for(&node, &known, &wait).await;
    assert_eq!((ran.code, &ran.objects()[0]["ready"]), (3, &1.into()), "{}", ran.talk);
    let ran = run_for(&node, &known, &["doctor", "--json"]).await;
    assert!(ran.code == 3 && ran.data.contains(&format!("`{}` has 1 ready", welcome.name)), "{}", ran.data);
}
