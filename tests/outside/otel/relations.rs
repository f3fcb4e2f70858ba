//! Trace membership of late runs, concurrent runs, and jobs retried by older workers.

use std::{sync::Mutex, time::Duration};

use opentelemetry::{Context, TraceId, trace::TraceContextExt};
use queuey::{Envelope, prelude::*};
use queuey_otel::{Relation, Traces};
use queuey_tests::{Running, queue_set, until};
use tracing::{Instrument, info_span};

use super::recorded::recorded;

const SECOND: Duration = Duration::from_secs(1);

queue_set!(Set { Late, Older: |queue| queue.retry(RetryPolicy::fixed(2, SECOND)), Beside });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Late, name = "late")]
struct Late;

#[tokio::test(start_paused = true)]
async fn a_run_that_starts_within_a_minute_is_a_child() {
    let recorded = recorded();
    let table = [
        (Relation::Auto, 59, true),
        (Relation::Auto, 61, false),
        (Relation::Parent, 3_600, true),
        (Relation::Link, 0, false),
    ];
    for (run, (relation, wait, is_child)) in table.into_iter().enumerate() {
        let backend = Arc::new(MemoryBackend::new());
        let traces = Traces::new().relation(relation);
        let producer = Producer::<Set>::new(backend.clone()).await.unwrap().with_propagator(traces.clone());
        producer.enqueue(&Late).await.unwrap();
        tokio::time::advance(wait * SECOND).await;
        let done = FnHandler::<Late, _>::new(async |_, _| Ok(()));
        let worker = Running::start(Worker::<Set>::builder(backend).handler(done).propagator(traces)).await;
        worker.until_ended(1).await;
        worker.stop().await;
        let spans = recorded.of(Set::Late.name());
        let (enqueue, process) = (&spans[2 * run], &spans[2 * run + 1]);
        let is_in_trace = process.span_context.trace_id() == enqueue.span_context.trace_id();
        let links = usize::from(!is_child);
        assert_eq!((is_in_trace, process.links.len()), (is_child, links), "{relation:?} after {wait} s");
    }
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Older, name = "older")]
struct Older;

#[tokio::test(start_paused = true)]
async fn a_worker_that_does_not_know_the_fields_keeps_the_trace_over_a_retry() {
    let recorded = recorded();
    let (producing, older, newer) = (MemoryBackend::new(), MemoryBackend::new(), MemoryBackend::new());
    let producer = Producer::<Set>::new(Arc::new(producing.clone())).await.unwrap();
    producer.with_propagator(Traces::new()).enqueue(&Older).await.unwrap();
    // Renaming the field simulates an older worker that doesn't know `traceparent`.
    let renamed = |job: &Envelope, from: &str, to: &str| {
        let text = String::from_utf8(job.to_bytes()).unwrap();
        assert!(text.contains(from), "{text}");
        Envelope::from_bytes(text.replace(from, to).as_bytes()).unwrap()
    };
    let unknown = renamed(&producing.pending(Set::Older)[0], "traceparent", "not_known");
    assert_eq!(unknown.trace, None);

    let fails = FnHandler::<Older, _>::new(async |_, _| Err(JobError::retryable_msg("no")));
    let worker = Running::start(Worker::<Set>::builder(Arc::new(older.clone())).handler(fails)).await;
    older.publish(&unknown, None).await.unwrap();
    until("it is retried", || worker.stats().retried == 1).await;
    let retry = renamed(&older.deferred(Set::Older)[0], "not_known", "traceparent");
    worker.stop().await;

    let done = FnHandler::<Older, _>::new(async |_, _| Ok(()));
    let builder = Worker::<Set>::builder(Arc::new(newer.clone())).handler(done).propagator(Traces::new());
    let worker = Running::start(builder).await;
    newer.publish(&retry, None).await.unwrap();
    worker.until_ended(1).await;
    worker.stop().await;
    let spans = recorded.of(Set::Older.name());
    let link = spans[1].links.iter().next().unwrap();
    assert_eq!(link.span_context.span_id(), spans[0].span_context.span_id());
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Beside, name = "beside")]
struct Beside(usize);

fn current_trace() -> TraceId {
    Context::current().span().span_context().trace_id()
}

#[tokio::test(start_paused = true)]
async fn jobs_that_run_at_the_same_time_keep_their_traces_apart() {
    const JOBS: usize = 8;
    let (recorded, seen) = (recorded(), Arc::new(Mutex::new(vec![Vec::new(); JOBS])));
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap().with_propagator(Traces::new());
    let mut asked = Vec::new();
    for job in 0..JOBS {
        let request = async {
            asked.push(current_trace());
            producer.enqueue(&Beside(job)).await.unwrap();
        };
        request.instrument(info_span!("request of one")).await;
    }
    let see = FnHandler::<Beside, _>::with(
        seen.clone(),
        async |seen: Arc<Mutex<Vec<Vec<TraceId>>>>, job: Beside, _| {
            for turn in 0..5 {
                // Interleave the jobs in a different order each time.
                tokio::time::sleep(Duration::from_millis((7 * job.0 as u64 + turn) % 5 + 1)).await;
                let within = async { current_trace() }.instrument(info_span!("within")).await;
                seen.lock().unwrap()[job.0].extend([current_trace(), within]);
            }
            Ok(())
        },
    );
    let worker = Running::start(Worker::<Set>::builder(backend).handler(see).propagator(Traces::new())).await;
    worker.until_ended(JOBS as u64).await;
    worker.stop().await;
    let expected: Vec<_> = asked.iter().map(|trace| vec![*trace; 10]).collect();
    assert_eq!(*seen.lock().unwrap(), expected);
    assert_eq!(recorded.of(Set::Beside.name()).len(), 2 * JOBS);
}
