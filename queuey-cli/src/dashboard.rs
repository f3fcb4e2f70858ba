//! `queuey dashboard`.

use std::{io::ErrorKind, net::SocketAddr, sync::Arc, time::Duration};

use clap::Args;
use queuey_core::{Error, QueueConfig, operate::Operate};
use queuey_dashboard::{Access, Dashboard};
use serde_json::json;
use uuid::Uuid;

use crate::{Context, Exit, Failure, Result, output::sanitize_line, signal::shutdown_signal};

/// Pause before an unreachable broker is asked for a queue again.
const QUEUE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(crate) struct DashboardArgs {
    /// Queues to show if there is neither the management API nor `--spec`
    #[arg(value_name = "QUEUE")]
    queues: Vec<String>,
    /// The IP address and port to listen on. An address other than loopback needs a token
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:7839")]
    listen: SocketAddr,
    /// Allow pausing, draining, cancelling, replaying and deleting. Default: read-only
    #[arg(long)]
    write: bool,
    /// The password of the dashboard, at least 16 characters. Prefer the variable, because other users can
    /// see arguments. Default on loopback: a new token, which is printed
    #[arg(long, env = "QUEUEY_DASHBOARD_TOKEN", hide_env_values = true)]
    token: Option<String>,
    /// The address in the browser, such as http://jobs.internal:8080, if a proxy without TLS rewrites `Host`
    #[arg(long, value_name = "URL")]
    #[allow(rustdoc::bare_urls, reason = "the text is for `--help`")]
    origin: Option<String>,
    /// Hide all payloads from pages, filters and exports
    #[arg(long)]
    hide_payloads: bool,
    /// Hide this field of every payload, such as card.number. Can be repeated
    #[arg(long = "hide-field", value_name = "FIELD")]
    hidden_fields: Vec<String>,
}

pub(crate) async fn run(args: &DashboardArgs, context: &Context) -> Result<Exit> {
    let database = context.optional_database()?;
    context.audit.install_subscriber()?;
    let backend = Arc::new(context.connect_to_serve().await?);
    let mut dashboard = Dashboard::new(backend.clone())
        .management(context.management()?)
        .any_size(context.any_size)
        .queues(context.known_queues.iter().cloned())
        .queues(args.queues.iter().map(QueueConfig::new))
        .hide_fields(&args.hidden_fields);
    if args.hide_payloads {
        dashboard = dashboard.hide_payloads();
    }
    if let Some(database) = database {
        dashboard = dashboard.outbox(database.tables().await?);
    }
    let dashboard = args.origin.as_deref().into_iter().fold(dashboard, Dashboard::origin);
    // Loopback is open to each user of the machine.
    let needs_token = args.token.is_none() && args.listen.ip().is_loopback();
    let new_token = needs_token.then(|| Uuid::new_v4().simple().to_string());
    let token = args.token.as_deref().map(str::trim).or(new_token.as_deref());
    let server = dashboard.bind(args.listen, token).await.map_err(|error| {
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
    let login = new_token.as_ref().map(|token| format!("; log in with any name and the password {token}"));
    context.output.report(
        &format!("the dashboard is at {url} ({mode}){}", login.unwrap_or_default()),
        &json!({ "url": url, "write": args.write, "token": new_token }),
    )?;
    let checks = async {
        report_missing(&*backend, &args.queues).await;
        std::future::pending().await
    };
    tokio::select! {
        () = server.run_until(access, shutdown_signal()) => Ok(Exit::Done),
        never = checks => never,
    }
}

/// Prints a message for each queue that the dashboard can't show. Waits until the broker is reachable.
async fn report_missing(backend: &dyn Operate, queues: &[String]) {
    for queue in queues {
        let why = loop {
            match backend.level(queue).await {
                Ok(_) => break None,
                Err(Error::NoQueue(_)) => break Some("it doesn't exist; check its spelling".to_owned()),
                Err(error @ (Error::InvalidQueue { .. } | Error::AccessRefused { .. })) => {
                    break Some(error.to_string());
                }
                Err(_) => tokio::time::sleep(QUEUE_CHECK_INTERVAL).await,
            }
        };
        if let Some(why) = why {
            message!("queuey: {}", sanitize_line(&format!("cannot show queue `{queue}`: {why}")));
        }
    }
}
