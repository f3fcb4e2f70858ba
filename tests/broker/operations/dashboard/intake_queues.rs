//! The intake queues in the list of queues.

use queuey_broker_tests::{Admin, Node};
use queuey_core::backend::Intake;
use queuey_tests::simple_queue;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn intake_queues_are_listed_and_counted_with_the_queue_of_their_jobs() {
    let node = Node::options().management().start().await;
    let (backend, admin) = (queuey::connect(node.url()).await.unwrap(), Admin::new(node.url()));
    let mails = simple_queue("mails");
    backend.declare(std::slice::from_ref(&mails)).await.unwrap();
    for job in ["welcome", "mark.dead"] {
        let intake = Intake::of_job(job, mails.clone(), &[]);
        backend.intake_transport().try_bindings(&intake).await.unwrap();
    }
    for queue in ["mails", "mails.intake.welcome", "mails.intake.welcome"] {
        admin.publish(queue, b"{}", Default::default()).await;
    }
    let server = Server::start(node.url(), &["--mgmt-url", &node.management_url()]);
    let queues = || get_json(&format!("{}api/queues", server.url))["queues"].take();
    eventually("the row counts jobs and events", async || queues()[0]["ready"] == 3).await;

    let queues = queues();
    let [row] = &queues.as_array().unwrap()[..] else { panic!("{queues}") };
    let intakes = row["intakes"].as_array().unwrap().iter().map(|one| json!([one[0], one[1]["ready"]]));
    assert_eq!(
        Value::from_iter(intakes),
        json!([["mails.intake.mark.dead", 0], ["mails.intake.welcome", 2]])
    );
    let page = get(&format!("{}queues", server.url));
    assert!(page.contains("2 intake queues") && page.contains("mails.intake.welcome: 2 ready"), "{page}");
}
