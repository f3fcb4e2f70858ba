//! Tests of error reporting and reconnect backoff when the broker refuses connections.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use queuey::{
    Backend, Error, RabbitMqBackend, RabbitMqOptions, queue_settings::QueueConfig,
    rabbitmq_settings::ConnectionEvent, worker_monitoring::Health,
};
use queuey_broker_tests::{Admin, Node, Proxy, eventually, shared_broker, unique};
use queuey_core::DeliveryStream;
use queuey_tests::simple_queue;

use crate::fixtures::backend_and_jobs::{Events, SECOND, SLACK, clear, connect, drain, is_long, job};

/// A simulated worker: a backend that consumes its own queue.
struct Member {
    backend: Arc<RabbitMqBackend>,
    events: Events,
    config: QueueConfig,
    stream: DeliveryStream,
}

impl Member {
    async fn join(url: &str, label: &str, number: usize) -> Self {
        let (backend, events) = connect(url, RabbitMqOptions::default()).await;
        let config = simple_queue(unique("access", &format!("{label}.{number}")));
        backend.declare(std::slice::from_ref(&config)).await.unwrap();
        let stream = backend.consume(&config).await.unwrap();
        Member { backend, events, config, stream }
    }

    /// Returns the times of the reconnect attempts since `start`.
    fn attempts(&self, start: Instant) -> Vec<Instant> {
        let dialled = |event: &ConnectionEvent| matches!(event, ConnectionEvent::Reconnecting { .. });
        let all = self.events.all().into_iter();
        all.filter(|(at, event)| *at >= start && dialled(event)).map(|(at, _)| at).collect()
    }

    async fn reason(&self) -> String {
        self.backend.health().await.reconnecting.map(|reconnecting| reconnecting.reason).unwrap_or_default()
    }

    /// Asserts that a job can be published and consumed.
    async fn works(&mut self, label: &str) {
        self.backend.publish(&job(&self.config, label), None).await.unwrap();
        assert_eq!(drain(&mut self.stream, 1).await, [label]);
    }
}

/// Returns the maximum number of reconnect attempts within `time`. The first is immediate. The others wait at
/// least half of 500 ms, 1 s, 2 s… up to 30 s.
fn most_attempts(time: Duration) -> usize {
    let mut left = time;
    let mut attempts = 1;
    let mut wait = Duration::from_millis(250);
    while let Some(rest) = left.checked_sub(wait) {
        left = rest;
        attempts += 1;
        wait = (wait * 2).min(15 * SECOND);
    }
    attempts
}

#[test]
fn the_first_minute_has_no_more_than_twenty_attempts() {
    assert!(most_attempts(60 * SECOND) <= 20);
}

fn members() -> usize {
    if is_long() { 10 } else { 5 }
}

/// Returns the duration of the outage.
fn trouble() -> Duration {
    if is_long() { 30 * SECOND } else { 5 * SECOND }
}

async fn fleet(url: &str, label: &str) -> Vec<Member> {
    let mut fleet = Vec::new();
    for number in 0..members() {
        fleet.push(Member::join(url, label, number).await);
    }
    fleet
}

/// Waits out the outage. Asserts that each member's health shows `reason`, and that reconnects follow the
/// backoff and have jitter.
async fn endure(fleet: &[Member], start: Instant, reason: &str) {
    eventually(reason, || async {
        let mut reasons = Vec::new();
        for member in fleet {
            reasons.push(member.reason().await);
        }
        start.elapsed() >= trouble() && reasons.iter().all(|found| found.contains(reason))
    })
    .await;
    let mut times = BTreeSet::new();
    for member in fleet {
        let attempts = member.attempts(start);
        // Two connections each.
        let most = 2 * most_attempts(start.elapsed());
        assert!((2..=most).contains(&attempts.len()), "{} attempts, {most} are the most", attempts.len());
        times.insert(attempts.iter().map(|at| at.duration_since(start).as_millis() / 10).collect::<Vec<_>>());
    }
    assert!(times.len() > 1, "all of them dialled at the same times: {times:?}");
}

/// Waits until all members have recovered, and runs a job through each.
async fn all_work(fleet: &mut [Member]) {
    let healthy = async |is_well: fn(&Health, &Member) -> bool| {
        for member in &*fleet {
            if !is_well(&member.backend.health().await, member) {
                return false;
            }
        }
        true
    };
    // Wait in two steps, because the backoff may have reached 30 s for each.
    eventually("all are connected", || healthy(|health, _| health.connected)).await;
    eventually("all are back", || {
        healthy(|health, member| health.connected && health.consuming == [member.config.name.clone()])
    })
    .await;
    for member in fleet {
        member.works("after").await;
    }
}

/// Asserts that an initial connect fails promptly with the `wanted` error, and returns the error text.
async fn is_refused(url: &str, wanted: impl Fn(&Error) -> bool) -> String {
    let start = Instant::now();
    let error = RabbitMqBackend::connect(url).await.expect_err("connected");
    assert!(wanted(&error), "{error:?}");
    assert!(start.elapsed() < 12 * SECOND + SLACK);
    let source = std::error::Error::source(&error).map(ToString::to_string).unwrap_or_default();
    format!("{error}: {source}")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_password_is_reported_and_retried_with_backoff() {
    let node = Node::start().await;
    node.ctl(&["add_user", "mailer", "first"]).await;
    node.ctl(&["set_permissions", "mailer", ".*", ".*", ".*"]).await;
    let url = node.url().replace("guest:guest", "mailer:first");
    let mut fleet = fleet(&url, "password").await;
    node.ctl(&["change_password", "mailer", "second"]).await;
    let start = Instant::now();
    node.ctl(&["close_all_connections", "password changed"]).await;
    endure(&fleet, start, "refused the login").await;
    let said = is_refused(&url, |error| matches!(error, Error::AccessRefused { .. })).await;
    assert!(said.contains("check user and password") && !said.contains("first"), "{said}");
    node.ctl(&["change_password", "mailer", "first"]).await;
    all_work(&mut fleet).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_virtual_host_is_reported_and_retried_with_backoff() {
    let node = Node::start().await;
    let make = async || {
        node.ctl(&["add_vhost", "mails"]).await;
        node.ctl(&["set_permissions", "-p", "mails", "guest", ".*", ".*", ".*"]).await;
    };
    make().await;
    let url = node.url().replace("%2f", "mails");
    let mut fleet = fleet(&url, "host").await;
    let start = Instant::now();
    node.ctl(&["delete_vhost", "mails"]).await;
    endure(&fleet, start, "refused the virtual host").await;
    let said = is_refused(&url, |error| matches!(error, Error::Backend(_))).await;
    assert!(said.contains("refused the virtual host"), "{said}");
    make().await;
    all_work(&mut fleet).await;
}

/// Breaks the network with `fail`, restores it, and checks the backoff and the recovery.
async fn outlasts(label: &str, fail: impl AsyncFnOnce(&Proxy)) {
    let url = shared_broker();
    let proxy = Proxy::start(&url).await;
    let mut fleet = fleet(proxy.url(), label).await;
    let start = Instant::now();
    fail(&proxy).await;
    proxy.cut();
    endure(&fleet, start, "could not connect to the broker").await;
    is_refused(proxy.url(), |error| matches!(error, Error::Backend(_))).await;
    proxy.accept_new().await;
    all_work(&mut fleet).await;
    let admin = Admin::new(&url);
    for member in &fleet {
        clear(&member.backend, &admin, &[&member.config.name], &[]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_closes_new_connections_is_retried_with_backoff() {
    outlasts("closes", async |proxy| proxy.close_new()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreachable_broker_is_retried_with_backoff() {
    outlasts("gone", async |proxy| proxy.refuse_new().await).await;
}
