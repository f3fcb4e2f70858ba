//! OpenTelemetry metrics agree with `stats()`.

use std::{collections::BTreeMap, time::Duration};

use opentelemetry::{KeyValue, metrics::MeterProvider};
use opentelemetry_sdk::metrics::{
    InMemoryMetricExporter, SdkMeterProvider,
    data::{AggregatedMetrics, Metric, MetricData},
};
use queuey::{Envelope, prelude::*};
use queuey_core::metrics::ALL;
use queuey_otel::Metrics;
use queuey_tests::{Running, queue_set};

const SECOND: Duration = Duration::from_secs(1);

queue_set!(Set { Work: |queue| queue.retry(RetryPolicy::fixed(2, SECOND)).max_deferrals(1) });

/// A job whose variant selects its outcome.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "work")]
enum End {
    Done,
    Discarded,
    Fatal,
    Exhausted,
    DeferredTooOften,
    HandedBack,
}

async fn run(end: End, _: JobContext) -> JobResult {
    tokio::time::sleep(SECOND).await;
    match end {
        End::Done => Ok(()),
        End::Discarded => Err(JobError::discard_msg("not wanted")),
        End::Fatal => Err(JobError::fatal_msg("for good")),
        End::Exhausted => Err(JobError::retryable_msg("again")),
        End::DeferredTooOften => Err(JobError::deferred(SECOND)),
        End::HandedBack => Err(JobError::requeue()),
    }
}

/// The latest export: labels and value of each series, by metric name.
struct Exported(BTreeMap<String, Vec<(Vec<KeyValue>, f64)>>);

impl Exported {
    fn of(provider: &SdkMeterProvider, exporter: &InMemoryMetricExporter) -> Self {
        provider.force_flush().unwrap();
        let last = exporter.get_finished_metrics().unwrap().pop().unwrap();
        let metrics = last.scope_metrics().flat_map(|scope| scope.metrics());
        Exported(metrics.map(|metric| (metric.name().to_owned(), series(metric))).collect())
    }

    /// Sums the series that have all `labels`. A histogram contributes its sample count.
    fn sum(&self, metric: &str, labels: &[(&str, &str)]) -> u64 {
        let has = |all: &[KeyValue], (key, value): &(&str, &str)| {
            all.iter().any(|label| label.key.as_str() == *key && label.value.as_str() == *value)
        };
        let all = self.0.get(metric).into_iter().flatten();
        let wanted = all.filter(|(found, _)| labels.iter().all(|label| has(found, label)));
        wanted.map(|(_, value)| *value).sum::<f64>() as u64
    }
}

fn series(metric: &Metric) -> Vec<(Vec<KeyValue>, f64)> {
    macro_rules! points {
        ($data:expr, $value:ident => $number:expr) => {
            match $data {
                MetricData::Sum(sum) => sum
                    .data_points()
                    .map(|point| {
                        let $value = point.value();
                        (point.attributes().cloned().collect(), $number)
                    })
                    .collect(),
                MetricData::Gauge(gauge) => gauge
                    .data_points()
                    .map(|point| {
                        let $value = point.value();
                        (point.attributes().cloned().collect(), $number)
                    })
                    .collect(),
                MetricData::Histogram(histogram) => histogram
                    .data_points()
                    .map(|point| (point.attributes().cloned().collect(), point.count() as f64))
                    .collect(),
                other => panic!("{other:?}"),
            }
        };
    }
    match metric.data() {
        AggregatedMetrics::F64(data) => points!(data, value => value),
        AggregatedMetrics::U64(data) => points!(data, value => value as f64),
        AggregatedMetrics::I64(data) => points!(data, value => value as f64),
    }
}

#[tokio::test(start_paused = true)]
async fn every_outcome_is_counted_as_the_statistics_count_it() {
    let exporter = InMemoryMetricExporter::default();
    let provider = SdkMeterProvider::builder().with_periodic_exporter(exporter.clone()).build();
    let metrics = Metrics::new(&provider.meter("tests")).system("memory");
    let (backend, queue) = (Arc::new(MemoryBackend::new()), Set::Work.name());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap().with_observer(metrics.clone());
    let ends = [End::Done, End::Discarded, End::Fatal, End::Exhausted, End::DeferredTooOften];
    producer.try_enqueue_many(&ends).await.unwrap();
    for payload in ["7", r#""Done""#] {
        let payload = serde_json::value::RawValue::from_string(payload.to_owned()).unwrap();
        let name = if payload.get() == "7" { "work" } else { "nobody.knows" };
        backend.publish(&Envelope::raw(name, queue, payload), None).await.unwrap();
    }
    let builder = Worker::<Set>::builder(backend.clone()).handler(FnHandler::<End, _>::new(run));
    let worker =
        Running::start(builder.concurrency(2).wait_for_handler(Duration::ZERO).observer(metrics)).await;
    worker.until_ended(7).await;
    producer.enqueue(&End::HandedBack).await.unwrap();
    queuey_tests::until("it is handed back", || worker.stats().requeued >= 1).await;
    let stats = worker.handle.clone();
    worker.stop().await;

    let (exported, stats) = (Exported::of(&provider, &exporter), stats.stats());
    let settled = |outcome| exported.sum("queuey.jobs.settled", &[("queue", queue), ("outcome", outcome)]);
    let counted = [
        ("succeeded", stats.succeeded),
        ("retried", stats.retried),
        ("deferred", stats.deferred),
        ("discarded", stats.discarded),
        ("dead", stats.dead_total()),
        ("requeued", stats.requeued),
    ];
    for (outcome, count) in counted {
        assert!(count > 0, "{outcome}");
        assert_eq!(settled(outcome), count, "{outcome}");
    }
    for (cause, count) in &stats.dead {
        assert_eq!(exported.sum("queuey.jobs.settled", &[("cause", cause)]), *count, "{cause}");
    }
    assert_eq!(exported.sum("messaging.process.duration", &[]), stats.started);
    assert_eq!(exported.sum("messaging.client.sent.messages", &[("operation", "enqueue")]), 6);
    assert_eq!(exported.sum("queuey.jobs.settled", &[("job_type", "_OTHER"), ("cause", "no-handler")]), 1);
    // Dashboards for messaging select by these attributes.
    let required = ["messaging.system", "messaging.operation.name", "messaging.destination.name"];
    for (name, series) in exported.0.iter().filter(|(name, _)| name.starts_with("messaging.")) {
        for (labels, _) in series {
            let has = |key: &&str| labels.iter().any(|label| label.key.as_str() == *key);
            assert!(required.iter().all(has), "{name}: {labels:?}");
        }
    }
    let process =
        [("messaging.system", "memory"), ("messaging.destination.name", queue), ("outcome", "succeeded")];
    assert_eq!(exported.sum("messaging.process.duration", &process), stats.succeeded);
    // The gauges return to zero.
    for level in ["queuey.worker.jobs", "queuey.worker.slots"] {
        assert!(exported.0[level].iter().all(|(_, value)| *value == 0.0), "{level}: {:?}", exported.0[level]);
    }
    // Names match those of the `metrics` facade, except for exporter suffixes.
    for name in exported.0.keys() {
        let name = name.replace('.', "_");
        let is_it =
            |known: &&str| ["", "_total", "_seconds"].iter().any(|end| **known == format!("{name}{end}"));
        assert!(ALL.iter().map(|metric| metric.name).any(|known| is_it(&known)), "{name}");
    }
}
