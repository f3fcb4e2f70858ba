//! The observer that applies the table of metrics, and caches the series that jobs write to.

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use super::{
    metric::{Metric, NO_QUEUE_LABEL},
    table::{ALL, INITIAL_SERIES, Id, measure},
};
use crate::observe::{Observation, Observer, Scope};

/// The `job_type` label of jobs without a handler. Their real names would make the cardinality unbounded.
const UNHANDLED_JOB_TYPE: &str = "_OTHER";

/// Names and values of the labels of a series.
pub type Labels = [(&'static str, Arc<str>)];

/// Function that writes a value to one series: a metric with fixed labels.
pub type Series = Box<dyn Fn(f64) + Send + Sync>;

/// Function that registers a series with a metrics library.
type Recorder = dyn Fn(&Metric, &Labels) -> Series + Send + Sync;

/// Observer that writes the metrics of the process, of a queue or of a job type.
pub struct MetricsObserver {
    recorder: Arc<Recorder>,
    /// `None` in the observer of the process.
    queue: Option<Arc<str>>,
    /// `None` in the observers of the process and of a queue.
    job_type: Option<Arc<str>>,
    /// First cached series of each metric.
    cache: [OnceLock<Box<CachedSeries>>; ALL.len()],
}

/// Entry of a list that is read without a lock. The list is short, because its label values come from enums.
struct CachedSeries {
    values: Vec<String>,
    series: Series,
    next: OnceLock<Box<CachedSeries>>,
}

impl MetricsObserver {
    /// Creates the observer of the process. `recorder` may be called repeatedly for the same series.
    pub fn new(recorder: impl Fn(&Metric, &Labels) -> Series + Send + Sync + 'static) -> Self {
        let cache = [const { OnceLock::new() }; ALL.len()];
        Self { recorder: Arc::new(recorder), queue: None, job_type: None, cache }
    }

    fn scoped(&self, queue: &str, job_type: Option<&str>) -> Self {
        let queue = Some(queue.into());
        let job_type = job_type.map(Arc::from);
        let cache = [const { OnceLock::new() }; ALL.len()];
        Self { recorder: self.recorder.clone(), queue, job_type, cache }
    }

    /// Returns a series, and registers it on first use.
    #[inline]
    fn cached(&self, id: Id, values: &[&str]) -> &Series {
        let mut link = &self.cache[id as usize];
        loop {
            let entry = link.get_or_init(|| {
                let series = self.register(id, values);
                let values = values.iter().map(ToString::to_string).collect();
                Box::new(CachedSeries { values, series, next: OnceLock::new() })
            });
            if entry.values == values {
                return &entry.series;
            }
            link = &entry.next;
        }
    }

    /// Registers a series. The series discards its values if the metric belongs to another kind of scope.
    fn register(&self, id: Id, values: &[&str]) -> Series {
        let metric = &ALL[id as usize];
        if metric.help.ends_with(NO_QUEUE_LABEL) != self.queue.is_none() {
            return Box::new(|_| {});
        }
        let mut labels = Vec::from_iter(self.queue.clone().map(|queue| ("queue", queue)));
        let mut values = values.iter().copied();
        for &name in metric.labels {
            let value = match name {
                "job_type" => self.job_type.as_deref().or(Some(UNHANDLED_JOB_TYPE)),
                _ => values.next().filter(|value| !value.is_empty()),
            };
            labels.extend(value.map(|value| (name, Arc::from(value))));
        }
        (self.recorder)(metric, &labels)
    }
}

impl Observer for MetricsObserver {
    fn observe(&self, event: &Observation<'_>) {
        use Observation::{Connection, ConsumerRestarted, Delivered, Finished, Published, Settled, Started};
        let has_handler = self.job_type.is_some();
        match *event {
            // A backend has no observers per queue.
            ConsumerRestarted { queue } if self.queue.is_none() => self.scoped(queue, None).observe(event),
            // The series of a connection are cached, because they may hold fractions of a second.
            Published { error: None, .. }
            | Delivered { .. }
            | Observation::ChainContinued { .. }
            | Observation::QuestionEnded { .. }
            | Started { .. }
            | Finished { .. }
            | Settled { .. }
            | Connection { .. } => {
                measure(event, has_handler, |id, value, values| self.cached(id, values)(value));
            }
            // An exporter may remove an idle series, so rare events register theirs each time.
            _ => measure(event, has_handler, |id, value, values| self.register(id, values)(value)),
        }
    }

    fn within(&self, scope: Scope<'_>) -> Option<Arc<dyn Observer>> {
        let scoped = match scope {
            Scope::Queue(queue) => self.scoped(queue, None),
            Scope::Job { queue, job_type } => self.scoped(queue, Some(job_type)),
        };
        for &(id, values) in INITIAL_SERIES {
            let _ = scoped.cached(id, values);
        }
        // The zero lets a chart tell a healthy type from one without a worker.
        if scoped.job_type.is_some() {
            scoped.register(Id::Failing, &[])(0.0);
        }
        Some(Arc::new(scoped))
    }
}

impl fmt::Debug for MetricsObserver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Metrics")
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::mpsc, time::Duration};

    use super::*;
    use crate::{Error, observe::Operation};

    #[test]
    fn labels_come_from_the_scope_and_from_the_event() {
        let (sender, written) = mpsc::channel();
        let process = MetricsObserver::new(move |metric, labels| {
            let (sender, labels, name) = (sender.clone(), format!("{labels:?}"), metric.name);
            Box::new(move |_| sender.send((name, labels.clone())).unwrap())
        });
        let queue = process.within(Scope::Queue("q")).unwrap();
        let published =
            |operation, error| Observation::Published { queue: "q", operation, took: Duration::ZERO, error };
        process.observe(&published(Operation::Defer, None));
        process.observe(&Observation::ConsumerRestarted { queue: "other" });
        queue.observe(&published(Operation::Enqueue, None));
        queue.observe(&published(Operation::Retry, None));
        queue.observe(&published(Operation::Retry, Some(&Error::NotConnected)));
        let counted = written.try_iter().filter(|(name, _)| name.ends_with("_total"));
        let expected = [
            r#"[("queue", "other")]"#,
            r#"[("queue", "q"), ("operation", "enqueue")]"#,
            r#"[("queue", "q"), ("operation", "retry")]"#,
            r#"[("queue", "q"), ("operation", "retry"), ("error_type", "not_connected")]"#,
        ];
        assert_eq!(counted.map(|(_, labels)| labels).collect::<Vec<_>>(), expected);
    }
}
