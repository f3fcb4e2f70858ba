//! `queuey doctor`.

use queuey_ops::{Finding, Severity, examine_outbox, examine_with};
use serde_json::json;

use crate::{Context, Exit, Result};

const COLUMNS: [&str; 3] = ["state", "about", "detail"];

pub(crate) async fn run(context: &Context) -> Result<Exit> {
    let database = context.optional_database()?;
    let backend = context.connect().await?;
    let mut findings = examine_with(&backend, Some(&context.management()?), &context.known_queues).await;
    if let Some(database) = database {
        let survey = database.survey().await;
        let survey = survey.as_ref().map_err(|failure| &*failure.why);
        findings.extend(examine_outbox(&backend, survey, &context.known_queues).await);
    }
    let object = |finding: &Finding| json!({ "state": finding.severity.as_str(), "about": finding.about, "detail": finding.detail });
    context.output.list(&COLUMNS, findings.iter().map(object))?;
    let has_problem = findings.iter().any(|finding| finding.severity == Severity::Problem);
    Ok(if has_problem { Exit::ProblemFound } else { Exit::Done })
}
