//! `queuey schedules`.

use std::sync::Arc;

use clap::{Args, Subcommand};
use queuey_core::{Backend, backend::now_ms, operate::Operate, recurring::Firing};
use queuey_ops::survey::{Session, Sources, SurveyedSchedule};
use queuey_rabbitmq::RabbitMqBackend;
use serde_json::json;

use crate::{
    Context, Exit, Failure, Result,
    fleet::{ControlLogArg, await_replies, join_for_queue, operator_name},
    output::sanitize_line,
    signal::unless_interrupted,
    stats::show_if_blocked,
    time::format_time,
};

const COLUMNS: [&str; 5] = ["schedule", "rule", "last", "next", "fired_by"];

const MAX_DISMISSALS: usize = 3;

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, arg_required_else_help = true)]
pub(crate) struct SchedulesArgs {
    #[command(subcommand)]
    command: Option<ScheduleCommand>,
    /// The queue, such as myapp.reports
    #[arg(default_value = "", hide_default_value = true)]
    queue: String,
}

#[derive(Debug, Subcommand)]
enum ScheduleCommand {
    /// Enqueues the job of a schedule now. The next scheduled run is unaffected
    Run {
        /// The queue, such as myapp.reports
        queue: String,
        /// The name of the schedule, as `queuey schedules QUEUE` shows it
        schedule: String,
        /// Show what would be done without changing anything
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        control: ControlLogArg,
    },
    /// Forgets a schedule that was removed on purpose, so that its runs no longer count as missed
    ///
    /// If a worker has the schedule again, it starts as a new one, without catching up
    Dismiss {
        /// The queue, such as myapp.reports
        queue: String,
        /// The name of the schedule, as `queuey schedules QUEUE` shows it
        schedule: String,
        /// Show what would be done without changing anything
        #[arg(long)]
        dry_run: bool,
    },
}

pub(crate) async fn run(args: &SchedulesArgs, context: &Context) -> Result<Exit> {
    match &args.command {
        Some(ScheduleCommand::Run { queue, schedule, dry_run, control }) => {
            unless_interrupted(run_now((queue, schedule), *dry_run, control, context)).await
        }
        Some(ScheduleCommand::Dismiss { queue, schedule, dry_run }) => {
            unless_interrupted(dismiss((queue, schedule), *dry_run, context)).await
        }
        None => list(&args.queue, context).await,
    }
}

/// Enqueues the job of a schedule immediately, after confirmation. A dry run only reports the job.
async fn run_now(
    (queue, schedule): (&str, &str),
    dry_run: bool,
    control: &ControlLogArg,
    context: &Context,
) -> Result<Exit> {
    context.ensure_confirmable_unless(dry_run, "running a scheduled job")?;
    let backend = Arc::new(context.connect().await?);
    let request = async {
        let mut fleet = join_for_queue(&backend, queue, control).await?;
        Ok::<_, Failure>(fleet.scheduled_job(queue, schedule).await?)
    };
    let job = await_replies(&backend, request).await?.ok_or_else(|| {
        let why = format!(
            "no worker knows the schedule {schedule} of {queue}; `queuey schedules {queue}` lists them"
        );
        Failure::new(Exit::Failed, why)
    })?;
    let verb = if dry_run { "would be" } else { "is" };
    if !dry_run {
        context.confirm(&format!("Run {} of {queue} now?", job.job_type)).await?;
        backend.publish(&job, None).await?;
    }
    context.output.report(
        &format!("{} {verb} enqueued as {}", job.job_type, job.job_id),
        &json!({ "dry_run": dry_run, "queue": queue, "schedule": schedule, "type": job.job_type, "id": job.job_id }),
    )?;
    Ok(Exit::Done)
}

async fn dismiss((queue, schedule): (&str, &str), dry_run: bool, context: &Context) -> Result<Exit> {
    context.ensure_confirmable_unless(dry_run, "dismissing a schedule")?;
    let backend = context.connect().await?;
    let owner = queuey_ops::schedule_owner(&backend, queue).await?;
    let Some(record) = find_unserved(&backend, &owner, schedule).await? else {
        let why = format!("{queue} has no schedule {schedule}; `queuey schedules {queue}` lists them");
        return Err(Failure::new(Exit::Failed, why));
    };
    if !dry_run {
        context.confirm(&format!("Forget the schedule {schedule} of {queue}, and its missed runs?")).await?;
        remove_record(&backend, &owner, record).await?;
    }
    let verb = if dry_run { "would be" } else { "is" };
    context.output.report(
        &sanitize_line(&format!("the schedule {schedule} of {queue} {verb} dismissed")),
        &json!({ "dry_run": dry_run, "queue": queue, "schedule": schedule }),
    )?;
    Ok(Exit::Done)
}

/// Dismisses a record until the listing lacks it. A leader renews its records, and then ignores a dismissal of the former one.
async fn remove_record(backend: &RabbitMqBackend, queue: &str, mut record: Firing) -> Result<()> {
    for _ in 0..MAX_DISMISSALS {
        backend.dismiss_schedule(queue, &record).await?;
        match find_unserved(backend, queue, &record.schedule).await? {
            Some(kept) => record = kept,
            None => return Ok(()),
        }
    }
    Err(Failure::new(Exit::Failed, "the broker still has the schedule's record; try again"))
}

/// Returns the record of a schedule, if it has one. Fails if a worker fires the schedule.
async fn find_unserved(backend: &RabbitMqBackend, queue: &str, schedule: &str) -> Result<Option<Firing>> {
    let session = Session::of_command(&operator_name());
    let listing =
        Sources { backend, management: None, known: &[], session: &session }.list_schedules(queue).await;
    let listing = listing
        .map_err(|why| Failure::new(Exit::Failed, format!("cannot list the schedules of {queue}: {why}")))?;
    let record = listing.schedules.into_iter().find(|firing| firing.schedule == schedule);
    if let (Some(leader), Some(Firing { unknown_since: None, .. })) = (listing.leader, &record) {
        let why = format!("{leader} still fires the schedule {schedule}: remove it from the workers first");
        return Err(Failure::new(Exit::Refused, why));
    }
    Ok(record)
}

async fn list(queue: &str, context: &Context) -> Result<Exit> {
    let backend = context.connect().await?;
    let owner = queuey_ops::schedule_owner(&backend, queue).await?;
    let listing = match await_replies(&backend, backend.schedules(&owner)).await {
        Ok(listing) => listing,
        Err(failure) => return show_if_blocked(&backend, failure, Some(queue), context).await,
    };
    if listing.schedules.is_empty() {
        // Report a missing queue as an error instead of an empty list.
        backend.level(queue).await?;
    }
    let survey = |firing| SurveyedSchedule::new(queue, firing, &listing, now_ms());
    let schedules = Vec::from_iter(listing.schedules.iter().map(survey));
    for SurveyedSchedule { firing, missed, stop, .. } in &schedules {
        let object = json!({
            "schedule": firing.schedule, "rule": firing.rule, "last": firing.last().and_then(format_time),
            "next": firing.next().and_then(format_time), "fired_by": Some(&firing.by).filter(|by| !by.is_empty()),
            "leader": listing.leader, "missed": missed, "stopped": stop.is_some(),
        });
        context.output.row(&COLUMNS, &object)?;
    }
    context.output.finish_table(&COLUMNS)?;
    match &listing.leader {
        None if listing.schedules.is_empty() => message!("{queue} has no schedules"),
        None => message!("no worker fires them now"),
        Some(leader) => message!("{leader} fires them"),
    }
    for SurveyedSchedule { firing, .. } in schedules.iter().filter(|schedule| schedule.stop.is_some()) {
        message!("{} misses its runs; `queuey doctor` says why", sanitize_line(&firing.schedule));
    }
    Ok(Exit::Done)
}
