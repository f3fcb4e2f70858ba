//! `queuey queue unbind`.

use clap::Args;
use queuey_core::{
    backend::{Intake, IntakeTransport},
    events::Binding,
    operate::Operate,
};
use serde_json::json;

use crate::{Context, Exit, Failure, Result};

#[derive(Debug, Args)]
pub(crate) struct UnbindArgs {
    /// The intake queue, such as myapp.emails.intake.welcome
    queue: String,
    /// The exchange of the binding
    exchange: String,
    /// The routing key or pattern of the binding, or "" if it has none
    key: String,
}

pub(crate) async fn run(UnbindArgs { queue, exchange, key }: &UnbindArgs, context: &Context) -> Result<Exit> {
    if Intake::split_name(queue).is_none() {
        return Err(Failure::new(
            Exit::Usage,
            format!("`{queue}` is no intake queue; `topology plan` lists them"),
        ));
    }
    context.ensure_confirmable("removing a binding")?;
    let (backend, binding) = (context.connect().await?, Binding::new(exchange, key));
    backend.level(queue).await?;
    // The broker also confirms the removal of a binding that doesn't exist.
    match context.management()?.bindings(queue).await {
        Ok(bound) if !bound.contains(&binding) => {
            let why = format!("`{queue}` has no binding to `{exchange}` with the key `{key}`");
            return Err(Failure::new(Exit::Refused, why));
        }
        Ok(_) => {}
        Err(error) => message!("cannot check that the binding exists: {error}"),
    }
    context.confirm(&format!("Stop the events of {exchange} with the key `{key}` for {queue}?")).await?;
    backend.unbind(queue, &binding).await?;
    let object = json!({ "queue": queue, "exchange": exchange, "key": key, "unbound": true });
    context.output.report(&format!("{queue} is unbound from {exchange} with the key `{key}`"), &object)?;
    Ok(Exit::Done)
}
