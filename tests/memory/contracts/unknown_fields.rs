//! A job with a field that its worker would drop.

use std::time::Duration;

use queuey::{Chain, Envelope, testing::drain};
use queuey_tests::{Running, until};
use serde_json::value::RawValue;
use tokio::time::sleep;

use crate::fixtures::*;

const MINUTE: Duration = Duration::from_secs(60);

/// Declares a release whose refund has these further fields and keys.
macro_rules! release {
    ($name:ident ($($keys:tt)*) { $($field:ident: $type:ty),* }) => {
        #[allow(dead_code, reason = "not each release enqueues")]
        mod $name {
            use queuey::prelude::*;

            #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
            pub(super) enum Shop {
                Refunds,
                #[queue(shards = 1)]
                Bookings,
            }

            #[derive(Debug, Default, Serialize, Deserialize, Job)]
            #[job(queue = Shop::Refunds, name = "refund" $($keys)*)]
            pub(super) struct Refund {
                pub(super) order: u8,
                $(pub(super) $field: $type,)*
            }

            #[derive(Debug, Serialize, Deserialize, Job)]
            #[job(queue = Shop::Bookings, name = "booking", key = account)]
            pub(super) struct Booking {
                pub(super) account: u8,
                pub(super) refunds: Vec<Refund>,
            }

            #[derive(Debug, Serialize, Deserialize, Job)]
            #[job(queue = Shop::Refunds, name = "approve")]
            pub(super) struct Approve;
        }
    };
}

release!(old () {});
release!(new () { cents: Option<u32> });
release!(last (, ignores = "cents") {});

#[derive(Default)]
struct Scene {
    backend: Arc<MemoryBackend>,
    runs: Log<String>,
}

impl Scene {
    async fn enqueue<J: Job>(&self, job: &J) {
        Producer::<J::Queue>::new(self.backend.clone()).await.unwrap().enqueue(job).await.unwrap();
    }

    fn worker<J: Job + std::fmt::Debug>(&self) -> WorkerBuilder<J::Queue> {
        let handler = FnHandler::<J, _>::with(self.runs.clone(), async |runs, job, ctx: JobContext| {
            note(&runs, format!("{job:?}, attempt {}", ctx.attempt));
            Ok(())
        });
        Worker::<J::Queue>::builder(self.backend.clone())
            .queues(&[J::QUEUE])
            .allow_missing_handlers()
            .handler(handler)
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_waits_for_a_worker_that_knows_its_new_field_unless_that_is_null() {
    let scene = Scene::default();
    scene.enqueue(&new::Refund { order: 1, cents: Some(500) }).await;
    scene.enqueue(&new::Refund { order: 2, cents: None }).await;
    let old = Running::start(scene.worker::<old::Refund>()).await;
    sleep(3 * MINUTE).await;
    assert_eq!(noted(&scene.runs), ["Refund { order: 2 }, attempt 1"]);
    assert_eq!(old.stats().started, 1);
    assert!(old.handle.health().checks.iter().any(|check| check.name == "handlers refunds"));

    let new = Running::start(scene.worker::<new::Refund>()).await;
    old.stop().await;
    new.until_ended(1).await;
    assert_eq!(noted(&scene.runs)[1..], ["Refund { order: 1, cents: Some(500) }, attempt 1"]);
}

#[tokio::test(start_paused = true)]
async fn an_ordered_job_with_a_new_inner_field_keeps_its_turn_for_the_next_release() {
    let scene = Scene::default();
    let refund = |cents| vec![new::Refund { order: 1, cents }];
    scene.enqueue(&new::Booking { account: 1, refunds: refund(Some(500)) }).await;
    scene.enqueue(&new::Booking { account: 1, refunds: refund(None) }).await;
    let old = Running::start(scene.worker::<old::Booking>()).await;
    sleep(3 * MINUTE).await;
    assert_eq!(noted(&scene.runs), [""; 0]);

    old.stop().await;
    Running::start(scene.worker::<new::Booking>()).await.until_ended(2).await;
    assert!(noted(&scene.runs)[0].contains("Some(500)"), "{:?}", noted(&scene.runs));
}

#[tokio::test(start_paused = true)]
async fn after_a_rollback_the_dead_letter_names_the_field_and_can_be_replayed() {
    let scene = Scene::default();
    scene.enqueue(&new::Refund { order: 1, cents: Some(500) }).await;
    drain(&scene.backend, scene.worker::<old::Refund>().build().await.unwrap()).await.unwrap();
    let dead = scene.backend.dead_letters(old::Shop::Refunds);
    assert!(dead[0].1.contains(r#"add `ignores = "cents"`"#), "{dead:?}");

    scene.backend.publish(&dead[0].0.replayed(), None).await.unwrap();
    drain(&scene.backend, scene.worker::<new::Refund>().build().await.unwrap()).await.unwrap();
    assert_eq!(noted(&scene.runs), ["Refund { order: 1, cents: Some(500) }, attempt 1"]);
}

#[tokio::test(start_paused = true)]
async fn a_removed_field_that_the_type_names_delays_no_job_and_passes_the_contract() {
    let scene = Scene::default();
    scene.enqueue(&new::Refund { order: 1, cents: Some(500) }).await;
    let stats = drain(&scene.backend, scene.worker::<last::Refund>().build().await.unwrap()).await.unwrap();
    assert_eq!((stats.succeeded, stats.deferred), (1, 0));

    let file = super::File::new();
    file.check::<new::Refund>(&[], "update").unwrap();
    super::assert_fails(file.check::<old::Refund>(&[], "update"), r#"add `ignores = "cents"`"#);
    // The booking contains refunds, and needs the key too.
    let error = file.check::<last::Refund>(&[], "update").unwrap_err();
    assert!(error.contains("`booking`") && !error.contains("`refund`"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_job_of_an_earlier_version_or_another_program_runs_without_the_field() {
    let scene = Scene::default();
    let worker = Running::start(scene.worker::<old::Refund>()).await;
    let payload = RawValue::from_string(r#"{"order":1,"cents":500}"#.to_owned()).unwrap();
    scene.backend.publish(&Envelope::raw("refund", "refunds", payload), None).await.unwrap();
    until("it runs", || worker.stats().succeeded == 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_handler_cannot_change_a_next_job_whose_field_it_would_drop() {
    for (cents, changes) in [(Some(500), false), (None, true)] {
        let scene = Scene::default();
        let producer = Producer::<new::Shop>::new(scene.backend.clone()).await.unwrap();
        Chain::of(&new::Approve).then(&new::Refund { order: 1, cents }).enqueue(&producer).await.unwrap();
        let approve = FnHandler::<old::Approve, _>::new(async |_, ctx: JobContext| {
            ctx.next_job().change(|refund: &mut old::Refund| refund.order = 2)?;
            Ok(())
        });
        let worker = scene.worker::<old::Refund>().handler(approve).build().await.unwrap();
        let stats = drain(&scene.backend, worker).await.unwrap();
        assert_eq!((noted(&scene.runs).len(), stats.dead_total()), (changes.into(), (!changes).into()));
    }
}
