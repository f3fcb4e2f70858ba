//! Delays: never early, at most a granularity and a second late, whatever else is waiting.

use super::*;
use futures_util::future::join_all;
use queuey::queue_settings::MAX_DELAY;
use tokio::time::Instant;

const SECOND: Duration = Duration::from_secs(1);
const MAX_LEVEL_DELAY: Duration = Duration::from_secs((1 << 25) - 1);

/// Asserts that at least `delay` has passed since `start`, and at most the tolerance more.
fn assert_on_time(world: &World, start: Instant, delay: Duration) {
    let waited = start.elapsed();
    assert!(waited >= delay, "early: {waited:?} instead of {delay:?}");
    assert!(waited <= delay + 2 * SECOND + world.slack, "late: {waited:?} instead of {delay:?}");
}

pub(crate) async fn a_delayed_job_is_never_early_and_joins_the_back(world: World) {
    // Long enough for a busy machine to publish the other jobs first.
    const DELAY: Duration = Duration::from_secs(8);
    let config = queue("delayed").prefetch(1);
    declared(&world, &config).await;
    let mut stream = consumer(&world, &config).await;
    let start = Instant::now();
    world.backend.publish(&job(&config, "delayed"), Some(DELAY)).await.unwrap();
    for label in ["first", "second"] {
        publish(&world, &job(&config, label)).await;
    }
    let held = world.operator.held(&config.name).await;
    assert!(held == 1 || start.elapsed() >= DELAY, "{held} jobs are delayed");
    let first = next(&mut stream).await;
    queuey_tests::eventually("the delay is over", || async { world.operator.ready(&config.name).await == 2 })
        .await;
    assert_on_time(&world, start, DELAY);
    settle(first, Settlement::Ack).await;
    assert_eq!(drain(&mut stream, 2).await, ["second", "delayed"]);
}

pub(crate) async fn a_deferred_job_comes_back_ahead_of_the_backlog(world: World) {
    let config = queue("deferred").prefetch(1);
    declared(&world, &config).await;
    let deferred = with_priority(job(&config, "deferred"), config.deferral_priority());
    for label in ["first", "second", "third"] {
        publish(&world, &job(&config, label)).await;
    }
    let mut stream = consumer(&world, &config).await;
    let first = next(&mut stream).await;
    world.backend.defer(&deferred, SECOND).await.unwrap();
    queuey_tests::eventually("the delay is over", || async { world.operator.held(&config.name).await == 0 })
        .await;
    queuey_tests::eventually("it is back", || async { world.operator.ready(&config.name).await == 3 }).await;
    settle(first, Settlement::Ack).await;
    assert_eq!(drain(&mut stream, 3).await, ["deferred", "second", "third"]);
}

pub(crate) async fn a_long_delay_does_not_block_shorter_ones(world: World) {
    join_all(["after", "defer", "retry"].map(|kind| delays_end_in_their_order(&world, kind))).await;
}

async fn delays_end_in_their_order(world: &World, kind: &str) {
    let config = queue(&format!("r01.{kind}"));
    declared(world, &config).await;
    let mut stream = consumer(world, &config).await;
    // The longest delay exceeds the tolerance of the others.
    let jobs = [30, 1, 2, 3].map(|seconds| (job(&config, &seconds.to_string()), seconds * SECOND));
    let mut deliveries = Vec::new();
    if kind == "retry" {
        for (envelope, _) in &jobs {
            publish(world, envelope).await;
            deliveries.push(next(&mut stream).await);
        }
    }
    let start = Instant::now();
    for (envelope, delay) in jobs {
        match kind {
            "after" => world.backend.publish(&envelope, Some(delay)).await.unwrap(),
            "defer" => world.backend.defer(&envelope, delay).await.unwrap(),
            _ => deliveries.remove(0).retry(envelope.next_attempt(), delay).await.unwrap(),
        }
    }
    for expected in ["1", "2", "3"] {
        let delivery = next(&mut stream).await;
        assert_eq!(label(&*delivery), expected, "{kind}");
        assert_on_time(world, start, Duration::from_secs(expected.parse().unwrap()));
        delivery.ack().await.unwrap();
    }
}

pub(crate) async fn a_deferral_of_zero_waits_and_a_delay_of_zero_does_not(world: World) {
    let config = queue("zero");
    declared(&world, &config).await;
    let mut stream = consumer(&world, &config).await;
    let start = Instant::now();
    world.backend.defer(&job(&config, "deferred"), Duration::ZERO).await.unwrap();
    world.backend.publish(&job(&config, "at once"), Some(Duration::ZERO)).await.unwrap();
    // On a busy machine, the deferral may be over before the second job is published.
    let may_be_due = !world.slack.is_zero() && start.elapsed() >= SECOND;
    let labels = drain(&mut stream, 2).await;
    assert!(
        labels == ["at once", "deferred"] || (may_be_due && labels == ["deferred", "at once"]),
        "{labels:?}"
    );
    assert_on_time(&world, start, SECOND);
}

pub(crate) async fn a_delay_past_the_ceiling_is_refused(world: World) {
    let max = if world.has_hold_queues { MAX_DELAY } else { MAX_LEVEL_DELAY };
    let config = queue("ceiling");
    declared(&world, &config).await;
    world.backend.publish(&job(&config, "longest"), Some(max)).await.unwrap();
    world.backend.defer(&job(&config, "longest"), max).await.unwrap();
    for delay in [max + Duration::from_nanos(1), Duration::MAX] {
        for error in [
            refused(world.backend.publish(&job(&config, "a"), Some(delay)).await),
            refused(world.backend.defer(&job(&config, "a"), delay).await),
        ] {
            assert!(matches!(error, Error::DelayTooLong { .. }), "{error}");
        }
    }
    let stored = (world.operator.held(&config.name).await, world.operator.ready(&config.name).await);
    assert_eq!(stored, (2, 0));
}

pub(crate) async fn a_delay_on_an_undeclared_queue_is_refused(world: World) {
    // A delayed job must not be stored for a queue that may be missing.
    let config = queue("nobody-declared-it");
    for delay in [SECOND, Duration::MAX] {
        for error in [
            refused(world.backend.publish(&job(&config, "a"), Some(delay)).await),
            refused(world.backend.defer(&job(&config, "a"), delay).await),
        ] {
            assert!(matches!(&error, Error::UnknownQueue(queue) if *queue == config.name), "{error}");
        }
    }
}
