//! An operator's actions, through the library, the command line and the dashboard.

use std::{
    process::{Command, ExitCode, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use queuey::{
    ops::{Access, Filter, Replay},
    prelude::*,
};
use serde_json::Value;
use tokio::task::block_in_place;

use super::{
    bare,
    jobs::Features,
    ledger::{Ledger, timed, until},
    rows::{Feature, Interface},
};
use crate::servers::Urls;

/// First argument with which this program is the command line.
pub(crate) const COMMAND_ARGUMENT: &str = "queuey";

const TOKEN: &str = "the token of the benchmark";

pub(crate) fn run_command() -> std::io::Result<ExitCode> {
    Ok(crate::runtime()?.block_on(queuey::ops::run::<Features>(std::env::args_os().skip(1))))
}

/// Times the action on the waiting jobs or dead letters, and checks where they are afterwards.
pub(super) async fn operate(urls: &Urls, interface: Interface, ledger: &Ledger) -> Result<Duration> {
    let (feature, jobs, queue) = (ledger.feature, ledger.load.jobs, Features::Usual.name());
    let url = &urls.rabbitmq;
    let backend = queuey::connect(url).await?;
    let producer = Producer::<Features>::new(backend.clone()).await?;
    let time = match interface {
        Interface::Command => timed(async { block_in_place(|| command(urls, feature)) }).await?,
        Interface::Dashboard => dashboard(&producer, feature, jobs).await?,
        Interface::Producer | Interface::Store => timed(library(&producer, feature)).await?,
    };
    backend.close().await?;
    let expected = match feature {
        Feature::Scan => [0, jobs],
        Feature::Delete => [0, 0],
        _ => [jobs, 0],
    };
    let dead = format!("{queue}.dead");
    until(async || Ok([bare::ready(url, queue).await?, bare::ready(url, &dead).await?] == expected)).await?;
    Ok(time)
}

async fn library(producer: &Producer<Features>, feature: Feature) -> Result<()> {
    let dead = producer.queue(Features::Usual).dead().await?;
    match feature {
        Feature::Replay => drop(dead.replay(Replay::of(Filter::new())).await?),
        Feature::Delete => _ = dead.remove(Filter::new()).await?,
        _ => {
            let mut scan = dead.scan(Filter::new(), u64::MAX).await?;
            while scan.next().await?.is_some() {}
            scan.end().await;
        }
    }
    Ok(())
}

fn command(urls: &Urls, feature: Feature) -> Result<()> {
    let arguments: &[&str] = match feature {
        Feature::Scan => &["dead", "ls", "--limit", "100000000"],
        Feature::Replay => &["dead", "replay", "--all", "--yes"],
        Feature::Delete => &["dead", "rm", "--type", "plain", "--yes"],
        Feature::RunNow => &["delayed", "run", "--scheduled", "--all", "--yes"],
        _ => bail!("no command does {feature:?}"),
    };
    let mut command = Command::new(std::env::current_exe()?);
    command.arg(COMMAND_ARGUMENT).args(arguments).arg(Features::Usual.name());
    command.args(["--mgmt-url", &urls.management]).env("QUEUEY_URL", &urls.rabbitmq);
    let output = command.stdout(Stdio::null()).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

async fn dashboard(producer: &Producer<Features>, feature: Feature, jobs: u64) -> Result<Duration> {
    let server = producer.dashboard().await?.bind("127.0.0.1:0".parse()?, Some(TOKEN)).await?;
    let (api, login) = (format!("http://{}/api", server.address()), format!("Bearer {TOKEN}"));
    let serving = tokio::spawn(server.run_until(Access::Write, std::future::pending()));
    let get = |route: &str| {
        let request = ureq::get(format!("{api}/{route}")).header("Authorization", &login);
        block_in_place(|| anyhow::Ok(request.call()?.body_mut().read_json::<Value>()?))
    };
    let queue = Features::Usual.name();
    let acting = async {
        let route = match feature {
            Feature::Scan => return get(&format!("dead?queue={queue}")).map(drop),
            Feature::Replay => "replay",
            _ => "delete",
        };
        let request = ureq::post(format!("{api}/{route}")).header("Authorization", &login);
        let form = [("queue", queue), ("limit", &jobs.to_string())];
        block_in_place(|| request.header("X-Queuey-Dashboard", "1").send_form(form))?;
        until(async || {
            let operations = get("operations")?;
            Ok(!operations["operations"].get(0).context("no operation is listed")?["finished_ms"].is_null())
        })
        .await
    };
    let time = timed(acting).await;
    serving.abort();
    time
}
