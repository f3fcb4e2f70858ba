//! The alerts, dashboard and guide match the metrics that queuey emits.

use std::{collections::BTreeSet, fs, path::PathBuf};

use queuey::metrics::SECONDS;
use queuey_core::metrics::{ALL, Kind};
use queuey_syntax::auxiliary::Auxiliary::{self, *};
use regex::Regex;

use crate::{auxiliary_queues::sample, links::Page};

/// Queues whose messages wait for a worker.
const CONSUMED_QUEUES: [&str; 5] =
    ["app.mails", "app.mails.s16.12", "app.mails.intake.welcome", "app.state", "app.deadlines"];

pub(crate) fn read(path: &str) -> String {
    let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../..");
    fs::read_to_string(root.join(path)).unwrap()
}

/// Returns the queuey metrics named in `text`, without histogram suffixes.
fn named(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let ours = words.filter(|word| word.starts_with("queuey_") || word.starts_with("messaging_"));
    ours.map(|word| {
        ["_bucket", "_sum", "_count"].iter().find_map(|end| word.strip_suffix(end)).unwrap_or(word)
    })
    .collect()
}

/// Returns the names of all metrics. `queuey-sqlx` has no public list, so its source is read.
fn emitted() -> BTreeSet<String> {
    let source = read("queuey-sqlx/src/feature/counters.rs");
    let literals = source.split('"').skip(1).step_by(2).filter(|text| text.starts_with("queuey_"));
    ALL.iter().map(|metric| metric.name).chain(literals).map(str::to_owned).collect()
}

#[test]
fn alerts_and_dashboard_name_metrics_that_exist() {
    let exist = emitted();
    let dashboard = read("ops/grafana.json");
    serde_json::from_str::<serde_json::Value>(&dashboard).unwrap();
    for file in ["ops/alerts.yml", "ops/alerts.test.yml", "ops/grafana.json", "docs/recipes/autoscaling.md"] {
        let text = read(file);
        let unknown: Vec<_> = named(&text).into_iter().filter(|name| !exist.contains(*name)).collect();
        assert!(unknown.is_empty(), "{file}: {unknown:?}");
    }
}

#[test]
fn the_dashboard_shows_every_metric_and_the_guide_explains_it() {
    for (file, text) in
        [("grafana.json", read("ops/grafana.json")), ("observing.md", read("docs/operating/observing.md"))]
    {
        let named = named(&text);
        let missing: Vec<_> = emitted().into_iter().filter(|name| !named.contains(&**name)).collect();
        assert!(missing.is_empty(), "{file}: {missing:?}");
    }
}

#[test]
fn every_alert_leads_to_a_section_that_says_what_to_do() {
    let alerts = read("ops/alerts.yml");
    let links = Vec::from_iter(alerts.lines().filter_map(|line| line.trim().strip_prefix("runbook: ")));
    assert_eq!(links.len(), alerts.matches("- alert:").count());
    for link in links {
        let (page, anchor) = link.split_once('#').unwrap();
        assert!(Page::read(&read(page)).anchors.contains(anchor), "{link}");
    }
}

/// Asserts that the matcher `queue!~` of `query` excludes the auxiliary queues and keeps the consumed queues.
/// Returns its pattern, anchored as in Prometheus.
fn assert_excludes_auxiliary_queues(query: &str) -> Regex {
    let (_, rest) = query.split_once("queue!~\"").unwrap_or_else(|| panic!("excludes no queue: {query}"));
    let pattern = rest.split_once('"').unwrap().0.replace(r"\\", r"\");
    let excluded = Regex::new(&format!("^(?:{pattern})$")).unwrap();
    assert!(!CONSUMED_QUEUES.iter().any(|name| excluded.is_match(name)), "{query}");
    for kind in Auxiliary::KINDS {
        let is_excluded = match kind {
            Shard(..) | Intake(_) => false,
            // These keep messages without a consumer, or their messages are not jobs.
            DeadLetters | Hold(_) | Level(_) | KeyedLevel | Schedules | Permits | ShardState
            | ShardCounts => true,
            FormerNames | ControlLog | CancelLog | CancelPacks | SlowLink => true,
            // These are always empty.
            PauseMarker | RunLock(_) | Scan | NextScan => continue,
        };
        assert_eq!(excluded.is_match(&sample(kind)), is_excluded, "{kind:?} in {query}");
    }
    excluded
}

#[test]
fn alerts_exclude_auxiliary_queues() {
    let alerts = read("ops/alerts.yml");
    let is_about_one_kind = |rule: &str| rule.contains(r#"{queue=~".*\\."#);
    // Workers report their jobs only for work queues, so a join with that metric needs no pattern.
    let queries = Vec::from_iter(alerts.split("- alert:").skip(1).filter(|rule| {
        rule.contains("rabbitmq_detailed_queue_")
            && !rule.contains("and on (queue) max_over_time(queuey_worker_jobs")
            && !is_about_one_kind(rule)
    }));
    assert!(!queries.is_empty());
    for query in queries {
        assert!(assert_excludes_auxiliary_queues(query).is_match("app.parked"), "{query}");
    }
}

#[test]
fn the_dashboard_excludes_auxiliary_queues() {
    let dashboard = read("ops/grafana.json");
    let queries = Vec::from_iter(dashboard.lines().filter(|line| line.contains("rabbitmq_detailed_queue_")));
    assert!(!queries.is_empty());
    for query in queries {
        assert_excludes_auxiliary_queues(&query.replace("\\\"", "\""));
    }
}

#[test]
fn outbox_gauges_are_never_added_up_over_relays() {
    let text = read("ops/alerts.yml") + &read("ops/grafana.json");
    for gauge in [
        "queuey_outbox_rows",
        "queuey_outbox_set_aside",
        "queuey_outbox_lag_seconds",
        "queuey_outbox_key_wait_seconds",
    ] {
        let queries: Vec<_> = text.lines().filter(|line| line.contains(gauge)).collect();
        assert!(!queries.is_empty() && queries.iter().all(|query| !query.contains("sum")), "{queries:#?}");
    }
}

#[test]
fn a_single_dead_letter_triggers_an_alert() {
    let alerts = read("ops/alerts.yml");
    let (_, alert) = alerts.split_once("alert: QueueyJobDied").unwrap();
    assert!(alert.lines().nth(1).unwrap().ends_with("> 0"), "{alert}");
}

#[test]
fn the_dashboard_lists_queues_that_no_measured_process_publishes_to() {
    let dashboard: serde_json::Value = serde_json::from_str(&read("ops/grafana.json")).unwrap();
    let variables = dashboard["templating"]["list"].as_array().unwrap();
    let queues = variables.iter().find(|variable| variable["name"] == "queue").unwrap();
    let query = queues["query"]["query"].as_str().unwrap();
    for metric in ["messaging_client_consumed_messages_total", "rabbitmq_detailed_queue_messages_ready"] {
        assert!(query.contains(metric), "{query}");
    }
}

#[test]
fn latency_buckets_are_narrow_and_include_five_minutes() {
    // A quantile is only as precise as its bucket.
    let minutes: Vec<f64> = SECONDS.into_iter().filter(|bound| (60.0..=1800.0).contains(bound)).collect();
    assert!(minutes.windows(2).all(|pair| pair[1] <= 2.5 * pair[0]), "{minutes:?}");
    // Users' alert rules refer to this bucket.
    assert!(minutes.contains(&300.0), "{minutes:?}");
}

#[test]
fn exactly_the_counters_end_in_total() {
    for metric in ALL {
        assert_eq!(metric.name.ends_with("_total"), metric.kind == Kind::Counter, "{metric:?}");
    }
}
