//! `queuey queue pause` and `resume`.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use clap::Args;
use queuey_core::{Pause as Reason, control::control_names, operate::Operate};
use queuey_ops::{Fleet, Reached};
use serde_json::json;

use crate::{
    context::Access,
    exit::{Exit, Failure},
    fleet::{self, Of, own_name},
    output::Output,
    prompt,
    signal::asked_to_end,
    time::{length, written},
};

/// How long workers may take to do what they are told.
const PATIENCE: Duration = Duration::from_secs(5);

/// How often it is looked whether somebody consumes a paused queue all the same.
const LOOKS: u32 = 10;
const BETWEEN_LOOKS: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
pub(crate) struct Pause {
    #[command(flatten)]
    which: Which,
    /// For so long: 30s, 10m, 2h. Without it, until somebody resumes them
    #[arg(long = "for", value_name = "TIME", value_parser = length)]
    time: Option<Duration>,
    /// Why, for all who wonder
    #[arg(long, value_name = "TEXT", default_value = "")]
    why: String,
}

#[derive(Debug, Args)]
pub(crate) struct Resume {
    #[command(flatten)]
    which: Which,
}

#[derive(Debug, Args)]
struct Which {
    /// The queues, such as myapp.emails
    #[arg(value_name = "QUEUE", required_unless_present = "all")]
    queues: Vec<String>,
    /// All queues that workers consume
    #[arg(long, conflicts_with = "queues")]
    all: bool,
    /// Only say what would be done
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    of: Of,
}

pub(crate) async fn pause(wish: Pause, access: &Access, output: &Output) -> Result<Exit, Failure> {
    let reason = Reason::new(own_name(), wish.why);
    let until = wish.time.and_then(|time| SystemTime::now().checked_add(time));
    let millis = until.and_then(|until| until.duration_since(UNIX_EPOCH).ok()).map(|until| until.as_millis());
    let reason = match millis.and_then(|millis| u64::try_from(millis).ok()) {
        Some(millis) => reason.until_ms(millis),
        None => reason,
    };
    tell(&wish.which, Some(&reason), access, output).await
}

pub(crate) async fn resume(wish: Resume, access: &Access, output: &Output) -> Result<Exit, Failure> {
    tell(&wish.which, None, access, output).await
}

/// Tells the workers of each control log what becomes of its queues.
async fn tell(
    which: &Which,
    reason: Option<&Reason>,
    access: &Access,
    output: &Output,
) -> Result<Exit, Failure> {
    let verb = if reason.is_some() { "Pause" } else { "Resume" };
    if !which.dry_run {
        prompt::check(access, &format!("to {} queues", verb.to_lowercase()))?;
    }
    let backend = Arc::new(access.connect().await?);
    let mut told = all_told(which, reason, access, &backend).await?;
    let queues: Vec<String> = told.iter().flat_map(|(_, queues)| queues.clone()).collect();
    if queues.is_empty() {
        return Err(Failure::new(Exit::Failed, "no worker answers, so nobody knows which queues there are"));
    }
    let names = queues.join(", ");
    let until = reason.and_then(Reason::until).and_then(written);
    if which.dry_run {
        let object = json!({ "dry_run": true, "queues": queues, "paused": reason.is_some(), "until": until });
        output.report(&format!("{names} would be {}d", verb.to_lowercase()), &object)?;
        return Ok(Exit::Done);
    }
    prompt::confirm(access, &format!("{verb} {names} on all workers?")).await?;
    for (fleet, queues) in &mut told {
        match reason {
            Some(reason) => fleet.pause(queues.clone(), reason.clone()).await?,
            None => fleet.resume(queues.clone()).await?,
        }
    }
    let Reached { workers, done, running, .. } = tokio::select! {
        biased;
        reached = reached(&mut told, reason.is_some(), &*backend) => reached?,
        () = asked_to_end() => {
            output.say(&format!("{names}: all workers were told to {}, and nobody waited for them", verb.to_lowercase()));
            return Ok(Exit::Partly);
        }
    };
    let sentence = match reason {
        Some(_) => format!("paused on {done} of {workers} workers; {running} jobs still running"),
        None => format!("resumed on {done} of {workers} workers"),
    };
    let object = json!({
        "dry_run": false, "queues": queues, "paused": reason.is_some(), "until": until,
        "workers": workers, "done": done, "running": running,
    });
    output.report(&sentence, &object)?;
    if workers == 0 {
        output.say("no worker consumes them now; those that begin will know");
    }
    Ok(if done == workers { Exit::Done } else { Exit::Partly })
}

/// Waits until workers have done what they were told.
async fn reached(
    told: &mut [(Fleet, Vec<String>)],
    is_pause: bool,
    backend: &dyn Operate,
) -> Result<Reached, Failure> {
    let mut reached = Reached::default();
    for (fleet, queues) in told {
        let of_fleet = fleet.until(queues, is_pause, PATIENCE).await?;
        if is_pause {
            // Who hangs does not answer, but has not given up his consumer either.
            let known = (of_fleet.workers - of_fleet.done) as u64;
            reached.workers += silent(backend, queues, known).await?;
        }
        reached.workers += of_fleet.workers;
        reached.done += of_fleet.done;
        reached.running += of_fleet.running;
    }
    Ok(reached)
}

/// How many consume queues that are paused, beside those that are `known` to do so.
async fn silent(backend: &dyn Operate, queues: &[String], known: u64) -> Result<usize, Failure> {
    let mut most = 0;
    for queue in queues {
        let mut left = 0;
        // A consumer that is given up is gone a moment later.
        for _ in 0..LOOKS {
            left = backend.level(queue).await?.consumers.saturating_sub(known);
            if left == 0 {
                break;
            }
            tokio::time::sleep(BETWEEN_LOOKS).await;
        }
        most = most.max(left);
    }
    Ok(usize::try_from(most).unwrap_or(usize::MAX))
}

/// The workers to be told, each with the queues that it is about.
async fn all_told(
    which: &Which,
    reason: Option<&Reason>,
    access: &Access,
    backend: &Arc<queuey_rabbitmq::RabbitMqBackend>,
) -> Result<Vec<(Fleet, Vec<String>)>, Failure> {
    if which.all {
        let mut told = Vec::new();
        for (log, mut fleet) in fleet::all(access, backend, &which.of).await? {
            let consumed = fleet.workers().await?.into_iter().flat_map(|worker| worker.queues.into_keys());
            let mut queues: BTreeSet<String> = consumed.collect();
            if reason.is_none() {
                queues.extend(fleet.paused().keys().cloned());
            }
            // Those as well whose workers can't answer now.
            for known in access.known.iter().filter(|queue| control_names(&queue.name).contains(&log)) {
                if backend.level(&known.name).await.is_ok() {
                    queues.insert(known.name.clone());
                }
            }
            told.push((fleet, queues.into_iter().collect()));
        }
        return Ok(told);
    }
    let mut told: Vec<(String, Fleet, Vec<String>)> = Vec::new();
    for queue in &which.queues {
        if reason.is_some() {
            backend.level(queue).await?;
        }
        let log = match &which.of.log {
            Some(log) => log.clone(),
            None => Fleet::log_of(&**backend, queue).await?.unwrap_or_default(),
        };
        match told.iter_mut().find(|(known, ..)| *known == log) {
            Some((.., queues)) => queues.push(queue.clone()),
            None => told.push((log, fleet::of_queue(backend, queue, &which.of).await?, vec![queue.clone()])),
        }
    }
    Ok(told.into_iter().map(|(_, fleet, queues)| (fleet, queues)).collect())
}
