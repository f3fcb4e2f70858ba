//! Relays of the same rows, of which one leads and the others follow.

use queuey::{
    prelude::*,
    worker_monitoring::{BackendProbe, CheckState},
};
use queuey_broker_tests::{DatabaseProxy, eventually, until};
use queuey_sqlx::{Relay, RelayHandle};

use crate::{
    DB,
    jobs::{HOUR, Order, Work, memory},
    test_database::{Store, connect},
};

/// A relay with a network and a broker of its own. It polls only when it is woken.
pub(crate) struct Member {
    pub(crate) proxy: DatabaseProxy,
    pub(crate) backend: Arc<MemoryBackend>,
    pub(crate) relay: RelayHandle,
}

impl Member {
    pub(crate) async fn start(database: &Store<DB>) -> Self {
        let proxy = DatabaseProxy::start(database.server.as_ref().unwrap()).await;
        let backend = memory().await;
        let pool = connect::<DB>(&proxy.url(&database.url));
        let relay = Relay::new(pool, backend.clone()).poll_interval(HOUR).spawn();
        Member { proxy, backend, relay }
    }

    pub(crate) async fn until_degraded_by(&self, parts: &[&str]) {
        let probe = BackendProbe::new(&self.backend);
        let is_shown = || {
            let check = probe.health().checks.into_iter().find(|check| check.name == "outbox").unwrap();
            check.state == CheckState::Degraded && parts.iter().all(|part| check.detail.contains(part))
        };
        until("the check of the outbox has these parts", is_shown).await;
    }
}

#[tokio::test]
async fn a_follower_serves_the_rows_of_a_frozen_leader_and_then_takes_over_its_upkeep() {
    let database = Store::<DB>::shared().await;
    for _ in 0..2 {
        database.enqueue(&Order(0), EnqueueOptions::after(HOUR)).await;
    }
    database.sql("update queuey_outbox set error = 'pauses'").await;
    let leader = Member::start(&database).await;
    let shared = "queuey_leaders where delayed_rows like '%pauses%'";
    eventually("the leader shares its count", async || database.count(shared).await == 1).await;

    // This lease outlasts the test, and only the shared count still has the error.
    leader.proxy.silence_all();
    database.sql("update queuey_leaders set expires_at = 9000000000000").await;
    database.sql("delete from queuey_outbox").await;
    database.enqueue(&Order(0), EnqueueOptions::now()).await;
    database.sql("update queuey_outbox set due_at = null").await;
    database.sql("insert into queuey_once (name, token, job_id, expires_at) values ('old', '', '', 1)").await;
    let follower = Member::start(&database).await;
    follower.until_degraded_by(&["1 set aside (pauses)"]).await;
    for jobs in 1..=2 {
        database.enqueue(&Order(jobs), EnqueueOptions::now()).await;
        until("the follower publishes the job", || follower.backend.pending(Work).len() == jobs).await;
    }
    assert_eq!(database.count("queuey_once").await, 1);

    database.sql("update queuey_leaders set expires_at = 1").await;
    eventually("the new leader deletes old rows", async || database.count("queuey_once").await == 0).await;
    follower.relay.stop().await;
    assert_eq!(database.count("queuey_leaders where relay <> ''").await, 0);
}

#[tokio::test]
async fn relays_with_other_rows_or_settings_each_have_a_leader() {
    let database = Store::<DB>::shared().await;
    let plain = Relay::new(database.pool.clone(), memory().await);
    let others = [
        plain.clone(),
        plain.clone().scope("eu"),
        plain.clone().queues::<Work>(),
        plain.clone().poll_interval(HOUR),
    ];
    let running = Vec::from_iter([&plain].into_iter().chain(&others).map(Relay::spawn));
    eventually("each kind has a leader", async || database.count("queuey_leaders").await == 4).await;
    for relay in running {
        relay.stop().await;
    }
    assert_eq!(database.count("queuey_leaders").await, 4);
}
