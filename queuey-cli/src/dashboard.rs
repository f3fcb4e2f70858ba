//! `queuey dashboard`.

use std::{io::ErrorKind, net::SocketAddr, sync::Arc};

use clap::Args;
use queuey_core::QueueConfig;
use queuey_dashboard::{Access, Dashboard};
use serde_json::json;

use crate::{Context, Exit, Failure, Result, signal::shutdown_signal};

#[derive(Debug, Args)]
pub(crate) struct DashboardArgs {
    /// Queues to show if there is neither the management API nor `--spec`
    #[arg(value_name = "QUEUE")]
    queues: Vec<String>,
    /// The IP address and port to listen on. An address other than loopback needs a token
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:7839")]
    listen: SocketAddr,
    /// Allow pausing, draining, replaying and deleting. Default: read-only
    #[arg(long)]
    write: bool,
    /// The password of the dashboard, at least 16 characters. Prefer the variable, because other users can
    /// see arguments
    #[arg(long, env = "QUEUEY_DASHBOARD_TOKEN", hide_env_values = true)]
    token: Option<String>,
    /// The address in the browser, such as http://jobs.internal:8080, if a proxy without TLS rewrites `Host`
    #[arg(long, value_name = "URL")]
    #[allow(rustdoc::bare_urls, reason = "the text is for `--help`")]
    origin: Option<String>,
}

pub(crate) async fn run(args: &DashboardArgs, context: &Context) -> Result<Exit> {
    let database = context.optional_database()?;
    let mut dashboard = Dashboard::new(Arc::new(context.connect_to_publish().await?))
        .management(context.management()?)
        .queues(context.known_queues.iter().cloned())
        .queues(args.queues.iter().map(QueueConfig::new));
    if let Some(database) = database {
        dashboard = dashboard.outbox(database.tables().await?);
    }
    let dashboard = args.origin.as_deref().into_iter().fold(dashboard, Dashboard::origin);
    let server =
        dashboard.bind(args.listen, args.token.as_deref().map(str::trim)).await.map_err(|error| {
            let (exit, advice) = match error.kind() {
                ErrorKind::InvalidInput => (Exit::Refused, "set $QUEUEY_DASHBOARD_TOKEN"),
                _ => (Exit::Failed, "choose another address with `--listen`"),
            };
            Failure::new(exit, format!("cannot listen on {}: {error}; {advice}", args.listen))
        })?;
    let (access, mode) = match args.write {
        true => (Access::Write, "changes are allowed"),
        false => (Access::Read, "read-only; `--write` allows changes"),
    };
    let url = format!("http://{}/", server.address());
    context.output.report(
        &format!("the dashboard is at {url} ({mode})"),
        &json!({ "url": url, "write": args.write }),
    )?;
    server.run_until(access, shutdown_signal()).await;
    Ok(Exit::Done)
}
