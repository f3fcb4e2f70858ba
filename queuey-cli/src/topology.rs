//! `queuey topology`.

use std::io::{self, Write};

use clap::Subcommand;
use queuey_core::operate::Difference;
use queuey_ops::{Plan, Planned, Standing, clean_up, declare, plan};
use serde_json::{Value, json};

use crate::{
    context::Access,
    exit::{Exit, Failure},
    output::Output,
    prompt, spec,
};

const HEADS: [&str; 3] = ["state", "queue", "detail"];

#[derive(Debug, Subcommand)]
pub(crate) enum Topology {
    /// Writes them as JSON, for `--spec`. No broker is needed
    Print,
    /// Compares them with those that there are, and says what to do. It changes nothing
    Plan,
    /// The same, for a pipeline: only what is wrong
    Verify,
    /// Makes those that are missing. Those that are there stay as they are
    Declare {
        /// Only say what would be done
        #[arg(long)]
        dry_run: bool,
    },
    /// Deletes the delay queues and schedules of queues that no longer exist. Needs the management API
    Prune {
        /// Only say what would be done
        #[arg(long)]
        dry_run: bool,
    },
}

pub(crate) async fn run(command: &Topology, access: &Access, output: &Output) -> Result<Exit, Failure> {
    if let Topology::Prune { dry_run } = command {
        return pruned(*dry_run, access, output).await;
    }
    if access.known.is_empty() {
        let hint = "this program knows no queues: ask yours, which has `queuey::ops::main`, or give `--spec`";
        return Err(Failure::new(Exit::Usage, hint));
    }
    match command {
        Topology::Print => {
            io::stdout().write_all(spec::written(&access.known).as_bytes())?;
            Ok(Exit::Done)
        }
        Topology::Declare { dry_run: false } => declared(access, output).await,
        _ => {
            let management = access.management()?;
            let plan = plan(&access.connect().await?, &access.known, Some(&management)).await?;
            let is_shown = |one: &&Planned| match command {
                Topology::Verify => one.state.is_wrong(),
                Topology::Declare { .. } => one.state == Standing::Create,
                _ => true,
            };
            show(&plan, is_shown, output)?;
            let is_clean = !plan.queues.iter().any(|one| one.state.is_wrong());
            let is_rehearsal = matches!(command, Topology::Declare { .. });
            Ok(if is_clean || is_rehearsal { Exit::Done } else { Exit::Found })
        }
    }
}

fn show(plan: &Plan, is_shown: impl Fn(&&Planned) -> bool, output: &Output) -> Result<(), Failure> {
    let difference =
        |one: &Difference| json!({ "argument": one.argument, "found": one.found, "wanted": one.wanted });
    let object = |one: &Planned| {
        json!({
            "state": one.state.as_str(), "queue": one.queue, "detail": one.detail,
            "differences": one.differences.iter().map(difference).collect::<Value>(),
            "ready": one.ready, "consumers": one.consumers, "held": one.held,
        })
    };
    output.list(&HEADS, plan.queues.iter().filter(is_shown).map(object))?;
    if let Some(unseen) = &plan.unseen {
        output.say(&format!("not seen: {unseen}"));
    }
    Ok(())
}

async fn declared(access: &Access, output: &Output) -> Result<Exit, Failure> {
    prompt::check(access, "making queues")?;
    let (backend, management) = (access.connect().await?, access.management()?);
    let before = plan(&backend, &access.known, Some(&management)).await?;
    let missing = before.queues.iter().filter(|one| one.state == Standing::Create).count();
    if missing > 0 {
        prompt::confirm(access, &format!("Make {missing} queues?")).await?;
    }
    let made = declare(&backend, &access.known, Some(&management)).await?;
    let count = |state| made.queues.iter().filter(|one| one.state == state).count();
    let changed = count(Standing::Change);
    show(&made, |one| matches!(one.state, Standing::Create | Standing::Change | Standing::Problem), output)?;
    output.say(&format!("made: {}; there with other arguments: {changed}", count(Standing::Create)));
    Ok(if changed > 0 { Exit::Partly } else { Exit::Done })
}

async fn pruned(dry_run: bool, access: &Access, output: &Output) -> Result<Exit, Failure> {
    if !dry_run {
        prompt::check(access, "deleting queues")?;
    }
    let management = access.management()?;
    let backend = access.connect().await?;
    // `clean_up` reports a refusal of the API as a general error, which has another exit code.
    management.queues().await.map_err(|error| Failure::new(Exit::NoAccess, error.to_string()))?;
    let found = clean_up(&backend, &management, true).await?.deleted;
    let (mut gone, mut reasons) = (found.clone(), Vec::new());
    if !dry_run && !found.is_empty() {
        prompt::confirm(access, &format!("Delete what is left of {}?", found.join(", "))).await?;
        let cleaned = clean_up(&backend, &management, false).await?;
        (gone, reasons) = (cleaned.deleted, cleaned.left);
    }
    let left: Vec<String> = found.iter().filter(|queue| !gone.contains(queue)).cloned().collect();
    let verb = if dry_run { "would be" } else { "is" };
    let sentence = match (found.is_empty(), gone.is_empty()) {
        (true, _) => "there is nothing to delete".to_owned(),
        (false, true) => "not all could be deleted".to_owned(),
        (false, false) => format!("what was left of {} {verb} deleted", gone.join(", ")),
    };
    output.report(&sentence, &json!({ "dry_run": dry_run, "queues": gone, "left": left }))?;
    for queue in &left {
        // A queue without a reason is no longer gone, or has got a job meanwhile.
        let reason = reasons.iter().find(|(name, _)| name == queue);
        let why = reason.map_or("it is in use again", |(_, why)| why);
        output.say(&format!("queuey: what belonged to {queue} stays: {why}"));
    }
    Ok(if left.is_empty() { Exit::Done } else { Exit::Partly })
}
