//! Pauses, drain requests, worker reports and immediate scheduled runs, on the memory backend and on a
//! broker.

use crate::control::fixtures::*;

/// Runs a test in memory and on the shared broker.
macro_rules! everywhere {
    ($($name:ident),+ $(,)?) => {
        mod in_memory {
            $(#[tokio::test(flavor = "multi_thread")]
            async fn $name() {
                super::$name(super::Place::Memory(queuey::MemoryBackend::new())).await;
            })+
        }

        mod on_a_broker {
            $(#[tokio::test(flavor = "multi_thread")]
            async fn $name() {
                let url = super::shared_broker();
                super::$name(super::Place::broker(&url)).await;
            })+
        }
    };
}

everywhere!(
    a_pause_applies_to_running_and_new_workers,
    a_rate_limit_in_one_worker_pauses_the_queue_for_all,
    the_loser_of_two_concurrent_changes_gets_an_error_that_names_the_winner,
    a_concurrent_change_that_removes_an_expired_pause_or_agrees_is_no_conflict,
    workers_report_and_one_of_them_shuts_down,
    a_pause_also_applies_to_workers_that_drain_the_queue,
    a_member_that_joins_late_receives_a_drain_request,
    a_scheduled_job_runs_now_once_and_its_next_run_stays,
);

async fn a_scheduled_job_runs_now_once_and_its_next_run_stays(place: Place) {
    queue_set!(Set { Work });
    #[derive(Default, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "report", every = "1d")]
    struct Report;
    let mut workers = Vec::new();
    for _ in 0..2 {
        let handler = FnHandler::<Report, _>::new(async |_, _| Ok(()));
        let builder = Worker::<Set>::builder(place.backend().await).control(true).handler(handler);
        workers.push(Running::start(builder).await);
    }
    let (backend, queue) = (place.backend().await, Set::Work.name());
    let mut fleet = Fleet::join(&backend, &log_of::<Set>(), "ana@host").await.unwrap();
    assert_eq!(fleet.run_schedule(&*backend, queue, "weekly").await.unwrap(), None);
    let next = async || backend.schedules(queue).await.unwrap().schedules.first().map(|firing| firing.tick);
    queuey_broker_tests::eventually("the schedule has begun", async || next().await.is_some()).await;
    let before = next().await;
    assert!(fleet.run_schedule(&*backend, queue, "report").await.unwrap().is_some());
    let done = || workers.iter().map(|worker| worker.stats().succeeded).sum::<u64>();
    until("it has run", || done() > 0).await;
    assert_eq!((done(), next().await), (1, before));
    for worker in workers {
        worker.stop().await;
    }
    place.clear::<Set>().await;
}

async fn a_member_that_joins_late_receives_a_drain_request(place: Place) {
    queue_set!(Set { Work });
    let mut operator = tool::<Set>(&place).await;
    operator.request(Request::Drain("4f0c9a1e".to_owned())).await.unwrap();
    let mut late = tool::<Set>(&place).await;
    let heard =
        tokio::time::timeout(Duration::from_secs(120), late.next()).await.expect("something is heard");
    assert_eq!(heard, Some(Event::Asked(Request::Drain("4f0c9a1e".to_owned()), None)));
    place.clear::<Set>().await;
}

async fn a_pause_also_applies_to_workers_that_drain_the_queue(place: Place) {
    queue_set!(Before { Work });
    queue_set!(After { Work: |queue| queue.drains(Before::Work.name()) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Before::Work, name = "renamed")]
    struct Old;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = After::Work, name = "renamed")]
    struct New;
    let handler = FnHandler::<New, _>::new(async |_, _| Ok(()));
    let builder = Worker::<After>::builder(place.backend().await).control(true).handler(handler);
    let worker = Running::start(builder).await;
    let producer = Producer::<Before>::new(place.backend().await).await.unwrap();
    producer.enqueue(&Old).await.unwrap();
    worker.until_ended(1).await;
    let mut tool = tool::<After>(&place).await;
    change(&mut tool, pause(Before::Work)).await.unwrap();
    until("it is paused", || !worker.handle.paused().is_empty()).await;
    producer.enqueue(&Old).await.unwrap();
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(worker.stats().started, 1);
    // Both names have one pause.
    change(&mut tool, resume(After::Work)).await.unwrap();
    worker.until_ended(2).await;
    worker.stop().await;
    place.clear::<After>().await;
    place.clear::<Before>().await;
}

async fn a_pause_applies_to_running_and_new_workers(place: Place) {
    queue_set!(Set { Work, Other });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;
    let start = async || {
        let handler = FnHandler::<Task, _>::new(async |_, _| Ok(()));
        Running::start(Worker::<Set>::builder(place.backend().await).control(true).handler(handler)).await
    };
    let mut workers = Vec::new();
    for _ in 0..10 {
        workers.push(start().await);
    }
    until("all consume", || workers.iter().all(|worker| worker.handle.health().ready)).await;
    let mut tool = tool::<Set>(&place).await;
    let begun = Instant::now();
    change(&mut tool, pause(Set::Work)).await.unwrap();
    until("all are paused", || workers.iter().all(|worker| worker.handle.paused().len() == 1)).await;
    eprintln!("10 workers paused after {:?}", begun.elapsed());
    let producer = Producer::<Set>::new(place.backend().await).await.unwrap();
    for _ in 0..20 {
        producer.enqueue(&Task).await.unwrap();
    }
    // Restart one worker.
    workers.pop().unwrap().stop().await;
    workers.push(start().await);
    until("it is paused too", || workers[9].handle.paused().len() == 1).await;
    until("it runs", || workers[9].handle.health().ready).await;
    assert!(workers.iter().all(|worker| worker.stats().started == 0));
    change(&mut tool, resume(Set::Work)).await.unwrap();
    let done = || workers.iter().map(|worker| worker.stats().succeeded).sum::<u64>();
    until("all jobs are done", || done() == 20).await;
    for worker in workers {
        worker.stop().await;
    }
    place.clear::<Set>().await;
}

async fn a_rate_limit_in_one_worker_pauses_the_queue_for_all(place: Place) {
    queue_set!(Set { Calls: |queue| queue.prefetch(1) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Calls, name = "call")]
    struct Call;
    let is_limited = Arc::new(AtomicBool::new(false));
    let mut workers = Vec::new();
    for _ in 0..4 {
        let handler = FnHandler::<Call, _>::with(is_limited.clone(), async |is_limited, _, _| {
            if is_limited.load(SeqCst) {
                return Err(JobError::rate_limited(Duration::from_secs(600), "429"));
            }
            // Requeue the job, so that the queue never runs empty.
            tokio::time::sleep(Duration::from_millis(20)).await;
            Err(JobError::requeue())
        });
        let builder = Worker::<Set>::builder(place.backend().await).control(true).handler(handler);
        workers.push(Running::start(builder).await);
    }
    let producer = Producer::<Set>::new(place.backend().await).await.unwrap();
    for _ in 0..20 {
        producer.enqueue(&Call).await.unwrap();
    }
    until("jobs run", || workers.iter().all(|worker| worker.stats().requeued > 0)).await;
    is_limited.store(true, SeqCst);
    let begun = Instant::now();
    until("all are paused", || workers.iter().all(|worker| worker.handle.paused().len() == 1)).await;
    eprintln!("4 workers paused after {:?}", begun.elapsed());
    // Jobs that were in flight while the pause propagated may also have hit the limit.
    let deferred = || workers.iter().map(|worker| worker.stats().deferred).sum::<u64>();
    until("its job is put off", || deferred() > 0).await;
    assert!(deferred() <= 8, "{}", deferred());
    // An operator overrides the rate limit, and all workers resume.
    is_limited.store(false, SeqCst);
    let mut tool = tool::<Set>(&place).await;
    // A rate limit that was hit just before the resume may be published after it, and pause the queue again.
    let resuming = async {
        while workers.iter().any(|worker| !worker.handle.paused().is_empty()) {
            let _ = change(&mut tool, resume(Set::Calls)).await;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), resuming).await.expect("all go on");
    for worker in workers {
        worker.stop().await;
    }
    place.clear::<Set>().await;
}

async fn the_loser_of_two_concurrent_changes_gets_an_error_that_names_the_winner(place: Place) {
    queue_set!(Set { Work, Other });
    let (mut ana, mut bob) = (tool::<Set>(&place).await, tool::<Set>(&place).await);
    ana.change(&pause(Set::Work), "ana@host").await.unwrap();
    // Bob has not seen Ana's change. Only changes to the same queue conflict.
    bob.change(&pause(Set::Other), "bob@host").await.unwrap();
    assert_eq!((bob.state().paused.len(), bob.state().rev), (2, 2));
    let error = ana.change(&resume(Set::Other), "ana@host").await.unwrap_err();
    assert!(matches!(&error, Error::Overtaken { by } if by == "bob@host"), "{error}");
    assert_eq!(ana.state(), bob.state());
    let late = tool::<Set>(&place).await;
    assert_eq!(late.state(), bob.state());
    place.clear::<Set>().await;
}

async fn a_concurrent_change_that_removes_an_expired_pause_or_agrees_is_no_conflict(place: Place) {
    queue_set!(Set { Work, Other });
    let mut ana = tool::<Set>(&place).await;
    let expired = Change::Pause(vec![Set::Work.name().to_owned()], Pause::new("", "").until_ms(1));
    ana.change(&expired, "ana@host").await.unwrap();
    tool::<Set>(&place).await.change(&pause(Set::Other), "bob@host").await.unwrap();
    ana.change(&pause(Set::Work), "ana@host").await.unwrap();
    assert_eq!(ana.state().paused.len(), 2);
    tool::<Set>(&place).await.change(&resume(Set::Work), "bob@host").await.unwrap();
    ana.change(&resume(Set::Work), "ana@host").await.unwrap();
    assert_eq!(ana.state().paused.len(), 1);
    place.clear::<Set>().await;
}

async fn workers_report_and_one_of_them_shuts_down(place: Place) {
    queue_set!(Set { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task;
    let mut workers = Vec::new();
    for _ in 0..2 {
        let handler = FnHandler::<Task, _>::new(async |_, ctx: JobContext| {
            ctx.cancelled().await;
            Ok(())
        });
        let builder = Worker::<Set>::builder(place.backend().await).control(true).handler(handler);
        workers.push(Running::start(builder).await);
    }
    Producer::<Set>::new(place.backend().await).await.unwrap().enqueue(&Task).await.unwrap();
    until("it runs", || workers.iter().any(|worker| worker.stats().in_flight == 1)).await;
    // A worker answers only the requests that follow its start.
    until("both are ready", || workers.iter().all(|worker| worker.handle.health().ready)).await;
    let mut tool = tool::<Set>(&place).await;
    let reports: Vec<WorkerReport> = answers(&mut tool, 2).await;
    assert_eq!(reports.iter().map(|report| report.running).sum::<u64>(), 1);
    assert_eq!(reports.iter().filter(|report| report.oldest_ms.is_some()).count(), 1);
    for report in &reports {
        assert_eq!((report.pid, report.slots, report.drains), (std::process::id(), 16, false));
        assert!(!report.host.is_empty() && report.queues.contains_key(Set::Work.name()));
    }
    let busy = reports.iter().find(|report| report.running == 1).unwrap();
    tool.request(Request::Drain(busy.id.clone())).await.unwrap();
    until("one shuts down", || workers.iter().any(|worker| worker.handle.is_shutdown())).await;
    until("its job is done", || workers.iter().map(|worker| worker.stats().succeeded).sum::<u64>() == 1)
        .await;
    assert_eq!(workers.iter().filter(|worker| worker.handle.is_shutdown()).count(), 1);
    for worker in workers {
        worker.stop().await;
    }
    place.clear::<Set>().await;
}
