//! The health of a worker that moves messages.

use queuey::{CheckState, operate::Operate};
use tokio::time::sleep;

use super::*;

queue_set!(Set { Front, Back });

#[derive(Debug, Serialize, Deserialize, Job)]
#[job(queue = Set::Front, name = "greet")]
struct Greet;

#[derive(Debug, Serialize, Deserialize, Job)]
#[job(queue = Set::Back, name = "archive")]
struct Archive(u32);

#[tokio::test(start_paused = true)]
async fn health_reports_a_move_for_as_long_as_it_fails() {
    let scene = Scene::default();
    let builder = Worker::<Set>::builder(scene.backend.clone())
        .queues(&[Set::Front])
        .handler(scene.handler::<Greet>())
        .handler(scene.handler::<Archive>())
        .source(Source::queue("legacy").json::<Archive>().declare().belongs_to(Set::Front));
    let (worker, name) = (Running::start(builder).await, format!("queue {}", Set::Front.name()));
    let check = || worker.handle.health().checks.into_iter().find(|check| check.name == name).unwrap();

    scene.backend.delete(Set::Back.name()).await.unwrap();
    scene.backend.publish_message(&Message::new("", "legacy", "7")).unwrap();
    for _ in 0..40 {
        sleep(Duration::from_secs(3)).await;
        let check = check();
        assert_eq!(check.state, CheckState::Degraded, "{check:?}");
        assert!(check.detail.contains("cannot move a message from queue `legacy`"), "{check:?}");
    }

    Backend::declare(&*scene.backend, &[Set::Back.config()]).await.unwrap();
    until("the message is moved", || scene.backend.is_idle(&[Set::Front])).await;
    assert_eq!((check().state, scene.backend.pending(Set::Back).len()), (CheckState::Ok, 1));
    worker.stop().await;
}
