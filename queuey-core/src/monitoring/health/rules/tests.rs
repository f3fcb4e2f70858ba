use super::*;

const NOW: Duration = Duration::ZERO;

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn because(since: u64) -> Option<(Duration, String)> {
    Some((seconds(since), "because".to_owned()))
}

/// Returns the facts of a healthy worker with two queues.
fn well() -> HealthFacts {
    let queue = |name| QueueFacts {
        name,
        suspended: None,
        no_consumer: None,
        stall: None,
        outages: Vec::new(),
        partial_wait: None,
        is_left_alone: false,
        has_stranded_jobs: false,
        unhandled_job: None,
        settle_blocked: None,
        recent: RunCounts { succeeded: 100, failed: 2, repeated: 0 },
        behind: None,
        failing_types: BTreeMap::new(),
        paused: None,
    };
    HealthFacts {
        worker: Some(WorkerFacts {
            late_delays: None,
            overdue_threads: None,
            phase: Phase::Working { heartbeat_age: seconds(5), is_stopping: false },
            panicked: None,
            outage: None,
            slots: SlotUsage { total: 4, full_for: None, queue: None },
            queues: vec![queue("mails"), queue("orders")],
        }),
        connection: ConnectionStatus::Up,
        blocked: None,
        channel_limit: None,
        failed_renewal: None,
    }
}

fn in_phase(phase: Phase) -> HealthFacts {
    let mut facts = well();
    facts.worker.as_mut().unwrap().phase = phase;
    facts
}

fn connected(connection: ConnectionStatus) -> HealthFacts {
    HealthFacts { connection, ..well() }
}

fn reconnecting(since: u64) -> HealthFacts {
    connected(ConnectionStatus::Reconnecting { since: seconds(since), attempts: 3, reason: "refused".into() })
}

fn with_queue(change: impl FnOnce(&mut QueueFacts)) -> HealthFacts {
    let mut facts = well();
    change(&mut facts.worker.as_mut().unwrap().queues[1]);
    facts
}

fn with_worker(change: impl FnOnce(&mut WorkerFacts)) -> HealthFacts {
    let mut facts = well();
    change(facts.worker.as_mut().unwrap());
    facts
}

/// A test case: description, input, expected status codes, and expected unhealthy checks.
type Row = (&'static str, HealthFacts, (u16, u16), &'static [&'static str]);

/// Returns the status codes of `/live` and `/ready`, and the unhealthy checks.
fn told(facts: &HealthFacts) -> (u16, u16, Vec<String>) {
    let code = |is_so| if is_so { 200 } else { 503 };
    let health = evaluate(facts, SystemTime::UNIX_EPOCH + seconds(1_000_000));
    let unwell = health.checks.iter().filter(|check| check.state != CheckState::Ok);
    let unwell = unwell.map(|check| format!("{} {}", check.name, check.state)).collect();
    (code(health.live), code(health.ready), unwell)
}

#[test]
fn each_condition_has_its_documented_status_codes() {
    let working = |heartbeat_age, is_stopping| in_phase(Phase::Working { heartbeat_age, is_stopping });
    let ended = |end| in_phase(Phase::Ended(NOW, end));
    let rows: Vec<Row> = vec![
        ("all is well", well(), (200, 200), &[]),
        // Not live: a restart helps.
        ("the dispatcher takes its time", working(seconds(29), false), (200, 200), &[]),
        ("the dispatcher hangs", working(seconds(30), false), (503, 503), &["dispatcher failed"]),
        (
            "it hangs, and was told to stop",
            working(seconds(30), true),
            (503, 503),
            &["worker failed", "dispatcher failed"],
        ),
        ("it panicked", ended(ExitReason::Panicked), (503, 503), &["worker failed"]),
        ("it was dropped", ended(ExitReason::Dropped), (503, 503), &["worker failed"]),
        ("it has ended", ended(ExitReason::Finished), (503, 503), &["worker failed"]),
        (
            "reconnecting was given up",
            connected(ConnectionStatus::GivenUp(NOW, "refused".into())),
            (503, 503),
            &["connection failed"],
        ),
        (
            "a drain is too late",
            in_phase(Phase::Draining(seconds(36), seconds(25))),
            (503, 503),
            &["worker failed"],
        ),
        // Not ready.
        ("it drains", in_phase(Phase::Draining(seconds(35), seconds(25))), (200, 503), &["worker failed"]),
        (
            "it drains without a limit",
            in_phase(Phase::Draining(seconds(99), Duration::MAX)),
            (200, 503),
            &["worker failed"],
        ),
        ("it was told to stop", working(NOW, true), (200, 503), &["worker failed"]),
        ("it starts", in_phase(Phase::Starting(seconds(99))), (200, 503), &["worker failed"]),
        ("the connection went just now", reconnecting(4), (200, 200), &["connection degraded"]),
        ("the connection is away", reconnecting(5), (200, 503), &["connection failed"]),
        ("the connection is away for days", reconnecting(500_000), (200, 503), &["connection failed"]),
        (
            "the backend is closed",
            connected(ConnectionStatus::Closed(NOW)),
            (200, 503),
            &["connection failed"],
        ),
        (
            "a queue was suspended just now",
            with_queue(|queue| queue.suspended = because(29)),
            (200, 200),
            &["queue orders degraded"],
        ),
        (
            "a queue is suspended",
            with_queue(|queue| queue.suspended = because(30)),
            (200, 503),
            &["queue orders failed"],
        ),
        (
            "a consumer went just now",
            with_queue(|queue| queue.no_consumer = Some(seconds(29))),
            (200, 200),
            &["queue orders degraded"],
        ),
        (
            "a queue has no consumer",
            with_queue(|queue| queue.no_consumer = Some(seconds(30))),
            (200, 503),
            &["queue orders failed"],
        ),
        // Still ready.
        ("an alarm", HealthFacts { blocked: because(99), ..well() }, (200, 200), &["alarm degraded"]),
        (
            "a channel limit",
            HealthFacts { channel_limit: because(99), ..well() },
            (200, 200),
            &["channels degraded"],
        ),
        (
            "a failed renewal",
            HealthFacts { failed_renewal: because(99), ..well() },
            (200, 200),
            &["renewal degraded"],
        ),
        (
            "all slots are taken",
            with_worker(|worker| worker.slots.full_for = Some(seconds(99))),
            (200, 200),
            &["slots degraded"],
        ),
        (
            "jobs fail",
            with_queue(|queue| queue.recent = RunCounts { succeeded: 3, failed: 3, repeated: 0 }),
            (200, 200),
            &["queue orders degraded"],
        ),
        (
            "a few jobs fail",
            with_queue(|queue| queue.recent = RunCounts { succeeded: 0, failed: 2, repeated: 0 }),
            (200, 200),
            &[],
        ),
        (
            "a queue is paused",
            with_queue(|queue| queue.paused = Some("paused by ana".to_owned())),
            (200, 200),
            &[],
        ),
        (
            "what is settled is held up",
            with_queue(|queue| queue.settle_blocked = because(99)),
            (200, 200),
            &["queue orders degraded"],
        ),
        (
            "a task panicked, and another took its place",
            with_worker(|worker| worker.panicked = Some(NOW)),
            (200, 200),
            &["worker degraded"],
        ),
        ("that was long ago", with_worker(|worker| worker.panicked = Some(seconds(600))), (200, 200), &[]),
        (
            "the backend tells later",
            connected(ConnectionStatus::Unknown),
            (200, 200),
            &["connection degraded"],
        ),
    ];
    for (row, facts, codes, unwell) in rows {
        let (live, ready, found) = told(&facts);
        assert_eq!((live, ready), codes, "{row}");
        assert_eq!(found, unwell, "{row}");
    }
}

#[test]
fn health_without_a_worker_depends_only_on_the_backend() {
    let alone = |connection, blocked| HealthFacts { worker: None, connection, blocked, ..well() };
    assert_eq!(told(&alone(ConnectionStatus::Up, None)), (200, 200, vec![]));
    assert_eq!(told(&alone(ConnectionStatus::Closed(NOW), None)).1, 503);
    let blocked = evaluate(&alone(ConnectionStatus::Up, because(3)), SystemTime::UNIX_EPOCH + seconds(10));
    assert!(blocked.ready);
    let strict = blocked.unready_when_blocked();
    assert!(strict.live && !strict.ready);
    let alarm = strict.checks.iter().find(|check| check.name == ALARM_CHECK).unwrap();
    assert_eq!((alarm.state, alarm.since), (CheckState::Failed, Some(SystemTime::UNIX_EPOCH + seconds(7))));
    assert_eq!(alarm.detail, "the broker blocks publishers: because");
    let well = evaluate(&well(), SystemTime::UNIX_EPOCH);
    assert_eq!(well.clone().unready_when_blocked(), well);
}

#[test]
fn reconnecting_is_reported_only_after_the_first_attempt() {
    for (attempts, wanted) in [(0, "refused"), (3, "reconnecting, attempt 3: refused")] {
        let facts =
            connected(ConnectionStatus::Reconnecting { since: NOW, attempts, reason: "refused".into() });
        let health = evaluate(&facts, SystemTime::UNIX_EPOCH);
        let check = health.checks.iter().find(|check| check.name == "connection").unwrap();
        assert_eq!(check.detail, wanted);
    }
}
