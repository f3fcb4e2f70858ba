//! Subscriptions that fail: one warning, a degraded check, and a recovery.

use std::time::Duration;

use queuey::worker_monitoring::CheckState;
use queuey_tests::{Hooked, Running, captured, queue_set, shared_rate};
use tokio::time::sleep;

use crate::fixtures::{
    unreliable_protocols::{Link, Unreliable},
    *,
};

const MINUTE: Duration = Duration::from_secs(60);

queue_set!(Set { Work: |queue| shared_rate(queue, "1/s").drains("former") });

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "outages.report", every = "1h")]
struct Report {}

#[tokio::test(start_paused = true)]
async fn a_failing_subscription_is_logged_once_and_named_by_health() {
    for (refused, topic, check) in [
        ("former", "old queue", "queue"),
        (".cron", "schedule queue", "queue"),
        (".rate-permits", "permit queue", "queue"),
        (".control", "control log", "worker"),
        (".cancel", "cancel log", "worker"),
    ] {
        let (backend, (log, _guard)) = (Unreliable::default(), captured());
        backend.set(Link { refused: Some(refused), ..Link::default() });
        let builder = Worker::<Set>::builder(Arc::new(Hooked(backend.clone()))).control(true);
        let worker = Running::start(builder.handler(FnHandler::<Report, _>::new(async |_, _| Ok(())))).await;
        sleep(MINUTE * 5).await;
        let (health, problem) = (worker.handle.health(), format!("cannot subscribe to the {topic}"));
        let named = health.checks.iter().find(|found| found.detail.contains(&problem)).expect(topic);
        assert!(named.name.starts_with(check) && named.detail.ends_with("is refused"), "{named:?}");
        // A new worker waits for the cancel log.
        let state = if topic == "cancel log" { CheckState::Failed } else { CheckState::Degraded };
        assert_eq!((named.state, health.live, health.ready), (state, true, state == CheckState::Degraded));
        assert_eq!(log.lines_with(&["WARN", &problem]), 1, "{}", log.text());

        backend.set(Link::default());
        sleep(MINUTE).await;
        let health = worker.handle.health();
        assert!(health.checks.iter().all(|check| check.state == CheckState::Ok), "{health:?}");
        assert_eq!(log.lines_with(&[&format!("subscribed to the {topic} again")]), 1, "{}", log.text());
        worker.stop().await;
    }
}
