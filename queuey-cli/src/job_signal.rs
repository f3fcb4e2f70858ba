//! `queuey signal`.

use std::path::PathBuf;

use clap::Args;
use queuey_ops::{Signal, SignalError, describe_receipt, parse_job_id, takes_signal};
use serde_json::json;
use uuid::Uuid;

use crate::{Context, Exit, Failure, Result, enqueue::read_json, output::sanitize_line};

#[derive(Debug, Args)]
pub(crate) struct SignalArgs {
    /// The id of the job
    #[arg(value_name = "ID", value_parser = parse_job_id)]
    id: Uuid,
    /// The value, such as true or '{"granted":true}'
    #[arg(value_name = "JSON", allow_negative_numbers = true, required_unless_present = "file")]
    new_payload: Option<String>,
    /// Read the value from this file; `-` is standard input
    #[arg(long, value_name = "FILE", conflicts_with = "new_payload")]
    file: Option<PathBuf>,
    /// The name of the wait. Default: the job's only wait that is open, or whose value was unreadable
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
}

pub(crate) async fn run(args: &SignalArgs, context: &Context) -> Result<Exit> {
    context.ensure_confirmable("sending a signal")?;
    let value = read_json(args.new_payload.as_deref(), args.file.as_deref())?;
    let tables = context.database()?.tables().await?;
    let signal = Signal::prepare(&*tables, args.id, args.name.as_deref(), &value).await?;
    let Signal { id, job_type, name, json, .. } = &signal;
    if signal.wait().is_none()
        && let Some(open) = signal.waits.iter().find(|wait| takes_signal(wait))
    {
        message!(
            "warning: {}",
            sanitize_line(&format!("the job waits for `{}`, and not for `{name}`", open.name))
        );
    }
    context.confirm(&sanitize_line(&format!("Send {json} as `{name}` to {job_type} {id}?"))).await?;
    let receipt = signal.send(&*tables).await?;
    let sentence = sanitize_line(&format!("`{name}` of job {id}: {}", describe_receipt(receipt)));
    let object = json!({ "id": id, "name": name, "receipt": receipt, "counted": receipt.has_counted() });
    context.output.report(&sentence, &object)?;
    Ok(if receipt.has_counted() { Exit::Done } else { Exit::Failed })
}

impl From<SignalError> for Failure {
    fn from(error: SignalError) -> Self {
        let hint = "; `queuey job ID` lists the waits, and `--name` chooses one";
        let (exit, hint) = match error {
            SignalError::Invalid(_) => (Exit::Usage, ""),
            SignalError::SeveralOpenWaits => (Exit::Usage, hint),
            SignalError::NoOpenWait => (Exit::Failed, hint),
            SignalError::UnknownJob(_) | SignalError::Database(_) => (Exit::Failed, ""),
        };
        Failure::new(exit, sanitize_line(&format!("{error}{hint}")))
    }
}
