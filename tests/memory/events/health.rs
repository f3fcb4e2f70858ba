//! The health of a worker that moves messages.

use queuey::{
    observe::{Observation, Observer},
    operate::Operate,
    worker_monitoring::CheckState,
};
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
    for round in 0..40 {
        // Messages are also moved during a pause.
        if round == 20 {
            worker.handle.pause(Set::Front).unwrap();
        }
        sleep(Duration::from_secs(3)).await;
        let check = check();
        assert_eq!(check.state, CheckState::Degraded, "{check:?}");
        assert!(check.detail.contains("cannot move a message from queue `legacy`"), "{check:?}");
    }

    worker.handle.resume(Set::Front).unwrap();
    Backend::declare(&*scene.backend, &[Set::Back.config()]).await.unwrap();
    until("the message is moved", || scene.backend.is_idle(&[Set::Front])).await;
    assert_eq!((check().state, scene.backend.pending(Set::Back).len()), (CheckState::Ok, 1));
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn observers_learn_how_long_an_event_has_waited() {
    struct Lags(Log<(String, Duration)>);
    impl Observer for Lags {
        fn observe(&self, event: &Observation<'_>) {
            if let Observation::EventsMoved { source, lag, .. } = event {
                note(&self.0, ((*source).to_owned(), *lag));
            }
        }
    }
    let (scene, lags) = (Scene::default(), Log::default());
    let event =
        with(created(r#"{"user":1}"#), |it| it.timestamp = Some(queuey_core::backend::now_ms() - 30_000));
    scene.run(scene.builder().observer(Lags(lags.clone())), &[event]).await;
    let [(source, lag)] = &noted(&lags)[..] else { panic!("not one observation") };
    assert_eq!((&**source, lag.as_secs()), ("mails.intake.welcome", 30));
}
