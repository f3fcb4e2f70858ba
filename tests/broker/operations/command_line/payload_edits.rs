//! Tests of the commands that search and edit payloads, and of the count of ordered jobs.

use std::time::Duration;

use queuey::{Envelope, prelude::*, queue_settings::QueueKind};
use queuey_broker_tests::{Admin, ClosedPort, Running, eventually, queue_set, shared_broker};
use queuey_core::backend::{shard_counts_name, shard_state_name};

use crate::command_line::run;

#[tokio::test(flavor = "multi_thread")]
async fn an_edited_job_reaches_the_shard_of_its_new_key_and_dies_with_its_former_payload() {
    queue_set!(Set {
        Work: |queue| queue
            .kind(QueueKind::Quorum)
            .shards(4)
            .retry(RetryPolicy::fixed(2, Duration::from_millis(10)))
    });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task", key = customer)]
    struct Task {
        customer: String,
        orders: Vec<u8>,
    }
    let url = shared_broker();
    let (backend, admin, queue) = (queuey::connect(&url).await.unwrap(), Admin::new(&url), Set::Work.name());
    let run_until_dead = async || {
        let fails =
            FnHandler::<Task, _>::new(async |task: Task, _| Err(JobError::retryable_msg(task.customer)));
        let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(fails)).await;
        eventually("it is dead", async || admin.ready(&format!("{queue}.dead")).await == 1).await;
        worker.stop().await;
    };
    let task = |customer: &str| Task { customer: customer.to_owned(), orders: vec![3] };
    let shard = |customer| Envelope::new(&task(customer)).unwrap().shard().unwrap();
    assert_ne!(shard("acem"), shard("acme"));
    Producer::<Set>::new(backend.clone()).await.unwrap().enqueue(&task("acem")).await.unwrap();
    run_until_dead().await;

    // A quorum queue requeues the dead letter a moment after a command has read it.
    let dead = format!("{queue}.dead");
    let until_requeued = async || eventually("it is ready", async || admin.ready(&dead).await == 1).await;
    let found = async |option, text| {
        until_requeued().await;
        run(&url, &["dead", "ls", queue, "--json", option, text]).await.objects()
    };
    assert!(
        found("--payload-has", "/orders=3").await.is_empty() && found("--search", "ace").await.is_empty()
    );
    assert_eq!(found("--search", "orders=3").await.len(), 1);
    let id = found("--search", "acem").await[0]["id"].as_str().unwrap().to_owned();
    let path = std::env::temp_dir().join(format!("{queue}.json"));
    let edit = async |payload: &str, more: &[&str]| {
        until_requeued().await;
        std::fs::write(&path, payload).unwrap();
        let start = ["dead", "replay", queue, "--yes", "--new-payload", path.to_str().unwrap()];
        run(&url, &[&start, more].concat()).await
    };
    assert_eq!((edit("{", &[&id]).await.code, edit("{}", &["--cause", "exhausted"]).await.code), (2, 2));
    let warned = edit(r#"{"customer":"acme","order":[]}"#, &[&id, "--dry-run"]).await.talk;
    for text in [r#"order key "acem""#, r#"adds the fields ["order"]"#, r#"drops the fields ["orders"]"#] {
        assert!(warned.contains(text), "{warned}");
    }
    let edited = edit("{\"customer\":\"acme\",\"orders\":[]}\n", &[&id, "--new-order-key", "acme"]).await;
    assert_eq!((edited.code, &*edited.talk), (0, ""));
    eventually("it is in its shard", async || admin.ready(&shard("acme")).await == 1).await;
    let closed = ClosedPort::new();
    let stats =
        run(&url, &["stats", queue, "--json", "--mgmt-url", &format!("http://{}", closed.address())]).await;
    assert_eq!(stats.objects()[0]["ready"], 1, "without workers and the management API");

    run_until_dead().await;
    let shown = run(&url, &["dead", "show", queue, &id, "--payload"]).await.data;
    for line in [
        r#"before_edit.1.payload: {"customer":"acem","orders":[3]}"#,
        "before_edit.1.reason: max attempts (2) exhausted after attempt 2: acem",
        "job.order_key: acme",
    ] {
        assert!(shown.lines().any(|shown| shown == line), "{shown}");
    }
    until_requeued().await;
    let shown = run(&url, &["dead", "show", queue, &id, "--json"]).await.data;
    assert!(shown.contains("before_edit") && !shown.contains("orders"), "{shown}");
    std::fs::remove_file(&path).unwrap();
    for shard in Set::Work.config().shard_names() {
        admin.delete(&shard_state_name(&shard)).await;
        admin.delete(&shard).await;
    }
    admin.delete(&shard_counts_name(queue)).await;
    admin.delete_all(queue, &[]).await;
}
