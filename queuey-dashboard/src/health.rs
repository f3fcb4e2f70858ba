//! The view of the doctor's findings.

use std::cmp::Reverse;

use queuey_ops::{Finding, Severity, examine_all};
use serde::Serialize;

use crate::{broker::Broker, outbox::Outbox};

/// First words of the advice with which the text of a finding ends.
const ADVICE_OPENERS: [&str; 10] = [
    "check ",
    "declare ",
    "free ",
    "grant ",
    "narrow ",
    "run ",
    "set ",
    "upgrade ",
    "`runbook.md` ",
    "`retry-in-place.md` ",
];

#[derive(Debug, Serialize)]
pub(crate) struct Health {
    /// The checks, problems first.
    pub(crate) checks: Vec<Check>,
}

#[derive(Debug, Serialize)]
pub(crate) struct Check {
    /// `fine`, `unseen`, `warning` or `problem`.
    pub(crate) state: &'static str,
    pub(crate) about: &'static str,
    pub(crate) detail: String,
    pub(crate) remedy: Option<String>,
}

pub(crate) async fn load(broker: &Broker, outbox: Option<&Outbox>) -> Health {
    let survey = match outbox {
        Some(outbox) => Some(outbox.survey().await),
        None => None,
    };
    let survey = survey.as_ref().map(|survey| survey.as_deref().map_err(|failure| &*failure.message));
    let mut findings = examine_all(&*broker.backend, broker.management.as_ref(), &broker.known, survey).await;
    // Monitors of `api/health` rely on this state, as scripts rely on the exit code of `doctor`.
    for finding in findings.iter_mut().filter(|finding| finding.lacks_worker) {
        finding.severity = Severity::Problem;
    }
    findings.sort_by_key(|finding| Reverse((finding.lacks_worker, finding.severity)));
    Health { checks: findings.iter().map(to_check).collect() }
}

fn to_check(finding: &Finding) -> Check {
    let (detail, advice) = match finding.advice.as_deref() {
        Some(advice) => (finding.detail.trim_end_matches(advice).trim_end_matches("; "), Some(advice)),
        None => split_advice(&finding.detail),
    };
    let fallback = match (finding.severity, finding.about) {
        (Severity::Unseen, "management") => Some(
            "enable the plugin `rabbitmq_management`, and pass its address to `--mgmt-url` or `Dashboard::management`",
        ),
        (Severity::Problem, "version") => Some("use a tested version of RabbitMQ"),
        (Severity::Problem, "connection") => Some("check the broker and the network"),
        _ => None,
    };
    let remedy = advice.or(fallback).map(str::to_owned);
    Check { state: finding.severity.as_str(), about: finding.about, detail: detail.to_owned(), remedy }
}

/// Splits the text of a finding before its advice, if it has any.
fn split_advice(text: &str) -> (&str, Option<&str>) {
    let mut splits = text.match_indices([':', ';']).map(|(at, _)| (&text[..at], text[at + 1..].trim_start()));
    let split = splits.find(|(_, rest)| ADVICE_OPENERS.iter().any(|opener| rest.starts_with(opener)));
    split.map_or((text, None), |(detail, advice)| (detail, Some(advice)))
}
