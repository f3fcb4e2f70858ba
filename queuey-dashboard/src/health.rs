//! The view of the doctor's findings.

use std::cmp::Reverse;

use queuey_ops::{Finding, Management, Severity, examine_all};
use serde::Serialize;

use crate::{broker::Broker, hidden::Hidden, outbox::Outbox};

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

impl Health {
    /// Counts the checks with this state.
    pub(crate) fn count(&self, state: &str) -> u64 {
        self.checks.iter().filter(|check| check.state == state).count() as u64
    }
}

pub(crate) async fn load(
    broker: &Broker,
    management: Option<&Management>,
    outbox: Option<&Outbox>,
    hidden: &Hidden,
) -> Health {
    let survey = match outbox {
        Some(outbox) => Some(outbox.survey().await),
        None => None,
    };
    let survey = survey
        .as_ref()
        .map(|survey| survey.as_deref().map(|survey| &**survey).map_err(|failure| &*failure.message));
    let mut findings = examine_all(&*broker.backend, management, &broker.known, survey).await;
    // Monitors of `api/health` rely on this state, as scripts rely on the exit code of `doctor`.
    for finding in findings.iter_mut().filter(|finding| finding.lacks_worker) {
        finding.severity = Severity::Problem;
    }
    findings.sort_by_key(|finding| Reverse((finding.lacks_worker, finding.severity)));
    Health { checks: findings.into_iter().map(|finding| to_check(finding, hidden)).collect() }
}

fn to_check(mut finding: Finding, hidden: &Hidden) -> Check {
    if let Some(without_keys) = finding.without_keys.take().filter(|_| !hidden.is_empty()) {
        finding = *without_keys;
    }
    Check {
        state: finding.severity.as_str(),
        about: finding.about,
        detail: finding.facts,
        remedy: finding.advice,
    }
}
