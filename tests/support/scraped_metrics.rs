//! Metrics as a scraper reads them.

use std::sync::LazyLock;

use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};

static RECORDER: LazyLock<PrometheusHandle> = LazyLock::new(|| {
    PrometheusBuilder::new().install_recorder().expect("no test brings a recorder of its own")
});

/// Snapshot of this process's metrics in the Prometheus text format.
#[derive(Debug)]
pub struct Scraped(String);

impl Scraped {
    /// Installs the recorder. Call it before building producers or workers.
    pub fn begin() {
        LazyLock::force(&RECORDER);
    }

    /// Takes a snapshot.
    pub fn now() -> Self {
        Scraped(RECORDER.render())
    }

    /// The sum of all series of a metric that have these labels, written as `outcome="dead"`.
    pub fn sum(&self, metric: &str, labels: &[&str]) -> f64 {
        let series = self.0.lines().filter(|line| !line.starts_with('#'));
        let of_metric = series.filter_map(|line| {
            let rest = line.strip_prefix(metric)?;
            let (found, value) = rest.rsplit_once(' ')?;
            let is_wanted = matches!(found.chars().next(), None | Some('{'))
                && labels.iter().all(|label| found.contains(label));
            is_wanted.then(|| value.parse::<f64>().expect("a value is a number"))
        });
        of_metric.sum()
    }

    /// Returns the raw text.
    pub fn text(&self) -> &str {
        &self.0
    }
}
