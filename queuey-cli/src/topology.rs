//! `queuey topology`.

use std::io::{self, Write};

use clap::Subcommand;
use queuey_core::{
    backend::Intake,
    operate::{Difference, Operate},
};
use queuey_ops::{
    Management, Plan, Planned, Standing, clean_up, clean_up_only, declare, declare_with_jobs, plan,
    plan_with_jobs,
};
use queuey_syntax::auxiliary::Auxiliary;
use serde_json::{Value, json};

use crate::{Context, Exit, Failure, Result, spec};

const COLUMNS: [&str; 3] = ["state", "queue", "detail"];

const STRICT_HINT: &str = "; with `--strict`, a skipped check exits with 6";

#[derive(Debug, Subcommand)]
pub(crate) enum TopologyCommand {
    /// Prints the program's queues as JSON, for `--spec`. Needs no broker
    Print,
    /// Compares the program's queues with those on the broker and suggests fixes. Changes nothing
    ///
    /// Needs the configure permission
    ///
    /// A queue is `fine`, is missing (`create`), has other arguments (`change`), is the old name of a renamed queue (`replaced`),
    /// or has your prefix without being declared (`unknown`). `stale` marks an intake queue or a binding that no job needs, and
    /// `problem` a risk such as a harmful policy
    Plan,
    /// Runs the same comparison as `plan` but prints only the problems, for use in CI
    ///
    /// Needs the configure permission. The check for stranded jobs needs the management API. It recognizes a
    /// queue of jobs by its dead-letter queue, and counts its ready and delayed jobs
    Verify {
        /// Exit with 6 if a check was skipped, for example because the management API can't be used
        #[arg(long)]
        strict: bool,
    },
    /// Creates the missing queues and leaves existing queues unchanged
    Declare {
        /// Also create all delay queues, for programs whose user may not declare queues
        #[arg(long)]
        delays: bool,
        /// Show what would be done without changing anything
        #[arg(long)]
        dry_run: bool,
    },
    /// Deletes the delay queues and schedules of queues that no longer exist. Needs the management API
    Prune {
        /// Show what would be done without changing anything
        #[arg(long)]
        dry_run: bool,
    },
}

pub(crate) async fn run(command: &TopologyCommand, context: &Context) -> Result<Exit> {
    if let TopologyCommand::Prune { dry_run } = command {
        return run_prune(*dry_run, context).await;
    }
    if context.known_queues.is_empty() {
        let hint = "this program knows no queues: run the command in your application with `queuey::ops::main`, or give `--spec`";
        return Err(Failure::new(Exit::Usage, hint));
    }
    match command {
        TopologyCommand::Print => {
            io::stdout().write_all(spec::to_json(&context.known_queues).as_bytes())?;
            Ok(Exit::Done)
        }
        TopologyCommand::Declare { dry_run: false, delays } => run_declare(*delays, context).await,
        _ => {
            let management = context.management()?;
            let plan = compare(&context.connect().await?, &management, context).await?;
            let is_shown = |one: &&Planned| match command {
                TopologyCommand::Verify { .. } => one.state.is_wrong(),
                TopologyCommand::Declare { .. } => one.state == Standing::Create,
                _ => true,
            };
            let is_verify = matches!(command, TopologyCommand::Verify { .. });
            print_plan(&plan, is_shown, if is_verify { STRICT_HINT } else { "" }, context)?;
            if plan.unseen.is_some() && matches!(command, TopologyCommand::Verify { strict: true }) {
                return Ok(Exit::NoAccess);
            }
            if matches!(command, TopologyCommand::Declare { delays: true, .. }) {
                message!("all missing delay queues would be created too");
            }
            let is_clean = !plan.queues.iter().any(|one| one.state.is_wrong());
            let is_dry_run = matches!(command, TopologyCommand::Declare { .. });
            Ok(if is_clean || is_dry_run { Exit::Done } else { Exit::ProblemFound })
        }
    }
}

async fn compare(backend: &impl Operate, management: &Management, context: &Context) -> Result<Plan> {
    Ok(match context.knows_jobs {
        true => plan_with_jobs(backend, &context.known_queues, Some(management)).await?,
        false => plan(backend, &context.known_queues, Some(management)).await?,
    })
}

/// Prints the rows, the warnings and the skipped checks of a plan. The line of skipped checks ends with `hint`.
fn print_plan(
    plan: &Plan,
    is_shown: impl Fn(&&Planned) -> bool,
    hint: &str,
    context: &Context,
) -> Result<()> {
    let difference =
        |one: &Difference| json!({ "argument": one.argument, "found": one.found, "wanted": one.wanted });
    let object = |one: &Planned| {
        let mut object = json!({
            "state": one.state.as_str(), "queue": one.queue, "detail": one.detail,
            "differences": one.differences.iter().map(difference).collect::<Value>(),
            "ready": one.ready, "consumers": one.consumers, "held": one.held,
        });
        if let Some(binding) = &one.binding {
            object["binding"] = json!({ "exchange": binding.exchange, "key": binding.key });
        }
        object
    };
    context.output.list(&COLUMNS, plan.queues.iter().filter(is_shown).map(object))?;
    for warning in &plan.warnings {
        message!("warning: {warning}");
    }
    if let Some(unseen) = &plan.unseen {
        message!("not checked: {unseen}{hint}");
    }
    Ok(())
}

async fn run_declare(delays: bool, context: &Context) -> Result<Exit> {
    context.ensure_confirmable("creating queues")?;
    let (backend, management) = (context.connect().await?, context.management()?);
    let before = compare(&backend, &management, context).await?;
    let with_jobs = context.known_queues.iter().filter(|_| context.knows_jobs);
    let intakes = Vec::from_iter(with_jobs.flat_map(Intake::of_queue).map(|intake| intake.name));
    let missing = Vec::from_iter(before.queues.iter().filter(|one| one.state == Standing::Create));
    let may_bind =
        missing.iter().any(|one| one.binding.is_some()) || !intakes.is_empty() && before.unseen.is_some();
    if !missing.is_empty() || delays || may_bind {
        let queues = missing.iter().filter(|one| one.binding.is_none()).count();
        let bindings = if may_bind { ", and all missing bindings" } else { "" };
        let also = if delays { ", and all missing delay queues" } else { "" };
        context.confirm(&format!("Create {queues} queues{bindings}{also}?")).await?;
    }
    let made = match context.knows_jobs {
        true => declare_with_jobs(&backend, &context.known_queues, Some(&management)).await?,
        false => declare(&backend, &context.known_queues, Some(&management)).await?,
    };
    let count = |state| made.queues.iter().filter(|one| one.state == state).count();
    let changed = count(Standing::Change);
    print_plan(
        &made,
        |one| matches!(one.state, Standing::Create | Standing::Change | Standing::Problem),
        "",
        context,
    )?;
    let is_skipped =
        |name: &str| made.queues.iter().any(|one| one.queue == name && one.state == Standing::Problem);
    for queue in context.known_queues.iter().filter(|queue| !is_skipped(&queue.name)) {
        // A queue that is created again has lost its binding to the delay levels that outlived it.
        let is_new = made.queues.iter().any(|one| one.queue == queue.name && one.state == Standing::Create);
        if delays || is_new && backend.level(&Auxiliary::Level(0).name(&queue.name)).await.is_ok() {
            backend.declare_delays(queue).await?;
            context.output.report_as_message(&format!("the delay queues of {} are complete", queue.name));
        }
    }
    let created = count(Standing::Create);
    context
        .output
        .report_as_message(&format!("created: {created}; existing with different arguments: {changed}"));
    let has_failed = intakes.iter().any(|name| is_skipped(name));
    Ok(if changed > 0 || has_failed { Exit::PartlyDone } else { Exit::Done })
}

/// Runs `topology prune`, which deletes the delay and schedule queues left over from deleted queues.
async fn run_prune(dry_run: bool, context: &Context) -> Result<Exit> {
    context.ensure_confirmable_unless(dry_run, "deleting queues")?;
    let management = context.management()?;
    let backend = context.connect().await?;
    // `clean_up` reports a refusal of the API as a general error, which has another exit code.
    context.list_queues("").await?;
    let found = clean_up(&backend, &management, true).await?.deleted;
    let (mut gone, mut reasons) = (found.clone(), Vec::new());
    if !dry_run && !found.is_empty() {
        context.confirm(&format!("Delete the leftover queues of {}?", found.join(", "))).await?;
        let cleaned = clean_up_only(&backend, &management, &found).await?;
        (gone, reasons) = (cleaned.deleted, cleaned.left);
    }
    let left: Vec<String> = found.iter().filter(|queue| !gone.contains(queue)).cloned().collect();
    let verb = if dry_run { "would be" } else { "were" };
    let sentence = match (found.is_empty(), gone.is_empty()) {
        (true, _) => "there is nothing to delete".to_owned(),
        (false, true) => "some leftover queues could not be deleted".to_owned(),
        (false, false) => format!("the leftover queues of {} {verb} deleted", gone.join(", ")),
    };
    context.output.report(&sentence, &json!({ "dry_run": dry_run, "queues": gone, "left": left }))?;
    for queue in &left {
        // Without a reason, the queue was recreated or received a delayed job in the meantime.
        let reason = reasons.iter().find(|(name, _)| name == queue);
        let why = reason.map_or("it is in use again", |(_, why)| why);
        message!("queuey: the leftover queues of {queue} were kept: {why}");
    }
    Ok(if left.is_empty() { Exit::Done } else { Exit::PartlyDone })
}
