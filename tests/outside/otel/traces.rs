//! Spans of a job from enqueue to settlement.

use std::time::Duration;

use opentelemetry::trace::TracerProvider;
use queuey::{Error, prelude::*};
use queuey_otel::Traces;
use queuey_tests::{Running, queue_set, until};
use tracing::{Instrument, info_span};

use super::recorded::{attribute, lines, recorded};

const SECOND: Duration = Duration::from_secs(1);

queue_set!(Set {
    Work: |queue| queue.retry(RetryPolicy::fixed(3, 2 * SECOND)),
    Aborted,
    Many,
    Followed: |queue| queue.retry(RetryPolicy::fixed(2, SECOND)),
});

/// A job that fails, defers and is then dead-lettered.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "work")]
struct Task {
    secret: String,
}

async fn run(_: Task, ctx: JobContext) -> JobResult {
    tracing::info!("a line of a handler");
    match (ctx.attempt, ctx.deferrals) {
        (1, _) => Err(JobError::retryable_msg("once")),
        (_, 0) => Err(JobError::deferred(3 * SECOND)),
        _ => Err(JobError::fatal_msg("for good")),
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_is_followed_from_its_enqueue_to_its_dead_letter() {
    let recorded = recorded();
    let (backend, queue) = (Arc::new(MemoryBackend::new()), Set::Work.name());
    let traces = Traces::new().system("memory");
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap().with_propagator(traces.clone());
    let options = EnqueueOptions::now().correlation_id("order 7");
    let task = Task { secret: "hunter2".to_owned() };
    let enqueue = producer.enqueue_with(&task, options).instrument(info_span!("request"));
    let id = enqueue.await.unwrap();
    let builder = Worker::<Set>::builder(backend.clone()).handler(FnHandler::<Task, _>::new(run));
    let worker = Running::start(builder.propagator(traces)).await;
    worker.until_ended(1).await;
    worker.stop().await;

    let spans = recorded.of(queue);
    let shown: Vec<_> = spans.iter().flat_map(|span| lines(span, queue)).collect();
    let golden = include_str!("golden/job.txt");
    assert_eq!(shown.join("\n"), golden.trim_end());

    // The first run joins the request's trace. Later runs start new traces that link to the enqueue.
    let (request, enqueue) = (recorded.named("request"), &spans[0]);
    assert_eq!(enqueue.parent_span_id, request.span_context.span_id());
    assert_eq!(spans[1].parent_span_id, enqueue.span_context.span_id());
    assert_eq!(spans[1].span_context.trace_id(), request.span_context.trace_id());
    for later in &spans[2..] {
        assert_ne!(later.span_context.trace_id(), request.span_context.trace_id());
        assert_eq!(later.links.iter().next().unwrap().span_context.span_id(), enqueue.span_context.span_id());
    }
    for span in &spans {
        assert_eq!(attribute(span, "messaging.message.id"), Some(id.to_string()));
        assert!(!format!("{span:?}").contains("hunter2"), "{span:?}");
    }
    assert!(spans[2..].iter().all(|span| attribute(span, "queuey.queue_seconds").as_deref() == Some("0")));
    // The dead letter keeps the trace context.
    let (dead, _) = backend.dead_letters(Set::Work).remove(0);
    assert_eq!(dead.trace.unwrap().parent_id(), enqueue.span_context.span_id().to_string());
    // The handler's log lines carry the trace id.
    for run in &spans[1..] {
        let trace = format!("trace_id={}", run.span_context.trace_id());
        assert_eq!(recorded.log.lines_with(&["a line of a handler", &trace]), 1, "{trace}");
    }
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Aborted, name = "hangs")]
struct Hangs;

#[tokio::test(start_paused = true)]
async fn an_aborted_run_has_a_root_span_with_its_outcome() {
    let recorded = recorded();
    let backend = Arc::new(MemoryBackend::new());
    Producer::<Set>::new(backend.clone()).await.unwrap().enqueue(&Hangs).await.unwrap();
    let worker = Worker::<Set>::builder(backend)
        .handler(FnHandler::<Hangs, _>::new(async |_, _| std::future::pending().await))
        .allow_missing_handlers()
        .propagator(Traces::new())
        .build()
        .await
        .unwrap();
    let (handle, running) = (worker.handle(), tokio::spawn(worker.run().instrument(info_span!("server"))));
    until("it runs", || handle.stats().started == 1).await;
    handle.shutdown();
    running.await.unwrap().unwrap();
    let spans = recorded.of(Set::Aborted.name());
    let outcomes: Vec<_> = spans.iter().map(|span| attribute(span, "queuey.outcome").unwrap()).collect();
    assert_eq!(outcomes, ["aborted"]);
    assert_eq!(lines(&spans[0], Set::Aborted.name())[0], "process Q, Consumer, unset, root with 0 links");
    assert_eq!(attribute(&recorded.named("server"), "queuey.outcome"), None);
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Many, name = "one")]
struct One(u32);

#[tokio::test]
async fn several_jobs_are_enqueued_in_one_span_which_says_what_went_wrong() {
    let recorded = recorded();
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap().with_propagator(Traces::new());
    producer.try_enqueue_many(&[One(1), One(2), One(3)]).await.unwrap();
    backend.close().await.unwrap();
    let refused = producer.enqueue(&One(4)).await.unwrap_err();
    assert!(matches!(refused, Error::ShutDown), "{refused}");
    let spans = recorded.of(Set::Many.name());
    assert_eq!(attribute(&spans[0], "messaging.batch.message_count").as_deref(), Some("3"));
    let parent = spans[0].span_context.span_id().to_string();
    let jobs = backend.pending(Set::Many);
    assert!(jobs.iter().all(|job| job.trace.as_ref().unwrap().parent_id() == parent));
    assert_eq!(
        lines(&spans[1], Set::Many.name())[0],
        "enqueue Q, Producer, error: shut_down, root with 0 links"
    );
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Followed, name = "fails")]
struct Fails;

#[tokio::test(start_paused = true)]
async fn settlement_spans_are_recorded_when_enabled() {
    let recorded = recorded();
    let backend = Arc::new(MemoryBackend::new());
    Producer::<Set>::new(backend.clone()).await.unwrap().enqueue(&Fails).await.unwrap();
    let fails = FnHandler::<Fails, _>::new(async |_, _| Err(JobError::retryable_msg("no")));
    let traces = Traces::new().settlement_spans(recorded.provider.tracer("tests"));
    let worker = Running::start(Worker::<Set>::builder(backend).handler(fails).propagator(traces)).await;
    worker.until_ended(1).await;
    worker.stop().await;
    let queue = Set::Followed.name();
    let spans = recorded.of(queue);
    let names: Vec<_> = spans.iter().map(|span| span.name.replace(queue, "Q")).collect();
    assert_eq!(names, ["retry Q", "process Q", "dead_letter Q", "process Q"]);
    for pair in spans.chunks(2) {
        assert_eq!(pair[0].parent_span_id, pair[1].span_context.span_id());
        assert_eq!(pair[0].span_kind, opentelemetry::trace::SpanKind::Client);
    }
}
