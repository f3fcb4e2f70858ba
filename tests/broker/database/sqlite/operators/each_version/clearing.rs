//! Clears on a broker, beside new jobs, a kill and a restart.

use queuey::{
    ops::{Fleet, QueueAccess},
    status::JobState,
};
use queuey_broker_tests::{eventually, node_release};
use uuid::Uuid;

use crate::{
    command_line::assert_has,
    jobs::HOUR,
    operators::desk::{Desk, Desks, Does, Note, call},
};

const JOBS: usize = 1_500;

/// Enqueues calls that are to be removed: ready ones, and a delayed one on the broker and in the outbox.
async fn enqueue_unwanted(desk: &Desk) -> Uuid {
    let producer = &desk.store.producer;
    producer.try_enqueue_many(&Vec::from_iter((0..JOBS).map(|_| call(Does::Succeed)))).await.unwrap();
    let in_outbox = desk.store.enqueue_after(&call(Does::Succeed), HOUR).await.unwrap();
    // These versions need a policy for their delay levels.
    if ["4.0", "4.2"].contains(&node_release()) {
        return in_outbox;
    }
    producer.enqueue_after(&call(Does::Succeed), HOUR).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_finishes_a_killed_clear_and_the_handle_outlasts_a_restart_of_the_broker() {
    let desk = Desk::open().await;
    let queue = desk.store.queue(Desks::Calls);
    desk.worker().await.stop().await;
    // Earlier versions count each skip of a job as a delivery.
    let filter = if node_release() == "4.3" { " --type call" } else { "" };
    let mut wanted = Vec::new();
    if !filter.is_empty() {
        wanted.push(desk.store.producer.enqueue(&Note(Does::Succeed)).await.unwrap());
    }
    let delayed = enqueue_unwanted(&desk).await;
    let counted = &desk.json("queue clear desk.calls --dry-run", 0).await[0];
    assert_eq!(counted["ready"], JOBS + wanted.len());
    assert_eq!(
        desk.json("stats desk.calls", 0).await[0]["ready"].as_u64(),
        queue.counts().await.unwrap().ready
    );
    desk.run("queue clear desk.calls", 5).await;
    desk.database.sql("update queuey_outbox set scope = 'staging'").await;
    assert_has(&desk.run("queue clear desk.calls --yes", 2).await.err, &["'staging'", "--scope"]);
    desk.database.sql("update queuey_outbox set scope = ''").await;

    let mut clearing = desk.command(&format!("queue clear desk.calls{filter} --yes")).spawn().unwrap();
    let is_paused = async || {
        let fleet = Fleet::join(desk.store.producer.backend(), "desk.control", "test").await;
        !fleet.unwrap().paused().is_empty()
    };
    eventually("the clear has paused the queue", is_paused).await;
    clearing.kill().unwrap();
    clearing.wait().unwrap();
    let worker = desk.worker().await;
    wanted.push(desk.store.producer.enqueue(&call(Does::Succeed)).await.unwrap());
    let refused = desk.run("queue clear desk.calls --yes", 5).await.err;
    let command = refused.rsplit('`').find_map(|part| part.strip_prefix("queuey queue")).unwrap();
    assert_has(&desk.run(&format!("queue{command} --yes"), 0).await.out, &["removed"]);
    desk.succeeds(&wanted).await;
    desk.run(&format!("queue{command} --yes"), 5).await;
    desk.run(&format!("queue{command} --type note --yes"), 2).await;
    desk.reaches(delayed, JobState::Cancelled).await;
    worker.stop().await;

    let notes = Vec::from_iter((0..JOBS).map(|_| Note(Does::Succeed)));
    desk.store.producer.try_enqueue_many(&notes).await.unwrap();
    enqueue_unwanted(&desk).await;
    let restarting = async {
        eventually("the clear has paused the queue", is_paused).await;
        wanted = vec![desk.store.enqueue(&call(Does::Succeed)).await.unwrap()];
        desk.node.stop().await;
        desk.node.restart().await;
    };
    let (cleared, ()) = tokio::join!(queue.clear(), restarting);
    assert!(cleared.unwrap().is_complete());
    let worker = desk.worker().await;
    desk.succeeds(&wanted).await;
    assert_eq!(queue.counts().await.unwrap().ready, Some(0));
    worker.stop().await;
}
