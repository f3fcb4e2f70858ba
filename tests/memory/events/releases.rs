//! Two releases give one job different bindings.

use queuey::{QueueSet, events::Binding, ops::Fleet};
use queuey_core::control::{ProblemKind, control_name};
use tokio::time::sleep;

use super::*;

/// Implements `Job` by hand, because derived jobs can't share a name.
macro_rules! subscriber {
    ($job:ident, $name:literal, $queue:expr, [$($key:literal),+] $(, $order:ident)?) => {
        impl Job for $job {
            type Queue = Shop;
            const NAME: &'static str = $name;
            const QUEUE: Shop = $queue;
            const BINDINGS: &'static [Binding] = &[$(Binding::constant("amq.topic", $key, None)),+];
            $(
                const HAS_ORDER_KEY: bool = true;

                fn order_key(job: &Self) -> Option<String> {
                    Some(job.$order.to_string())
                }
            )?
        }
    };
}

#[derive(Debug, Serialize, Deserialize)]
struct Old(u32);
subscriber!(Old, "user", Shop::Mails, ["user.created"]);

#[derive(Debug, Serialize, Deserialize)]
struct New(serde_json::Value);
subscriber!(New, "user", Shop::Mails, ["user.created", "user.deleted"]);

#[derive(Debug, Serialize, Deserialize)]
struct OldKeyed {
    id: u32,
    owner: String,
}
subscriber!(OldKeyed, "account", Shop::Accounts, ["account.opened"], id);

#[derive(Debug, Serialize, Deserialize)]
struct NewKeyed {
    id: u32,
}
subscriber!(NewKeyed, "account", Shop::Accounts, ["account.*"], id);

fn release<J: Job<Queue = Shop> + Debug>(scene: &Scene) -> WorkerBuilder<Shop> {
    Worker::<Shop>::builder(scene.backend.clone()).allow_missing_handlers().handler(scene.handler::<J>())
}

#[tokio::test(start_paused = true)]
async fn an_event_waits_for_a_release_that_has_its_routing_key() {
    let scene = Scene::default();
    drop(release::<New>(&scene).build().await.unwrap());
    let old = Running::start(release::<Old>(&scene).control(true)).await;
    for (key, body) in [("user.deleted", "1"), ("user.deleted", "null"), ("user.created", "3")] {
        scene.backend.publish_message(&Message::new("amq.topic", key, body)).unwrap();
    }
    sleep(Duration::from_secs(60)).await;
    assert_eq!(scene.jobs(), ["Old(3)"]);
    let health = old.handle.health();
    assert!(health.checks.iter().any(|check| check.detail.contains("with their routing key")), "{health:?}");
    let log = control_name(Shop::all().iter().map(QueueSet::name));
    let mut fleet = Fleet::join(&scene.backend, &log, "ana").await.unwrap();
    let check = fleet.workers().await.unwrap().remove(0).problems.remove(0);
    assert!(
        matches!(&check.problems[0].kind, ProblemKind::StaleBinding { key, .. } if key == "user.deleted")
    );
    let reported = format!("{} {}", check.detail, check.problems[0]);
    assert!(reported.contains("queuey queue unbind") && !reported.contains("user.deleted"), "{reported}");
    old.stop().await;
    scene.run(release::<New>(&scene), &[]).await;
    assert_eq!(scene.jobs().len(), 3);
    scene.run(release::<Old>(&scene), &[Message::new("amq.topic", "user.deleted", "4")]).await;
    scene.assert_dead(&[r#"no handler for job `user` with the routing key "user.deleted""#]);
}

#[tokio::test(start_paused = true)]
async fn a_keyed_event_that_only_the_new_release_can_read_keeps_its_place() {
    let scene = Scene::default();
    let old = Running::start(release::<OldKeyed>(&scene)).await;
    sleep(Duration::from_secs(1)).await;
    let new = Running::start(release::<NewKeyed>(&scene)).await;
    let keys = ["account.opened", "account.closed", "account.opened", "account.closed"];
    for key in keys {
        let body = if key == keys[0] { r#"{"id": 1, "owner": "Ada"}"# } else { r#"{"id": 1}"# };
        scene.backend.publish_message(&Message::new("amq.topic", key, body)).unwrap();
    }
    sleep(Duration::from_secs(60)).await;
    assert_eq!(Vec::from_iter(scene.contexts().iter().map(JobContext::routing_key)), keys.map(Some));
    old.stop().await;
    new.stop().await;
}

const OPENED: &str = r#"{"id": 1, "owner": "Ada"}"#;

/// Rolls back to `workers` of the old release, and publishes five events of the stale binding before an own event.
async fn roll_back(scene: &Scene, workers: usize, stale_body: &str) -> Vec<Running> {
    drop(release::<NewKeyed>(scene).build().await.unwrap());
    for key in ["a", "b", "c", "c", "c"].map(|word| format!("account.{word}")) {
        scene.backend.publish_message(&Message::new("amq.topic", key, stale_body)).unwrap();
    }
    scene.backend.publish_message(&Message::new("amq.topic", "account.opened", OPENED)).unwrap();
    let start = |_| Running::start(release::<OldKeyed>(scene).wait_for_handler(Duration::from_secs(40)));
    futures_util::future::join_all((0..workers).map(start)).await
}

#[tokio::test(start_paused = true)]
async fn the_events_of_a_stale_binding_hold_up_their_key_only_once() {
    for workers in [1, 2] {
        let scene = Scene::default();
        let _workers = roll_back(&scene, workers, OPENED).await;
        let counts = || (scene.jobs().len(), scene.backend.dead_letters(Shop::Accounts).len());
        sleep(Duration::from_secs(38)).await;
        assert_eq!(counts(), (0, 0));
        sleep(Duration::from_secs(30)).await;
        assert_eq!(counts(), (1, 5), "{workers} workers");
    }
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_event_of_a_stale_binding_stops_its_subscription_only_briefly() {
    let (scene, (log, _guard)) = (Scene::default(), queuey_tests::captured());
    let _workers = roll_back(&scene, 1, "{}").await;
    sleep(Duration::from_secs(10)).await;
    assert_eq!((scene.jobs().len(), log.lines_with(&["WARN", "waits for a worker that can read"])), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn any_key_of_a_fanout_exchange_or_of_a_source_has_a_handler() {
    #[derive(Debug, Serialize, Deserialize, Job)]
    #[job(queue = Shop::Mails, name = "any", on(exchange = "news", key = ""), on(exchange = "amq.topic", key = "one"))]
    struct Any(u32);
    let scene = Scene::default();
    scene.backend.add_exchange("news", ExchangeKind::Fanout);
    let builder = release::<Any>(&scene).source(Source::queue("legacy").json::<Any>().declare());
    let routes = [("news", "some.key"), ("", "legacy"), ("", "mails.intake.any")];
    scene.run(builder, &routes.map(|(exchange, key)| Message::new(exchange, key, "1"))).await;
    assert_eq!(scene.jobs().len(), 3);
}

#[tokio::test(start_paused = true)]
async fn the_keys_of_the_header_cc_count_as_routing_keys() {
    let scene = Scene::default();
    drop(release::<New>(&scene).build().await.unwrap());
    let copied = |body, cc| {
        with(Message::new("amq.topic", "user.deleted", body), |it| {
            _ = it.headers.insert("CC".into(), vec![cc].into());
        })
    };
    scene.run(release::<Old>(&scene), &[copied("1", "audit"), copied("2", "user.created")]).await;
    assert_eq!(scene.jobs(), ["Old(2)"]);
}

#[tokio::test(start_paused = true)]
async fn the_events_of_a_fanout_run_in_a_worker_that_has_not_moved_them() {
    #[derive(Debug, Serialize, Deserialize, Job)]
    #[job(queue = Shop::Mails, name = "order", on(exchange = "orders", key = "orders"))]
    struct Order(u32);
    let scene = Scene::default();
    scene.backend.add_exchange("orders", ExchangeKind::Fanout);
    let mover = Running::start(release::<Order>(&scene)).await;
    mover.handle.pause(Shop::Mails).unwrap();
    sleep(Duration::from_secs(1)).await;
    for (key, body) in [("", "1"), ("any.key", "2"), ("", "no number")] {
        scene.backend.publish_message(&Message::new("orders", key, body)).unwrap();
    }
    sleep(Duration::from_secs(1)).await;
    mover.stop().await;
    scene.run(release::<Order>(&scene).wait_for_handler(Duration::ZERO), &[]).await;
    assert_eq!(scene.jobs(), ["Order(1)", "Order(2)"]);
    scene.assert_dead(&["it is not JSON"]);
}
