//! Errors and warnings of `WorkerBuilder::build`.

use std::time::Duration;

use queuey::{Error, error_details::BuildError};
use queuey_tests::{captured, queue_set, simple_queue};

use crate::fixtures::*;

queue_set!(Set {
    Work,
    Other,
    Slow: |queue| queue.retry(RetryPolicy::fixed(2, Duration::from_secs(40 * 86_400))),
    Expiring: |queue| queue.message_ttl(Duration::from_secs(90)),
});

macro_rules! jobs {
    ($($job:ident = $name:literal on $queue:ident),+ $(,)?) => { $(
        #[derive(Serialize, Deserialize, Job)]
        #[job(queue = Set::$queue, name = $name)]
        struct $job;
    )+ };
}
jobs!(Handled = "handled" on Work, Forgotten = "forgotten" on Work, Elsewhere = "elsewhere" on Other, Patient = "patient" on Slow, Brief = "brief" on Expiring);

fn builder() -> WorkerBuilder<Set> {
    Worker::<Set>::builder(Arc::new(MemoryBackend::new()))
}

fn ok<J: Job>() -> impl JobHandler<Job = J> {
    FnHandler::<J, _>::new(async |_job: J, _ctx: JobContext| Ok(()))
}

async fn mistakes(builder: WorkerBuilder<Set>) -> Vec<BuildError> {
    match builder.build().await {
        Err(Error::Build(mistakes)) => mistakes,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_worker_without_handlers_is_refused() {
    assert!(matches!(builder().build().await, Err(Error::NoHandler)));
}

#[tokio::test]
async fn two_handlers_for_one_job_are_refused_with_both_places() {
    let mistakes = mistakes(
        builder()
            .allow_missing_handlers()
            .queues(&[Set::Work])
            .handler(ok::<Handled>())
            .handler(ok::<Handled>()),
    )
    .await;
    assert_eq!(mistakes.len(), 1);
    let text = mistakes[0].to_string();
    assert!(text.contains("`handled`") && text.matches("build_errors.rs:").count() == 2, "{text}");
}

#[tokio::test]
async fn two_job_types_with_one_name_are_refused() {
    queue_set!(Own { Work, Other });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Own::Work, name = "same")]
    struct One;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Own::Other, name = "same")]
    struct Two;
    let builder = Worker::<Own>::builder(Arc::new(MemoryBackend::new()));
    let error = builder.handler(ok::<One>()).handler(ok::<Two>()).build().await.unwrap_err().to_string();
    assert!(error.contains("`same` has two handlers"), "{error}");
}

#[tokio::test]
async fn all_build_errors_are_reported_together() {
    let builder = builder()
        .handler(ok::<Handled>())
        .handler(ok::<Handled>())
        .handler(ok::<Elsewhere>())
        .handler(ok::<Brief>())
        .job_retry_override::<Elsewhere>(RetryPolicy::fixed(2, Duration::from_secs(50 * 86_400)))
        .job_retry_override::<Patient>(RetryPolicy::none())
        .concurrency(0)
        .require_all_handlers();
    let error = builder.build().await.unwrap_err();
    let Error::Build(mistakes) = &error else { panic!("{error}") };
    let has = |wanted: fn(&BuildError) -> bool| mistakes.iter().filter(|mistake| wanted(mistake)).count();
    assert_eq!(has(|m| matches!(m, BuildError::DuplicateHandler { .. })), 1, "{error}");
    assert_eq!(has(|m| matches!(m, BuildError::MissingHandler { .. })), 2, "Forgotten and Patient: {error}");
    assert_eq!(has(|m| matches!(m, BuildError::RetryTooLong { .. })), 2, "Slow and Elsewhere: {error}");
    assert_eq!(has(|m| matches!(m, BuildError::UnusedOverride { .. })), 1, "{error}");
    assert_eq!(has(|m| matches!(m, BuildError::NoRoom { .. })), 1, "{error}");
    assert_eq!(mistakes.len(), 7, "{error}");
    assert_eq!(error.to_string().lines().count(), 8, "{error}");
    assert!(error.to_string().contains("delay of 50d is longer than the queue allows"), "{error}");
}

#[tokio::test]
async fn a_worker_that_consumes_nothing_is_refused() {
    let mistakes = mistakes(builder().queues(&[]).handler(ok::<Handled>())).await;
    assert!(matches!(mistakes[..], [BuildError::NoQueues]));
}

#[tokio::test]
async fn a_zero_job_timeout_is_reported_once() {
    let builder = builder()
        .allow_missing_handlers()
        .queues(&[Set::Work, Set::Other])
        .handler(ok::<Handled>())
        .handler(ok::<Elsewhere>());
    let mistakes = mistakes(builder.job_timeout(Duration::ZERO)).await;
    assert_eq!(mistakes.len(), 1, "{mistakes:?}");
    assert!(mistakes[0].to_string().starts_with("the worker's `job_timeout` is zero"), "{mistakes:?}");
}

#[tokio::test]
async fn a_set_by_hand_with_two_names_for_one_queue_is_refused() {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
    enum Own {
        Mails,
    }
    impl QueueSet for Own {
        fn all() -> &'static [Self] {
            &[Own::Mails]
        }
        fn name(&self) -> &'static str {
            "mails"
        }
        fn config(&self) -> QueueConfig {
            simple_queue("shop.mails")
        }
        fn from_name(name: &str) -> Option<Self> {
            (name == "mails").then_some(Own::Mails)
        }
    }
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Own::Mails, name = "mail")]
    struct Mail;
    let backend = Arc::new(MemoryBackend::new());
    let wanted = "queue `shop.mails` can't be declared: `name()` of its queue set returns `mails`, unlike `config().name`: \
                  make them the same";
    assert_eq!(Producer::<Own>::new(backend.clone()).await.unwrap_err().to_string(), wanted);
    let built = Worker::<Own>::builder(backend.clone()).handler(ok::<Mail>()).build().await;
    assert_eq!(built.unwrap_err().to_string(), wanted);
    assert!(backend.queue_names().is_empty());
}

#[tokio::test]
async fn only_the_consumed_queues_are_declared_and_asked_for_handlers() {
    let backend = Arc::new(MemoryBackend::new());
    let worker = Worker::<Set>::builder(backend.clone())
        .queues(&[Set::Other, Set::Other])
        .handler(ok::<Elsewhere>())
        .require_all_handlers()
        .build()
        .await;
    assert!(worker.is_ok(), "{worker:?}");
    assert_eq!(backend.queue_names(), [Set::Other.name()]);
}

#[tokio::test]
async fn a_refused_declare_is_the_error_of_the_build() {
    let backend = Arc::new(MemoryBackend::new());
    backend.declare(&[Set::Work.config().max_priority(3)]).await.unwrap();
    let built = Worker::<Set>::builder(backend)
        .allow_missing_handlers()
        .queues(&[Set::Work])
        .handler(ok::<Handled>())
        .build()
        .await;
    assert!(matches!(built, Err(Error::QueueMismatch { .. })), "{built:?}");
}

#[tokio::test]
async fn risky_settings_log_warnings() {
    let (log, _guard) = captured();
    let worker = builder()
        .allow_missing_handlers()
        .queues(&[Set::Work])
        .handler(ok::<Handled>())
        .concurrency(2)
        .job_timeout(Duration::from_secs(20 * 60))
        .build()
        .await;
    drop(worker.unwrap());
    let log = log.text();
    assert!(log.contains("WARN") && log.contains("`forgotten`"), "{log}");
    assert!(
        log.contains("may run for 20m after a wait of 15m, but the broker redelivers it after 30m"),
        "{log}"
    );
}

#[tokio::test]
async fn a_limited_handler_that_can_fill_the_prefetch_of_others_is_warned_of() {
    queue_set!(Own { Shared, Alone });
    macro_rules! own {
        ($($job:ident = $name:literal on $queue:ident),+) => { $(
            #[derive(Serialize, Deserialize, Job)]
            #[job(queue = Own::$queue, name = $name)]
            struct $job;
        )+ };
    }
    own!(Limited = "limited" on Shared, Wide = "wide" on Shared, Free = "free" on Shared, Single = "single" on Alone);
    fn limited<J: Job>(most: usize) -> impl JobHandler<Job = J> {
        FnHandler::<J, _>::new(async |_: J, _: JobContext| Ok(())).concurrency(most)
    }
    let (log, _guard) = captured();
    let builder = Worker::<Own>::builder(Arc::new(MemoryBackend::new()))
        .handler(limited::<Limited>(2))
        .handler(limited::<Wide>(16))
        .handler(ok::<Free>())
        .handler(limited::<Single>(2));
    drop(builder.build().await.unwrap());
    let log = log.text();
    let warnings: Vec<_> = log.lines().filter(|line| line.contains("can fill the prefetch")).collect();
    assert_eq!(warnings.len(), 1, "{log}");
    assert!(warnings[0].contains("limited") && warnings[0].contains("prefetch=16"), "{log}");
}

#[tokio::test]
async fn a_queue_named_like_the_control_log_is_refused_if_control_is_on() {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
    enum Desk {
        #[queue(name = "desk.control")]
        Control,
    }
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Desk::Control, name = "steer")]
    struct Steer;
    let builder = || Worker::<Desk>::builder(Arc::new(MemoryBackend::new())).handler(ok::<Steer>());
    let refused = builder().control(true).build().await.expect_err("built");
    assert!(matches!(&refused, Error::InvalidQueue { name, .. } if name == "desk.control"), "{refused}");
    drop(builder().build().await.unwrap());
}

#[tokio::test]
async fn a_rate_without_the_macro_needs_its_workers_too() {
    queuey_tests::queue_set!(Rated {
        Work: |queue| QueueConfig::new(queue.name).rate("2/s".parse().unwrap())
    });
    let builder = Worker::<Rated>::builder(Arc::new(MemoryBackend::new())).discover_handlers();
    let error = builder.build().await.unwrap_err().to_string();
    assert!(error.contains("`rate` needs `rate_over`"), "{error}");
}

#[tokio::test]
async fn shards_need_a_job_with_a_key() {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
    enum Ordered {
        #[queue(shards = 1)]
        Keyless,
        #[queue(shards = 1)]
        Mixed,
    }
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = [Ordered::Keyless, Ordered::Mixed], name = "plain")]
    struct Plain;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Ordered::Mixed, name = "keyed", key = 0)]
    struct Keyed(u8);

    let build = |queue| {
        let builder = Worker::<Ordered>::builder(Arc::new(MemoryBackend::new())).queues(&[queue]);
        builder.allow_missing_handlers().handler(FnHandler::<Plain, _>::new(async |_, _| Ok(()))).build()
    };
    let error = build(Ordered::Keyless).await.unwrap_err().to_string();
    assert!(error.contains("none of its jobs has a `key`"), "{error}");
    assert!(build(Ordered::Mixed).await.is_ok());
}

#[tokio::test]
async fn a_signal_is_refused_in_an_ordered_queue_and_in_a_batch() {
    queue_set!(Own { Plain, Ordered: |queue| queue.shards(2) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = [Own::Plain, Own::Ordered], name = "book", signal = bool)]
    struct Book;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Own::Plain, name = "index", signal = bool)]
    struct Index;
    let batches = queuey::job_handling::FnBatchHandler::new(2, async |_: JobBatch<Index>| Ok(()));
    let builder = Worker::<Own>::builder(Arc::new(MemoryBackend::new())).handler(ok::<Book>());
    let refusal = builder.batch_handler(batches).build().await.expect_err("built").to_string();
    for cause in [
        "`book` can't wait for a signal: a waiting job would lose",
        "`index` can't wait for a signal: a batch",
    ] {
        assert!(refusal.contains(cause), "{refusal}");
    }
}
