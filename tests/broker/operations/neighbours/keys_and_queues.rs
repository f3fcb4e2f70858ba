//! Slow queues, failing order keys and limited rate keys.

use std::{
    future::pending,
    sync::atomic::{AtomicBool, Ordering::SeqCst},
};

use queuey_broker_tests::{Admin, Starts, captured, require_4_3};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_job_starts_beside_a_backlog_of_slow_jobs() {
    queue_set!(Set { Reports: with_defaults, Mails: with_defaults });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Reports, name = "report")]
    struct Report;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Mails, name = "mail")]
    struct Mail;
    let (node, mails) = (Node::start().await, Starts::default());
    let producer = producer::<Set>(node.url()).await;
    enqueue(&producer, (0..200).map(|_| Report)).await;
    let builder = builder::<Set>(node.url()).await.handler(FnHandler::<Report, _>::new(|_, _| pending()));
    let worker = Running::start(builder.handler(mails.handler::<Mail>())).await;
    until("the reports have their slots", || health_says(&worker, "all slots of queue")).await;
    enqueue(&producer, [Mail]).await;
    timed("the mail starts", || mails.count() == 1).await;
    assert_eq!(worker.stats().queues[Set::Reports.name()].in_flight, 16);
    worker.cut_off().await;
}

queue_set!(Inboxes { Inbox: |queue| with_defaults(queue).shards(1) });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Inboxes::Inbox, name = "activity", key = actor)]
struct Activity {
    actor: u32,
    number: usize,
    text: String,
}

/// The successes, as actors and numbers. The jobs of actor 1, and of the actors from 100 on, fail until `is_repaired` is set.
#[derive(Default)]
struct Inbox {
    done: Mutex<Vec<(u32, usize)>>,
    is_repaired: AtomicBool,
}

impl Inbox {
    async fn start(self: &Arc<Self>, url: &str) -> Running {
        let handler =
            FnHandler::<Activity, _>::with(self.clone(), async |inbox: Arc<Inbox>, job: Activity, _| {
                if (job.actor == 1 || job.actor >= 100) && !inbox.is_repaired.load(SeqCst) {
                    return Err(JobError::retry_after(5 * SECOND, "the actor's host is down"));
                }
                assert!(job.text.bytes().all(|byte| byte == letter(job.number)));
                inbox.done.lock().unwrap().push((job.actor, job.number));
                Ok(())
            });
        Running::start(builder::<Inboxes>(url).await.handler(handler)).await
    }

    /// Returns the numbers of an actor's successes, without the repetitions that a kill allows.
    fn numbers(&self, actor: u32) -> Vec<usize> {
        let (done, mut seen) = (self.done.lock().unwrap(), std::collections::HashSet::new());
        done.iter().filter(|done| done.0 == actor && seen.insert(done.1)).map(|done| done.1).collect()
    }
}

fn activities(actor: u32, count: usize, bytes: usize) -> impl Iterator<Item = Activity> {
    (0..count).map(move |number| Activity {
        actor,
        number,
        text: char::from(letter(number)).to_string().repeat(bytes),
    })
}

fn letter(number: usize) -> u8 {
    b'a' + (number % 26) as u8
}

#[tokio::test(flavor = "multi_thread")]
async fn other_keys_pass_ten_thousand_followers_which_keep_their_order_through_handovers() {
    let (node, inbox) = (Node::start().await, Arc::<Inbox>::default());
    let producer = producer::<Inboxes>(node.url()).await;
    enqueue(&producer, activities(1, 10_001, 10).chain(activities(2, 3, 10))).await;
    let (first, second, ()) = tokio::join!(
        inbox.start(node.url()),
        inbox.start(node.url()),
        timed("another key runs", || inbox.numbers(2).len() == 3)
    );
    let mut workers = vec![first, second];
    for actor in [3, 4] {
        let leaving = workers.remove(0);
        workers.push(inbox.start(node.url()).await);
        leaving.stop().await;
        enqueue(&producer, activities(actor, 2, 10)).await;
        timed("another key runs after a stop", || inbox.numbers(actor).len() == 2).await;
    }
    inbox.is_repaired.store(true, SeqCst);
    timed("the followers run", || inbox.done.lock().unwrap().len() >= 10_008).await;
    assert_eq!((inbox.numbers(1), inbox.numbers(2)), (Vec::from_iter(0..10_001), vec![0, 1, 2]));
    for worker in workers {
        worker.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn large_followers_stay_on_the_broker_and_health_reports_them() {
    let (node, inbox) = (Node::start().await, Arc::<Inbox>::default());
    enqueue(&producer::<Inboxes>(node.url()).await, activities(1, 80, 1 << 20)).await;
    let worker = inbox.start(node.url()).await;
    timed("health reports the key", || health_says(&worker, "an order key has 6")).await;
    let ready = Admin::new(node.url()).ready(&Inboxes::Inbox.config().shard_names()[0]).await;
    assert!(ready >= 80 - 64, "{ready}");
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_followers_behind_small_ones_wait_in_a_file() {
    let (node, inbox) = (Node::start().await, Arc::<Inbox>::default());
    let jobs = activities(1, 200, 10).chain(activities(1, 350, 1 << 20).skip(200));
    enqueue(&producer::<Inboxes>(node.url()).await, jobs.chain(activities(2, 1, 10))).await;
    for is_last in [false, true] {
        let worker = inbox.start(node.url()).await;
        let text = "an order key has 349 waiting jobs";
        timed("health names the file", || {
            health_says(&worker, text) && health_says(&worker, "are in a temporary file")
        })
        .await;
        if is_last {
            inbox.is_repaired.store(true, SeqCst);
            timed("the followers run", || inbox.done.lock().unwrap().len() >= 351).await;
            until("the file is gone", || !health_says(&worker, "temporary file")).await;
        }
        worker.stop().await;
    }
    assert_eq!((inbox.numbers(1), inbox.numbers(2)), (Vec::from_iter(0..350), vec![0]));
}

#[tokio::test(flavor = "multi_thread")]
async fn large_jobs_wait_for_their_retry_in_a_file() {
    let (node, inbox) = (Node::start().await, Arc::<Inbox>::default());
    let producer = producer::<Inboxes>(node.url()).await;
    enqueue(&producer, activities(1, 200, 10).chain(activities(2, 1, 10))).await;
    let worker = inbox.start(node.url()).await;
    until("the shard has grown", || inbox.numbers(2).len() == 1).await;
    enqueue(&producer, (100..135).flat_map(|actor| activities(actor, 1, 4 << 20))).await;
    until("all have failed, and some are in a file", || {
        worker.stats().retried > 70 && health_says(&worker, "temporary file")
    })
    .await;
    inbox.is_repaired.store(true, SeqCst);
    until("all jobs run", || inbox.done.lock().unwrap().len() == 236).await;
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_limited_keys_get_no_call_through_a_change_of_the_leader() {
    queue_set!(Set { Calls: with_defaults });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Calls, name = "deliver", rate = "50/s", rate_by = 0)]
    struct Deliver(u32);
    let (node, calls) = (Node::start().await, Arc::<Mutex<Vec<u32>>>::default());
    let start = async || {
        let handler = FnHandler::<Deliver, _>::with(
            calls.clone(),
            async |calls: Arc<Mutex<Vec<u32>>>, Deliver(host), _| {
                calls.lock().unwrap().push(host);
                if host < 1_000 { Err(JobError::key_limited(3_600 * SECOND, "HTTP 429")) } else { Ok(()) }
            },
        );
        Running::start(builder::<Set>(node.url()).await.handler(handler)).await
    };
    let (producer, mut workers) = (producer::<Set>(node.url()).await, vec![start().await, start().await]);
    enqueue(&producer, (0..1_000).map(Deliver)).await;
    until("all keys are limited", || workers.iter().map(|it| it.stats().deferred).sum::<u64>() >= 1_000)
        .await;
    let count =
        |is_limited| calls.lock().unwrap().iter().filter(|host| (**host < 1_000) == is_limited).count();
    for round in 1..=2 {
        enqueue(&producer, (0..2_000).map(Deliver)).await;
        timed("the other keys run", || count(false) >= round * 1_000).await;
        workers.remove(0).stop().await;
    }
    assert_eq!(count(true), 1_000);
}

#[tokio::test]
async fn only_a_job_beyond_the_real_ack_timeout_is_warned_of() {
    queue_set!(Set {
        Exports: with_defaults,
        Mails: |queue| with_defaults(queue).ack_timeout(3_600 * SECOND)
    });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Exports, name = "export", timeout = "2h")]
    struct Export;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Exports, name = "archive", timeout = "25h")]
    struct Archive;
    let (node, (log, _guard), starts) = (Node::start().await, captured(), Starts::default());
    require_4_3(node.url());
    let builder = async || {
        builder::<Set>(node.url()).await.allow_missing_handlers().handler(starts.handler::<Export>())
    };
    drop(builder().await.build().await.unwrap());
    assert_eq!((log.lines_with(&["may run for"]), log.lines_with(&["3.12"])), (0, 0), "{}", log.text());
    drop(builder().await.handler(starts.handler::<Archive>()).build().await.unwrap());
    assert_eq!(log.lines_with(&["may run for"]), 1, "{}", log.text());
    assert_eq!(
        log.lines_with(&["job `archive` may run for 1d 1h, but the broker redelivers it after 1d"]),
        1,
        "{}",
        log.text()
    );
}
