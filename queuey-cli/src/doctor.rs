//! `queuey doctor`.

use std::collections::BTreeSet;

use clap::Args;
use queuey_ops::{Finding, Severity, examine_all};
use serde_json::json;

use crate::{Context, Exit, Result};

const COLUMNS: [&str; 3] = ["state", "about", "detail"];

#[derive(Debug, Args)]
pub(crate) struct DoctorArgs {
    /// Exit with 3 for a warning too, such as a worker that is unseen although its queue has a control log
    #[arg(long)]
    strict: bool,
}

pub(crate) async fn run(args: &DoctorArgs, context: &Context) -> Result<Exit> {
    let database = context.optional_database()?;
    let backend = context.connect().await?;
    let survey = match database {
        Some(database) => Some(database.survey().await),
        None => None,
    };
    let outbox = survey.as_ref().map(|survey| survey.as_ref().map_err(|failure| &*failure.why));
    let findings = examine_all(&backend, Some(&context.management()?), &context.known_queues, outbox).await;
    let object = |finding: &Finding| json!({ "state": finding.severity.as_str(), "about": finding.about, "detail": finding.detail });
    context.output.list(&COLUMNS, findings.iter().map(object))?;
    let failing = if args.strict { Severity::Warning } else { Severity::Problem };
    let has_problem = findings.iter().any(|finding| finding.severity >= failing);
    let unseen = findings.iter().filter(|finding| finding.severity == Severity::Unseen);
    let unseen = Vec::from_iter(BTreeSet::from_iter(unseen.map(|finding| finding.about)));
    if args.strict && !unseen.is_empty() {
        message!("not checked in full: {}; the findings with the state `unseen` say why", unseen.join(", "));
    }
    Ok(if has_problem { Exit::ProblemFound } else { Exit::Done })
}
