//! Inspection methods of the memory backend.

use std::{panic::AssertUnwindSafe, sync::Mutex};

use queuey::{prelude::*, testing::drain};

use crate::fixtures::{Log, note, noted};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
enum Shop {
    Carriers,
    Mails,
}

#[derive(Debug, Serialize, Deserialize, Job)]
#[job(queue = Shop::Carriers, name = "carriers.call", retry(max_attempts = 2, backoff = "none"))]
struct Call {
    number: u32,
}

#[derive(Debug, Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "mails.send")]
struct SendMail {
    to: String,
}

#[tokio::test(start_paused = true)]
async fn queues_can_be_inspected_by_variant_or_name() -> anyhow::Result<()> {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Shop>::new(backend.clone()).await?;
    let first = producer.enqueue(&Call { number: 1 }).await?;
    producer.enqueue(&SendMail { to: "ada".into() }).await?;
    assert_eq!((backend.pending(Shop::Carriers).len(), backend.pending("shop.mails").len()), (1, 1));
    let worker = Worker::<Shop>::builder(backend.clone())
        .handler(FnHandler::<Call, _>::new(async |_, ctx: JobContext| match ctx.attempt {
            1 => Err(JobError::retryable_msg("engaged")),
            _ => Ok(()),
        }))
        .handler(FnHandler::<SendMail, _>::new(async |_, _| Ok(())))
        .build()
        .await?;
    drain(&backend, worker).await?;
    assert_eq!(backend.retried(Shop::Carriers)[0].job_id, first);
    assert_eq!(backend.succeeded(Shop::Carriers)[0].attempt, 2);
    assert_eq!((backend.acked("shop.carriers").len(), backend.acked(Shop::Mails).len()), (2, 1));
    assert!(backend.retried(Shop::Mails).is_empty());
    assert_eq!(backend.settled().len(), 3);
    Ok(())
}

#[tokio::test]
async fn inspecting_an_undeclared_queue_panics() {
    // An empty result for a misspelt name would let assertions pass by accident.
    let backend = MemoryBackend::new();
    let producer = Producer::<Shop>::new(Arc::new(backend.clone())).await.unwrap();
    producer.enqueue(&SendMail { to: "ada".into() }).await.unwrap();
    let looks: [&dyn Fn(&str); 9] = [
        &|queue| drop(backend.pending(queue)),
        &|queue| drop(backend.deferred(queue)),
        &|queue| drop(backend.dead_letters(queue)),
        &|queue| drop(backend.malformed(queue)),
        &|queue| drop(backend.acked(queue)),
        &|queue| drop(backend.succeeded(queue)),
        &|queue| drop(backend.retried(queue)),
        &|queue| assert_eq!(backend.unsettled(queue), 0),
        &|queue| assert!(backend.is_idle(&[queue]) || queue == "shop.mails"),
    ];
    let places = Arc::new(Mutex::new(Vec::new()));
    let (log, hook) = (places.clone(), std::panic::take_hook());
    std::panic::set_hook(Box::new(move |panic| {
        if panic.location().is_some_and(|at| at.file() == file!()) {
            note(&log, panic.location().map(|at| at.line()));
        }
        hook(panic);
    }));
    for look in looks {
        look("shop.mails");
        let panic = std::panic::catch_unwind(AssertUnwindSafe(|| look("mails"))).expect_err("looked");
        let message = panic.downcast::<String>().unwrap();
        assert!(message.starts_with("queue `mails` was never declared"), "{message}");
        assert!(message.ends_with("declared: `shop.carriers`, `shop.mails`"), "{message}");
    }
    assert_eq!(noted(&places).len(), 9, "each is told with the line of the look");
    assert!(backend.queue_config("mails").is_none() && backend.queue_config(Shop::Mails).is_some());
}

#[tokio::test(start_paused = true)]
async fn a_dead_letter_reports_its_attempts() -> anyhow::Result<()> {
    // Also checks that the prelude exports `JobErrorKind`.
    let backend = Arc::new(MemoryBackend::new());
    let options = EnqueueOptions::now().priority(DEFAULT_MAX_PRIORITY);
    Producer::<Shop>::new(backend.clone()).await?.enqueue_with(&Call { number: 1 }, options).await?;
    let dead = Log::<DeadLetter>::default();
    let hook = dead.clone();
    let worker = Worker::<Shop>::builder(backend.clone())
        .allow_missing_handlers()
        .handler(FnHandler::<Call, _>::new(async |_, _| Err(JobError::retryable_msg("engaged"))))
        .layer(async |ctx: JobContext, next: Next| {
            let result = next.run(ctx).await;
            assert!(matches!(result.as_ref().map_err(JobError::kind), Err(JobErrorKind::Retryable)));
            result
        })
        .on_dead_letter(FnDeadLetterHook::new(move |dead| {
            note(&hook, dead);
            std::future::ready(())
        }))
        .build()
        .await?;
    drain(&backend, worker).await?;
    let dead = noted(&dead);
    assert_eq!((dead[0].attempts(), dead[0].max_attempts), (2, 2));
    assert_eq!(dead[0].envelope, backend.dead_letters(Shop::Carriers)[0].0);
    Ok(())
}
