//! Records the spans of this process and renders them for comparison.

use std::sync::LazyLock;

use opentelemetry::{
    KeyValue, SpanId,
    trace::{Status, TracerProvider},
};
use opentelemetry_sdk::trace::{InMemorySpanExporter, SdkTracerProvider, SpanData};
use queuey_tests::Captured;
use tracing_subscriber::prelude::*;

/// Spans and logs of all tests. Each test finds its spans by queue name.
pub(crate) struct Recorded {
    spans: InMemorySpanExporter,
    pub(crate) log: Captured,
    pub(crate) provider: SdkTracerProvider,
}

static RECORDED: LazyLock<Recorded> = LazyLock::new(|| {
    let (spans, log) = (InMemorySpanExporter::default(), Captured::default());
    let provider = SdkTracerProvider::builder().with_simple_exporter(spans.clone()).build();
    let layer = tracing_opentelemetry::layer()
        .with_tracer(provider.tracer("tests"))
        .with_location(false)
        .with_target(false)
        .with_threads(false)
        .with_tracked_inactivity(false);
    let lines = tracing_subscriber::fmt::layer().with_writer(log.clone()).with_ansi(false);
    tracing_subscriber::registry().with(layer).with(lines).init();
    Recorded { spans, log, provider }
});

/// Returns the recorder, installing it on first use. Call it before creating spans.
pub(crate) fn recorded() -> &'static Recorded {
    &RECORDED
}

impl Recorded {
    /// The spans that name this queue, in the order in which they ended.
    pub(crate) fn of(&self, queue: &str) -> Vec<SpanData> {
        let all = self.spans.get_finished_spans().unwrap();
        all.into_iter().filter(|span| span.name.ends_with(&format!(" {queue}"))).collect()
    }

    /// The span of this name that ended last.
    pub(crate) fn named(&self, name: &str) -> SpanData {
        let all = self.spans.get_finished_spans().unwrap();
        all.into_iter().rfind(|span| span.name == name).unwrap_or_else(|| panic!("no span `{name}`"))
    }
}

/// Attributes left out of comparisons, because `tracing` adds them or they vary between runs.
const LEFT_OUT: [&str; 8] = [
    "job_id",
    "job_type",
    "queue",
    "attempt",
    "trace_id",
    "level",
    "messaging.message.id",
    "queuey.queue_seconds",
];

/// Formats attributes as sorted `key=value` strings, omitting `LEFT_OUT`.
fn shown(attributes: &[KeyValue]) -> Vec<String> {
    let seen = attributes.iter().filter(|attribute| !LEFT_OUT.contains(&attribute.key.as_str()));
    let mut texts: Vec<_> = seen.map(|attribute| format!("{}={}", attribute.key, attribute.value)).collect();
    texts.sort();
    texts
}

/// Renders a span's name, kind, status, relations, attributes and non-log events. `queue` is shown as `Q`.
pub(crate) fn lines(span: &SpanData, queue: &str) -> Vec<String> {
    let status = match &span.status {
        Status::Error { description } => format!("error: {description}"),
        _ => "unset".to_owned(),
    };
    let tied = match (span.parent_span_id, span.links.len()) {
        (SpanId::INVALID, links) => format!("root with {links} links"),
        (_, links) => format!("child with {links} links"),
    };
    let head = format!("{}, {:?}, {status}, {tied}", span.name, span.span_kind);
    let is_ours =
        |event: &&opentelemetry::trace::Event| event.attributes.iter().all(|a| a.key.as_str() != "level");
    let events = span.events.iter().filter(is_ours);
    let events = events.map(|event| format!("  {}: {}", event.name, shown(&event.attributes).join(" ")));
    let said = shown(&span.attributes).into_iter().map(|attribute| format!("  {attribute}"));
    let all = [head].into_iter().chain(said).chain(events);
    all.map(|line| line.replace(queue, "Q")).collect()
}

/// An attribute of a span.
pub(crate) fn attribute(span: &SpanData, name: &str) -> Option<String> {
    span.attributes
        .iter()
        .find(|attribute| attribute.key.as_str() == name)
        .map(|found| found.value.to_string())
}
