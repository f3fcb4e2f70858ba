//! `queuey doctor`.

use queuey_ops::{Finding, Severity, examine};
use serde_json::json;

use crate::{
    context::Access,
    exit::{Exit, Failure},
    output::Output,
};

const HEADS: [&str; 3] = ["state", "about", "detail"];

pub(crate) async fn run(access: &Access, output: &Output) -> Result<Exit, Failure> {
    let backend = access.connect().await?;
    let findings = examine(&backend, Some(&access.management()?)).await;
    let object = |finding: &Finding| json!({ "state": finding.severity.as_str(), "about": finding.about, "detail": finding.detail });
    output.list(&HEADS, findings.iter().map(object))?;
    let has_problem = findings.iter().any(|finding| finding.severity == Severity::Problem);
    Ok(if has_problem { Exit::Found } else { Exit::Done })
}
