//! The health checks of the layers of a store.

use std::time::{Duration, UNIX_EPOCH};

use crate::{
    Check,
    control::{Problem, ProblemKind},
    handler::layer::Layers,
    monitoring::health::HealthCheck,
    worker::settings::Settings,
};

/// Returns the checks `tracker` and `once`. Health shows each of them only during a problem.
pub(crate) fn store_checks(settings: &Settings) -> [HealthCheck; 2] {
    let tracker = settings.tracker_health.clone();
    let keys = settings.key_health.clone();
    let layers = settings.layers.clone();
    [
        HealthCheck::new(move || tracker.check("tracker")),
        HealthCheck::new(move || first_failure(&layers).or_else(|| keys.check("once"))),
    ]
}

fn first_failure(layers: &Layers) -> Option<Check> {
    let (since_ms, detail) = layers.iter().find_map(|layer| layer.store()?.failure())?;
    let since = UNIX_EPOCH + Duration::from_millis(since_ms);
    Some(Check::degraded("once", since, Problem::new(ProblemKind::Database, detail)))
}
