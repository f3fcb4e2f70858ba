//! The running jobs of a paused worker return after its node has crashed.

use queuey::{operate::Operable, prelude::*};
use queuey_broker_tests::{Cluster, Running, broker_version, eventually, until};
use queuey_ops::examine_all;
use tokio::sync::watch;

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "pausing")]
enum Shop {
    Mails,
}

/// Runs until the test opens the gate.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "mail")]
struct Mail;

#[tokio::test(flavor = "multi_thread")]
async fn the_job_of_a_crashed_node_returns_or_doctor_names_the_remedy() {
    let cluster = Cluster::start().await;
    let [leader, crashing, _] = cluster.members() else { panic!("three members") };
    let connect = async |url| queuey::connect(url).await.unwrap();
    let backend = connect(leader.url()).await.operate().unwrap();
    let producer = Producer::<Shop>::new(connect(leader.url()).await).await.unwrap();
    let gate = watch::Sender::new(false);
    let builder =
        Worker::<Shop>::builder(connect(crashing.url()).await).control(true).handler(
            FnHandler::<Mail, _>::with(gate.subscribe(), async |mut gate: watch::Receiver<bool>, _, _| {
                gate.wait_for(|is_open| *is_open).await.map(drop).map_err(Into::into)
            }),
        );
    let worker = Running::start(builder).await;
    producer.enqueue(&Mail).await.unwrap();
    until("the job runs", || worker.stats().in_flight == 1).await;
    producer.queue(Shop::Mails).pause("a test").await.unwrap();
    let names_remedy = async || {
        let findings = examine_all(&*backend, None, &[Shop::Mails.config()], None).await;
        findings.iter().any(|finding| finding.detail.contains("restart the node that leads the queue"))
    };
    assert!(!names_remedy().await, "the worker accounts for its stopped consumer");

    crashing.kill9().await;
    crashing.restart().await;
    gate.send_replace(true);
    let name = Shop::Mails.name();
    let is_ready = async || backend.level(name).await.is_ok_and(|level| level.ready == 1);
    if broker_version(leader.url()) < (4, 3) {
        eventually("doctor names the remedy", names_remedy).await;
        assert!(!is_ready().await);
        leader.stop().await;
        leader.restart().await;
    }
    eventually("the job is back in its queue", is_ready).await;
    assert!(!names_remedy().await);
    worker.stop().await;
}
