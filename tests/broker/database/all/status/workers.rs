//! The tracker beside other features of a worker, and workers without it.

use std::sync::Mutex;

use queuey::{Error, FnBatchHandler, error_details::BuildError, prelude::*};
use queuey_broker_tests::{Running, until};
use queuey_sqlx::{
    Fraction, Group,
    JobState::{self, *},
    Once, Progress,
};
use uuid::Uuid;

use crate::{
    DB,
    jobs::MOMENT,
    test_database::Store,
    tracked_application::{Export, PATIENCE, Plain, Remote, Shop, Site, fatal, link},
};

#[tokio::test]
async fn once_and_the_tracker_agree_in_both_orders() {
    let site = Site::new(Store::<DB>::shared().await).await;
    for key in 0..4 {
        let (once, tracker, has_key) = (Once::new(site.pool.clone()), site.tracker.clone(), key < 2);
        let once = if has_key { once.key(|job: &Export| job.0) } else { once };
        let job = site.export(key).await;
        let mut worker = Remote::start(&site.backend, |it| match key % 2 {
            0 => it.layer(once).layer(tracker),
            _ => it.layer(tracker).layer(once),
        })
        .await;
        let run = worker.next().await;
        worker.answer(run, &link(1)).await;
        site.backend.publish(&job, None).await.unwrap();
        site.until_idle().await;
        if has_key {
            let same_key = site.producer.enqueue(&Export(key)).await.unwrap();
            site.until_idle().await;
            assert_eq!(site.state(same_key).await, Some(Discarded));
        }
        let status = site.status(job.job_id).await;
        assert_eq!((status.state, status.runs, status.answer), (Succeeded, 1, Some(link(1))));
        assert!(worker.is_quiet());

        // A crash between the mark of `Once` and the record of the outcome leaves this row.
        let crashed = "update queuey_jobs set state = 'running', due_at = 1, answer = ''";
        site.sql(&format!("{crashed} where id = '{}'", job.job_id)).await;
        site.backend.publish(&job, None).await.unwrap();
        let run = worker.next().await;
        worker.answer(run, &link(2)).await;
        assert_eq!(site.status(job.job_id).await.answer, Some(link(2)));
        worker.running.stop().await;
    }
}

#[tokio::test]
async fn each_job_of_a_batch_has_its_own_status() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let ids = site.producer.enqueue_many(&[0, 1, 2].map(Export)).await;
    let handler = FnBatchHandler::<Export, _>::new(3, async |jobs: JobBatch<Export>| {
        assert_eq!(jobs.len(), 3);
        for (index, Export(number)) in jobs.iter().enumerate() {
            Progress::of(jobs.context(index)).set(*number, 3);
            jobs.context(index).set_answer::<Export>(&link(*number))?;
            if *number == 1 {
                jobs.fail(index, JobError::fatal_msg("broken"));
            }
        }
        Ok(())
    });
    let worker =
        Worker::<Shop>::builder(site.backend.clone()).queues(&[Shop::Work]).layer(site.tracker.clone());
    Running::start(worker.batch_handler(handler.within(PATIENCE / 4))).await.until_ended(3).await;
    for ((number, id), state) in (0..).zip(ids).zip([Succeeded, Dead, Succeeded]) {
        let status = site.status(id.unwrap()).await;
        assert_eq!((status.state, status.progress), (state, Some(Fraction { done: number, total: 3 })));
        assert_eq!(status.answer, (state == Succeeded).then(|| link(number)));
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "status")]
enum Bank {
    #[queue(kind = "quorum", shards = 1, retry(max_attempts = 2))]
    Ledger,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Bank::Ledger, name = "booking", key = account, tracked)]
struct Booking {
    account: u8,
    number: u8,
}

#[tokio::test]
async fn an_ordered_queue_keeps_its_order_through_a_retry() {
    let store = Store::<DB>::shared().await;
    let (site, order) = (Site::new(store).await, Arc::new(Mutex::new(Vec::new())));
    let producer =
        Producer::<Bank>::new(site.backend.clone()).await.unwrap().with_tracker(site.tracker.clone());
    let ids = producer.enqueue_many(&[0, 1, 2].map(|number| Booking { account: 0, number })).await;
    let handler = FnHandler::<Booking, _>::with(order.clone(), async |order, job, ctx| {
        order.lock().unwrap().push(job.number);
        if (job.number, ctx.attempt) == (1, 1) { Err(JobError::retry_after(MOMENT, "busy")) } else { Ok(()) }
    });
    let worker = Worker::<Bank>::builder(site.backend.clone()).layer(site.tracker.clone());
    Running::start(worker.handler(handler)).await.until_ended(3).await;
    assert_eq!(*order.lock().unwrap(), [0, 1, 1, 2]);
    for (id, runs) in ids.into_iter().zip([1, 2, 1]) {
        let status = site.tracker.status::<Booking>(id.unwrap()).await.unwrap().unwrap();
        assert_eq!((status.state, status.runs, status.errors.len() as u64), (Succeeded, runs, runs - 1));
    }
}

#[tokio::test]
async fn an_asker_and_a_dead_letter_hook_find_the_final_status() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let (tracker, seen) = (site.tracker.clone(), Arc::new(Mutex::new(None::<JobState>)));
    let found = seen.clone();
    let hook = FnDeadLetterHook::new(move |dead: DeadLetter| {
        let (tracker, found) = (tracker.clone(), found.clone());
        async move {
            let status = tracker.raw_status(dead.envelope.job_id).await.unwrap();
            *found.lock().unwrap() = status.map(|status| status.state);
        }
    });
    let mut worker =
        Remote::start(&site.backend, |it| it.layer(site.tracker.clone()).on_dead_letter(hook)).await;
    let id = Uuid::now_v7();
    let asking = async {
        let options = EnqueueOptions::now().job_id(id);
        assert_eq!(site.producer.ask_with(&Export(0), PATIENCE, options).await.unwrap(), link(1));
        assert_eq!(site.status(id).await.answer, Some(link(1)));
    };
    let answering = async {
        let run = worker.next().await;
        worker.answer(run, &link(1)).await;
    };
    tokio::join!(asking, answering);
    site.producer.enqueue(&Export(0)).await.unwrap();
    let run = worker.next().await;
    worker.end(run, fatal()).await;
    assert_eq!(*seen.lock().unwrap(), Some(Dead));
}

#[tokio::test]
async fn a_worker_without_the_tracker_neither_runs_nor_acknowledges_a_tracked_job() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let builder =
        || Worker::<Shop>::builder(site.backend.clone()).queues(&[Shop::Work]).allow_missing_handlers();
    let refused = builder().handler(FnHandler::<Export, _>::new(async |_, _| Ok(()))).build().await.err();
    let Some(Error::Build(errors)) = refused else { panic!("{refused:?}") };
    assert!(matches!(errors[..], [BuildError::MissingLayer { job: "export", .. }]), "{errors:?}");

    let group = site.start_group(Group::new().job(&Plain(0))).await;
    let running = Running::start(builder().handler(FnHandler::<Plain, _>::new(async |_, _| Ok(())))).await;
    until("the member is deferred", || site.backend.deferred(Shop::Work).len() == 1).await;
    let checks = running.handle.health().checks;
    assert!(checks.iter().any(|check| check.name == "tracker" && check.detail.contains("add it")));
    assert!(site.backend.deferred(Shop::Work)[0].is_tracked());
    assert_eq!((running.stats().started, &*site.counts(group).await), (0, "running of 1: 1 waiting"));
}
