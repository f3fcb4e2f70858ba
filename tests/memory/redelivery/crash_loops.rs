//! The doctor names a job that kills its workers, and no job that is merely redelivered.

use std::{future::pending, time::Duration};

use futures_util::StreamExt;
use queuey::{Envelope, QueueSet, ops::Fleet};
use queuey_core::{
    backend::now_ms,
    control::{JobQuery, control_name},
    store::requeue_after,
};
use queuey_ops::{Severity, examine_all};
use queuey_tests::{Running, queue_set};
use tokio::time::sleep;
use uuid::Uuid;

use crate::fixtures::*;

const SECOND: Duration = Duration::from_secs(1);

queue_set!(Set { Work: |queue| QueueConfig::new(queue.name) });

/// A job that runs for this number of seconds, or for ever.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "import")]
struct Import(Option<u32>);

struct Scene(Arc<MemoryBackend>);

impl Scene {
    async fn new() -> Self {
        let backend = Arc::new(MemoryBackend::new());
        backend.declare(&[Set::Work.config()]).await.unwrap();
        Scene(backend)
    }

    async fn enqueue(&self, job: &Import, redeliveries: u32) -> Uuid {
        let mut job = Envelope::new(job).unwrap();
        job.redeliveries = redeliveries;
        self.0.publish(&job, None).await.unwrap();
        job.job_id
    }

    fn builder(&self) -> WorkerBuilder<Set> {
        let handler = FnHandler::<Import, _>::new(async |Import(seconds), _| {
            match seconds {
                Some(seconds) => sleep(seconds * SECOND).await,
                None => pending().await,
            }
            Ok(())
        });
        Worker::builder(self.0.clone()).control(true).handler(handler).shutdown_timeout(SECOND)
    }

    /// Lets each of some workers run for five seconds, and crash.
    async fn crash(&self, times: usize) {
        for _ in 0..times {
            let worker = Running::start(self.builder()).await;
            sleep(5 * SECOND).await;
            worker.cut_off().await;
        }
    }

    /// Returns the details of the findings that name a job.
    async fn accusations(&self) -> Vec<String> {
        let mut findings = examine_all(&*self.0, None, &[Set::Work.config()], None).await;
        findings.retain(|finding| finding.detail.contains("killing its workers"));
        assert!(findings.iter().all(|finding| finding.severity == Severity::Warning), "{findings:?}");
        findings.into_iter().map(|finding| finding.detail).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn a_crash_loop_is_named_even_without_a_living_worker_until_its_job_is_cancelled() {
    let scene = Scene::new().await;
    let culprit = scene.enqueue(&Import(None), 0).await;
    scene.crash(3).await;
    assert_eq!(scene.accusations().await, [""; 0]);
    // This job has shared the earlier crashes, and now ends in time.
    scene.enqueue(&Import(Some(1)), 3).await;
    scene.crash(1).await;
    let [found] = &scene.accusations().await[..] else { panic!("one finding") };
    let command = format!("`queuey cancel {culprit} --queue {}`", Set::Work.name());
    assert!(found.contains(&command) && found.contains("`import`"), "{found}");

    Producer::<Set>::new(scene.0.clone()).await.unwrap().cancel(culprit).await.unwrap();
    let worker = Running::start(scene.builder()).await;
    worker.until_ended(1).await;
    assert_eq!(scene.accusations().await, [""; 0]);
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn cancelling_the_culprit_clears_the_jobs_that_shared_its_crashes() {
    for is_running in [false, true] {
        let scene = Scene::new().await;
        let culprit = scene.enqueue(&Import(None), 3).await;
        scene.enqueue(&Import(Some(600)), 0).await;
        scene.crash(4).await;
        assert_eq!(scene.accusations().await.len(), 1);

        let producer = Producer::<Set>::new(scene.0.clone()).await.unwrap();
        if !is_running {
            producer.cancel(culprit).await.unwrap();
        }
        let obey = async |ctx: JobContext, next: Next| {
            tokio::select! {
                _ = ctx.cancelled() => Err(JobError::retryable_msg("stopped")),
                result = next.run(ctx.clone()) => result,
            }
        };
        let worker = Running::start(scene.builder().layer(obey)).await;
        sleep(SECOND).await;
        producer.cancel(culprit).await.unwrap();
        worker.until_ended(1).await;
        sleep(SECOND).await;
        assert_eq!(scene.accusations().await, [""; 0], "{is_running}");

        // The other job is named if the crashes go on.
        worker.cut_off().await;
        scene.crash(2).await;
        assert_eq!(scene.accusations().await.len(), 1, "{is_running}");
    }
}

#[tokio::test(start_paused = true)]
async fn stops_name_no_job_however_high_its_count_is() {
    let scene = Scene::new().await;
    scene.enqueue(&Import(None), 3).await;
    for _ in 0..3 {
        let worker = Running::start(scene.builder()).await;
        sleep(SECOND).await;
        assert_eq!(scene.accusations().await, [""; 0]);
        assert_eq!(worker.stop().await.aborted.len(), 1);
        // An older broker counts the requeue of a stop.
        let mut deliveries = scene.0.consume(&Set::Work.config()).await.unwrap();
        drop(deliveries.next().await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_culprit_that_waits_for_the_claim_of_its_crashed_run_is_named_and_has_not_ended() {
    let scene = Scene::new().await;
    let culprit = scene.enqueue(&Import(None), 0).await;
    scene.crash(3).await;
    let claimed = async |_: JobContext, _: Next| Err(requeue_after(3_600 * SECOND));
    let worker = Running::start(scene.builder().layer(claimed)).await;
    sleep(SECOND).await;
    assert!(scene.accusations().await[0].contains(&culprit.to_string()));

    let mut fleet = Fleet::join(&scene.0, &control_name([Set::Work.name()]), "ana").await.unwrap();
    let search = fleet.jobs(&JobQuery::of(&[culprit], &[])).await.unwrap();
    let found = search.whereabouts(culprit, None, now_ms());
    assert!(found.state == "waiting" && found.summary.contains("redelivered 3 times"), "{found:?}");
    worker.stop().await;
}
