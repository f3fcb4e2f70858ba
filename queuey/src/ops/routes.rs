//! HTTP routes of the health probes.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::{
    Router,
    http::{StatusCode, header::CONTENT_TYPE},
    response::IntoResponse,
    routing::get,
};
use jiff::Timestamp;
use serde_json::json;

use super::Probed;
use crate::worker_monitoring::{Check, CheckState, WorkerHealth};

/// Returns a router for `/live`, `/ready`, `/health` and, if configured, `/metrics`.
///
/// Nest it in your application: `app.nest("/ops", queuey::ops::router(&handle))`. Don't expose it publicly,
/// because responses contain queue names and broker errors.
pub fn router<S: Clone + Send + Sync + 'static>(probed: impl Into<Probed>) -> Router<S> {
    let Probed { health, metrics, .. } = probed.into();
    let (live, ready, all) = (health.clone(), health.clone(), health);
    let router = Router::new()
        .route("/live", get(async move || probe_response(&live(), |health| health.live)))
        .route("/ready", get(async move || probe_response(&ready(), |health| health.ready)))
        .route("/health", get(async move || health_response(&all())));
    match metrics {
        Some(text) => {
            let format = [(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")];
            router.route("/metrics", get(async move || (format, text())))
        }
        None => router,
    }
}

fn status_code(is_healthy: bool) -> StatusCode {
    if is_healthy { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }
}

/// Responds with 200 and `ok`, or with 503 and one line per failed check, which the orchestrator can display.
fn probe_response(health: &WorkerHealth, is_healthy: fn(&WorkerHealth) -> bool) -> impl IntoResponse + use<> {
    let failed = health.checks.iter().filter(|check| check.state == CheckState::Failed);
    let reasons = || failed.map(|check| format!("{}: {}\n", check.name, check.detail)).collect();
    let is_healthy = is_healthy(health);
    (status_code(is_healthy), if is_healthy { "ok\n".to_owned() } else { reasons() })
}

/// Responds with all checks as JSON. The status is 200 if `health.ready` is true, otherwise 503.
fn health_response(health: &WorkerHealth) -> impl IntoResponse + use<> {
    let check = |Check { name, state, since, detail, problems, .. }: &Check| {
        let mut check = json!({ "name": name, "state": state.as_str(), "since": since.and_then(rfc3339), "detail": detail });
        if !problems.is_empty() {
            check["problems"] = json!(problems);
        }
        check
    };
    let checks: Vec<_> = health.checks.iter().map(check).collect();
    let body = json!({ "live": health.live, "ready": health.ready, "checks": checks });
    (status_code(health.ready), [(CONTENT_TYPE, "application/json")], format!("{body:#}\n"))
}

/// Formats `time` in UTC with whole seconds, as in `2026-02-28T23:59:07Z`. `None` if it is too far in the
/// future.
fn rfc3339(time: SystemTime) -> Option<String> {
    let seconds = time.duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO).as_secs();
    Some(Timestamp::from_second(i64::try_from(seconds).ok()?).ok()?.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_formatted_as_rfc3339() {
        for (seconds, text) in [(0, "1970-01-01T00:00:00Z"), (1_772_323_147, "2026-02-28T23:59:07Z")] {
            assert_eq!(rfc3339(UNIX_EPOCH + Duration::from_secs(seconds)).as_deref(), Some(text));
        }
    }
}
